// Measures how long a process waits for a processor, from the kernel's statistics of its threads.

import { readdirSync, readFileSync } from "node:fs";

/** The milliseconds for which the threads of a process have run, and have been ready to run without a processor. */
export interface ProcessorTime {
  readonly atMs: number;
  readonly ranMs: number;
  readonly waitedMs: number;
}

/** Undefined if the system does not tell, or the process or one of its threads has just ended. */
export function processorTimeOf(pid: number): ProcessorTime | undefined {
  const time = { atMs: performance.now(), ranMs: 0, waitedMs: 0 };
  try {
    for (const thread of readdirSync(`/proc/${pid}/task`)) {
      const [ran, waited] = readFileSync(`/proc/${pid}/task/${thread}/schedstat`, "latin1").split(
        " ",
      );
      time.ranMs += Number(ran) / 1e6;
      time.waitedMs += Number(waited) / 1e6;
    }
    return time;
  } catch {
    return undefined;
  }
}

/** The share of the time between two measurements that the process has lost. Time in which it wanted no processor is not lost. */
export function waitedShare(from: ProcessorTime, to: ProcessorTime): number {
  const waitedMs = Math.max(0, to.waitedMs - from.waitedMs);
  const ranMs = Math.max(0, to.ranMs - from.ranMs);
  return waitedMs / Math.max(1, waitedMs + ranMs, to.atMs - from.atMs);
}
