// Logs changes to work queues on the leader, and tracks them until they are applied. A message that an unapplied log entry
// changes must not be changed again before that entry is applied, except that a transaction may acknowledge it after an
// extension of its lease. The read positions of queues include unapplied entries.

import { putCommand } from "../../../base/model/command-codec.ts";
import { refuse } from "../../../base/model/errors.ts";
import { FEATURE } from "../../../base/model/features.ts";
import { GATHERS, type HeldMessage, MARK, type QueuePosition } from "../../../base/model/queue.ts";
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

/** The refusal of a redrive when the queues cannot hold more messages. */
export const QUEUES_FULL = refuse(
  "limit_exceeded",
  "The work queues hold too many messages: repeat the redrive when workers have settled some",
);

/** Writes changes of queue messages and read positions to the log, and tracks them until they are applied. */
export class QueueChanges {
  readonly totals: JobTotals;
  readonly #replica: Replica;
  /** Work queue messages as their last unapplied change leaves them. New messages are not listed: no request can change them before they are applied. */
  readonly #messages: Pending<HeldMessage | "settled">;
  /** Counts the messages that unapplied log entries add to work queues. */
  readonly #added: Pending<true>;
  /** Record keys of the messages that unapplied log entries add to work queues that are ordered by key. */
  readonly #keys: Pending<true>;
  readonly #positions: Pending<QueuePosition>;
  /** The gatherers of keys, as unapplied log entries leave them; `none` if a key no longer has one. */
  readonly #gatherers: Pending<HeldMessage | "none">;
  /** The queues in which an unapplied entry makes a job ready. */
  readonly #freeing: Pending<true>;
  readonly #shares: Shares;
  readonly #held: SharedLimit;
  /** When each queue last had a message done, by the monotonic clock. */
  readonly #doneMs = new WeakMap<Queue, number>();
  /** For queues with `leasedMax`: where unapplied log entries leave the end of each changed message's lease. */
  readonly #leases: Pending<{ readonly queue: Queue; readonly untilMs: number } & PartitionOffset>;

  constructor(replica: Replica, shares: Shares, tuning: BrokerTuning) {
    this.totals = new JobTotals(tuning.queueStartsMax);
    this.#leases = replica.leadership.pending();
    this.#replica = replica;
    this.#messages = replica.leadership.pending();
    this.#added = replica.leadership.pending();
    this.#keys = replica.leadership.pending();
    this.#positions = replica.leadership.pending();
    this.#gatherers = replica.leadership.pending();
    this.#freeing = replica.leadership.pending();
    this.#shares = shares;
    const { state } = replica;
    this.#held = shares.limit({
      name: "queue_messages",
      max: tuning.queueMessagesMax,
      total: () => state.queues.heldCount + this.#added.weight,
      parts: partsByName(
        shares,
        () => replica.appliedIndex,
        () =>
          Array.from(state.queues.all(), (one) => [
            state.byId(one.topicId)?.name,
            one.messages.size,
          ]),
      ),
    });
  }

  /** Whether every node understands messages that come back, gatherers, and the counts of lost and redriven messages. */
  get mayReturn(): boolean {
    return this.#replica.state.featureLevel >= FEATURE.queueReturns;
  }

  /** Whether every node understands kept dead jobs, marks and merges. */
  get hasVerbs(): boolean {
    return this.#replica.state.featureLevel >= FEATURE.queueVerbs;
  }

  /** Number of further leases that a queue's `leasedMax` allows, counting unapplied log entries too. */
  leasesLeft(queue: Queue): number {
    const { leasedMax } = queue.settings;
    if (leasedMax === undefined) return Infinity;
    const nowMs = this.#replica.writes.entryMs;
    let leased = queue.messages.counts(nowMs).leased;
    for (const name of [...this.#leases.keys()]) {
      const change = this.#leases.get(name);
      if (change?.queue !== queue) continue;
      const beforeMs = queue.messages.find(change.partition, change.offset)?.leasedUntilMs ?? 0;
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
   * Number of additional unsettled messages that a work queue can hold. It may hold at most as many as remain free for its
   * scope, so that other queues can always hold some. Settlements in flight do not count yet.
   */
  roomFor({ messages, topicId }: Queue): number {
    const owner = this.#shares.ownerOfName(this.#replica.state.byId(topicId)?.name ?? "");
    return Math.max(0, Math.ceil((this.#held.room(owner) - messages.size) / 2));
  }

  /** Whether an unapplied entry makes a job of a queue ready, which jobs of later queues must not overtake. */
  isFreeing(queue: Queue): boolean {
    return this.#freeing.size > 0 && this.#freeing.get(`${queue.id}`) === true;
  }

  /** Notes that the entry being built does so. */
  frees(queue: Queue): void {
    this.#freeing.set(`${queue.id}`, true, this.#replica.writes.openIndex);
  }

  /** Whether an unapplied log entry changes this message of a work queue. */
  isBusy(queue: Queue, { partition, offset }: Pick<HeldMessage, "partition" | "offset">): boolean {
    return this.#messages.get(nameOf(queue, partition, offset)) !== undefined;
  }

  /** A message of a work queue as unapplied log entries leave it; undefined if they settle it, or the queue does not hold it. */
  latest(
    queue: Queue,
    { partition, offset }: Pick<HeldMessage, "partition" | "offset">,
  ): HeldMessage | undefined {
    const pending = this.#messages.get(nameOf(queue, partition, offset));
    if (pending === undefined) return queue.messages.find(partition, offset);
    return pending === "settled" ? undefined : pending;
  }

  /** Whether the work queue has an earlier, unsettled message with the same record key. */
  isKeyHeld(queue: Queue, partition: number, keyHash: number): boolean {
    if (keyHash === 0) return false;
    return (
      queue.messages.hasKey(partition, keyHash) ||
      this.#keys.get(nameOf(queue, partition, keyHash)) !== undefined
    );
  }

  /** The message that stands for the later records of a key, counting unapplied log entries too. */
  gathererOf(queue: Queue, partition: number, keyHash: number): HeldMessage | undefined {
    const pending =
      this.#gatherers.size === 0
        ? undefined
        : this.#gatherers.get(nameOf(queue, partition, keyHash));
    if (pending === undefined) return queue.messages.gathererOf(partition, keyHash);
    return pending === "none" ? undefined : pending;
  }

  positionOf(queue: Queue, partition: number): QueuePosition {
    return this.#positions.get(`${queue.id} ${partition}`) ?? queue.positionOf(partition);
  }

  /** Adds the new state of a work queue message to the log entry being built, which must have space for it. @param how One of `HELD`. */
  hold(queue: Queue, message: HeldMessage, how: number): void {
    const { batcher, openIndex } = this.#replica.writes;
    const { partition, offset, keyHash, attempts } = message;
    batcher.addCommand((writer) => putMessageHeld(writer, queue.id, message, how));
    if (how !== HELD.first)
      this.#messages.set(nameOf(queue, partition, offset), message, openIndex);
    if (how !== HELD.first || message.leasedUntilMs > 0)
      this.#noteLease(queue, message, message.leasedUntilMs);
    if (keyHash === 0) return;
    const key = nameOf(queue, partition, keyHash);
    if (how !== HELD.again) this.#keys.set(key, true, openIndex);
    if (attempts === GATHERS) this.#gatherers.set(key, message, openIndex);
    else if (this.gathererOf(queue, partition, keyHash)?.offset === offset)
      this.#gatherers.set(key, "none", openIndex);
  }

  /** Holds a dead job again, as due and without attempts. */
  revive(queue: Queue, { partition, offset }: PartitionOffset, keyHash: number): void {
    const due = { attempts: 0, readyMs: this.#replica.writes.entryMs, leasedUntilMs: 0, tag: 0 };
    const marks = this.hasVerbs ? MARK.redriven : 0;
    this.hold(queue, { partition, offset, keyHash, marks, ...due }, HELD.back);
    this.added(1);
  }

  /** Counts messages that the log entry being built adds to a queue, towards the limit of unsettled messages. */
  added(count: number): void {
    this.#added.set("", true, this.#replica.writes.openIndex, count);
  }

  /** Settles a work queue message in the log entry being built. Unless it is done, the position of the queue counts it. @param how One of `SETTLED`. */
  settle(
    queue: Queue,
    message: Pick<HeldMessage, "partition" | "offset" | "tag">,
    how: number,
  ): void {
    const { batcher, openIndex } = this.#replica.writes;
    const { partition, offset } = message;
    batcher.addCommand((writer) => putMessageSettled(writer, queue.id, message, how));
    this.#messages.set(nameOf(queue, partition, offset), "settled", openIndex);
    this.#noteLease(queue, message, 0);
    const keyHash =
      queue.settings.isOrderedByKey && queue.messages.find(partition, offset)?.keyHash;
    const isFollowed = keyHash && queue.messages.ofKey(partition, keyHash, 2).length > 1;
    if (isFollowed && how !== SETTLED.merged) this.frees(queue);
    if (how === SETTLED.done) {
      this.#doneMs.set(queue, this.#replica.clock.monotonicMs());
      this.totals.of(queue).done += 1;
      this.totals.ended(queue, message.tag, batcher.timestampMs);
    }
    if (how === SETTLED.merged) this.totals.of(queue).merged += 1;
    if (how === SETTLED.discarded) this.totals.of(queue).discarded += 1;
    if (how === SETTLED.dead) this.count(queue, partition, "deadCount", 1);
    if (how === SETTLED.lost) this.count(queue, partition, "lostCount", 1);
  }

  /** How long ago this node last settled a message of a queue as done; undefined if it never has. */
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
    if (by <= 0 || (name !== "deadCount" && !this.mayReturn)) return;
    const position = this.positionOf(queue, partition);
    this.#put(queue, partition, { ...position, [name]: position[name] + by });
  }

  /** Advances a work queue's read position in a partition, in the log entry being built. Deleted records that it skips are lost. */
  advance(queue: Queue, partition: number, nextOffset: number, topic: Topic): void {
    const before = this.positionOf(queue, partition);
    const start = topic.startOffset[partition] ?? 0;
    const aborted = abortedCountOf(topic, partition, before.nextOffset, start);
    const lost = this.mayReturn ? Math.max(0, start - before.nextOffset) - aborted : 0;
    this.#put(queue, partition, { ...before, nextOffset, lostCount: before.lostCount + lost });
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
