// The held messages of all work queues: those that were leased or deferred, and are not settled yet. They lie in memory
// pages, without an object per message. A hash table finds a message by its offset; a heap for each queue finds those that a
// worker can get. A million messages take about 100 MB.
//
// In a queue that is ordered by key, the messages of one key and partition form a chain in the order of their offsets. Only the
// first message of a chain is in the heap. When it is settled, the next one follows.
//
// slot: queue u32 | partition u16, attempts u16 | offset f64 | ready f64 | address of the next message of the key f64
//       | pause u32 | tag u32 | hash of the key u32 | position in the heap u32

import { AddressTable } from "../lib/address-table.ts";
import { assert } from "../lib/assert.ts";
import { PrintSum } from "../lib/checksum.ts";
import { DeadlineHeap } from "../lib/deadline-heap.ts";
import { SlotArena } from "../lib/slot-arena.ts";
import type { HeldMessage } from "../model/queue.ts";
import { NOT_LEASED } from "../model/queue-codec.ts";
import type { TopicsTuning } from "./tuning.ts";

const SLOT_BYTES = 48;
/** The null value for the memory address of a queue message. */
const NONE = -1;
/** The heap position of a queue message that is not in the heap of deliverable messages: an earlier one with its key is unsettled. */
const NOWHERE = 0xff_ff_ff_ff;

/** The unsettled (leased or deferred) messages of one work queue. */
export class QueueMessages {
  readonly #table: MessageTable;
  readonly #queueId: number;
  /** Queue messages that no earlier message with the same key blocks, ordered by the time at which they become available. */
  readonly heap: DeadlineHeap;
  /** The sum of the fingerprints of the queue's unsettled messages, for the state hash. */
  readonly sum = new PrintSum();
  /** Number of the queue's unsettled messages, and how many of them have a lease, expired or not. */
  size = 0;
  leased = 0;
  #isDeleted = false;

  constructor(table: MessageTable, queueId: number) {
    this.#table = table;
    this.#queueId = queueId;
    this.heap = new DeadlineHeap(table.tuning.queueHeapMin, table.placed);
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

  /** Up to `max` messages that a worker can lease now, in the order in which they became available. */
  ready(nowMs: number, max: number): readonly HeldMessage[] {
    return this.heap.due(nowMs, max).map((address) => this.#table.read(address));
  }

  /** Hides a queue message from lease requests until `untilMs`, or until the message changes. This is not replicated state. */
  postpone({ partition, offset }: HeldMessage, untilMs: number): void {
    const address = this.#table.find(this.#queueId, partition, offset);
    this.heap.remove(this.#table.placeOf(address));
    this.heap.add(untilMs, address);
  }

  /** Up to `max` of the queue's unsettled messages for which `isWanted` returns true, in no particular order. */
  some(max: number, isWanted: (message: HeldMessage) => boolean): readonly HeldMessage[] {
    const found: HeldMessage[] = [];
    for (let place = 0; place < this.heap.size && found.length < max; place++) {
      const message = this.#table.read(this.heap.addressAt(place));
      if (isWanted(message)) found.push(message);
    }
    return found;
  }

  /** Adds a leased or deferred message to the work queue, or updates it if it is already stored. */
  put(message: HeldMessage): void {
    const table = this.#table;
    const { partition, offset, keyHash } = message;
    const known = table.find(this.#queueId, partition, offset);
    if (known >= 0) {
      const place = table.placeOf(known);
      this.#count(table.read(known), -1);
      table.write(known, this.#queueId, message);
      if (place !== NOWHERE) {
        this.heap.remove(place);
        this.heap.add(message.readyMs, known);
      }
    } else {
      const address = table.add(this.#queueId, message);
      const isBlocked = keyHash !== 0 && table.follow(this.#queueId, partition, keyHash, address);
      if (!isBlocked) this.heap.add(message.readyMs, address);
    }
    this.#count(message, 1);
  }

  /** Removes a settled message from the work queue. Returns false when the message is not stored. */
  remove(partition: number, offset: number): boolean {
    const table = this.#table;
    const address = table.find(this.#queueId, partition, offset);
    if (address < 0) return false;
    const message = table.read(address);
    const place = table.placeOf(address);
    assert(place !== NOWHERE, "The first message of a key must be settled first");
    this.heap.remove(place);
    const next = table.release(address);
    if (next >= 0) this.heap.add(table.read(next).readyMs, next);
    this.#count(message, -1);
    return true;
  }

  /**
   * Deletes all messages of the work queue. Operations in progress on one of them do not find it any more.
   * @returns Steps that free the memory of one message each.
   */
  drain(): Generator<void> {
    this.#isDeleted = true;
    return this.#release();
  }

  *#release(): Generator<void> {
    for (let place = 0; place < this.heap.size; place++)
      for (let address = this.heap.addressAt(place); address >= 0; yield)
        address = this.#table.release(address);
  }

  #count(message: HeldMessage, by: 1 | -1): void {
    const { partition, offset, attempts, readyMs, leasedUntilMs, tag, keyHash } = message;
    const print = this.sum.print();
    for (const value of [offset, readyMs, leasedUntilMs])
      print.number(value).number(Math.floor(value / 2 ** 32));
    print.number(this.#queueId).number(partition).number(attempts).number(tag).number(keyHash);
    if (by > 0) this.sum.add(print);
    else this.sum.subtract(print);
    this.size += by;
    this.#table.size += by;
    if (leasedUntilMs > 0) this.leased += by;
  }
}

/** Stores the unsettled messages of all work queues. */
export class MessageTable {
  readonly tuning: TopicsTuning;
  readonly #arena: SlotArena;
  readonly #byOffset = new AddressTable();
  /** Address of the last unsettled message of each record key, in work queues that are ordered by key. */
  readonly #lastOfKey = new AddressTable();
  /** Number of unsettled queue messages in memory, excluding those of deleted queues. */
  size = 0;

  constructor(tuning: TopicsTuning) {
    this.tuning = tuning;
    const pageBytes = tuning.queuePageBytes;
    this.#arena = new SlotArena({ pageBytes, sharedSlotBytesMax: pageBytes });
  }

  /** Bytes of memory that the unsettled messages of all work queues take, without the queues' heaps. */
  get memoryBytes(): number {
    return this.#arena.pageBytes + this.#byOffset.bytes + this.#lastOfKey.bytes;
  }

  /** Records a message's position in its work queue's heap of deliverable messages. */
  readonly placed = (address: number, place: number): void => {
    this.#arena.seek(address);
    this.#arena.view.setUint32(this.#arena.at + 44, place, true);
  };

  placeOf(address: number): number {
    this.#arena.seek(address);
    return this.#arena.view.getUint32(this.#arena.at + 44, true);
  }

  read(address: number): HeldMessage {
    this.#arena.seek(address);
    const { view, at } = this.#arena;
    const readyMs = view.getFloat64(at + 16, true);
    const pauseMs = view.getUint32(at + 32, true);
    return {
      partition: view.getUint16(at + 4, true),
      attempts: view.getUint16(at + 6, true),
      offset: view.getFloat64(at + 8, true),
      readyMs,
      leasedUntilMs: pauseMs === NOT_LEASED ? 0 : readyMs - pauseMs,
      tag: view.getUint32(at + 36, true),
      keyHash: view.getUint32(at + 40, true),
    };
  }

  /** Stores all fields of a queue message, except its heap position and its link to the next message with the same key. */
  write(address: number, queueId: number, message: HeldMessage): void {
    this.#arena.seek(address);
    const { view, at } = this.#arena;
    const { leasedUntilMs, readyMs } = message;
    view.setUint32(at, queueId, true);
    view.setUint16(at + 4, message.partition, true);
    view.setUint16(at + 6, message.attempts, true);
    view.setFloat64(at + 8, message.offset, true);
    view.setFloat64(at + 16, readyMs, true);
    view.setUint32(at + 32, leasedUntilMs === 0 ? NOT_LEASED : readyMs - leasedUntilMs, true);
    view.setUint32(at + 36, message.tag, true);
    view.setUint32(at + 40, message.keyHash, true);
  }

  /** Stores a newly leased or deferred message. Returns its memory address. */
  add(queueId: number, message: HeldMessage): number {
    const address = this.#arena.take(SLOT_BYTES);
    this.write(address, queueId, message);
    const { view, at } = this.#arena;
    view.setFloat64(at + 24, NONE, true);
    view.setUint32(at + 44, NOWHERE, true);
    this.#byOffset.insert(hashOf(queueId, message.partition, message.offset), address);
    return address;
  }

  /** Memory address of a leased or deferred message; -1 if there is no such message. */
  find(queueId: number, partition: number, offset: number): number {
    const hash = hashOf(queueId, partition, offset);
    for (let address = this.#byOffset.first(hash); address >= 0; address = this.#byOffset.next()) {
      this.#arena.seek(address);
      const { view, at } = this.#arena;
      if (
        view.getFloat64(at + 8, true) === offset &&
        view.getUint32(at, true) === queueId &&
        view.getUint16(at + 4, true) === partition
      )
        return address;
    }
    return NONE;
  }

  /** Memory address of the last unsettled queue message with a record key; -1 when there is none. */
  lastOfKey(queueId: number, partition: number, keyHash: number): number {
    const hash = hashOf(queueId, partition, keyHash);
    for (
      let address = this.#lastOfKey.first(hash);
      address >= 0;
      address = this.#lastOfKey.next()
    ) {
      this.#arena.seek(address);
      const { view, at } = this.#arena;
      if (
        view.getUint32(at + 40, true) === keyHash &&
        view.getUint32(at, true) === queueId &&
        view.getUint16(at + 4, true) === partition
      )
        return address;
    }
    return NONE;
  }

  /** Appends a queue message to the chain of messages with its record key. Returns whether an earlier one is unsettled. */
  follow(queueId: number, partition: number, keyHash: number, address: number): boolean {
    const hash = hashOf(queueId, partition, keyHash);
    const last = this.lastOfKey(queueId, partition, keyHash);
    if (last >= 0) {
      this.#arena.seek(last);
      this.#arena.view.setFloat64(this.#arena.at + 24, address, true);
      this.#lastOfKey.remove(hash, last);
    }
    this.#lastOfKey.insert(hash, address);
    return last >= 0;
  }

  /** Frees the memory of a queue message. Returns the address of the next message with the same record key; -1 when there is none. */
  release(address: number): number {
    this.#arena.seek(address);
    const { view, at } = this.#arena;
    const queueId = view.getUint32(at, true);
    const partition = view.getUint16(at + 4, true);
    const next = view.getFloat64(at + 24, true);
    const keyHash = view.getUint32(at + 40, true);
    this.#byOffset.remove(hashOf(queueId, partition, view.getFloat64(at + 8, true)), address);
    if (keyHash !== 0 && next < 0)
      this.#lastOfKey.remove(hashOf(queueId, partition, keyHash), address);
    this.#arena.release(address);
    return next;
  }
}

/** Hashes a queue id, a partition and a third number into 32 bits. Consecutive offsets get distant hashes. */
function hashOf(queueId: number, partition: number, value: number): number {
  let hash = Math.imul(value ^ Math.floor(value / 2 ** 32), 0x9e_37_79_b1);
  hash = Math.imul(hash ^ (hash >>> 15) ^ partition, 0x85_eb_ca_6b);
  hash = Math.imul(hash ^ (hash >>> 13) ^ queueId, 0xc2_b2_ae_35);
  return (hash ^ (hash >>> 16)) >>> 0;
}
