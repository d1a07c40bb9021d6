// Keeps the message counts of work queues up to date on the leader, in small steps, so that a status or a scrape of the metrics
// only reads them.

import { DamagedRecords, orDamage } from "../../../base/lib/fatal.ts";
import { type HeldMessage, REDRIVEN_QUEUE } from "../../../base/model/queue.ts";
import type { SharedLimit, Shares } from "../../../base/model/shares.ts";
import type { Replica } from "../../replica/mod.ts";
import {
  type Looks,
  MessageTable,
  type Queue,
  type QueueMessages,
  type Topic,
} from "../../topics/mod.ts";
import { partsByName } from "../owned.ts";
import type { RecordBatch, RecordSet } from "../record-batch.ts";
import type { RecordRead, RecordReads } from "../record-reads.ts";
import type { BrokerTuning } from "../tuning.ts";
import { Foreseen } from "./foreseen.ts";
import { describeAll } from "./unseen.ts";
import type { Wakeups } from "./wakeups.ts";

/** The unsettled messages of a work queue by state. */
export interface MessageCounts {
  /** Number of messages that a worker can lease now. */
  readonly ready: number;
  readonly leased: number;
  /** Number of messages that wait for their delivery time, for a retry, or for an earlier message with the same key. */
  readonly delayed: number;
  /** How many of the `ready` messages the leader has not read yet. Some of them may turn out to be delayed. */
  readonly uncounted: number;
}

interface Parts {
  readonly replica: Replica;
  readonly wakeups: Wakeups;
  readonly records: RecordReads;
  readonly shares: Shares;
}

/** Counts the messages of all work queues. */
export class QueueCounts {
  readonly #replica: Replica;
  readonly #wakeups: Wakeups;
  readonly #records: RecordReads;
  readonly #tuning: BrokerTuning;
  readonly #shares: Shares;
  readonly #limit: SharedLimit;
  #table: MessageTable;
  readonly #foreseen = new Map<number, Foreseen>();
  /** The foreseen records of deleted queues, whose memory is freed in small steps. */
  #forgotten: Iterator<void>[] = [];
  /** The queues whose counts may be out of date, in the order of their turns. */
  readonly #noted = new Set<Queue>();
  /** The disk read of a step. There is one at a time. */
  #reading: Promise<void> | undefined;

  constructor({ replica, wakeups, records, shares }: Parts, tuning: BrokerTuning) {
    this.#replica = replica;
    this.#wakeups = wakeups;
    this.#records = records;
    this.#tuning = tuning;
    this.#table = new MessageTable(replica.state.tuning);
    this.#shares = shares;
    const total = (): number => this.#table.size;
    this.#limit = shares.limit({
      name: "foreseen_messages",
      max: tuning.queueForeseenMax,
      isRolling: true,
      total,
      parts: partsByName(shares, total, () =>
        Array.from(this.#foreseen.values(), ({ queue, messages }) => [
          replica.state.byId(queue.topicId)?.name,
          messages.size,
        ]),
      ),
    });
    replica.leadership.onEnd(() => this.#drop());
  }

  /** Bytes of memory that the foreseen records take. */
  get memoryBytes(): number {
    let bytes = this.#table.memoryBytes;
    for (const { messages } of this.#foreseen.values()) bytes += messages.heapBytes;
    return bytes;
  }

  of(queue: Queue, topic: Topic): MessageCounts {
    const nowMs = this.#replica.writes.entryMs;
    const foreseen = this.#foreseenOf(queue);
    foreseen.forgetPassed(topic, this.#tuning.queueLooksMax);
    const ahead = foreseen.counts(topic, nowMs);
    const { leased, due } = queue.messages.counts(nowMs);
    return {
      ready: due + ahead.all - ahead.waiting,
      leased,
      delayed: queue.messages.size + queue.messages.gathered - due - leased + ahead.waiting,
      uncounted: ahead.unread,
    };
  }

  /** The records ahead of a queue that wait, or may have to wait for their key. */
  ahead(queue: Queue, topic: Topic): Iterable<HeldMessage> {
    return this.#foreseenOf(queue).list(topic, this.#replica.writes.entryMs);
  }

  /** The records ahead of a queue that have a key or a delay. */
  foreseenMessages(queue: Queue): QueueMessages {
    return this.#foreseenOf(queue).messages;
  }

  #foreseenOf(queue: Queue): Foreseen {
    const foreseen = this.#foreseen.get(queue.id) ?? new Foreseen(queue, this.#table);
    this.#foreseen.set(queue.id, foreseen);
    return foreseen;
  }

  /** Brings a queue's counts up to date in the next ticks. */
  note(queue: Queue): void {
    if (queue.group !== REDRIVEN_QUEUE) this.#noted.add(queue);
  }

  /** Frees the memory of a deleted queue in the next ticks. */
  forget(queue: Queue): void {
    const foreseen = this.#foreseen.get(queue.id);
    if (foreseen !== undefined) this.#forgotten.push(foreseen.drain());
    this.#foreseen.delete(queue.id);
    this.#noted.delete(queue);
  }

  /** Does a step of the work on the noted queues. */
  tick(): void {
    const budget = { left: this.#tuning.queueCountedPerStep };
    for (let left = budget.left; left > 0 && this.#forgotten.length > 0; left--)
      if (this.#forgotten[0]?.next().done === true) this.#forgotten.shift();
    // Hash tables never shrink, so a table that was large is replaced once it is empty.
    const isIdle = this.#table.size === 0 && this.#forgotten.length === 0;
    if (isIdle && this.#table.memoryBytes > 16 * this.#replica.state.tuning.queuePageBytes)
      this.#renewTable();
    this.#work(budget);
  }

  #work(budget: Looks): void {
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
    budget: Looks = { left: this.#tuning.queueCountedPerStep },
  ): boolean | Promise<void> {
    const { state, writes, isLeading } = this.#replica;
    const topic = state.byId(queue.topicId);
    if (!isLeading || topic === undefined || state.queues.byId(queue.id) !== queue) return false;
    const foreseen = this.#foreseenOf(queue);
    const max = budget.left;
    const nowMs = writes.entryMs;
    const done = Math.max(
      queue.messages.advance(nowMs, max),
      foreseen.messages.advance(nowMs, max),
      foreseen.forgetPassed(topic, max),
    );
    budget.left -= done + 1;
    budget.left -= topic.partitions >> 3;
    const nextMoveMs = Math.min(queue.messages.nextMoveMs, foreseen.messages.nextMoveMs);
    this.#wakeups.wakeAt(queue, nextMoveMs);
    if (nowMs < foreseen.restsUntilMs) {
      this.#wakeups.wakeAt(queue, foreseen.restsUntilMs);
      return done >= max;
    }
    const { queueReadAheadMax: maxRecords, queueReadAheadBytes: maxBytes } = this.#tuning;
    const requests: RecordRead[] = [];
    for (let partition = 0; partition < topic.partitions; partition++) {
      const offset = foreseen.unreadOffset(topic, partition);
      if (offset < (topic.nextOffset[partition] ?? 0))
        requests.push({ topicId: topic.id, partition, offset, maxRecords, maxBytes });
    }
    if (requests.length === 0) return done >= max;
    if (this.#limit.fits(this.#shares.ownerOfName(topic.name)))
      return this.#reading ?? this.#readAhead(foreseen, requests, budget) ?? true;
    this.#wakeups.retryLater(queue);
    return done >= max;
  }

  #readAhead(
    foreseen: Foreseen,
    requests: readonly RecordRead[],
    budget: Looks,
  ): Promise<void> | undefined {
    const { queue } = foreseen;
    const { queueReadAheadMax, queuePostponedMs } = this.#tuning;
    const rest = (): void => {
      foreseen.restsUntilMs = this.#replica.writes.entryMs + queuePostponedMs;
      this.#wakeups.wake(queue);
    };
    const take = (batches: RecordSet["batches"]): void => {
      // The queue was deleted, or this node has lost the lead, during the read.
      if (this.#foreseen.get(queue.id) !== foreseen) return;
      let [records, hasMoved] = [0, false];
      for (const [i, { partition, offset }] of requests.entries()) {
        const batch = batches[i];
        // A worker that reaches damaged records gets the error. Until then they are only not counted.
        if (batch === undefined || batch instanceof DamagedRecords) continue;
        const stretch = orDamage(() => describeAll(queue, partition, offset, batch));
        if (stretch instanceof DamagedRecords) continue;
        foreseen.add(partition, stretch, this.#replica.writes.entryMs);
        records += stretch.records.length;
        hasMoved ||= stretch.to > offset;
      }
      if (!hasMoved) rest();
      budget.left -= Math.max(records, queueReadAheadMax >> 1);
    };
    const first = requests[0] as RecordRead;
    if (this.#records.isCold(first.topicId, first.partition, first.offset)) {
      const batch = this.#records.read(first);
      if (!(batch instanceof Promise)) return void take([batch]);
      // A wait for the bucket pauses the counts of this queue only.
      foreseen.restsUntilMs = Infinity;
      const resume = (found: RecordBatch): void => {
        foreseen.restsUntilMs = 0;
        take([found]);
        this.#wakeups.wake(queue);
      };
      return void batch.then(resume, rest);
    }
    const set = this.#records.readSet(requests, first);
    if (!(set instanceof Promise)) return void take(set.batches);
    this.#reading = set
      .then(({ batches }) => take(batches), rest)
      .finally(() => {
        this.#reading = undefined;
      });
    return this.#reading;
  }

  #renewTable(): void {
    this.#table = new MessageTable(this.#replica.state.tuning);
    for (const foreseen of this.#foreseen.values()) foreseen.moveTo(this.#table);
  }

  /** This node is no longer the leader. */
  #drop(): void {
    for (const foreseen of this.#foreseen.values()) foreseen.drain();
    this.#foreseen.clear();
    this.#forgotten = [];
    this.#noted.clear();
    this.#renewTable();
  }
}
