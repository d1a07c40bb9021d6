// Divides the jobs on files among three queues. A queue runs its jobs one at a time, in order, and waits for no other queue.
// So a job that depends on one of another queue is submitted only when that has completed.

import type { DiskJob } from "./jobs.ts";

/**
 * `state`: every write of the Raft state and of its copy. An older write that landed late would erase a vote.
 * `log`: what an append can wait for, and so every write of the manifest and of `meta.json`.
 * `maintenance`: all else. One of these jobs can take minutes.
 */
export type DiskQueue = "state" | "log" | "maintenance";

/** The queue that runs a job. */
export function diskQueueOf(job: DiskJob): DiskQueue {
  if (job.kind === "write_slot") return "state";
  if (job.kind === "replace_file" || job.kind === "prepare_segment") return "log";
  return job.kind === "derive_segment" && job.isUrgent === true ? "log" : "maintenance";
}
