// What the process finds around it: environment, files, memory and processors.

import { existsSync, statSync } from "node:fs";
import { availableParallelism, totalmem } from "node:os";
import { containerLimits } from "../base/config/mod.ts";
import { readTextFile } from "../base/lib/text/user-text.ts";
import { ownProgram } from "../tools/program/mod.ts";

function readFile(path: string): string | undefined {
  try {
    return readTextFile(path);
  } catch {
    return undefined;
  }
}

/** Whether a host is, or resolves to, an address of this machine. */
export function canListenOn(hostname: string): boolean {
  try {
    Bun.listen({ hostname, port: 0, socket: { data: () => undefined } }).stop(true);
    return true;
  } catch {
    return false;
  }
}

let hasIpv6: boolean | undefined;

// A container may have less memory and fewer processors than its host.
const container = containerLimits(readFile);
const reportedMemoryBytes = Math.min(
  totalmem(),
  process.constrainedMemory() || Number.POSITIVE_INFINITY,
);

/** Everything from which the configuration is made, except the command line. */
export const input = {
  env: process.env,
  memoryBytes: Math.min(totalmem(), container.memoryBytes ?? reportedMemoryBytes),
  reportedMemoryBytes,
  processors: Math.min(availableParallelism(), container.processors),
  isTerminal: process.stderr.isTTY === true,
  readFile,
  exists: existsSync,
  hasIpv6: (): boolean => {
    hasIpv6 ??= canListenOn("::");
    return hasIpv6;
  },
  stampOf: (path: string): string => {
    try {
      const stat = statSync(path);
      // Never report a pipe as changed, so that it is not reloaded: a pipe can be read only once, and a second read would block for ever.
      if (!stat.isFile()) return "";
      return `${stat.ino} ${stat.size} ${stat.mtimeMs} ${stat.ctimeMs}`;
    } catch {
      return "";
    }
  },
};

/**
 * The command line that starts this program, for child processes that must have the same version. An upgrade may have
 * replaced the executable file; the returned path still leads to the running version.
 */
export function runningProgram(): readonly string[] {
  const running = `/proc/${process.pid}/exe`;
  const [executable = "", ...rest] = ownProgram();
  return [existsSync(running) ? running : executable, ...rest];
}

/** Whether a JavaScript debugger may be attached: a breakpoint stops the event loop for any length of time. */
export function hasInspector(): boolean {
  const { BUN_INSPECT = "" } = process.env;
  return BUN_INSPECT !== "" || process.execArgv.some((word) => word.startsWith("--inspect"));
}
