// Finds the jobs of a work queue that could run according to the committed log, and counts what may go before each.

import { hash32 } from "../../../src/base/lib/codecs/checksum.ts";
import type { JobLocation } from "../../../src/base/model/job-key.ts";
import type { TrackedJob } from "../../../src/base/model/queue.ts";
import type { LedgerRecord } from "../cluster/ledger.ts";
import { isFor, type LedgerQueue } from "../cluster/queue-ledger.ts";
import { stableEndOf } from "../cluster/readable.ts";

/** A job that could run. */
export interface WaitingJob extends JobLocation {
  readonly state: "due" | "tracked" | "unread";
  /** The turns that its partition may need to lease it as a fresh job. */
  readonly turns: number;
  /** Whether it, or a job that may be first of its key, waits in the line of due jobs. */
  readonly mayBeDue: boolean;
  /** The records that the leader may have to read first: unread ones, or those that open its key's backlog. */
  readonly reads: number;
}

const hashes = new WeakMap<LedgerRecord, number>();
const hashOf = ({ produce: { key } }: LedgerRecord): number => (key ? hash32(key) : 0);

/** Keys with one hash wait for each other. 0 if the job waits for no other. */
export const keyHashIn = ({ settings }: LedgerQueue, record: LedgerRecord): number =>
  settings[0]!.isOrderedByKey ? hashes.getOrInsertComputed(record, hashOf) : 0;

/** The jobs of a partition that could run. The oldest job of a key stands for that key. */
export function waitingJobs(queue: LedgerQueue, partition: number, nowMs: number): WaitingJob[] {
  const { records, floor } = queue.topic.partitions[partition]!;
  const next = queue.next[partition] ?? 0;
  const { blocked, retried } = keysOf(queue, partition, nowMs);
  const jobs: WaitingJob[] = [];
  let turns = 0;
  for (let offset = floor, end = stableEndOf(records); offset < end; offset++) {
    const [record, place] = [records[offset]!, `${partition}/${offset}`];
    if (offset >= next) turns += 1;
    if (queue.settled.has(place) || !isFor(queue, record)) continue;
    const [job, keyHash] = [queue.held.get(place), keyHashIn(queue, record)];
    // In an ordered queue, one turn may track a job and another lease it.
    if (job ? job.readyMs === 0 : queue.settings[0]!.isOrderedByKey) turns += 1;
    // A redriven job goes behind the tracked jobs of its key, so the next one stands for the key.
    if (keyHash !== 0 && (blocked.has(keyHash) || queue.redriven.has(place))) continue;
    blocked.add(keyHash);
    if (job ? !canRun(queue, job, nowMs) : record.timeMs + record.produce.delayMs > nowMs) continue;
    const state = job === undefined ? "unread" : job.readyMs > 0 ? "due" : "tracked";
    const isInBacklog = job ? job.followers !== undefined : offset < next;
    const reads = isInBacklog ? end - offset : Math.max(0, offset + 1 - next);
    const mayBeDue = state === "due" || retried.has(keyHash);
    jobs.push({ partition, offset, state, turns: state === "due" ? 0 : turns, mayBeDue, reads });
  }
  return jobs;
}

const canRun = ({ settings }: LedgerQueue, job: TrackedJob, nowMs: number): boolean =>
  job.readyMs <= nowMs && !job.isCancelled && job.attempts < settings.at(-1)!.attemptsMax;

/** The keys that cannot run, and those with a job that has run. After a merge or a redrive, that job goes before older ones. */
function keysOf(queue: LedgerQueue, partition: number, nowMs: number) {
  const { pausedKeys = [] } = queue.settings.at(-1)!;
  const blocked = new Set(pausedKeys.map((key) => hash32(Uint8Array.fromBase64(key))));
  const retried = new Set<number>();
  for (const [place, job] of queue.held) {
    if (job.partition !== partition || job.keyHash === 0) continue;
    if (job.offset < queue.topic.partitions[partition]!.floor) blocked.add(job.keyHash);
    else if (job.tag !== 0 || queue.redriven.has(place))
      (canRun(queue, job, nowMs) ? retried : blocked).add(job.keyHash);
  }
  return { blocked, retried };
}
