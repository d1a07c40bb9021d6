// Keeps the job counts of work queues up to date on the leader, in small steps, so that a status or
// a scrape of the metrics only reads them.
//
// The counts of tracked jobs are in the replicated state. But only its record tells whether an
// unread job is ready or delayed. So the leader reads ahead of each queue into an `UnreadIndex`.
// For a queue that has had an event, `step` does this within a budget:
//
// 1. It moves the jobs whose time has come, and drops the indexed jobs that the queue has passed.
// 2. It asks for a wake-up at the next time at which a count changes.
// 3. It reads further records into the index, if the index is within its limit.
//
// Jobs that are not indexed yet count as ready, and are also reported as `uncounted`. The index is
// not replicated: it is dropped with the lead, and the next leader reads the records again.

import { DamagedRecords, orDamage } from "../../../base/lib/fatal.ts";
import { REDRIVEN_QUEUE } from "../../../base/model/queue.ts";
import type { SharedLimit, Shares } from "../../../base/model/shares.ts";
import type { Replica } from "../../replica/mod.ts";
import { type Budget, JobTable, type Queue, type Topic } from "../../topics/mod.ts";
import { partsByName } from "../owned.ts";
import type { RecordBatch, RecordSet } from "../record-batch.ts";
import type { RecordRead, RecordReads } from "../record-reads.ts";
import type { BrokerTuning } from "../tuning.ts";
import type { LeaseGrace } from "./lease-grace.ts";
import { UnreadIndex } from "./unread-index.ts";
import { describeAll } from "./unread-record.ts";
import type { Wakeups } from "./wakeups.ts";

/** The unsettled jobs of a work queue by state. */
export interface JobCounts {
  /** Number of jobs that a worker can lease now. */
  readonly ready: number;
  readonly leased: number;
  /** Number of jobs that wait for their delivery time, for a retry, or for an earlier job with the same key. */
  readonly delayed: number;
  /** How many of the `ready` jobs the leader has not indexed yet. Some of them may turn out to be delayed. */
  readonly uncounted: number;
}

interface Dependencies {
  readonly replica: Replica;
  readonly wakeups: Wakeups;
  readonly grace: LeaseGrace;
  readonly records: RecordReads;
  readonly shares: Shares;
}

/** Counts the jobs of all work queues. */
export class QueueCounts {
  readonly #replica: Replica;
  readonly #wakeups: Wakeups;
  readonly #grace: LeaseGrace;
  readonly #records: RecordReads;
  readonly #tuning: BrokerTuning;
  readonly #shares: Shares;
  readonly #limit: SharedLimit;
  #table: JobTable;
  readonly #indexes = new Map<number, UnreadIndex>();
  /** The indexed records of deleted queues, whose memory is freed in small steps. */
  #forgotten: Iterator<void>[] = [];
  /** The queues whose counts may be out of date, in the order of their turns. */
  readonly #noted = new Set<Queue>();
  /** The disk read of a step. There is one at a time. */
  #reading: Promise<void> | undefined;

  constructor({ replica, wakeups, grace, records, shares }: Dependencies, tuning: BrokerTuning) {
    this.#replica = replica;
    this.#wakeups = wakeups;
    this.#grace = grace;
    this.#records = records;
    this.#tuning = tuning;
    this.#table = new JobTable(replica.state.tuning);
    this.#shares = shares;
    const total = (): number => this.#table.size;
    this.#limit = shares.limit({
      name: "foreseen_messages",
      max: tuning.queueIndexedMax,
      isRolling: true,
      total,
      parts: partsByName(shares, total, () =>
        Array.from(this.#indexes.values(), ({ queue, jobs }) => [
          replica.state.byId(queue.topicId)?.name,
          jobs.size,
        ]),
      ),
    });
    replica.leadership.onEnd(() => this.#drop());
  }

  /** Bytes of memory that the indexed records take. */
  get memoryBytes(): number {
    return this.#table.memoryBytes;
  }

  of(queue: Queue, topic: Topic): JobCounts {
    const nowMs = this.#replica.writes.entryMs;
    const index = this.indexOf(queue);
    index.forgetPassed(topic, this.#tuning.queueStepJobsMax);
    const unread = index.counts(topic, nowMs);
    const { leased, ready, hidden } = queue.tracked.counts(nowMs);
    const delayed = queue.tracked.size + queue.tracked.followerCount - leased - ready - hidden;
    return {
      ready: ready + hidden + unread.ready,
      leased,
      delayed: delayed + unread.delayed,
      uncounted: unread.uncounted,
    };
  }

  /** What the leader knows of a queue's unread jobs. */
  indexOf(queue: Queue): UnreadIndex {
    const index = this.#indexes.get(queue.id) ?? new UnreadIndex(queue, this.#table);
    this.#indexes.set(queue.id, index);
    return index;
  }

  /** Brings a queue's counts up to date in the next ticks. */
  note(queue: Queue): void {
    if (queue.group !== REDRIVEN_QUEUE) this.#noted.add(queue);
  }

  /** Frees the memory of a deleted queue in the next ticks. */
  forget(queue: Queue): void {
    const index = this.#indexes.get(queue.id);
    if (index !== undefined) this.#forgotten.push(index.drain());
    this.#indexes.delete(queue.id);
    this.#noted.delete(queue);
  }

  /** Does a step of the work on the noted queues. */
  tick(): void {
    const budget = { left: this.#tuning.queueCountedPerStep };
    for (let left = budget.left; left > 0 && this.#forgotten.length > 0; left--)
      if (this.#forgotten[0]?.next().done === true) this.#forgotten.shift();
    this.#work(budget);
  }

  #work(budget: Budget): void {
    for (const queue of this.#noted) {
      if (budget.left <= 0 || this.#reading !== undefined) return;
      this.#noted.delete(queue);
      const more = this.step(queue, budget);
      if (more instanceof Promise) void more.then(() => this.#work(budget));
      // A queue with a long backlog takes turns with the others.
      if (more !== false) this.#noted.add(queue);
    }
  }

  /** Works on the counts of one queue. Returns whether more is to do, or a promise if that depends on a disk read. */
  step(
    queue: Queue,
    budget: Budget = { left: this.#tuning.queueCountedPerStep },
  ): boolean | Promise<void> {
    const { state, writes, isLeading } = this.#replica;
    const topic = state.byId(queue.topicId);
    if (!isLeading || topic === undefined || state.queues.byId(queue.id) !== queue) return false;
    const index = this.indexOf(queue);
    const max = budget.left;
    const nowMs = writes.entryMs;
    const done = Math.max(
      this.#grace.isOwed(queue) ? 0 : queue.tracked.advance(nowMs, max),
      index.jobs.advance(nowMs, max),
      index.forgetPassed(topic, max),
    );
    budget.left -= done + 1;
    budget.left -= topic.partitions >> 3;
    const nextMoveMs = Math.min(queue.tracked.nextMoveMs, index.jobs.nextMoveMs);
    this.#wakeups.wakeAt(queue, nextMoveMs);
    if (nowMs < index.pausedUntilMs) {
      this.#wakeups.wakeAt(queue, index.pausedUntilMs);
      return done >= max;
    }
    const { queueReadAheadMax: maxRecords, queueReadAheadBytes: maxBytes } = this.#tuning;
    const requests: RecordRead[] = [];
    for (let partition = 0; partition < topic.partitions; partition++) {
      const offset = index.endOffset(topic, partition);
      if (offset < (topic.nextOffset[partition] ?? 0))
        requests.push({ topicId: topic.id, partition, offset, maxRecords, maxBytes });
    }
    if (requests.length === 0) return done >= max;
    if (this.#limit.fits(this.#shares.ownerOfName(topic.name)))
      return this.#reading ?? this.#readAhead(index, requests, budget) ?? true;
    this.#wakeups.retryLater(queue);
    return done >= max;
  }

  #readAhead(
    index: UnreadIndex,
    requests: readonly RecordRead[],
    budget: Budget,
  ): Promise<void> | undefined {
    const { queue } = index;
    const { queueReadAheadMax, queueRetryMs } = this.#tuning;
    const pause = (): void => {
      index.pausedUntilMs = this.#replica.writes.entryMs + queueRetryMs;
      this.#wakeups.wake(queue);
    };
    const take = (batches: RecordSet["batches"]): void => {
      // The queue was deleted, or this node has lost the lead, during the read.
      if (this.#indexes.get(queue.id) !== index) return;
      let [records, hasMoved] = [0, false];
      for (const [i, { partition, offset }] of requests.entries()) {
        const batch = batches[i];
        // A worker that reaches damaged records gets the error. Until then they are only not counted.
        if (batch === undefined || batch instanceof DamagedRecords) continue;
        const range = orDamage(() => describeAll(queue, partition, offset, batch));
        if (range instanceof DamagedRecords) continue;
        index.add(partition, range, this.#replica.writes.entryMs);
        records += range.records.length;
        hasMoved ||= range.to > offset;
      }
      if (!hasMoved) pause();
      budget.left -= Math.max(records, queueReadAheadMax >> 1);
    };
    const first = requests[0] as RecordRead;
    if (this.#records.isCold(first.topicId, first.partition, first.offset)) {
      const batch = this.#records.read(first);
      if (!(batch instanceof Promise)) return void take([batch]);
      // A wait for the bucket pauses the counts of this queue only.
      index.pausedUntilMs = Infinity;
      const resume = (found: RecordBatch): void => {
        index.pausedUntilMs = 0;
        take([found]);
        this.#wakeups.wake(queue);
      };
      return void batch.then(resume, pause);
    }
    const set = this.#records.readSet(requests, first);
    if (!(set instanceof Promise)) return void take(set.batches);
    this.#reading = set
      .then(({ batches }) => take(batches), pause)
      .finally(() => {
        this.#reading = undefined;
      });
    return this.#reading;
  }

  /** This node is no longer the leader. */
  #drop(): void {
    for (const index of this.#indexes.values()) index.drain();
    this.#indexes.clear();
    this.#forgotten = [];
    this.#noted.clear();
    this.#table = new JobTable(this.#replica.state.tuning);
  }
}
