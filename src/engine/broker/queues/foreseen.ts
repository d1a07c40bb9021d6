// Tells how many of the records that a work queue has not reached yet cannot be handed out now. The leader reads them once, and
// remembers those with a delay or a key as if the queue held them. This is not replicated state: it only serves the counts.

import type { HeldMessage } from "../../../base/model/queue.ts";
import {
  type MessageTable,
  type Queue,
  QueueMessages,
  recordCountOf,
  type Topic,
} from "../../topics/mod.ts";
import type { Stretch } from "./batch-records.ts";
import type { UnseenRecord } from "./unseen.ts";

/** A time that never comes. */
const NEVER = 2 ** 52;
const ENDLESS = { attempts: 0, readyMs: NEVER, leasedUntilMs: NEVER, tag: 0 };

/** The records ahead of one work queue that the leader has read. */
export class Foreseen {
  readonly queue: Queue;
  /**
   * The records with a delay or a key. A key of which the queue holds a message has a stand-in for it here, with an endless
   * lease and the negated hash as its offset, so that the key's records count as waiting. A copy that a redrive made for
   * another queue has an endless lease too.
   */
  messages: QueueMessages;
  /** By partition, the offsets `[from, to)` that were read and that the queue has not passed. */
  readonly #from: number[] = [];
  readonly #to: number[] = [];
  /** Number of remembered records that are for another queue. */
  #foreign = 0;
  /** After a failed read, the time before which no record is read. */
  restsUntilMs = 0;

  constructor(queue: Queue, table: MessageTable) {
    this.queue = queue;
    this.messages = new QueueMessages(table, queue.id);
    queue.messages.onKeyChange = (partition, keyHash) => this.#followKey(partition, keyHash);
  }

  /** Continues in another table. No record may be remembered. */
  moveTo(table: MessageTable): void {
    this.messages = new QueueMessages(table, this.queue.id);
  }

  /** The first record of a partition that the queue has not reached, and that is not deleted. */
  #positionOf(topic: Topic, partition: number): number {
    return Math.max(this.queue.nextOf(partition), topic.startOffset[partition] ?? 0);
  }

  /** The first record of a partition that is ahead of the queue and was not read yet. */
  unreadOffset(topic: Topic, partition: number): number {
    return Math.max(this.#to[partition] ?? 0, this.#positionOf(topic, partition));
  }

  /** Takes note of the records of a partition, from its `unreadOffset` on. */
  add(partition: number, stretch: Stretch<UnseenRecord>, nowMs: number): void {
    const { from, to, offsets, records } = stretch;
    if (this.messages.size === 0) this.#from[partition] = from;
    this.#from[partition] ??= from;
    this.#to[partition] = to;
    for (const [i, { keyHash, notBeforeMs: readyMs, isForeign }] of records.entries()) {
      const offset = offsets[i] ?? 0;
      if (isForeign === true) {
        this.messages.put({ partition, offset, keyHash, ...ENDLESS });
        this.#foreign += 1;
      }
      if (keyHash === 0 && readyMs <= nowMs) continue;
      const unleased = { attempts: 0, leasedUntilMs: 0, tag: 0 };
      this.messages.put({ partition, offset, readyMs, keyHash, ...unleased });
      this.#followKey(partition, keyHash);
    }
  }

  /** Forgets up to `max` records that the queue has passed. Returns how many it looked for. */
  forgetPassed(topic: Topic, max: number): number {
    let looks = 0;
    for (const [partition, to = 0] of this.#to.entries()) {
      const end = Math.min(to, this.#positionOf(topic, partition));
      let offset = this.#from[partition] ?? end;
      if (this.messages.size === 0) offset = Math.max(offset, end);
      const ranges = topic.ranges.get(partition);
      for (; offset < end && looks < max; offset++, looks++) {
        offset = ranges?.abortedTo(offset, end - 1) ?? offset;
        const record = this.messages.find(partition, offset);
        if (record === undefined) continue;
        if (record.leasedUntilMs > 0) this.#foreign -= 1;
        this.messages.remove(partition, offset);
        this.#followKey(partition, record.keyHash);
      }
      this.#from[partition] = offset;
    }
    return looks;
  }

  #followKey(partition: number, keyHash: number): void {
    const { messages } = this;
    if (messages.size === 0 || !messages.hasKey(partition, keyHash)) return;
    const offset = -keyHash;
    if (!this.queue.messages.hasKey(partition, keyHash)) messages.remove(partition, offset);
    else if (messages.find(partition, offset) === undefined)
      messages.put({ partition, offset, keyHash, ...ENDLESS });
  }

  /** Counts the records ahead of the queue: all, those known to wait for their time or their key, and those not read yet. */
  counts(
    topic: Topic,
    nowMs: number,
  ): { readonly all: number; readonly waiting: number; readonly unread: number } {
    let [all, unread] = [0, 0];
    for (let partition = 0; partition < topic.partitions; partition++) {
      all += recordCountOf(topic, partition, this.queue.nextOf(partition));
      unread += recordCountOf(topic, partition, this.unreadOffset(topic, partition));
    }
    all = Math.max(unread, all - this.#foreign);
    const { leased: standIns, due } = this.messages.counts(nowMs);
    return { all, unread, waiting: Math.min(this.messages.size - standIns - due, all - unread) };
  }

  /** The records ahead of the queue that have a key or a delay, in no particular order. */
  list(topic: Topic, nowMs: number): Iterable<HeldMessage> {
    return this.messages
      .list(false, nowMs)
      .filter(({ partition, offset }) => offset >= this.#positionOf(topic, partition));
  }

  /** Stops following the queue. @returns Steps that free the memory of one record each. */
  drain(): Generator<void> {
    this.queue.messages.onKeyChange = () => undefined;
    return this.messages.drain();
  }
}
