// Tells which of a work queue's unread jobs wait for their time or their key. The leader reads each record once in the
// background, and indexes those with a delay or a key. This is not replicated state: it serves counts, lists and searches by key.

import { newJob, type TrackedJob } from "../../../base/model/queue.ts";
import {
  type Budget,
  type JobTable,
  type Queue,
  recordCountOf,
  type Topic,
  TrackedJobs,
} from "../../topics/mod.ts";
import type { RecordRange } from "./record-range.ts";
import type { UnreadRecord } from "./unread-record.ts";

/** The index of one work queue. */
export class UnreadIndex {
  readonly queue: Queue;
  /** The time before which no record is read, as after a failed read. */
  pausedUntilMs = 0;
  /** The indexed jobs. The first job of a key that the queue tracks is hidden, and so is a copy for another queue. */
  readonly #jobs: TrackedJobs;
  /** By partition, the offsets `[from, to)` that the index covers. */
  readonly #from: number[] = [];
  readonly #to: number[] = [];
  #foreignCount = 0;

  constructor(queue: Queue, table: JobTable) {
    this.queue = queue;
    this.#jobs = new TrackedJobs(table, queue.id);
    queue.tracked.onKeyChange = (partition, keyHash) => this.#followKey(partition, keyHash);
    queue.cancelMarks.onMark = (partition, offset) => this.#remove(partition, offset);
  }

  get jobs(): Pick<TrackedJobs, "size" | "advance" | "nextMoveMs" | "firstOfKey"> {
    return this.#jobs;
  }

  /** The first unread record of a partition that is not deleted. */
  #positionOf(topic: Topic, partition: number): number {
    return Math.max(this.queue.nextOf(partition), topic.startOffset[partition] ?? 0);
  }

  /** The first unread record of a partition that the index does not cover. */
  endOffset(topic: Topic, partition: number): number {
    return Math.max(this.#to[partition] ?? 0, this.#positionOf(topic, partition));
  }

  /** Indexes the records of a partition, from its `endOffset` on. */
  add(
    partition: number,
    { from, to, offsets, records }: RecordRange<UnreadRecord>,
    nowMs: number,
  ): void {
    if (this.#jobs.size === 0) this.#from[partition] = from;
    this.#from[partition] ??= from;
    this.#to[partition] = to;
    for (const [i, { keyHash, notBeforeMs, isForeign }] of records.entries()) {
      const offset = offsets[i] ?? 0;
      const isPlain = keyHash === 0 && notBeforeMs <= nowMs && !isForeign;
      if (isPlain || this.queue.cancelMarks.has(partition, offset)) continue;
      const job = newJob(partition, offset, keyHash, notBeforeMs);
      this.#jobs.put(job);
      if (isForeign) {
        this.#jobs.hide(job, Infinity);
        this.#foreignCount += 1;
      } else if (this.queue.tracked.hasKey(partition, keyHash)) this.#followKey(partition, keyHash);
    }
  }

  /** Drops up to `max` offsets that the queue has passed. Returns their number. */
  forgetPassed(topic: Topic, max: number): number {
    let count = 0;
    for (const [partition, to = 0] of this.#to.entries()) {
      const end = Math.min(to, this.#positionOf(topic, partition));
      let offset = this.#from[partition] ?? end;
      if (this.#jobs.size === 0) offset = Math.max(offset, end);
      const ranges = topic.ranges.get(partition);
      for (; offset < end && count < max; offset++, count++) {
        offset = ranges?.abortedTo(offset, end - 1) ?? offset;
        this.#remove(partition, offset);
      }
      this.#from[partition] = offset;
    }
    return count;
  }

  #remove(partition: number, offset: number): void {
    const job = this.#jobs.find(partition, offset);
    if (job === undefined) return;
    if (this.#isForeign(job)) this.#foreignCount -= 1;
    this.#jobs.remove(partition, offset);
    if (job.keyHash !== 0) this.#followKey(partition, job.keyHash);
  }

  #isForeign(job: TrackedJob): boolean {
    return job.keyHash === 0 && this.#jobs.isHidden(job);
  }

  /** Hides the first indexed job of a key for as long as the queue tracks a job of that key. */
  #followKey(partition: number, keyHash: number): void {
    const first = this.#jobs.size === 0 ? undefined : this.#jobs.firstOfKey(partition, keyHash);
    if (first === undefined) return;
    if (this.queue.tracked.hasKey(partition, keyHash)) this.#jobs.hide(first, Infinity);
    else if (this.#jobs.isHidden(first)) this.#jobs.put(first);
  }

  /** The unread job at an offset, as far as the index knows it; undefined if it is cancelled, or a copy for another queue. */
  jobAt(partition: number, offset: number): TrackedJob | undefined {
    if (this.queue.cancelMarks.has(partition, offset)) return undefined;
    const job = this.#jobs.find(partition, offset);
    if (job === undefined) return newJob(partition, offset, 0, 0);
    return this.#isForeign(job) ? undefined : job;
  }

  /** Whether a result of `jobAt` waits for an earlier job with its key. */
  waitsForKey(job: TrackedJob): boolean {
    return job.keyHash !== 0 && (this.#jobs.isHidden(job) || this.#jobs.waitsForKey(job));
  }

  /** Finds the next indexed offset, like `OffsetBuckets.seek`. */
  seek(partition: number, from: number, until: number, budget: Budget): number {
    return this.#jobs.offsetsOf(partition).seek(from, until, budget);
  }

  /** The first offset from `from` on that may have an unread job with this hash of its key. */
  nextOfKey(topic: Topic, partition: number, keyHash: number, from: number): number {
    const first = Math.max(from, this.#positionOf(topic, partition));
    const indexed = this.#jobs.offsetsOfKey(partition, keyHash).find((offset) => offset >= first);
    return indexed ?? Math.max(first, this.endOffset(topic, partition));
  }

  /** Counts the unread jobs. Those that the index does not cover are `uncounted`, and count as ready. */
  counts(
    topic: Topic,
    nowMs: number,
  ): { readonly ready: number; readonly delayed: number; readonly uncounted: number } {
    let [records, uncounted] = [0, 0];
    for (let partition = 0; partition < topic.partitions; partition++) {
      records += recordCountOf(topic, partition, this.queue.nextOf(partition));
      uncounted += recordCountOf(topic, partition, this.endOffset(topic, partition));
    }
    // The index can still have records that the queue has passed.
    const covered = Math.max(0, records - uncounted - this.#foreignCount);
    const delayed = Math.min(
      covered,
      this.#jobs.size - this.#foreignCount - this.#jobs.counts(nowMs).ready,
    );
    const ready = Math.max(0, covered + uncounted - delayed - this.queue.cancelMarks.unreadCount);
    return { ready, delayed, uncounted: Math.min(uncounted, ready) };
  }

  /** The unread jobs that have a key or a delay, in no particular order. */
  list(topic: Topic, nowMs: number): IteratorObject<TrackedJob> {
    return this.#jobs
      .list(false, nowMs)
      .filter(
        (job) => job.offset >= this.#positionOf(topic, job.partition) && !this.#isForeign(job),
      );
  }

  /** Stops following the queue. @returns Steps that free the memory of one record each. */
  drain(): Generator<void> {
    this.queue.tracked.onKeyChange = () => undefined;
    this.queue.cancelMarks.onMark = () => undefined;
    return this.#jobs.drain();
  }
}
