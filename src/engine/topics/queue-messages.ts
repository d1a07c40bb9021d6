// The held messages of one work queue: those that were leased or deferred, and are not settled yet. Each is in the heap of its
// state, and moves on as time passes, so the sizes of the heaps are the queue's counts.
//
// In a queue that is ordered by key, only the first message of a key's chain is in a heap. When it is settled, the next one follows.

import { PrintSum } from "../../base/lib/checksum.ts";
import { DeadlineHeap } from "../../base/lib/deadline-heap.ts";
import { GATHERS, type HeldMessage, hasMark, MARK } from "../../base/model/queue.ts";
import { type MessageTable, NONE, NOWHERE } from "./message-table.ts";
import { OffsetBuckets } from "./offset-buckets.ts";

/** Messages that have never had a time are due after all others, in the order of their arrival. */
const AFTER_ALL_TIMES = 2 ** 51;

/** The unsettled (leased or deferred) messages of one work queue. Which heap a message is in is not replicated state. */
export class QueueMessages {
  readonly #table: MessageTable;
  readonly #queueId: number;
  /** Messages with a lease, by its end. */
  readonly #leased: DeadlineHeap;
  /** Messages that wait for their time, and those whose time has come, both by that time. */
  readonly #waiting: DeadlineHeap;
  readonly #due: DeadlineHeap;
  /** Messages that are due, but hidden from workers for a while. */
  readonly #postponed: DeadlineHeap;
  readonly #heaps: readonly DeadlineHeap[];
  /** The sum of the fingerprints of the queue's unsettled messages, for the state hash. */
  readonly sum = new PrintSum();
  readonly #buckets: OffsetBuckets[] = [];
  /** The offset of the gatherer of each key that has one, by partition and hash of the key. */
  readonly #gatherers = new Map<string, number>();
  /** Number of the queue's held messages, and of the further ones for which its gatherers stand. */
  size = 0;
  gathered = 0;
  /** Called when a key has got its first message, or has lost its last one. */
  onKeyChange: (partition: number, keyHash: number) => void = () => undefined;
  /** The messages that are discarded when their lease ends, by partition and offset. */
  readonly cancelled = new Map<string, HeldMessage>();
  #isDeleted = false;
  #arrivals = 0;

  constructor(table: MessageTable, queueId: number) {
    this.#table = table;
    this.#queueId = queueId;
    const heap = (): DeadlineHeap => new DeadlineHeap(table.tuning.queueHeapMin, table.placed);
    this.#leased = heap();
    this.#waiting = heap();
    this.#due = heap();
    this.#postponed = heap();
    this.#heaps = [this.#waiting, this.#due, this.#postponed, this.#leased];
  }

  /** Bytes of memory that the queue's heaps take. */
  get heapBytes(): number {
    return this.#heaps.reduce((sum, { bytes }) => sum + bytes, 0);
  }

  /** Looks up a leased or deferred message; undefined if there is none, or if the queue was deleted. */
  find(partition: number, offset: number): HeldMessage | undefined {
    const address = this.#isDeleted ? NONE : this.#table.find(this.#queueId, partition, offset);
    return address < 0 ? undefined : this.#table.read(address);
  }

  /** Whether the work queue has an unsettled message with this record key in the partition. */
  hasKey(partition: number, keyHash: number): boolean {
    return keyHash !== 0 && this.#table.lastOfKey(this.#queueId, partition, keyHash) >= 0;
  }

  /** The message of a key that is leased, or is the next to be. */
  firstOfKey(partition: number, keyHash: number): HeldMessage | undefined {
    const last = this.#table.lastOfKey(this.#queueId, partition, keyHash);
    return last < 0 ? undefined : this.#table.read(this.#table.nextOf(last));
  }

  /** The first `max` messages of a key. */
  ofKey(partition: number, keyHash: number, max: number): HeldMessage[] {
    const table = this.#table;
    const last = table.lastOfKey(this.#queueId, partition, keyHash);
    const messages: HeldMessage[] = [];
    for (let at = last; at >= 0 && messages.length < max; at = at === last ? NONE : at) {
      at = table.nextOf(at);
      messages.push(table.read(at));
    }
    return messages;
  }

  /** Up to `max` messages with a lease, which may have just ended, after the first `skipped` in no particular order. */
  leases(skipped: number, max: number): readonly HeldMessage[] {
    const length = Math.min(max, this.#leased.size - skipped);
    return Array.from({ length }, (_, i) => this.#table.read(this.#leased.addressAt(skipped + i)));
  }

  /** Whether a held message waits for an earlier one with its key. */
  waitsForKey({ partition, offset }: HeldMessage): boolean {
    return this.#table.placeOf(this.#table.find(this.#queueId, partition, offset)) === NOWHERE;
  }

  /** The message that stands for the later records of a key; undefined if the queue holds each of them. */
  gathererOf(partition: number, keyHash: number): HeldMessage | undefined {
    if (this.#gatherers.size === 0) return undefined;
    const offset = this.#gatherers.get(`${partition} ${keyHash}`);
    return offset === undefined ? undefined : this.find(partition, offset);
  }

  /** Finds the held messages of a partition by their offsets. */
  offsetsOf(partition: number): OffsetBuckets {
    this.#buckets[partition] ??= new OffsetBuckets(
      (offset) => this.#table.find(this.#queueId, partition, offset) >= 0,
    );
    return this.#buckets[partition];
  }

  /** Up to `max` messages that a worker can lease now, in the order in which they became available. */
  ready(nowMs: number, max: number): readonly HeldMessage[] {
    this.advance(nowMs, Math.max(max, this.#table.tuning.queueMovedMax));
    return this.#due.due(Infinity, max).map((address) => this.#table.read(address));
  }

  /** When `advance` will next move a message; infinite if time changes nothing. */
  get nextMoveMs(): number {
    return Math.min(this.#leased.soonestMs, this.#waiting.soonestMs, this.#postponed.soonestMs);
  }

  /** The time before which `ready` finds no message. */
  get nextReadyMs(): number {
    return this.#due.size > 0 ? 0 : this.nextMoveMs;
  }

  /** Moves up to `max` messages of each state whose time is over to their next state. Returns how many it moved. */
  advance(nowMs: number, max: number): number {
    return (
      this.#move(this.#leased, this.#waiting, nowMs, max) +
      this.#move(this.#waiting, this.#due, nowMs, max) +
      this.#move(this.#postponed, this.#due, nowMs, max)
    );
  }

  #move(from: DeadlineHeap, to: DeadlineHeap, nowMs: number, max: number): number {
    let moved = 0;
    for (; moved < max && from.soonestMs <= nowMs; moved++) {
      const address = from.addressAt(0);
      from.remove(0);
      to.add(this.#table.read(address).readyMs, address);
    }
    return moved;
  }

  /** Counts the messages that workers have, and those that a worker can lease. Visits only those that `advance` has not moved yet. */
  counts(nowMs: number): { readonly leased: number; readonly due: number } {
    let leased = this.#leased.size;
    let due = this.#due.size + this.#postponed.size;
    this.#waiting.visitDue(nowMs, () => {
      due += 1;
    });
    this.#leased.visitDue(nowMs, (address) => {
      leased -= 1;
      if (this.#table.read(address).readyMs <= nowMs) due += 1;
    });
    return { leased, due };
  }

  /** Hides a queue message from lease requests until `untilMs`, or until the message changes. */
  postpone({ partition, offset }: HeldMessage, untilMs: number): void {
    const address = this.#table.find(this.#queueId, partition, offset);
    this.#leaveHeap(address);
    this.#postponed.add(untilMs, address);
  }

  /** Shows all hidden messages to lease requests again. */
  endPostponements(): void {
    this.#move(this.#postponed, this.#due, Infinity, this.#postponed.size);
  }

  /** The messages that workers have, or all others, in no particular order. The queue must not change meanwhile. */
  *list(isLeased: boolean, nowMs: number): Generator<HeldMessage> {
    const table = this.#table;
    for (const heap of isLeased ? [this.#leased] : this.#heaps)
      for (let place = 0; place < heap.size; place++) {
        const first = heap.addressAt(place);
        const message = table.read(first);
        if (message.leasedUntilMs > nowMs === isLeased) yield message;
        if (isLeased) continue;
        for (let at = table.nextOf(first); at !== NONE && at !== first; at = table.nextOf(at))
          yield table.read(at);
      }
  }

  /** Adds a leased or deferred message to the work queue, or updates it if it is already stored. */
  put(message: HeldMessage): void {
    const table = this.#table;
    const { partition, offset, keyHash, leasedUntilMs } = message;
    const known = table.find(this.#queueId, partition, offset);
    if (known >= 0) this.#count(table.read(known), -1);
    else this.offsetsOf(partition).count(offset, 1);
    this.#count(message, 1);
    if (known >= 0) {
      table.write(known, this.#queueId, message);
      if (this.#leaveHeap(known)) this.#enterHeap(known, message);
      else if (leasedUntilMs > 0) {
        table.unchain(this.#queueId, message, known);
        this.#chain(known, message);
      }
    } else if (keyHash === 0) this.#enterHeap(table.add(this.#queueId, message), message);
    else this.#chain(table.add(this.#queueId, message), message);
  }

  /** Adds a message to the chain of its key. A leased message goes first, so that no other message of the key is leased beside it. */
  #chain(address: number, message: HeldMessage): void {
    const isLeased = message.leasedUntilMs > 0;
    const first = this.#table.chain(this.#queueId, message, address, isLeased ? "first" : "last");
    if (first >= 0 && isLeased) this.#leaveHeap(first);
    if (first < 0 || isLeased) this.#enterHeap(address, message);
    if (first < 0) this.onKeyChange(message.partition, message.keyHash);
  }

  /** Removes a settled message from the work queue. Returns false when the message is not stored. */
  remove(partition: number, offset: number): boolean {
    const table = this.#table;
    const address = table.find(this.#queueId, partition, offset);
    if (address < 0) return false;
    const message = table.read(address);
    const wasFirst = this.#leaveHeap(address);
    const first = this.#release(address, message);
    if (wasFirst && first >= 0) this.#enterHeap(first, table.read(first));
    this.#count(message, -1);
    this.offsetsOf(partition).count(offset, -1);
    if (first < 0 && message.keyHash !== 0) this.onKeyChange(partition, message.keyHash);
    return true;
  }

  /** Frees a message. Returns the address of the first message of its key that remains, or -1. */
  #release(address: number, message: HeldMessage): number {
    const table = this.#table;
    const first = message.keyHash === 0 ? NONE : table.unchain(this.#queueId, message, address);
    table.release(this.#queueId, message, address);
    return first;
  }

  #enterHeap(address: number, { leasedUntilMs, readyMs }: HeldMessage): void {
    if (leasedUntilMs > 0) this.#leased.add(leasedUntilMs, address);
    else if (readyMs > 0) this.#waiting.add(readyMs, address);
    else this.#due.add(AFTER_ALL_TIMES + this.#arrivals++, address);
  }

  /** Takes a message out of its heap. Returns false if it was in none. */
  #leaveHeap(address: number): boolean {
    const place = this.#table.placeOf(address);
    for (const heap of this.#heaps) {
      if (place >= heap.size || heap.addressAt(place) !== address) continue;
      heap.remove(place);
      this.#table.placed(address, NOWHERE);
      return true;
    }
    return false;
  }

  /**
   * Deletes all messages of the work queue. Operations in progress on one of them do not find it any more.
   * @returns Steps that free the memory of one message each.
   */
  drain(): Generator<void> {
    this.#isDeleted = true;
    this.#table.size -= this.size;
    return this.#releaseAll();
  }

  *#releaseAll(): Generator<void> {
    for (const heap of this.#heaps)
      for (let place = 0; place < heap.size; place++)
        for (let address = heap.addressAt(place); address >= 0; yield)
          address = this.#release(address, this.#table.read(address));
  }

  #count(message: HeldMessage, by: 1 | -1): void {
    const { partition, offset, attempts, readyMs, leasedUntilMs, tag, keyHash } = message;
    const print = this.sum.print();
    for (const value of [offset, readyMs, leasedUntilMs])
      print.number(value).number(Math.floor(value / 2 ** 32));
    print.number(this.#queueId).number(partition).number(attempts).number(tag).number(keyHash);
    if (message.spanMs) print.number(message.spanMs);
    if (message.marks) print.number(message.marks);
    if (by > 0) this.sum.add(print);
    else this.sum.subtract(print);
    this.size += by;
    this.#table.size += by;
    if (hasMark(message, MARK.cancelled)) {
      if (by > 0) this.cancelled.set(`${partition} ${offset}`, message);
      else this.cancelled.delete(`${partition} ${offset}`);
    }
    if (attempts !== GATHERS) return;
    this.gathered += by * tag;
    const name = `${partition} ${keyHash}`;
    if (by > 0) this.#gatherers.set(name, offset);
    else if (this.#gatherers.get(name) === offset) this.#gatherers.delete(name);
  }
}
