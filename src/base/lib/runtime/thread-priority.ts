// Lets a background thread yield to the thread that serves requests.

import { setPriority } from "node:os";

/**
 * Raises the nice value of the calling thread: on Linux, process id 0 stands for this thread alone. Where the system forbids
 * the change, all threads run at the same priority.
 */
export function yieldToOthers(niceness: number): void {
  try {
    setPriority(0, niceness);
  } catch {}
}
