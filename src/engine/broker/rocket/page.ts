// A memory page of a rocket (in-memory) topic's partition: complete records back to back, in the form that readers decode.
// A sparse index (`#marks`) finds an offset without decoding all records before it.

import {
  putRecord,
  putVarint,
  RECORD_HAS_DELTA,
  RecordCursor,
  type RecordTraits,
  varintSize,
} from "../../../base/model/record.ts";

/** Bytes between two sparse-index entries: a reader decodes at most this much before the record that it wants. */
const MARK_BYTES = 2048;

const cursor = new RecordCursor();

/** A memory page that holds records of one partition of a rocket (in-memory) topic. */
export class RocketPage {
  readonly bytes: Uint8Array;
  /** The sparse index of the records in a memory page: pairs of `[number of earlier records, byte position]`. */
  readonly #marks: Uint32Array;
  #markCount = 0;
  #nextMark = 0;
  /** Offset of the first record that was appended to this memory page, even if that record was dropped since. */
  #baseOffset = 0;
  /** Number of records that were appended to this memory page, including records that were dropped since. */
  #count = 0;
  #timestampMs = 0;
  /** Byte position and offset of the memory page's first record that was not dropped. */
  start = 0;
  firstOffset = 0;
  end = 0;
  /** Append time of the newest record in this memory page. */
  lastTimestampMs = 0;
  /** The next newer memory page of the same partition. */
  newer: RocketPage | undefined;
  /** Neighbours in the eviction list, which links the memory pages of one scope, oldest first. */
  before: RocketPage | undefined;
  after: RocketPage | undefined;
  /** Whether a record was appended to this memory page since the last search for a page to evict. */
  isFresh = false;
  /** The partition that owns this memory page, as `partitionKey` of its topic id and partition number. */
  owner = 0;

  constructor(bytes: number) {
    this.bytes = new Uint8Array(bytes);
    this.#marks = new Uint32Array(2 * (Math.ceil(bytes / MARK_BYTES) + 1));
  }

  /** Offset after the last record in this memory page. */
  get nextOffset(): number {
    return this.#baseOffset + this.#count;
  }

  /** Bytes of the records in this memory page that were not dropped. */
  get storedBytes(): number {
    return this.end - this.start;
  }

  /** Empties the memory page, and assigns it to a partition. */
  begin(owner: number, baseOffset: number, timestampMs: number): void {
    this.owner = owner;
    this.#baseOffset = baseOffset;
    this.firstOffset = baseOffset;
    this.#timestampMs = timestampMs;
    this.lastTimestampMs = timestampMs;
    this.#count = 0;
    this.#markCount = 0;
    this.#nextMark = 0;
    this.start = 0;
    this.end = 0;
    this.newer = undefined;
  }

  /** Bytes that a record takes in this memory page. `size` is the record's size without a timestamp. */
  sizeOf(size: number, timestampMs: number): number {
    const delta = timestampMs - this.#timestampMs;
    return delta === 0 ? size : size + varintSize(delta);
  }

  /** Appends one record to the memory page, which must have space for it: see `sizeOf`. */
  put(
    timestampMs: number,
    key: Uint8Array | undefined,
    headers: Uint8Array | undefined,
    source: Uint8Array,
    from: number,
    to: number,
    traits?: RecordTraits,
  ): void {
    const at = this.end;
    if (at >= this.#nextMark) {
      this.#marks[2 * this.#markCount] = this.#count;
      this.#marks[2 * this.#markCount + 1] = at;
      this.#markCount += 1;
      this.#nextMark = at + MARK_BYTES;
    }
    const delta = timestampMs - this.#timestampMs;
    const shift = delta === 0 ? 0 : varintSize(delta);
    this.end = putRecord(this.bytes, at + shift, key, headers, source, from, to, traits);
    if (shift > 0) {
      // The record was encoded after a gap for its timestamp delta. Move its flags byte to the start of the gap, and write
      // the delta after that byte.
      this.bytes[at] = (this.bytes[at + shift] as number) | RECORD_HAS_DELTA;
      putVarint(this.bytes, at + 1, delta);
    }
    this.#count += 1;
    this.lastTimestampMs = timestampMs;
    this.isFresh = true;
  }

  /** The memory page's records from `offset` on. The slice may also include some earlier records. */
  slice(offset: number): {
    readonly bytes: Uint8Array;
    readonly start: number;
    readonly end: number;
    readonly baseOffset: number;
    readonly count: number;
    readonly timestampMs: number;
  } {
    let low = 0;
    let high = this.#markCount - 1;
    const wanted = offset - this.#baseOffset;
    while (low < high) {
      const middle = (low + high + 1) >> 1;
      if ((this.#marks[2 * middle] as number) <= wanted) low = middle;
      else high = middle - 1;
    }
    const markOffset = this.#baseOffset + (this.#marks[2 * low] as number);
    const isKept = markOffset >= this.firstOffset;
    const baseOffset = isKept ? markOffset : this.firstOffset;
    return {
      bytes: this.bytes,
      start: isKept ? (this.#marks[2 * low + 1] as number) : this.start,
      end: this.end,
      baseOffset,
      count: this.nextOffset - baseOffset,
      timestampMs: this.#timestampMs,
    };
  }

  /** The offset of the memory page's first record that was appended at or after a time. */
  offsetSince(timeMs: number): number {
    cursor.reset(this.bytes, this.start, this.end, this.firstOffset, this.#timestampMs);
    while (cursor.next()) if (cursor.timestampMs >= timeMs) return cursor.offset;
    return cursor.offset + 1;
  }

  /** Drops the memory page's records, oldest first, while `isOver` returns true for a record's offset, its timestamp and the bytes still stored. */
  dropWhile(isOver: (offset: number, timestampMs: number, storedBytes: number) => boolean): void {
    cursor.reset(this.bytes, this.start, this.end, this.firstOffset, this.#timestampMs);
    while (cursor.next()) {
      if (!isOver(cursor.offset, cursor.timestampMs, this.storedBytes)) return;
      this.start = cursor.valueEnd;
      this.firstOffset = cursor.offset + 1;
    }
  }
}
