// Logs changes to work queues on the leader, and remembers them until they are applied.
//
// The replicated state lags behind the leader's decisions by the entries in flight. A decision by
// that state alone could lease a job twice, or exceed a limit. So each method that adds a command
// (`track`, `settle`, `advance`, `mark`) also notes its effect in a `Pending` map, and the queries
// (`latest`, `positionOf`, `leasesLeft`, `capacityFor`) combine those notes with the applied state. A
// note goes when its entry is applied, or when the node loses the lead.
//
// Callers must keep two rules:
//
// - They reserve the bytes in the open entry before they add a command.
// - They do not change a job that `isBusy`. The exception is a transaction, which may acknowledge a
//   job after an extension of its lease.

import { cancelMarkSet } from "../../../base/model/cancel-mark.ts";
import { putCommand } from "../../../base/model/command-codec.ts";
import { refuse } from "../../../base/model/errors.ts";
import { newJob, type QueuePosition, type TrackedJob } from "../../../base/model/queue.ts";
import {
  HELD,
  putMessageHeld,
  putMessageSettled,
  SETTLED,
} from "../../../base/model/queue-codec.ts";
import type { SharedLimit, Shares } from "../../../base/model/shares.ts";
import type { Pending, Replica } from "../../replica/mod.ts";
import { abortedCountOf, type Queue, type Topic } from "../../topics/mod.ts";
import type { PartitionOffset } from "../groups/group-changes.ts";
import { partsByName } from "../owned.ts";
import type { BrokerTuning } from "../tuning.ts";
import { JobTotals } from "./job-totals.ts";

/** The refusal of a redrive when the queues cannot track more jobs. */
export const QUEUES_FULL = refuse(
  "limit_exceeded",
  "The work queues hold too many messages: repeat the redrive when workers have settled some",
);

/** Writes changes of jobs and read positions to the log, and remembers them until they are applied. */
export class QueueChanges {
  readonly totals: JobTotals;
  readonly #replica: Replica;
  /** Jobs as their last unapplied change leaves them. New jobs are not listed: no request can change them before they are applied. */
  readonly #jobs: Pending<TrackedJob | "settled">;
  /** Counts the jobs that unapplied log entries add to work queues. */
  readonly #added: Pending<true>;
  /** Record keys of the jobs that unapplied log entries add to work queues that are ordered by key. */
  readonly #keys: Pending<true>;
  readonly #positions: Pending<QueuePosition>;
  /** The heads of the keys' backlogs, as unapplied log entries leave them; `none` if a key no longer has one. */
  readonly #heads: Pending<TrackedJob | "none">;
  /** The queues in which an unapplied entry makes a job ready. */
  readonly #freeing: Pending<true>;
  /** The partitions in which such an entry tracks jobs that could run. */
  readonly #trackingAhead: Pending<true>;
  /** The cancel marks that unapplied entries set. */
  readonly #marks: Pending<{ readonly queue: Queue } & PartitionOffset>;
  readonly #shares: Shares;
  readonly #limit: SharedLimit;
  readonly #ownJobs: number;
  readonly #sizeWhenFull = new WeakMap<Queue, number>();
  /** The last delayed job of each queue that found no room. */
  readonly #unadmitted = new WeakMap<Queue, TrackedJob>();
  /** When each queue last had a job done, by the monotonic clock. */
  readonly #doneMs = new WeakMap<Queue, number>();
  /** For queues with `leasedMax`: where unapplied log entries leave the end of each changed job's lease. */
  readonly #leases: Pending<{ readonly queue: Queue; readonly untilMs: number } & PartitionOffset>;

  constructor(replica: Replica, shares: Shares, tuning: BrokerTuning) {
    this.totals = new JobTotals(tuning.queueStartsMax);
    this.#leases = replica.leadership.pending();
    this.#replica = replica;
    this.#jobs = replica.leadership.pending();
    this.#added = replica.leadership.pending();
    this.#keys = replica.leadership.pending();
    this.#positions = replica.leadership.pending();
    this.#heads = replica.leadership.pending();
    this.#freeing = replica.leadership.pending();
    this.#trackingAhead = replica.leadership.pending();
    this.#marks = replica.leadership.pending();
    this.#shares = shares;
    const { state } = replica;
    this.#ownJobs = tuning.queueOwnJobs;
    this.#limit = shares.limit({
      name: "queue_messages",
      max: tuning.queueMessagesMax,
      total: () => state.queues.trackedCount + this.#added.weight,
      parts: partsByName(
        shares,
        () => replica.appliedIndex,
        () =>
          Array.from(state.queues.all(), (one) => [
            state.byId(one.topicId)?.name,
            one.tracked.size,
          ]),
      ),
    });
  }

  /** Number of further leases that a queue's `leasedMax` allows, counting unapplied log entries too. */
  leasesLeft(queue: Queue): number {
    const { leasedMax } = queue.settings;
    if (leasedMax === undefined) return Infinity;
    const nowMs = this.#replica.writes.entryMs;
    let leased = queue.tracked.counts(nowMs).leased;
    for (const name of [...this.#leases.keys()]) {
      const change = this.#leases.get(name);
      if (change?.queue !== queue) continue;
      const beforeMs = queue.tracked.find(change.partition, change.offset)?.leasedUntilMs ?? 0;
      leased += Number(change.untilMs > nowMs) - Number(beforeMs > nowMs);
    }
    return Math.max(0, leasedMax - leased);
  }

  #noteLease(queue: Queue, { partition, offset }: PartitionOffset, untilMs: number): void {
    if (queue.settings.leasedMax === undefined) return;
    const change = { queue, partition, offset, untilMs };
    this.#leases.set(nameOf(queue, partition, offset), change, this.#replica.writes.openIndex);
  }

  /**
   * Number of further jobs that a work queue can track. It may track at most as many as remain free for its
   * scope, so that other queues can always track some. Settlements in flight do not count yet.
   */
  capacityFor(queue: Queue): number {
    return this.#capacityWithin(queue, 2 * this.#ownJobs);
  }

  /** Like `capacityFor`, for jobs that are tracked without a lease: delayed ones, and those ahead of a merge. */
  capacityAheadFor(queue: Queue): number {
    return this.#capacityWithin(queue, this.#ownJobs);
  }

  /** In full memory a queue may have `own` jobs more than when the room ended. It has paid for them at its creation. */
  #capacityWithin(queue: Queue, own: number): number {
    const { tracked, topicName } = queue;
    const shared = this.#limit.allowance.max - this.#limit.table.total();
    if (shared > 0) this.#sizeWhenFull.delete(queue);
    const base = shared > 0 ? tracked.size : this.#sizeWhenFull.getOrInsert(queue, tracked.size);
    const inMemory = Math.max(shared, base + own - tracked.size);
    const free = this.#limit.freeFor(this.#shares.ownerOfName(topicName));
    return Math.max(0, Math.min(inMemory, Math.ceil((free - tracked.size) / 2)));
  }

  /** Notes that a partition waits at a delayed job for which there is no room. */
  noteUnadmitted(queue: Queue, job: TrackedJob): void {
    this.#unadmitted.set(queue, job);
  }

  /** Whether a queue has no room for its next job. */
  isFull(queue: Queue): boolean {
    const job = this.#unadmitted.get(queue);
    const isWaiting = job !== undefined && queue.nextOf(job.partition) <= job.offset;
    return (isWaiting ? this.capacityAheadFor(queue) : this.capacityFor(queue)) === 0;
  }

  /** Whether an unapplied entry makes a job of a queue ready, which jobs of later queues must not overtake. */
  isFreeing(queue: Queue): boolean {
    return this.#freeing.size > 0 && this.#freeing.get(`${queue.id}`) === true;
  }

  /** Notes that the entry being built does so. */
  frees(queue: Queue): void {
    this.#freeing.set(`${queue.id}`, true, this.#replica.writes.openIndex);
  }

  /** Whether an unapplied entry tracks jobs of a partition that could run, which its unread jobs must not overtake. */
  isTrackingAhead(queue: Queue, partition: number): boolean {
    return (
      this.#trackingAhead.size > 0 && this.#trackingAhead.get(`${queue.id} ${partition}`) === true
    );
  }

  /** Notes that the entry being built does so. */
  tracksAhead(queue: Queue, partition: number): void {
    this.#trackingAhead.set(`${queue.id} ${partition}`, true, this.#replica.writes.openIndex);
    this.frees(queue);
  }

  get unappliedMarkCount(): number {
    return this.#marks.size;
  }

  /** Whether a job has a cancel mark, counting unapplied log entries too. */
  isMarked(queue: Queue, partition: number, offset: number): boolean {
    if (queue.cancelMarks.has(partition, offset)) return true;
    return this.#marks.size > 0 && this.#marks.get(nameOf(queue, partition, offset)) !== undefined;
  }

  /** Adds a cancel mark to the log entry being built. */
  mark(queue: Queue, place: PartitionOffset, keyHash: number): void {
    const { batcher, openIndex } = this.#replica.writes;
    batcher.addCommand((writer) => putCommand(writer, cancelMarkSet(queue, place, keyHash)));
    this.#marks.set(nameOf(queue, place.partition, place.offset), { queue, ...place }, openIndex);
    this.totals.of(queue).discarded += 1;
  }

  /** Whether an unapplied log entry changes this job of a work queue. */
  isBusy(queue: Queue, { partition, offset }: Pick<TrackedJob, "partition" | "offset">): boolean {
    return this.#jobs.get(nameOf(queue, partition, offset)) !== undefined;
  }

  /** A job of a work queue as unapplied log entries leave it; undefined if they settle it, or the queue does not track it. */
  latest(
    queue: Queue,
    { partition, offset }: Pick<TrackedJob, "partition" | "offset">,
  ): TrackedJob | undefined {
    const pending = this.#jobs.get(nameOf(queue, partition, offset));
    if (pending === undefined) return queue.tracked.find(partition, offset);
    return pending === "settled" ? undefined : pending;
  }

  /** Whether the work queue has an earlier, unsettled job with the same record key. */
  isKeyTracked(queue: Queue, partition: number, keyHash: number): boolean {
    if (keyHash === 0) return false;
    return (
      queue.tracked.hasKey(partition, keyHash) ||
      this.#keys.get(nameOf(queue, partition, keyHash)) !== undefined
    );
  }

  /** The head of a key's backlog, counting unapplied log entries too. */
  backlogHeadOf(queue: Queue, partition: number, keyHash: number): TrackedJob | undefined {
    const pending =
      this.#heads.size === 0 ? undefined : this.#heads.get(nameOf(queue, partition, keyHash));
    if (pending === undefined) return queue.tracked.backlogHeadOf(partition, keyHash);
    return pending === "none" ? undefined : pending;
  }

  positionOf(queue: Queue, partition: number): QueuePosition {
    return this.#positions.get(`${queue.id} ${partition}`) ?? queue.positionOf(partition);
  }

  /** The first unread record of a partition that is not deleted. */
  unreadOffset(queue: Queue, topic: Topic, partition: number): number {
    return Math.max(
      this.positionOf(queue, partition).nextOffset,
      topic.startOffset[partition] ?? 0,
    );
  }

  /** Adds the new state of a job to the log entry being built, which must have space for it. @param how One of `HELD`. */
  track(queue: Queue, job: TrackedJob, how: number): void {
    const { batcher, openIndex } = this.#replica.writes;
    const { partition, offset, keyHash, followers } = job;
    batcher.addCommand((writer) => putMessageHeld(writer, queue.id, job, how));
    if (how !== HELD.first) this.#jobs.set(nameOf(queue, partition, offset), job, openIndex);
    if (how !== HELD.first || job.leasedUntilMs > 0) this.#noteLease(queue, job, job.leasedUntilMs);
    if (keyHash === 0) return;
    const key = nameOf(queue, partition, keyHash);
    if (how !== HELD.again) this.#keys.set(key, true, openIndex);
    if (followers !== undefined) this.#heads.set(key, job, openIndex);
    else if (this.backlogHeadOf(queue, partition, keyHash)?.offset === offset)
      this.#heads.set(key, "none", openIndex);
  }

  /** Tracks a dead job again, as due and without attempts. */
  revive(queue: Queue, { partition, offset }: PartitionOffset, keyHash: number): void {
    const job = newJob(partition, offset, keyHash, this.#replica.writes.entryMs);
    this.track(queue, { ...job, isRedriven: true }, HELD.back);
    this.added(1);
  }

  /** Counts jobs that the log entry being built adds to a queue, towards the limit of unsettled jobs. */
  added(count: number): void {
    this.#added.set("", true, this.#replica.writes.openIndex, count);
  }

  /** Settles a job in the log entry being built. Unless it is done, the position of the queue counts it. @param how One of `SETTLED`. */
  settle(queue: Queue, job: Pick<TrackedJob, "partition" | "offset" | "tag">, how: number): void {
    const { batcher, openIndex } = this.#replica.writes;
    const { partition, offset } = job;
    batcher.addCommand((writer) => putMessageSettled(writer, queue.id, job, how));
    this.#jobs.set(nameOf(queue, partition, offset), "settled", openIndex);
    this.#noteLease(queue, job, 0);
    const keyHash = queue.settings.isOrderedByKey && queue.tracked.find(partition, offset)?.keyHash;
    const isFollowed = keyHash && queue.tracked.ofKey(partition, keyHash, 2).length > 1;
    if (isFollowed && how !== SETTLED.merged) this.frees(queue);
    if (how === SETTLED.done) {
      this.#doneMs.set(queue, this.#replica.clock.monotonicMs());
      this.totals.of(queue).done += 1;
      this.totals.ended(queue, job.tag, batcher.timestampMs);
    }
    if (how === SETTLED.merged) this.totals.of(queue).merged += 1;
    if (how === SETTLED.discarded) this.totals.of(queue).discarded += 1;
    if (how === SETTLED.dead) this.count(queue, partition, "deadCount", 1);
    if (how === SETTLED.lost) this.count(queue, partition, "lostCount", 1);
  }

  /** How long ago this node last settled a job of a queue as done; undefined if it never has. */
  doneAgoMs(queue: Queue): number | undefined {
    const doneMs = this.#doneMs.get(queue);
    return doneMs === undefined
      ? undefined
      : Math.round(this.#replica.clock.monotonicMs() - doneMs);
  }

  /** Raises a count of a work queue in the log entry being built. Does nothing for one that some nodes do not know. */
  count(
    queue: Queue,
    partition: number,
    name: Exclude<keyof QueuePosition, "nextOffset">,
    by: number,
  ): void {
    if (by <= 0) return;
    const position = this.positionOf(queue, partition);
    this.#put(queue, partition, { ...position, [name]: position[name] + by });
  }

  /** Advances a work queue's read position in a partition, in the log entry being built. Deleted records that it skips are lost. */
  advance(queue: Queue, partition: number, nextOffset: number, topic: Topic): void {
    const before = this.positionOf(queue, partition);
    const start = topic.startOffset[partition] ?? 0;
    const isLoss = start > before.nextOffset;
    const lost = isLoss
      ? this.#unreadJobCount(queue, topic, partition, before.nextOffset, start)
      : 0;
    this.#put(queue, partition, { ...before, nextOffset, lostCount: before.lostCount + lost });
  }

  /** Number of the unread offsets in `[from, to)` that are neither aborted nor cancelled. */
  #unreadJobCount(queue: Queue, topic: Topic, partition: number, from: number, to: number): number {
    let cancelled = queue.cancelMarks.unreadIn(partition, from, to).length;
    for (const name of [...this.#marks.keys()]) {
      const mark = this.#marks.get(name);
      if (mark?.queue === queue && mark.partition === partition)
        cancelled += Number(mark.offset >= from && mark.offset < to);
    }
    return Math.max(0, to - from - abortedCountOf(topic, partition, from, to) - cancelled);
  }

  #put(queue: Queue, partition: number, position: QueuePosition): void {
    const { batcher, openIndex } = this.#replica.writes;
    const command = { ...position, kind: "queueAdvanced", queueId: queue.id, partition } as const;
    batcher.addCommand((writer) => putCommand(writer, command));
    this.#positions.set(`${queue.id} ${partition}`, position, openIndex);
  }
}

const nameOf = ({ id }: Queue, partition: number, number: number): string =>
  `${id} ${partition} ${number}`;
