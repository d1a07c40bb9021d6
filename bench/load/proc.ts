// Reads the children, memory and processor time of a process from `/proc`.

import { readdirSync, readFileSync } from "node:fs";

const procFile = (pid: number, name: string): string => {
  try {
    return readFileSync(`/proc/${pid}/${name}`, "utf8");
  } catch {
    return "";
  }
};

/** A process and its children. */
export const familyOf = (pid: number): number[] => [
  pid,
  ...procFile(pid, `task/${pid}/children`).split(" ").filter(Boolean).map(Number),
];

/** A figure of `/proc/PID/status` in MB, such as `VmHWM`; 0 if the process has ended. */
export const megabytesOf = (pid: number, name: string): number =>
  Number(new RegExp(`${name}:\\s+(\\d+)`).exec(procFile(pid, "status"))?.[1] ?? 0) * 1.024e-3;

/** Processor time of a thread of a process in milliseconds; by default of the main thread. */
export const threadMs = (pid: number, thread: number | string = pid): number =>
  Number(procFile(pid, `task/${thread}/schedstat`).split(" ")[0]) / 1e6;

/** Processor time of a process and of its children, also of those that have ended, in milliseconds. The kernel counts in steps of 10. */
export const familyMs = (pid: number): number =>
  familyOf(pid)
    .flatMap((one) => procFile(one, "stat").split(") ")[1]?.split(" ").slice(11, 15) ?? [])
    .reduce((sum, ticks) => sum + 10 * Number(ticks), 0);

/** Starts to measure the processor time of all threads of some processes. @returns a function for the microseconds since. */
export function startCpuClock(pids: readonly number[]): () => number {
  const read = (): [string, number][] =>
    pids.flatMap((pid) =>
      readdirSync(`/proc/${pid}/task`).map((id): [string, number] => [id, threadMs(pid, id)]),
    );
  // By thread, because a sum would fall when an idle thread ends.
  const before = new Map(read());
  return () =>
    read().reduce((sum, [id, ms]) => sum + 1000 * Math.max(0, ms - (before.get(id) ?? 0)), 0);
}
