// Asks the kernel to schedule background work as a batch job, so that the serving thread can preempt it. The runtime's compiler
// keeps its priority: every garbage collection waits for it, so beside a busy neighbour an idle one stalls writes for seconds.

import { readdirSync } from "node:fs";
import { getPriority } from "node:os";
import { loadLibc } from "./ffi-libc.ts";

const SCHED_BATCH = 3;
const ATTRIBUTES_BYTES = 48;
/**
 * Scheduler time slice of a batch job, above the default of at most 3 ms. Since Linux 6.12, a waking thread preempts a
 * thread with a longer slice.
 */
const SLICE_NS = 10_000_000n;

/**
 * Lets the calling thread, or all of this process, preempt no others, and lets others preempt them (sched_setattr(2)). Their share of the
 * processor time stays the same. Does nothing on a system that does not allow it.
 */
export function scheduleAsBatch(who: "thread" | "process"): void {
  // struct sched_attr: size, policy, flags, nice value, real-time priority, time slice.
  const attributes = new DataView(new ArrayBuffer(1024));
  attributes.setUint32(0, ATTRIBUTES_BYTES, true);
  attributes.setUint32(4, SCHED_BATCH, true);
  attributes.setBigUint64(24, SLICE_NS, true);
  try {
    attributes.setInt32(16, getPriority(), true);
    // New threads inherit the scheduling policy of the thread that creates them.
    for (const thread of who === "thread" ? [0] : readdirSync("/proc/self/task"))
      loadLibc().schedule(Number(thread), attributes);
  } catch {
    // Without /proc or libc, the process keeps the default scheduling.
  }
}
