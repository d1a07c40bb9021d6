// Starts this process over with more environment variables. The runtime reads some of its options only from there, and only before
// the program's first line. The process keeps its id, arguments, descriptors and signals.

import { ptr } from "bun:ffi";
import { readdirSync, readFileSync, readlinkSync, statSync } from "node:fs";
import { openLibc } from "./ffi-libc.ts";

const SYMBOLS = {
  execve: { args: ["ptr", "ptr", "ptr"], returns: "i32" },
  fcntl: { args: ["i32", "i32", "i32"], returns: "i32" },
  getauxval: { args: ["u64"], returns: "cstring" },
} as const;
const [F_GETFD, F_SETFD] = [1, 2];
/** The entry of getauxval(3) with the path by which the process was started. `ps` takes its name from that. */
const AT_EXECFN = 31;
/** What the runtime has opened for itself by now. */
const OF_RUNTIME = /^(anon_inode:|\/proc\/|\/dev\/urandom$)/;

/** The runtime has acted on these by now, and fails to do so twice: a debugger's port is taken, and the directory is changed. */
const isUnrepeatable = (environment: string): boolean =>
  /\0BUN_INSPECT\w*=[^\0]/.test(environment) ||
  process.execArgv.some((word) => /^--(inspect|cwd)/.test(word));

/** Lays out texts that each end in a zero byte for C: the list of their addresses, and then the texts. */
function listOf(texts: Uint8Array): DataView {
  const starts = [...texts.keys()].filter((at) => at === 0 || texts[at - 1] === 0);
  const textsAt = 8 * (starts.length + 1);
  // A small buffer lives in the garbage collector's heap, and may move.
  const list = new DataView(new ArrayBuffer(1024 + textsAt + texts.length));
  new Uint8Array(list.buffer).set(texts, textsAt);
  for (const [i, start] of starts.entries())
    list.setBigUint64(8 * i, BigInt(ptr(list, textsAt + start)), true);
  return list;
}

function inheritedDescriptors(): number[] {
  return readdirSync("/proc/self/fd")
    .map(Number)
    .filter((descriptor) => {
      try {
        return !OF_RUNTIME.test(readlinkSync(`/proc/self/fd/${descriptor}`));
      } catch {
        // That of the listing itself.
        return false;
      }
    });
}

function isRunningFile(path: string): boolean {
  const [file, running] = [path, "/proc/self/exe"].map((one) =>
    statSync(one, { throwIfNoEntry: false }),
  );
  return file?.ino === running?.ino && file?.dev === running?.dev;
}

/** Returns only if the environment has all of these variables already, whatever their values, or if the process cannot start over. */
export function relaunchWith(variables: Readonly<Record<string, string>>): void {
  try {
    // The kernel's copies are exact, also where they are not UTF-8.
    const given = readFileSync("/proc/self/environ");
    const text = `\0${given.toString("latin1")}`;
    const missing = Object.entries(variables).filter(([name]) => !text.includes(`\0${name}=`));
    if (missing.length === 0 || isUnrepeatable(text)) return;
    const { execve, fcntl, getauxval } = openLibc(SYMBOLS);
    const path = String(getauxval(AT_EXECFN));
    // An upgrade has replaced the file, or an emulator or a loader runs it.
    if (!isRunningFile(path)) return;
    const added = Buffer.from(missing.map(([name, value]) => `${name}=${value}\0`).join(""));
    const [program, words, environment] = [
      Buffer.from(`${path}\0`),
      readFileSync("/proc/self/cmdline"),
      Buffer.concat([added, given]),
    ].map(listOf) as [DataView, DataView, DataView];
    // The runtime has marked them to be closed, but a setting can name one, as in `--config <(…)`.
    const flags = inheritedDescriptors().map((one) => [one, fcntl(one, F_GETFD, 0)] as const);
    for (const [descriptor] of flags) fcntl(descriptor, F_SETFD, 0);
    execve(ptr(program, 16), ptr(words), ptr(environment));
    for (const [descriptor, before] of flags) fcntl(descriptor, F_SETFD, before);
  } catch {
    // Without libc or /proc, the runtime keeps its defaults.
  }
}
