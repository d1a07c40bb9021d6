// Chooses the jobs for one lease request, in the order of the queue's turns (`round-robin.ts`). A
// partition's fresh jobs go oldest first: those that are tracked, and only then unread ones. So a
// queue tracks no more of a backlog than it needs to find a job.
//
// A queue has two lines. Due jobs have waited for a time, such as a backoff, and fresh jobs have
// not. `choose` takes these steps:
//
// 1. It moves the tracked jobs whose time has come into their line.
// 2. It takes jobs from the line whose turn it is, and fills the request from the other.
// 3. It sets aside each job that cannot be leased, and starts what that job needs: it opens a
//    backlog, settles a job as lost if its record is deleted, or dead-letters one that has no
//    attempts left.
// 4. If the queue has nothing else to do, it may lease a record that is still in the open entry.
//
// The choice never waits. If it needs a read, it ends, and the returned `Stop` tells the caller
// when to ask again. A chosen job is hidden from other requests, since the state shows it as free
// until the entry is applied.

import { assert } from "../../../base/lib/assert.ts";
import { coldWait, isColdWait } from "../../../base/model/cold-reads.ts";
import { hasEndedByExpiry, type TrackedJob } from "../../../base/model/queue.ts";
import { SETTLED } from "../../../base/model/queue-codec.ts";
import type { Queue } from "../../topics/mod.ts";
import type { LeaseEntry } from "./lease-entry.ts";
import type { MergeSearch, Merging } from "./merging.ts";
import { isKeyPaused } from "./pauses.ts";
import type { Line, RoundRobin } from "./round-robin.ts";
import { hasUnreadableDelay } from "./unread-record.ts";
import { type ScanDependencies, UnreadScan } from "./unread-scan.ts";

/** What the choice of jobs depends on. */
export interface ChoiceDependencies extends ScanDependencies {
  readonly merging: Merging;
  /** Dead-letters a job that has used up its attempts. */
  readonly giveUp: (queue: Queue, job: TrackedJob) => void;
}

/** What a worker wants of one queue. */
export interface Wanted {
  readonly limit: number;
  /** Set in a queue with `coalesce`. */
  readonly merge: MergeSearch | undefined;
}

/** Why a choice has ended. */
export type Stop =
  /** The next job needs another step, such as a read for its merge. No other job may overtake it. */
  | { readonly kind: "preparing"; readonly reading: Promise<void> | undefined }
  /** The same, but this entry has made progress, and the next step need not wait for it. */
  | { readonly kind: "tracking" }
  /** The next records are being read. */
  | { readonly kind: "reading"; readonly reading: Promise<void> }
  /** Only records in tiered storage are left, which can take long. */
  | { readonly kind: "downloading"; readonly reading: Promise<void> }
  /** This entry changes the queue, and unread records remain. */
  | { readonly kind: "scanning" }
  /** This entry changes the queue, which may then have a job. */
  | { readonly kind: "changed" }
  /** Unread records remain, and none can be taken now, as at the limit of tracked jobs. */
  | { readonly kind: "stalled" }
  | { readonly kind: "empty" };

/** Fills one `LeaseEntry`. */
export class JobChoice {
  readonly #deps: ChoiceDependencies;
  readonly #entry: LeaseEntry;
  readonly #roundRobin: RoundRobin;
  readonly #wanted: Wanted;
  readonly #scan: UnreadScan;
  /** Number of tracked jobs in each line that turned out not to be leasable. */
  readonly #skipped: Record<Line, number> = { due: 0, fresh: 0 };
  /** Set when the choice must stop at the job whose turn it is. */
  #unfinished: { readonly reading: Promise<void> | undefined } | undefined;

  constructor(deps: ChoiceDependencies, entry: LeaseEntry, roundRobin: RoundRobin, wanted: Wanted) {
    this.#deps = deps;
    this.#entry = entry;
    this.#roundRobin = roundRobin;
    this.#wanted = wanted;
    this.#scan = new UnreadScan(deps, entry);
  }

  choose(): Stop {
    const { state, writes } = this.#deps.replica;
    const movedMax = Math.max(this.#wanted.limit, state.tuning.queueMovedMax);
    this.#entry.queue.tracked.advance(writes.entryMs, movedMax);
    const [first, second] = this.#roundRobin.lines;
    const { dueCount } = this.#entry.queue.tracked;
    this.#takeLine(first);
    this.#roundRobin.count(first, this.#entry.leasedCount, dueCount);
    this.#takeLine(second);
    const isIdle = this.#entry.isEmpty && this.#skipped.due + this.#skipped.fresh === 0;
    if (isIdle && this.#wantsMore && this.#entry.queue.tracked.nextReadyMs > writes.entryMs)
      this.#scan.leaseArriving();
    assert(this.#entry.leasedCount <= this.#wanted.limit, "A worker gets more jobs than its limit");
    return this.#stop();
  }

  #stop(): Stop {
    const { isEmpty } = this.#entry;
    if (this.#unfinished !== undefined) {
      const { reading } = this.#unfinished;
      return reading === undefined && !isEmpty
        ? { kind: "tracking" }
        : { kind: "preparing", reading };
    }
    const { isBehind, reads } = this.#scan;
    const isScanning = isBehind && !isEmpty;
    const reading = reads.first;
    if (reading !== undefined)
      return { kind: isColdWait(reading) && !isScanning ? "downloading" : "reading", reading };
    if (isScanning) return { kind: "scanning" };
    if (isBehind) return { kind: "stalled" };
    return { kind: isEmpty ? "empty" : "changed" };
  }

  get #wantsMore(): boolean {
    const { leasedCount, isFull } = this.#entry;
    return leasedCount < this.#wanted.limit && !isFull && this.#unfinished === undefined;
  }

  #takeLine(line: Line): void {
    const { queue, topic } = this.#entry;
    if (line === "due") this.#takeTracked(line, (max) => queue.tracked.due(max));
    else
      for (const partition of this.#roundRobin.partitions(topic.partitions))
        if (this.#wantsMore && this.#takeFresh(partition)) this.#roundRobin.endPartition(partition);
  }

  /** Returns whether the partition has used its turn: it has leased a job, or got further in its unread records. */
  #takeFresh(partition: number): boolean {
    const entry = this.#entry;
    const { queue, topic, leasedCount: before } = entry;
    const { tracked } = queue;
    if (tracked.freshCount(partition) > 0) {
      this.#takeTracked("fresh", (max) => tracked.fresh(partition, max));
      if (this.#wantsMore && tracked.freshCount(partition) > 0)
        this.#unfinished = { reading: undefined };
    }
    const mayScan =
      this.#wantsMore &&
      queue.nextOf(partition) < (topic.nextOffset[partition] ?? 0) &&
      !this.#deps.changes.isTrackingAhead(queue, partition);
    if (mayScan) this.#scan.lease(partition, this.#wanted.limit);
    return entry.leasedCount > before || (mayScan && entry.positions.has(partition));
  }

  /** @param front Returns the first jobs of the line. */
  #takeTracked(line: Line, front: (max: number) => readonly TrackedJob[]): void {
    const { queueStepJobsMax } = this.#deps.tuning;
    while (this.#wantsMore && this.#skipped[line] < queueStepJobsMax) {
      const jobs = front(Math.min(this.#wanted.limit - this.#entry.leasedCount, queueStepJobsMax));
      if (jobs.length === 0) return;
      for (const job of jobs) {
        if (!this.#wantsMore) return;
        if (this.#setAside(job)) this.#skipped[line] += 1;
        else this.#lease(job, line);
      }
    }
  }

  /** If a job cannot be leased, takes it out of its line, starts what it needs, and returns true. */
  #setAside(job: TrackedJob): boolean {
    const { changes, backlogs, giveUp, tuning } = this.#deps;
    const { queue, topic } = this.#entry;
    const { partition, offset } = job;
    let hiddenMs = tuning.queueRetryMs;
    if (job.followers !== undefined) {
      const opened = backlogs.open(queue, job);
      this.#scan.reads.add(offset < (topic.packedEnd[partition] ?? 0) ? coldWait(opened) : opened);
    } else if (!job.isCancelled && !changes.isBusy(queue, job)) {
      if (offset < (topic.startOffset[partition] ?? 0)) this.#entry.settle(job, SETTLED.lost);
      else if (job.attempts >= queue.settings.attemptsMax || hasUnreadableDelay(job))
        giveUp(queue, job);
      else if (isKeyPaused(queue, job.keyHash)) hiddenMs = Infinity;
      else return false;
    }
    this.#hide(job, hiddenMs);
    return true;
  }

  #hide(job: TrackedJob, forMs: number): void {
    this.#entry.queue.tracked.hide(job, this.#deps.replica.writes.entryMs + forMs);
  }

  #lease(first: TrackedJob, line: Line): void {
    const { merge } = this.#wanted;
    const job = merge && first.keyHash !== 0 ? this.#merge(first, line, merge) : first;
    if (job === undefined) return;
    // Other requests must not choose it before this entry is applied.
    this.#hide(first, this.#deps.tuning.queueRetryMs);
    this.#entry.add({ job, isNew: false, isLeased: true });
  }

  /** Returns the job that runs for a key, and settles those that it replaces. Undefined: more must be tracked or read first. */
  #merge(first: TrackedJob, line: Line, search: MergeSearch): TrackedJob | undefined {
    const { queue, topic } = this.#entry;
    const { partition } = first;
    const step = this.#deps.merging.choose(queue, topic, first, search);
    if ("survivor" in step) {
      const { survivor, merged } = step;
      for (const job of merged) {
        assert(job.offset < survivor.offset, "Job %s is merged into an older one", job.offset);
        this.#entry.settle({ ...job, tag: 0 }, SETTLED.merged);
      }
      // What crashes a worker is likely to be the key, not the job.
      return merged.some(hasEndedByExpiry) ? { ...survivor, hasExpired: true } : survivor;
    }
    if ("reading" in step) {
      this.#unfinished = step;
      // A job whose records cannot be read must not keep the turn.
      step.reading.catch(() => {
        this.#roundRobin.endLine(line);
        this.#roundRobin.endPartition(partition);
      });
      return undefined;
    }
    // Unreadable later records must not hold the job back either: it then merges with those that are tracked.
    const capacity = this.#deps.changes.capacityAheadFor(queue);
    const reading = this.#scan.trackAhead(partition, step.trackBelow, capacity)?.catch(() => {
      search.ends[partition] = 0;
    });
    this.#unfinished = { reading };
    return undefined;
  }
}
