// Idempotency keys in log order: a queue in memory pages with a hash table over it, without an object per key. The oldest
// keys are dropped first, by age or by count, so the same log gives the same keys on every node.
//
// slot: hash u32 | key length u16, partition u16 | topic u32 | count u32 | first offset f64 | tag f64 | fingerprint u32 u32
//       | detail length u32 | key | detail

import { assert } from "../../base/lib/assert.ts";
import { align8, sameBytes, viewOf } from "../../base/lib/codecs/bytes.ts";
import { hash32 } from "../../base/lib/codecs/checksum.ts";
import { AddressTable } from "../../base/lib/collections/address-table.ts";
import { secretHash } from "../../base/lib/collections/secret-hash.ts";
import type { Remembered } from "../../base/model/command-codec.ts";
import type { TopicsTuning } from "./tuning.ts";

const FIXED_BYTES = 44;
const TABLE_OVERHEAD_BYTES = 24;

/** A cursor over idempotency keys: the number of keys ever added before its position, and its memory address. Both are 0 initially. */
export interface KeyCursor {
  number: number;
  address: number;
}

interface Page {
  readonly bytes: Uint8Array;
  readonly view: DataView;
  /** Bytes in use in this memory page of idempotency keys. */
  end: number;
}

/**
 * A sliding window of idempotency keys, each with the outcome of its request. Keys expire by a tag, stored in the
 * outcome's `timestampMs`: the append time for applied keys, the Raft index for keys that the leader has not committed
 * yet.
 */
export class KeyWindow {
  readonly #pageBytes: number;
  #pages: Page[] = [];
  /** The address of the first byte of the oldest memory page of idempotency keys. */
  #base = 0;
  #head = 0;
  #tail = 0;
  readonly #table = new AddressTable();
  /** Number of idempotency keys per scope, and their highest tag. A scope is usually a topic. */
  readonly #scopes = new Map<number, { size: number; tagMax: number }>();
  /** Number of idempotency keys that were ever evicted from the window. */
  #dropped = 0;
  /** The highest tag of an evicted key. Renewed keys keep their tags, so the oldest key may have a lower one. */
  droppedTagMax = 0;

  constructor({ keyPageBytes }: Pick<TopicsTuning, "keyPageBytes">) {
    this.#pageBytes = keyPageBytes;
  }

  /** Number of idempotency keys that are currently remembered. */
  get size(): number {
    return this.#table.size;
  }

  /** Number of idempotency keys that were ever evicted: the `number` of a cursor at the oldest key. */
  get dropped(): number {
    return this.#dropped;
  }

  /** Number of scopes (usually topics) that have idempotency keys here. */
  get scopeCount(): number {
    return this.#scopes.size;
  }

  /** Number of idempotency keys of a topic. */
  sizeOf(topicId: number): number {
    return this.#scopes.get(topicId)?.size ?? 0;
  }

  /** Whether a scope may have an idempotency key whose tag is above `tag`. */
  hasAfter(scope: number, tag: number): boolean {
    return (this.#scopes.get(scope)?.tagMax ?? tag) > tag;
  }

  /** Bytes of memory that the idempotency keys take, including free space. */
  get memoryBytes(): number {
    return this.#pages.length * this.#pageBytes + this.#table.bytes;
  }

  /** Bytes of the keys and their typical part of the hash table. Unlike `memoryBytes`, it makes no steps. */
  get usedBytes(): number {
    return this.#tail - this.#head + this.size * TABLE_OVERHEAD_BYTES;
  }

  /** Tag (append time or Raft index) of the oldest idempotency key. The window must not be empty. */
  get oldestTag(): number {
    return this.#tagAt(this.#head);
  }

  #page(address: number): Page {
    const page = this.#pages[Math.floor((address - this.#base) / this.#pageBytes)];
    assert(page !== undefined, `Address ${address} must be in a page`);
    return page;
  }

  #at(address: number): number {
    return (address - this.#base) % this.#pageBytes;
  }

  /**
   * Looks up an idempotency key. If it exists, returns true and fills `into` with its oldest outcome. A topic can have the
   * same key once for each partition.
   * @param partition -1 for any partition.
   * @param afterTag Ignores outcomes whose tag (append time or Raft index) is at most this.
   */
  find(
    topicId: number,
    key: Uint8Array,
    into: Remembered,
    partition = -1,
    afterTag = Number.NEGATIVE_INFINITY,
  ): boolean {
    const hash = secretHash(key, topicId);
    let oldest = -1;
    for (let address = this.#table.first(hash); address >= 0; address = this.#table.next()) {
      if (oldest >= 0 && address > oldest) continue;
      if (!this.#isKeyAt(address, topicId, key, partition)) continue;
      if (this.#tagAt(address) > afterTag) oldest = address;
    }
    if (oldest >= 0) this.#read(oldest, into);
    return oldest >= 0;
  }

  /** Whether the window has a key with the same time again, at a cursor or after it. */
  hasCopyFrom(cursor: KeyCursor, key: Uint8Array, outcome: Remembered): boolean {
    const { topicId, partition, timestampMs } = outcome;
    const hash = secretHash(key, topicId);
    for (let address = this.#table.first(hash); address >= 0; address = this.#table.next()) {
      if (address < cursor.address || !this.#isKeyAt(address, topicId, key, partition)) continue;
      if (this.#tagAt(address) === timestampMs) return true;
    }
    return false;
  }

  #tagAt(address: number): number {
    return this.#page(address).view.getFloat64(this.#at(address) + 24, true);
  }

  #isKeyAt(address: number, topicId: number, key: Uint8Array, partition: number): boolean {
    const { bytes, view } = this.#page(address);
    const at = this.#at(address);
    const keyStart = at + FIXED_BYTES;
    return (
      view.getUint32(at + 8, true) === topicId &&
      (partition < 0 || view.getUint16(at + 6, true) === partition) &&
      sameBytes(bytes, keyStart, keyStart + view.getUint16(at + 4, true), key)
    );
  }

  #read(address: number, into: Remembered): void {
    const { bytes, view } = this.#page(address);
    const at = this.#at(address);
    into.topicId = view.getUint32(at + 8, true);
    into.partition = view.getUint16(at + 6, true);
    into.count = view.getUint32(at + 12, true);
    into.firstOffset = view.getFloat64(at + 16, true);
    into.timestampMs = view.getFloat64(at + 24, true);
    into.fingerprintLow = view.getUint32(at + 32, true);
    into.fingerprintHigh = view.getUint32(at + 36, true);
    const detailStart = at + FIXED_BYTES + view.getUint16(at + 4, true);
    into.detail = bytes.subarray(detailStart, detailStart + view.getUint32(at + 40, true));
  }

  /** Adds an idempotency key as the newest. The window must not have the key already for the same partition. */
  add(key: Uint8Array, outcome: Remembered): void {
    const { detail } = outcome;
    const address = this.#reserve(align8(FIXED_BYTES + key.length + detail.length));
    const { bytes, view } = this.#page(address);
    const at = this.#at(address);
    const hash = secretHash(key, outcome.topicId);
    view.setUint32(at, hash, true);
    view.setUint16(at + 4, key.length, true);
    view.setUint16(at + 6, outcome.partition, true);
    view.setUint32(at + 8, outcome.topicId, true);
    view.setUint32(at + 12, outcome.count, true);
    view.setFloat64(at + 16, outcome.firstOffset, true);
    view.setFloat64(at + 24, outcome.timestampMs, true);
    view.setUint32(at + 32, outcome.fingerprintLow, true);
    view.setUint32(at + 36, outcome.fingerprintHigh, true);
    view.setUint32(at + 40, detail.length, true);
    bytes.set(key, at + FIXED_BYTES);
    bytes.set(detail, at + FIXED_BYTES + key.length);
    this.#table.insert(hash, address);
    const scope = this.#scopes.get(outcome.topicId) ?? { size: 0, tagMax: 0 };
    if (scope.size === 0) this.#scopes.set(outcome.topicId, scope);
    scope.size += 1;
    scope.tagMax = Math.max(scope.tagMax, outcome.timestampMs);
  }

  /** Size in bytes of the slot at `at`, which holds one idempotency key with its outcome. */
  #size(view: DataView, at: number): number {
    return FIXED_BYTES + view.getUint16(at + 4, true) + view.getUint32(at + 40, true);
  }

  #reserve(size: number): number {
    assert(size <= this.#pageBytes, "A key and its outcome must fit into a page");
    let page = this.#pages.at(-1);
    if (page === undefined || page.end + size > this.#pageBytes) {
      if (this.size === 0) {
        this.#base += this.#pages.length * this.#pageBytes;
        this.#pages = [];
        this.#head = this.#base;
      }
      const bytes = new Uint8Array(this.#pageBytes);
      page = { bytes, view: viewOf(bytes), end: 0 };
      this.#pages.push(page);
      this.#tail = this.#base + (this.#pages.length - 1) * this.#pageBytes;
    }
    const address = this.#tail;
    page.end += size;
    this.#tail += size;
    return address;
  }

  /**
   * All stored idempotency keys with their outcomes, oldest first, as bytes that are equal on all nodes and in all
   * versions. The window may change during the iteration.
   */
  slots(): Iterable<Uint8Array> {
    return this.#slotsOf(this.#pages.slice(), this.#head - this.#base, this.size);
  }

  *#slotsOf(pages: readonly Page[], from: number, count: number): Iterable<Uint8Array> {
    let place = Math.floor(from / this.#pageBytes);
    let at = from % this.#pageBytes;
    for (let left = count; left > 0; left--) {
      if (at >= (pages[place]?.end ?? 0)) {
        place += 1;
        at = 0;
      }
      const { bytes, view } = pages[place] as Page;
      const length = this.#size(view, at);
      // An idempotency key's stored hash depends on a secret of this process: replace it by a hash that is the same on all nodes.
      const slot = bytes.slice(at, at + length);
      const key = slot.subarray(FIXED_BYTES, FIXED_BYTES + view.getUint16(at + 4, true));
      viewOf(slot).setUint32(0, hash32(key, view.getUint32(at + 8, true)), true);
      yield slot;
      at += align8(length);
    }
  }

  /**
   * Reads the idempotency key at a cursor, fills `into` with its outcome, and advances the cursor. Returns undefined if
   * the key is not among the `max` oldest keys. The returned bytes are valid until the window changes.
   */
  pass(cursor: KeyCursor, max: number, into: Remembered): Uint8Array | undefined {
    if (!this.#seek(cursor, max)) return undefined;
    const { address } = cursor;
    const { bytes, view } = this.#page(address);
    const at = this.#at(address);
    this.#read(address, into);
    this.#advance(cursor);
    const keyStart = at + FIXED_BYTES;
    return bytes.subarray(keyStart, keyStart + view.getUint16(at + 4, true));
  }

  /** Advances a cursor to the first key whose tag is above `tag`, but by at most `max` keys. */
  passUpTo(cursor: KeyCursor, tag: number, max: number): void {
    for (let left = max; left > 0; left--) {
      if (!this.#seek(cursor, Infinity) || this.#tagAt(cursor.address) > tag) return;
      this.#advance(cursor);
    }
  }

  /** Moves a cursor over evicted keys and the end of a page. Returns whether it is then at one of the `max` oldest keys. */
  #seek(cursor: KeyCursor, max: number): boolean {
    if (cursor.number < this.#dropped || cursor.address < this.#head) {
      cursor.number = this.#dropped;
      cursor.address = this.#head;
    }
    if (cursor.number - this.#dropped >= Math.min(max, this.size)) return false;
    if (this.#at(cursor.address) >= this.#page(cursor.address).end)
      cursor.address += this.#pageBytes - this.#at(cursor.address);
    return true;
  }

  #advance(cursor: KeyCursor): void {
    cursor.number += 1;
    cursor.address += align8(this.#size(this.#page(cursor.address).view, this.#at(cursor.address)));
  }

  /** Evicts the oldest idempotency key. */
  dropOldest(): void {
    assert(this.size > 0, "The window must not be empty");
    const page = this.#page(this.#head);
    const at = this.#at(this.#head);
    this.#table.remove(page.view.getUint32(at, true), this.#head);
    this.#dropped += 1;
    this.droppedTagMax = Math.max(this.droppedTagMax, page.view.getFloat64(at + 24, true));
    const topicId = page.view.getUint32(at + 8, true);
    const scope = this.#scopes.get(topicId);
    if (scope !== undefined && scope.size > 1) scope.size -= 1;
    else this.#scopes.delete(topicId);
    this.#head += align8(this.#size(page.view, at));
    if (this.#at(this.#head) >= page.end || this.#at(this.#head) === 0) {
      // The newest memory page is kept even when all its idempotency keys are evicted. The next key begins a new page.
      if (this.#pages.length > 1) {
        this.#pages.shift();
        this.#base += this.#pageBytes;
        this.#head = this.#base;
      }
    }
  }

  /** Evicts the oldest idempotency keys while there are more than `keysMax`, or while their tag (time or index) is at most `tag`. Returns how many. */
  trim(keysMax: number, tag: number): number {
    let dropped = 0;
    while (this.size > keysMax || (this.size > 0 && this.oldestTag <= tag)) {
      this.dropOldest();
      dropped += 1;
    }
    return dropped;
  }
}
