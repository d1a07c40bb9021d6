// Reads the CPU time of a process from outside. The load generator and the server share the cores of a test machine, so the
// throughput depends on both. The CPU time per request shows the cost of the server alone.

import { readFileSync } from "node:fs";

// `USER_HZ`: the kernel reports times in hundredths of a second on every architecture that we support.
const MICROSECONDS_PER_TICK = 10_000;

/** CPU time in microseconds. */
export interface CpuTime {
  readonly user: number;
  readonly system: number;
}

/**
 * Reads the CPU time of process `pid` so far, over all of its threads, including those that have ended. The resolution is 10
 * ms, so only compare readings that are seconds apart.
 * @returns undefined when the process or `/proc` does not exist.
 */
export function readProcessCpu(pid: number): CpuTime | undefined {
  let line: string;
  try {
    line = readFileSync(`/proc/${pid}/stat`, "latin1");
  } catch {
    return undefined; // `/proc/<pid>/stat` cannot be read: the process has ended, or this is not Linux.
  }
  return parseProcessStat(line);
}

/** Parses the user and system CPU times in a line of `/proc/<pid>/stat` (proc(5), fields 14 and 15). */
export function parseProcessStat(line: string): CpuTime | undefined {
  // The second field of `/proc/<pid>/stat` is the program's name in parentheses, which can itself contain spaces and parentheses.
  const fields = line.slice(line.lastIndexOf(")") + 2).split(" ");
  const user = Number(fields[11]);
  const system = Number(fields[12]);
  if (!Number.isFinite(user) || !Number.isFinite(system)) return undefined;
  return { user: user * MICROSECONDS_PER_TICK, system: system * MICROSECONDS_PER_TICK };
}

/** The total CPU time of several processes. A process that has ended counts as 0. */
export function readProcessesCpu(pids: readonly number[]): CpuTime {
  const sum = { user: 0, system: 0 };
  for (const pid of pids) {
    const { user, system } = readProcessCpu(pid) ?? { user: 0, system: 0 };
    sum.user += user;
    sum.system += system;
  }
  return sum;
}

/** The CPU time between two readings. */
export const cpuBetween = (earlier: CpuTime, later: CpuTime): CpuTime => ({
  user: later.user - earlier.user,
  system: later.system - earlier.system,
});
