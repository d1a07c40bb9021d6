// A record as bytes: the same on disk, on the wire to peers and in memory. Drawn in docs/design/format.md.
//
//   flags u8 | [codec u8] | [timestamp delta, varint] | [event time i48] | [key length, varint | key]
//   | [headers length, varint | headers] | value length, varint | value
//
// flags: 1 has a timestamp delta, 2 has a key, 4 has headers, 8 the value is null, 16 has an event time, 32 a header's
// value is null, 128 has a codec. A hole, `64 | offsets, varint`, stands for records that compaction by key removed.

import { asIndex, sameBytes } from "../lib/codecs/bytes.ts";
import { DamagedRecords } from "../lib/fatal.ts";

/**
 * Maximum number of partitions of a topic. The limit is part of the file format: a partition's numeric key is
 * topic id × this limit + partition number.
 */
export const PARTITIONS_PER_TOPIC_MAX = 256;
/** Number of partitions of a topic that is created without a partition count: enough parallel consumers for one machine. */
export const TOPIC_PARTITIONS_DEFAULT = 8;

/** Flag: the record has a timestamp delta, in milliseconds from the timestamp of its chunk (batch). */
export const RECORD_HAS_DELTA = 1;
/** Flag in an encoded record: the record has a key. */
export const RECORD_HAS_KEY = 2;
/** Flag in an encoded record: the record has headers. */
export const RECORD_HAS_HEADERS = 4;
/** Flag in an encoded record: the value is null, which differs from an empty value. Its length is 0. */
export const RECORD_IS_NULL = 8;
/** Flag in an encoded record: the record has the time that its producer gave it, in milliseconds since 1970. */
export const RECORD_HAS_EVENT_TIME = 16;
/** Flag in an encoded record: the value of a header is null. The lengths of header values are one higher, and 0 is null. */
export const RECORD_HAS_NULL_HEADERS = 32;
/** Flag in an encoded record: it names the codec of its producer's batch, but is not compressed. */
export const RECORD_HAS_CODEC = 128;
/** The first byte of a hole. Holes occur in archives only, never in log entries. A record with this bit is damaged. */
export const RECORD_HOLE = 64;

/** Kafka's numbers of its codecs, in their order. */
export const CODEC = { uncompressed: 0, gzip: 1, snappy: 2, lz4: 3, zstd: 4 } as const;

/** Bytes of an event time in a record, little-endian. */
export const EVENT_TIME_BYTES = 6;
/** The latest event time that a record can hold. Its negative is the earliest. */
export const EVENT_TIME_MS_MAX = 2 ** 47 - 1;

/** Whether a whole number is too early for an event time, or is -1, which stands for none. */
export const isNoEventTime = (timeMs: number): boolean =>
  timeMs === -1 || timeMs < -EVENT_TIME_MS_MAX;

/** The fewest bytes that a record takes in a log entry, also in a whole batch. */
export const RECORD_BYTES_MIN = 2;

/** Maximum size in bytes of a varint in a record: lengths stay below 2^31, timestamp deltas below 2^42. */
export const VARINT_BYTES_MAX = 6;

/** Bytes that `value` takes as a varint. */
export function varintSize(value: number): number {
  let size = 1;
  for (let limit = 128; value >= limit; limit *= 128) size += 1;
  return size;
}

/** Writes `value` (0 to 2^42) as a varint at `at`; returns the position after it. */
export function putVarint(bytes: Uint8Array, at: number, value: number): number {
  let position = at | 0;
  let large = value;
  // Division is slow, and only numbers beyond 31 bits need it.
  for (; large > 0x7f_ff_ff_ff; large = Math.floor(large / 128)) bytes[position++] = large | 128;
  let rest = large | 0;
  for (; rest >= 128; rest >>= 7) bytes[position++] = rest | 128;
  bytes[position++] = rest;
  return position;
}

/** Writes an event time (within ±`EVENT_TIME_MS_MAX`) at `at`; returns the position after it. */
export function putEventTime(bytes: Uint8Array, at: number, timeMs: number): number {
  const high = Math.floor(timeMs / 2 ** 24);
  const low = timeMs - high * 2 ** 24;
  bytes[at] = low;
  bytes[at + 1] = low >> 8;
  bytes[at + 2] = low >> 16;
  bytes[at + 3] = high;
  bytes[at + 4] = high >> 8;
  bytes[at + 5] = high >> 16;
  return at + EVENT_TIME_BYTES;
}

/** What a record can have besides the bytes of its key, headers and value. */
export interface RecordTraits {
  readonly isNull: boolean;
  /** Whether the headers are encoded as `RECORD_HAS_NULL_HEADERS` says. */
  readonly hasNullHeaders: boolean;
  /** -1: none. Other negative times lie before 1970. */
  readonly eventTimeMs: number;
}

/** The traits of a record; undefined for an ordinary record, which has none. */
export const traitsOf = (
  isNull: boolean,
  hasNullHeaders: boolean,
  eventTimeMs: number,
): RecordTraits | undefined =>
  isNull || hasNullHeaders || eventTimeMs !== -1
    ? { isNull, hasNullHeaders, eventTimeMs }
    : undefined;

/** The traits of a record as one safe integer; 0 for none. */
export const packTraits = (traits: RecordTraits | undefined): number =>
  traits === undefined
    ? 0
    : 4 * (traits.eventTimeMs + 1) + (traits.hasNullHeaders ? 2 : 0) + (traits.isNull ? 1 : 0);

/** The inverse of `packTraits`. */
export const unpackTraits = (packed: number): RecordTraits | undefined =>
  packed === 0
    ? undefined
    : traitsOf((packed & 1) !== 0, (packed & 2) !== 0, Math.floor(packed / 4) - 1);

/** Encoded size in bytes of one record without a timestamp delta. */
export function recordSize(
  keyBytes: number,
  headersBytes: number,
  valueBytes: number,
  traits?: RecordTraits,
): number {
  return (
    (traits === undefined || traits.eventTimeMs === -1 ? 1 : 1 + EVENT_TIME_BYTES) +
    (keyBytes < 0 ? 0 : varintSize(keyBytes) + keyBytes) +
    (headersBytes < 0 ? 0 : varintSize(headersBytes) + headersBytes) +
    varintSize(valueBytes) +
    valueBytes
  );
}

/**
 * Writes one record at `at`; returns the position after it. There must be room for `recordSize` bytes. The value is
 * `source[start, end)`.
 */
export function putRecord(
  into: Uint8Array,
  at: number,
  key: Uint8Array | undefined,
  headers: Uint8Array | undefined,
  source: Uint8Array,
  start: number,
  end: number,
  traits?: RecordTraits,
): number {
  into[at] =
    (key === undefined ? 0 : RECORD_HAS_KEY) | (headers === undefined ? 0 : RECORD_HAS_HEADERS);
  let position = traits === undefined ? at + 1 : putTraits(into, at, traits);
  if (key !== undefined) {
    position = putVarint(into, position, key.length);
    into.set(key, position);
    position += key.length;
  }
  if (headers !== undefined) {
    position = putVarint(into, position, headers.length);
    into.set(headers, position);
    position += headers.length;
  }
  position = putVarint(into, position, end - start);
  into.set(start === 0 && end === source.length ? source : source.subarray(start, end), position);
  return position + end - start;
}

/** Adds traits to the flags at `at`, and writes the event time after them; returns the position after it. */
function putTraits(into: Uint8Array, at: number, traits: RecordTraits): number {
  const { isNull, hasNullHeaders, eventTimeMs } = traits;
  into[at] =
    (into[at] as number) |
    (isNull ? RECORD_IS_NULL : 0) |
    (hasNullHeaders ? RECORD_HAS_NULL_HEADERS : 0) |
    (eventTimeMs === -1 ? 0 : RECORD_HAS_EVENT_TIME);
  return eventTimeMs === -1 ? at + 1 : putEventTime(into, at + 1, eventTimeMs);
}

/** Encoded size in bytes of a hole of so many offsets. */
export const holeSize = (offsets: number): number => 1 + varintSize(offsets);

/** The most offsets that a slice may span. A query process gets their number in 32 bits. */
export const SLICE_OFFSETS_MAX = 2 ** 30;

/** Writes a hole of 1 to 2^42 - 1 offsets at `at`; returns the position after it. */
export function putHole(into: Uint8Array, at: number, offsets: number): number {
  into[at] = RECORD_HOLE;
  return putVarint(into, at + 1, offsets);
}

/** Consecutive offsets of one partition, to be read with `RecordCursor`. Any or all of them can be holes. A reader of files must open it first (`batches/open.ts`). */
export interface RecordSlice {
  readonly bytes: Uint8Array;
  readonly start: number;
  readonly end: number;
  /** The first offset of the slice. It may be lower than the offset that was asked for. */
  readonly baseOffset: number;
  /** The offsets that the slice spans: its records and its holes. */
  readonly count: number;
  /** The time at which the record batch was appended. Each record stores its own time as a difference from this time. */
  readonly timestampMs: number;
}

/**
 * Iterates over encoded records in place, without an object per record. The bytes come from a batch with a valid checksum,
 * and still every length is checked: `next` and `skipTo` throw `DamagedRecords` if the bytes are not a valid record.
 */
export class RecordCursor {
  bytes: Uint8Array = new Uint8Array(0);
  end = 0;
  position = 0;
  /**
   * The offset of the current record, or after `skipTo` and at the end, the last offset that was passed. It counts from 0
   * for records that are not part of a slice.
   */
  offset = -1;
  /** The `RECORD_…` flags of the current record. */
  flags = 0;
  /** The `CODEC` that is stored with the current record; 0 when it has none. */
  codec = 0;
  /** The time that the producer gave the current record; -1 when it has none. Other negative times lie before 1970. */
  eventTimeMs = -1;
  /** The record's timestamp, as milliseconds after the timestamp of its chunk (batch). */
  timestampDelta = 0;
  #chunkMs = 0;
  /** Position of the current record's key in the buffer; -1 when the record has no key. */
  keyStart = -1;
  keyEnd = -1;
  /** Position of the current record's headers in the buffer; -1 when the record has none. */
  headersStart = -1;
  headersEnd = -1;
  valueStart = 0;
  valueEnd = 0;
  /** The offset after the slice, at which a reader can continue if the slice is invalid. */
  #nextOffset: number | undefined;

  /** Points the cursor at the records in `bytes[start, end)`, of which the first has the offset `baseOffset`. */
  reset(bytes: Uint8Array, start: number, end: number, baseOffset = 0, chunkMs = 0): this {
    this.bytes = bytes;
    this.position = asIndex(start);
    this.end = asIndex(end);
    this.offset = baseOffset - 1;
    this.#chunkMs = chunkMs;
    this.#nextOffset = undefined;
    return this;
  }

  /** Points the cursor before the first record of a slice. */
  open({ bytes, start, end, baseOffset, count, timestampMs }: RecordSlice): this {
    this.reset(bytes, start, end, baseOffset, timestampMs);
    this.#nextOffset = baseOffset + count;
    return this;
  }

  /** The time at which the current record was appended. */
  get timestampMs(): number {
    return this.#chunkMs + this.timestampDelta;
  }

  /** Whether the value of the current record is null. Its range is then empty. */
  get isNull(): boolean {
    return (this.flags & RECORD_IS_NULL) !== 0;
  }

  /** Whether the current record has this key, which must not be empty. */
  hasKey(key: Uint8Array): boolean {
    const { bytes, keyStart } = this;
    if (this.keyEnd - keyStart !== key.length) return false;
    // Keys of one topic tend to share their beginning.
    for (let i = key.length - 1; i >= 0; i--) if (bytes[keyStart + i] !== key[i]) return false;
    return true;
  }

  /**
   * Passes the records below an offset, so that `next` moves to the first record from that offset on. A hole that begins
   * below the offset is passed whole: `position` is always where the offset `this.offset + 1` begins.
   */
  skipTo(offset: number): this {
    while (this.offset + 1 < offset && this.position < this.end) {
      if (this.bytes[this.position] === RECORD_HOLE) this.#passHole();
      else this.next();
    }
    return this;
  }

  /** Moves the cursor to the next record, past any holes. Returns false at the end. */
  next(): boolean {
    if (this.position >= this.end) return false;
    const flags = this.bytes[this.position] as number;
    if ((flags & RECORD_HOLE) !== 0) return this.#nextAfterHoles();
    this.position += 1;
    this.offset += 1;
    this.flags = flags;
    this.codec = (flags & RECORD_HAS_CODEC) === 0 ? 0 : this.#codec();
    this.timestampDelta = (flags & RECORD_HAS_DELTA) === 0 ? 0 : this.#varint();
    this.eventTimeMs = (flags & RECORD_HAS_EVENT_TIME) === 0 ? -1 : this.#eventTime();
    this.keyStart = -1;
    this.keyEnd = -1;
    if ((flags & RECORD_HAS_KEY) !== 0) {
      const length = this.#length();
      this.keyStart = this.position;
      this.position += length;
      this.keyEnd = this.position;
    }
    this.headersStart = -1;
    this.headersEnd = -1;
    if ((flags & RECORD_HAS_HEADERS) !== 0) {
      const length = this.#length();
      this.headersStart = this.position;
      this.position += length;
      this.headersEnd = this.position;
    }
    const length = this.#length();
    this.valueStart = this.position;
    this.position += length;
    this.valueEnd = this.position;
    return this.position <= this.end || this.#invalid();
  }

  #nextAfterHoles(): boolean {
    while (this.position < this.end) {
      const flags = this.bytes[this.position] as number;
      if ((flags & RECORD_HOLE) === 0) return this.next();
      if (flags !== RECORD_HOLE) this.#invalid();
      this.#passHole();
    }
    return false;
  }

  #passHole(): void {
    this.position += 1;
    const offsets = this.#varint();
    if (offsets === 0 || this.position > this.end) this.#invalid();
    this.offset += offsets;
  }

  #invalid(): never {
    const message = `Cannot read the records near offset ${Math.max(0, this.offset)}: their encoding is invalid, or of a newer version`;
    throw new DamagedRecords(message, false, this.#nextOffset);
  }

  #codec(): number {
    const codec = this.bytes[this.position++] as number;
    if (codec < CODEC.gzip || codec > CODEC.zstd) this.#invalid();
    return codec;
  }

  #eventTime(): number {
    const { bytes, position: at } = this;
    this.position += EVENT_TIME_BYTES;
    const low =
      (bytes[at] as number) | ((bytes[at + 1] as number) << 8) | ((bytes[at + 2] as number) << 16);
    const high =
      (bytes[at + 3] as number) |
      ((bytes[at + 4] as number) << 8) |
      (((bytes[at + 5] as number) << 24) >> 8);
    return high * 2 ** 24 + low;
  }

  /** A varint that is added to a position. Nearly all have one or two bytes, which need no double. */
  #length(): number {
    const { bytes, position } = this;
    const first = bytes[position] as number;
    if (first < 128) {
      this.position = position + 1;
      return first;
    }
    const second = bytes[position + 1] as number;
    if (!(second < 128)) return asIndex(Math.min(this.#varint(), this.end));
    this.position = position + 2;
    return (first & 127) | (second << 7);
  }

  #varint(): number {
    let value = 0;
    let scale = 1;
    for (let i = 0; i < VARINT_BYTES_MAX; i++) {
      // A byte past the buffer's end is undefined and decodes as 0. `next` then detects the overrun from the position.
      const byte = this.bytes[this.position++] as number;
      value += (byte & 127) * scale;
      if ((byte & 128) === 0) return value;
      scale *= 128;
    }
    return this.#invalid();
  }
}

/** Encodes pairs of header name and value: `[name length, varint | name | value length, varint | value]…`, UTF-8. */
export function encodeHeaders(pairs: readonly (readonly [string, string])[]): Uint8Array {
  const encoder = new TextEncoder();
  const parts = pairs.flat().map((text) => encoder.encode(text));
  const bytes = new Uint8Array(
    parts.reduce((sum, part) => sum + varintSize(part.length) + part.length, 0),
  );
  let at = 0;
  for (const part of parts) {
    at = putVarint(bytes, at, part.length);
    bytes.set(part, at);
    at += part.length;
  }
  return bytes;
}

/**
 * Calls `visit` with the positions of each header's name and value, until it returns true. The start of a null value is -1.
 * Stops at the first incomplete header. @param flags The flags of the record.
 */
export function eachHeader(
  bytes: Uint8Array,
  start: number,
  end: number,
  flags: number,
  visit: (nameStart: number, nameEnd: number, valueStart: number, valueEnd: number) => unknown,
): void {
  const bias = (flags & RECORD_HAS_NULL_HEADERS) === 0 ? 0 : 1;
  let nameStart = -1;
  let nameEnd = -1;
  for (let at = start, isName = true; at < end; isName = !isName) {
    let length = 0;
    for (let scale = 1, byte = 128; byte >= 128; scale *= 128) {
      if (at >= end) return;
      byte = bytes[at++] as number;
      length += (byte & 127) * scale;
    }
    if (!isName) length -= bias;
    const from = at;
    at += Math.max(length, 0);
    if (!(at <= end)) return;
    if (isName) {
      nameStart = from;
      nameEnd = at;
    } else if (visit(nameStart, nameEnd, length < 0 ? -1 : from, at) === true) return;
  }
}

/**
 * Reads one record header as a whole number, without decoding the other headers. Returns undefined if there is no such
 * header, or its value is not a whole number.
 * @param name The header's name in ASCII.
 */
export function numberHeader(
  bytes: Uint8Array,
  start: number,
  end: number,
  name: Uint8Array,
  flags = 0,
): number | undefined {
  let found: number | undefined;
  eachHeader(bytes, start, end, flags, (nameStart, nameEnd, valueStart, valueEnd) => {
    if (!sameBytes(bytes, nameStart, nameEnd, name)) return false;
    found = valueStart < 0 ? undefined : wholeNumber(bytes, valueStart, valueEnd);
    return true;
  });
  return found;
}

/** Parses a whole number from ASCII digits; undefined if there is any other character, or the number is too large. */
function wholeNumber(bytes: Uint8Array, start: number, end: number): number | undefined {
  let value = 0;
  for (let at = start; at < end; at++) {
    const digit = (bytes[at] as number) - 48;
    if (digit < 0 || digit > 9) return undefined;
    value = value * 10 + digit;
  }
  return start < end && Number.isSafeInteger(value) ? value : undefined;
}
