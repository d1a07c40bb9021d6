// Observes or delays the system calls of a running node.

import { hasTools, isAvailable } from "../available.ts";
import { waitUntil } from "./node.ts";

/** A running `strace`. */
interface Strace {
  /** Detaches `strace` from the traced process and returns its output. */
  readonly detach: () => Promise<string>;
}

/** Whether this machine can run strace. */
export const canTrace: boolean =
  hasTools("strace") &&
  isAvailable(
    "permission to trace processes",
    Bun.spawnSync(["strace", "-o", "/dev/null", "true"]).exitCode === 0,
  );

async function attach(pid: number, args: readonly string[]): Promise<Strace> {
  const child = Bun.spawn(["strace", "-f", ...args, "-p", String(pid)], {
    stdin: "ignore",
    stdout: "ignore",
    stderr: "pipe",
  });
  let output = "";
  const read = (async () => {
    const decoder = new TextDecoder();
    for await (const piece of child.stderr) output += decoder.decode(piece);
  })();
  await waitUntil("strace is attached", () => output.includes("attached"));
  return {
    detach: async () => {
      child.kill("SIGINT");
      await child.exited;
      await read;
      return output;
    },
  };
}

/** Uses `strace` to delay the next fdatasync of each thread of process `pid`. */
export const delayNextSync = (pid: number, milliseconds: number): Promise<Strace> => {
  const inject = `inject=fdatasync:delay_enter=${milliseconds * 1000}:when=1`;
  return attach(pid, ["-e", "trace=fdatasync", "-e", inject]);
};

/** Counts the system calls of a process by name, until `counts` is called. */
export async function countCalls(
  pid: number,
): Promise<{ readonly counts: () => Promise<ReadonlyMap<string, number>> }> {
  const strace = await attach(pid, ["-c"]);
  return {
    counts: async () => {
      const calls = new Map<string, number>();
      for (const line of (await strace.detach()).split("\n")) {
        // Columns of the `strace` summary: % time, seconds, usecs/call, calls, errors (may be missing), name.
        const columns = line.trim().split(/\s+/);
        const name = columns.at(-1) ?? "";
        if (/^[\d.]+$/.test(columns[0] ?? "") && name !== "total")
          calls.set(name, Number(columns[3]));
      }
      return calls;
    },
  };
}
