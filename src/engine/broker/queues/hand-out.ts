// Selects the messages of a work queue for a worker: first those that were delivered or deferred before and are available
// again, then new messages. All are leased in one log entry. The same entry defers new messages that may not be delivered
// yet.

import { coldWait, isColdWait } from "../../../base/model/cold-reads.ts";
import {
  GATHERS,
  type HeldMessage,
  hasMark,
  type LeasedMessage,
  MARK,
  type QueueSettings,
} from "../../../base/model/queue.ts";
import {
  HELD,
  MESSAGE_HELD_BYTES,
  PAUSE_MS_MAX,
  QUEUE_ADVANCED_BYTES,
  SETTLED,
} from "../../../base/model/queue-codec.ts";
import type { Replica } from "../../replica/mod.ts";
import type { Queue, Topic } from "../../topics/mod.ts";
import type { PartitionOffset } from "../groups/group-changes.ts";
import type { BrokerTuning } from "../tuning.ts";
import type { Gathering } from "./key-backlog.ts";
import { leaseText } from "./lease-id.ts";
import type { Merging, Turn } from "./merging.ts";
import { isKeyPaused } from "./pauses.ts";
import type { QueueChanges } from "./queue-changes.ts";
import type { UnseenRecord, UnseenRecords } from "./unseen.ts";

/** The state that a work queue message gets in the next log entry. The times of its lease are set later, from that entry's timestamp. */
interface Decided {
  message: HeldMessage;
  readonly isNew: boolean;
  readonly isLeased: boolean;
}

/** The changes to a work queue that the leader plans for one log entry. */
interface Plan {
  /** If set, new messages are only held, and only below this offset. */
  heldBelow: number | undefined;
  /** Whether it takes only the records that were read ahead. */
  isDraining: boolean;
  readonly decided: Decided[];
  /** The messages that it settles, as lost or merged. */
  readonly ended: { readonly message: HeldMessage; readonly how: number }[];
  /** Set if the next job waits for a merge. No later one may overtake it. */
  isMerging: boolean;
  /** Whether it holds a job that it could have leased. */
  hasPassed: boolean;
  /** The next offset that the work queue will read, by partition. */
  readonly next: Map<number, number>;
  /** Number of messages selected so far for leasing to the worker. */
  leased: number;
  /** Number of new messages that the queue will hold. */
  added: number;
  /** Number of new records that were set aside or skipped. A gathered record counts as a fraction. */
  looks: number;
  /** Whether it has left readable records that the queue has not seen. */
  isBehind: boolean;
  /** Resolves when more records for the work queue have been read from the disk. */
  reading: Promise<void> | undefined;
  /** The first wait for the bucket. It keeps no other partition from being read. */
  cold: Promise<void> | undefined;
}

/** The backoff in milliseconds between a delivery attempt and the next one. */
export function pauseAfter({ attemptsMax, backoffMs }: QueueSettings, attempt: number): number {
  if (attempt >= attemptsMax) return 0;
  return Math.min(backoffMs[attempt - 1] ?? backoffMs.at(-1) ?? 0, PAUSE_MS_MAX);
}

/** What one attempt to lease has done. */
export interface Handed {
  readonly messages: readonly LeasedMessage[];
  /** Whether it has changed the queue, which it can do without leasing a message. */
  readonly isChanged: boolean;
  /** Whether it is about to know if a job can be leased. */
  readonly isMerging: boolean;
  /** Whether readable records remain that the queue has not seen. */
  readonly isBehind: boolean;
  /** Set if records must be read first. Resolves when more messages may be available. */
  readonly reading: Promise<void> | undefined;
}

/** What the selection of messages depends on. */
interface HandOutParts {
  readonly replica: Replica;
  readonly changes: QueueChanges;
  readonly unseen: UnseenRecords;
  readonly gathering: Gathering;
  readonly merging: Merging;
  /** Dead-letters a work queue message that has used up its delivery attempts. */
  readonly giveUp: (queue: Queue, message: HeldMessage) => void;
}

/** Gathering a record writes nothing for it, so a request may pass many more of those than it may set aside. */
const GATHERED_LOOK = 1 / 32;
const PASSED_LOOK = 1 / 4;

const newPlan = (heldBelow: number | undefined, isDraining = false): Plan => ({
  heldBelow,
  isDraining,
  decided: [],
  ended: [],
  isMerging: false,
  hasPassed: false,
  next: new Map(),
  leased: 0,
  added: 0,
  looks: 0,
  isBehind: false,
  reading: undefined,
  cold: undefined,
});

/** Whether the last attempt of a message that nobody has now has ended by expiry. */
const hasExpired = (message: HeldMessage): boolean =>
  message.leasedUntilMs > 0 || hasMark(message, MARK.expired);

/** Bytes of the commands of a plan. */
const bytesOf = ({ decided, ended, next }: Plan): number =>
  (decided.length + ended.length) * MESSAGE_HELD_BYTES +
  (ended.length + next.size) * QUEUE_ADVANCED_BYTES;

/** Selects work queue messages for workers, and writes their leases to the log. */
export class HandOut {
  readonly #replica: Replica;
  readonly #changes: QueueChanges;
  readonly #unseen: UnseenRecords;
  readonly #gathering: Gathering;
  readonly #merging: Merging;
  readonly #tuning: BrokerTuning;
  readonly #giveUp: (queue: Queue, message: HeldMessage) => void;
  /** The partition with which each queue's next lease request starts: the one after the last that had messages, so that none starves. */
  readonly #turns = new WeakMap<Queue, number>();

  constructor(
    { replica, changes, unseen, gathering, merging, giveUp }: HandOutParts,
    tuning: BrokerTuning,
  ) {
    this.#merging = merging;
    this.#gathering = gathering;
    this.#replica = replica;
    this.#changes = changes;
    this.#unseen = unseen;
    this.#tuning = tuning;
    this.#giveUp = giveUp;
  }

  /** Leases up to `limit` messages of a work queue to a worker, and records the leases in the next Raft log entry. */
  lease(queue: Queue, topic: Topic, limit: number, leaseMs: number, turn?: Turn): Handed {
    const plan = newPlan(undefined, this.#countScattered(queue, topic) > 0);
    this.#again(queue, topic, limit, plan, turn);
    for (const partition of this.#inTurn(queue, topic)) {
      if (plan.leased >= limit || this.#isFull(plan) || plan.isMerging) break;
      this.#first(queue, topic, partition, limit, plan);
      if (plan.next.has(partition)) this.#turns.set(queue, partition + 1);
    }
    const isChanged = plan.decided.length + plan.ended.length + plan.next.size > 0;
    const messages = isChanged ? this.#write(queue, topic, leaseMs, plan) : [];
    return {
      messages,
      isChanged,
      isBehind: plan.isBehind,
      isMerging: plan.isMerging,
      reading: plan.reading ?? plan.cold,
    };
  }

  /** Holds some of a partition's new records below an offset, without leasing them. Returns a promise if more must be read first. */
  pass(queue: Queue, topic: Topic, partition: number, below: number): Promise<void> | undefined {
    const plan = newPlan(below);
    this.#first(queue, topic, partition, Infinity, plan);
    if (plan.next.size > 0) this.#write(queue, topic, 0, plan);
    return plan.reading ?? plan.cold;
  }

  /**
   * Reads ahead in the next partition, if a request for `limit` messages would reach records that were not read yet. Returns a
   * promise if that takes a disk read.
   */
  readAhead(queue: Queue, topic: Topic, limit: number): Promise<void> | undefined {
    if (this.#countScattered(queue, topic) >= limit) return undefined;
    let count = 0;
    for (const partition of this.#inTurn(queue, topic)) {
      const offset = this.#unseenOffset(queue, topic, partition);
      if (offset >= (topic.nextOffset[partition] ?? 0)) continue;
      const record = this.#unseen.at(queue, partition, offset, () => this.#allUnseen(queue, topic));
      if (record instanceof Promise && !isColdWait(record)) return record;
      count += this.#unseen.countFrom(queue, partition, offset);
      if (count >= limit) break;
    }
    return undefined;
  }

  /** A plan becomes one entry, which must fit into a segment with its last message and the headers. */
  #isFull(plan: Plan): boolean {
    return bytesOf(plan) > 0.75 * this.#replica.log.writeBytesMax;
  }

  *#inTurn(queue: Queue, { partitions }: Topic): Generator<number> {
    const first = this.#turns.get(queue) ?? 0;
    for (let i = 0; i < partitions; i++) yield (first + i) % partitions;
  }

  #countScattered(queue: Queue, topic: Topic): number {
    return this.#unseen.countScattered(queue, () => this.#allUnseen(queue, topic));
  }

  *#allUnseen(queue: Queue, topic: Topic): Generator<readonly [partition: number, offset: number]> {
    for (let partition = 0; partition < topic.partitions; partition++) {
      const offset = this.#unseenOffset(queue, topic, partition);
      if (offset < (topic.nextOffset[partition] ?? 0)) yield [partition, offset];
    }
  }

  /** The first record of a partition that the queue has not seen, and that is not deleted. */
  #unseenOffset(queue: Queue, topic: Topic, partition: number): number {
    const { nextOffset } = this.#changes.positionOf(queue, partition);
    return Math.max(nextOffset, topic.startOffset[partition] ?? 0);
  }

  /** Selects work queue messages to lease from those that are due: retries, expired leases and ended delays. */
  #again(queue: Queue, topic: Topic, limit: number, plan: Plan, turn?: Turn): void {
    const nowMs = this.#replica.writes.entryMs;
    const { queueLooksMax, queuePostponedMs } = this.#tuning;
    for (let looks = 0; plan.leased < limit && looks - plan.leased < queueLooksMax; ) {
      const ready = queue.messages.ready(nowMs, Math.min(limit - plan.leased, queueLooksMax));
      if (ready.length === 0) return;
      for (const message of ready) {
        if (this.#isFull(plan)) return;
        const isLost = message.offset < (topic.startOffset[message.partition] ?? 0);
        const isBusy = this.#changes.isBusy(queue, message) || hasMark(message, MARK.cancelled);
        const isExhausted = message.attempts >= queue.settings.attemptsMax;
        const isFree = !isLost && !isBusy && !isExhausted && !isKeyPaused(queue, message.keyHash);
        const survivor =
          isFree && turn && message.keyHash !== 0
            ? this.#merge(queue, topic, message, plan, turn)
            : message;
        if (survivor === undefined) return;
        looks += 1;
        // Hide the message from other lease requests until its change is applied.
        queue.messages.postpone(message, nowMs + queuePostponedMs);
        if (message.attempts === GATHERS) {
          const isCold = message.offset < (topic.packedEnd[message.partition] ?? 0);
          const opened = this.#gathering.open(queue, message);
          const opening = isCold ? coldWait(opened) : opened;
          // Only one of several failures reaches a worker. The others repeat themselves.
          opening.catch(() => undefined);
          if (isCold) plan.cold ??= opening;
          else plan.reading ??= opening;
          continue;
        }
        if (isBusy) continue;
        if (isFree) {
          plan.decided.push({ message: survivor, isNew: false, isLeased: true });
          plan.leased += 1;
        } else if (isLost) plan.ended.push({ message, how: SETTLED.lost });
        else if (isExhausted) this.#giveUp(queue, message);
        else queue.messages.postpone(message, Infinity);
      }
    }
  }

  /** Returns the job that runs for a key, and plans to settle those that it replaces. Undefined: more must be held or read first. */
  #merge(
    queue: Queue,
    topic: Topic,
    first: HeldMessage,
    plan: Plan,
    turn: Turn,
  ): HeldMessage | undefined {
    const choice = this.#merging.choose(queue, topic, first, turn);
    if ("survivor" in choice) {
      for (const message of choice.merged)
        plan.ended.push({ message: { ...message, tag: 0 }, how: SETTLED.merged });
      // What crashes a worker is likely to be the key, not the job.
      const marks = choice.merged.some(hasExpired) ? MARK.expired : 0;
      return { ...choice.survivor, marks: (choice.survivor.marks ?? 0) | marks };
    }
    const { partition } = first;
    plan.isMerging = true;
    if ("reading" in choice) {
      choice.reading.catch(() => undefined);
      plan.reading = choice.reading;
    } else {
      plan.heldBelow = choice.heldBelow;
      plan.isDraining = false;
      this.#first(queue, topic, partition, Infinity, plan);
      // Records that cannot be read must not hold back the jobs before them.
      plan.reading = (plan.reading ?? plan.cold)?.catch(() => {
        turn.ends[partition] = 0;
      });
    }
    return undefined;
  }

  /** Selects messages for leasing from a partition's records that the queue has not read yet. */
  #first(queue: Queue, topic: Topic, partition: number, limit: number, plan: Plan): void {
    const endOffset = plan.heldBelow ?? topic.nextOffset[partition] ?? 0;
    if (queue.nextOf(partition) >= endOffset) return;
    const { queueLooksMax } = this.#tuning;
    const room = this.#changes.roomFor(queue);
    const { nextOffset } = this.#changes.positionOf(queue, partition);
    let offset = this.#unseenOffset(queue, topic, partition);
    /** The newest decision about each key that the partition's new records have. */
    const keys = new Map<number, Decided>();
    let isPassing = plan.heldBelow !== undefined;
    for (; offset < endOffset && plan.leased < limit && plan.looks < queueLooksMax; offset++) {
      if (this.#isFull(plan)) break;
      // A request starts one disk read, whatever the number of partitions.
      const record =
        plan.reading === undefined &&
        (!plan.isDraining || this.#unseen.isStraggler(queue, partition))
          ? this.#unseen.at(queue, partition, offset, () => this.#allUnseen(queue, topic))
          : this.#unseen.known(queue, partition, offset);
      if (record instanceof Promise && isColdWait(record)) plan.cold ??= record;
      else if (record instanceof Promise) plan.reading = record;
      if (record === undefined || record instanceof Promise) break;
      if (record.holeEnd !== undefined) {
        offset = Math.min(record.holeEnd, endOffset) - 1;
        plan.looks += GATHERED_LOOK;
      } else if (record.isForeign === true) plan.looks += 1;
      else if (this.#gather(queue, partition, record.keyHash, keys, plan))
        plan.looks += GATHERED_LOOK;
      else if (plan.added < room) {
        // A later record may replace this one.
        const mayMerge =
          queue.settings.isCoalescing && record.keyHash !== 0 && offset + 1 < endOffset;
        isPassing ||= mayMerge === true;
        this.#decide(queue, { partition, offset, isPassing }, record, keys, plan);
      } else break;
    }
    plan.isBehind ||= offset < endOffset;
    if (offset <= nextOffset) return;
    plan.next.set(partition, offset);
    if (offset === endOffset) this.#unseen.forget(queue.id, partition);
  }

  /** Counts a new record in the gatherer of its key. Returns false if the key has none. */
  #gather(
    queue: Queue,
    partition: number,
    keyHash: number,
    keys: Map<number, Decided>,
    plan: Plan,
  ): boolean {
    if (keyHash === 0) return false;
    let decided = keys.get(keyHash);
    if (decided === undefined) {
      const message = this.#changes.gathererOf(queue, partition, keyHash);
      if (message === undefined) return false;
      decided = { message, isNew: false, isLeased: false };
      keys.set(keyHash, decided);
      plan.decided.push(decided);
    }
    if (decided.message.attempts !== GATHERS) return false;
    decided.message = { ...decided.message, tag: decided.message.tag + 1 };
    return true;
  }

  /** Leases a new record, or sets it aside until its time or its key has come. */
  #decide(
    queue: Queue,
    { partition, offset, isPassing }: PartitionOffset & { readonly isPassing: boolean },
    { keyHash, notBeforeMs: readyMs }: UnseenRecord,
    keys: Map<number, Decided>,
    plan: Plan,
  ): void {
    const isBlocked = keys.has(keyHash) || this.#changes.isKeyHeld(queue, partition, keyHash);
    const nowMs = this.#replica.writes.entryMs;
    const isFree = !isBlocked && readyMs <= nowMs && !isKeyPaused(queue, keyHash);
    const isLeased = isFree && !isPassing;
    plan.hasPassed ||= isFree && isPassing;
    if (keyHash !== 0 && !isBlocked) this.#gathering.isFree(queue, partition, keyHash);
    const gathers = isBlocked && this.#gathering.isOneTooMany(queue, partition, keyHash);
    const attempts = gathers ? GATHERS : 0;
    const message = { partition, offset, attempts, readyMs, leasedUntilMs: 0, tag: 0, keyHash };
    const decided = { message, isNew: true, isLeased };
    if (keyHash !== 0) keys.set(keyHash, decided);
    plan.decided.push(decided);
    plan.added += 1;
    if (isLeased) plan.leased += 1;
    else plan.looks += isPassing ? PASSED_LOOK : 1;
  }

  #write(queue: Queue, topic: Topic, leaseMs: number, plan: Plan): LeasedMessage[] {
    const { decided, ended, next } = plan;
    const replica = this.#replica;
    const changes = this.#changes;
    replica.batcher.open(bytesOf(plan));
    const { timeoutMs } = queue.settings;
    const grantedMs = Math.min(leaseMs, timeoutMs ?? Infinity);
    const leasedUntilMs = replica.batcher.timestampMs + grantedMs;
    const spanMs = timeoutMs === undefined ? 0 : grantedMs;
    const tag = replica.writes.openIndex % 2 ** 32;
    const messages: LeasedMessage[] = [];
    for (const { message, how } of ended) changes.settle(queue, message, how);
    for (const { message, isNew, isLeased } of decided) {
      const how = isNew ? HELD.first : HELD.again;
      if (!isLeased) {
        changes.hold(queue, message, how);
        continue;
      }
      const attempts = message.attempts + 1;
      const readyMs = leasedUntilMs + pauseAfter(queue.settings, attempts);
      const isSuspect = hasExpired(message);
      if (message.leasedUntilMs > 0) {
        changes.totals.of(queue).retried += 1;
        changes.totals.ended(queue, message.tag);
      }
      const marks = (message.marks ?? 0) | (isSuspect && changes.hasVerbs ? MARK.expired : 0);
      const leased = { ...message, attempts, readyMs, leasedUntilMs, spanMs, tag, marks };
      changes.hold(queue, leased, how);
      const { partition, offset } = message;
      const lease = leaseText(leased);
      messages.push({
        partition,
        offset,
        attempt: attempts,
        lease,
        leasedUntilMs,
        timeoutMs,
        hasExpired: isSuspect,
        isRedriven: hasMark(message, MARK.redriven),
      });
    }
    changes.added(plan.added);
    if (plan.hasPassed) changes.frees(queue);
    if (plan.leased > 0) changes.totals.leased(tag, plan.leased, replica.batcher.timestampMs);
    for (const [partition, nextOffset] of next)
      changes.advance(queue, partition, nextOffset, topic);
    replica.batcher.close();
    replica.writes.wantSubmit();
    return messages;
  }
}
