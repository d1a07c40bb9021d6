// Memory and file descriptors of a process, as the kernel reports them.

import { readdirSync, readFileSync } from "node:fs";

const SETTLE_MS_MAX = 30_000;

/** Resident memory of a process in MiB: the current value (`VmRSS`), or the peak since its start (`VmHWM`). */
export function resident(pid: number, name: "VmRSS" | "VmHWM" = "VmRSS"): number {
  const status = readFileSync(`/proc/${pid}/status`, "utf8");
  return Number(new RegExp(`${name}:\\s+(\\d+)`).exec(status)?.[1]) / 1024;
}

/**
 * CPU time of a process's main thread in ms, which other processes do not affect. A node cannot answer other requests while that
 * thread works, so this is the longest delay on an idle machine.
 */
export const mainThreadMs = (pid: number): number =>
  Number(readFileSync(`/proc/${pid}/task/${pid}/schedstat`, "utf8").split(" ")[0]) / 1e6;

/** Number of open file descriptors of process `pid`. */
export const descriptors = (pid: number): number => readdirSync(`/proc/${pid}/fd`).length;

/** Memory and file descriptors of a process before and after a test run. */
export interface ResourceUse {
  readonly startMebibytes: number;
  readonly endMebibytes: number;
  readonly peakMebibytes: number;
  readonly startDescriptors: number;
  readonly endDescriptors: number;
}

/**
 * Measures a process's memory and file descriptors before a test run. The returned function waits until the process has released
 * most of what it has used since.
 */
export function measureUse(pid: number): () => Promise<ResourceUse> {
  const [startMebibytes, startDescriptors] = [resident(pid), descriptors(pid)];
  return async () => {
    await settle(
      () => descriptors(pid) <= startDescriptors + 10 && resident(pid) <= 1.1 * startMebibytes,
    );
    const [endMebibytes, endDescriptors] = [resident(pid), descriptors(pid)];
    const peakMebibytes = resident(pid, "VmHWM");
    return { startMebibytes, endMebibytes, peakMebibytes, startDescriptors, endDescriptors };
  };
}

/** Waits until the condition is true or the time limit has passed. */
export async function settle(isSettled: () => boolean): Promise<void> {
  const deadline = performance.now() + SETTLE_MS_MAX;
  while (!isSettled() && performance.now() < deadline) await Bun.sleep(100);
}
