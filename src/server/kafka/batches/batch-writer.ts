// Writes the batches of a fetch: copies whole ones, and converts records to uncompressed ones. A converted batch that should be
// compressed names its codec and has no checksum: `compress.ts` completes it.

import {
  AT,
  ATTRIBUTE,
  copy,
  MAGIC,
  type Memory,
  memoryOf,
} from "../../../base/model/batches/layout.ts";
import {
  CODEC,
  putVarint,
  RECORD_HAS_NULL_HEADERS,
  type RecordCursor,
  type RecordSlice,
  varintSize,
} from "../../../base/model/record.ts";
import { buffers } from "../buffers.ts";
import { int32At } from "../wire/reader.ts";
import { putInt64, WireWriter } from "../wire/writer.ts";
import { crc32c } from "./crc32c.ts";

/** Clients check and unpack a batch as a whole, so a new one begins after this many bytes. */
const BATCH_BYTES = 1_048_576;
/** An offset delta is a signed 32-bit number, also after zigzag encoding. Holes can be longer. */
const OFFSET_DELTA_MAX = 2 ** 30 - 1;

/**
 * The control record of a commit, without its length. It commits nothing, because no batch of records names a producer. That of
 * an abort would end aiokafka 0.7, which expects its producer in the reply's list of aborted transactions.
 */
const MARKER_RECORD = Uint8Array.of(0, 0, 0, 8, 0, 0, 0, 1, 12, 0, 0, 0, 0, 0, 0, 0);
/** The bytes of a batch that is a marker. */
export const MARKER_BYTES = AT.records + 1 + MARKER_RECORD.length;

/** No bytes, compressed with gzip (RFC 1952). */
const GZIP_OF_NOTHING = Uint8Array.fromHex("1f8b080000000000000303000000000000000000");

/** What tells a reader that offsets have no records: a transaction marker, or an empty batch, which is plain or compressed. */
export type HoleForm = "marker" | "empty" | "gzip";

const zigzag = (value: number): number => (value < 0 ? -2 * value - 1 : 2 * value);

/** Bytes of a key or a value with its length; -1 stands for null. */
const sizeOf = (length: number): number => varintSize(zigzag(length)) + Math.max(0, length);

/** The time that Kafka's clients see of a record. */
export const timeOf = (cursor: RecordCursor): number =>
  cursor.eventTimeMs === -1 ? cursor.timestampMs : cursor.eventTimeMs;

/** Whether a batch that has no leader epoch yet is complete, as one that was stored whole. A converted one has -1 there. */
export const isCopied = (batch: Uint8Array): boolean => int32At(batch, AT.leaderEpoch) !== -1;

/** The batches of one partition in a reply. */
export class BatchWriter {
  /** Whether a batch names a codec, so that the result needs `compressBatches`. */
  hasCodecs = false;
  readonly #writer: WireWriter;
  readonly #isAppendTime: boolean;
  readonly #codecs: readonly number[];
  #output: Memory;
  #input: Memory;
  /** Where the open batch begins; -1 if none is open. */
  #start = -1;
  #count = 0;
  #codec = 0;
  #hasAppendTimes = false;
  #baseOffset = 0;
  #lastOffset = 0;
  #baseTimeMs = 0;
  #maxTimeMs = 0;
  /** The position in the current record's headers, and the number of headers that `#measureHeaders` found. */
  #at = 0;
  #headers = 0;

  /**
   * @param isAppendTime Whether clients are told that the time of a record without an event time is that of the log.
   * @param codecs The codec of a record's batch, for each codec that can be stored with the record. Default: none.
   */
  constructor(isAppendTime: boolean, capacity: number, codecs: readonly number[] = []) {
    this.#codecs = codecs;
    this.#isAppendTime = isAppendTime;
    this.#writer = new WireWriter(buffers.take(capacity));
    this.#output = memoryOf(this.#writer.bytes);
    this.#input = this.#output;
  }

  /** Bytes written so far. */
  get length(): number {
    return this.#writer.length;
  }

  /** Adds the record at a cursor, unless all bytes would then exceed `bytesMax`. Returns whether it was added. */
  add(cursor: RecordCursor, bytesMax: number): boolean {
    const writer = this.#writer;
    const timeMs = timeOf(cursor);
    const isAppendTime = this.#isAppendTime && cursor.eventTimeMs === -1;
    const codec = this.#codecs[cursor.codec] ?? 0;
    // With the log's times, clients give the batch's time to all its records.
    const isNew =
      this.#start < 0 ||
      codec !== this.#codec ||
      writer.length - this.#start > BATCH_BYTES ||
      cursor.offset - this.#baseOffset > OFFSET_DELTA_MAX ||
      isAppendTime !== this.#hasAppendTimes ||
      (isAppendTime && timeMs !== this.#baseTimeMs);
    const timeDelta = isNew ? 0 : zigzag(timeMs - this.#baseTimeMs);
    const offsetDelta = isNew ? 0 : 2 * (cursor.offset - this.#baseOffset);
    const keyBytes = cursor.keyStart < 0 ? -1 : cursor.keyEnd - cursor.keyStart;
    const valueBytes = cursor.isNull ? -1 : cursor.valueEnd - cursor.valueStart;
    if (cursor.bytes !== this.#input.bytes) this.#input = memoryOf(cursor.bytes);
    const length =
      1 +
      varintSize(timeDelta) +
      varintSize(offsetDelta) +
      sizeOf(keyBytes) +
      sizeOf(valueBytes) +
      this.#measureHeaders(cursor);
    const size = sizeOf(length) | 0;
    if (writer.length + size + (isNew ? AT.records : 0) > bytesMax) return false;
    if (isNew) this.#begin(cursor.offset, timeMs, codec);
    this.#hasAppendTimes = isAppendTime;

    let to = this.#reserve(size);
    const { bytes } = this.#output;
    to = putVarint(bytes, to, 2 * length);
    bytes[to++] = 0;
    to = putVarint(bytes, to, timeDelta);
    to = putVarint(bytes, to, offsetDelta);
    to = this.#put(cursor.keyStart, keyBytes, to);
    to = this.#put(cursor.valueStart, valueBytes, to);
    to = putVarint(bytes, to, 2 * this.#headers);
    this.#at = cursor.headersStart;
    for (let i = 0; i < 2 * this.#headers; i++) {
      const part = this.#nextHeaderPart(cursor, i);
      to = this.#put(this.#at - Math.max(0, part), part, to);
    }
    this.#count += 1;
    this.#lastOffset = cursor.offset;
    this.#maxTimeMs = Math.max(this.#maxTimeMs, timeMs);
    return true;
  }

  /** Adds a whole batch, unless all bytes would then exceed `bytesMax`. Returns whether it was added. */
  addBatch({ bytes, start, end, baseOffset }: RecordSlice, bytesMax: number): boolean {
    if (this.length + end - start > bytesMax) return false;
    this.#end();
    const at = this.#reserve(end - start);
    this.#output.bytes.set(bytes.subarray(start, end), at);
    putInt64(this.#output.bytes, at + AT.baseOffset, baseOffset);
    return true;
  }

  /** Adds a batch that passes the offsets from `first` up to `to`, unless all bytes would then exceed `bytesMax`. */
  passHole(first: number, to: number, form: HoleForm, bytesMax: number): void {
    if (form === "marker") this.addMarker(to - 1, bytesMax);
    else this.#addEmpty(first, to, form === "gzip", bytesMax);
  }

  #addEmpty(first: number, to: number, isGzip: boolean, bytesMax: number): void {
    if (this.length + AT.records + (isGzip ? GZIP_OF_NOTHING.length : 0) > bytesMax) return;
    this.#begin(first, -1, 0);
    this.#lastOffset = Math.min(to - 1, first + OFFSET_DELTA_MAX);
    if (!isGzip) return;
    const [start, at] = [this.#start, this.#reserve(GZIP_OF_NOTHING.length)];
    this.#output.bytes.set(GZIP_OF_NOTHING, at);
    this.#end(CODEC.gzip);
    // Like a copied batch, it needs no compression: see `isCopied`.
    this.#output.view.setInt32(start + AT.leaderEpoch, 0);
  }

  /** Adds a marker at an offset that has no record, unless all bytes would then exceed `bytesMax`. */
  addMarker(offset: number, bytesMax: number): void {
    if (this.length + MARKER_BYTES > bytesMax) return;
    this.#begin(offset, -1, 0);
    const at = this.#reserve(MARKER_BYTES - AT.records);
    const { bytes } = this.#output;
    bytes.set(MARKER_RECORD, putVarint(bytes, at, 2 * MARKER_RECORD.length));
    this.#count = 1;
    this.#lastOffset = offset;
    this.#hasAppendTimes = false;
    this.#end(ATTRIBUTE.isTransactional | ATTRIBUTE.isControl);
  }

  /** Ends the open batch, and returns all batches. Their buffer may be given back to `buffers`. */
  finish(): Uint8Array {
    this.#end();
    return this.#writer.written();
  }

  #put(start: number, length: number, at: number): number {
    const to = putVarint(this.#output.bytes, at, zigzag(length));
    return length > 0 ? copy(this.#input, start, start + length, this.#output, to) : to;
  }

  /** Counts a record's headers, and returns their size in Kafka's encoding. */
  #measureHeaders(cursor: RecordCursor): number {
    let parts = 0;
    let size = 0;
    for (this.#at = cursor.headersStart; this.#at < cursor.headersEnd; parts++)
      size += sizeOf(this.#nextHeaderPart(cursor, parts));
    this.#headers = parts >> 1;
    return varintSize(parts) + size;
  }

  /** Passes the next name (even `index`) or value of the stored headers, and returns its length; -1 for null. */
  #nextHeaderPart({ bytes, flags }: RecordCursor, index: number): number {
    let length = flags & RECORD_HAS_NULL_HEADERS ? -(index & 1) : 0;
    for (let scale = 1, byte = 128; byte >= 128; scale *= 128) {
      byte = bytes[this.#at++] as number;
      length += (byte & 127) * scale;
    }
    this.#at += Math.max(0, length);
    return length;
  }

  #reserve(count: number): number {
    const at = this.#writer.reserve(count);
    if (this.#writer.bytes !== this.#output.bytes) this.#output = memoryOf(this.#writer.bytes);
    return at;
  }

  #begin(offset: number, timeMs: number, codec: number): void {
    this.#end();
    this.#codec = codec;
    this.hasCodecs ||= codec !== 0;
    this.#start = this.#reserve(AT.records) | 0;
    this.#count = 0;
    this.#baseOffset = offset;
    this.#baseTimeMs = timeMs;
    this.#maxTimeMs = timeMs;
  }

  #end(attributes = 0): void {
    const start = this.#start;
    if (start < 0) return;
    this.#start = -1;
    const { bytes, view } = this.#output;
    const end = this.#writer.length;
    // The leader epoch, the producer id, its epoch and the sequence are all -1.
    bytes.fill(255, start, start + AT.records);
    putInt64(bytes, start + AT.baseOffset, this.#baseOffset);
    view.setInt32(start + AT.length, end - start - AT.leaderEpoch);
    view.setInt8(start + AT.magic, MAGIC);
    const timeType = this.#hasAppendTimes ? ATTRIBUTE.isAppendTime : 0;
    view.setInt16(start + AT.attributes, attributes | timeType | this.#codec);
    // A marker needs a producer, and any will do.
    if ((attributes & ATTRIBUTE.isControl) !== 0)
      bytes.fill(0, start + AT.producerId, start + AT.sequence);
    view.setInt32(start + AT.lastOffsetDelta, this.#lastOffset - this.#baseOffset);
    putInt64(bytes, start + AT.baseTime, this.#baseTimeMs);
    putInt64(bytes, start + AT.maxTime, this.#maxTimeMs);
    view.setInt32(start + AT.count, this.#count);
    if (this.#codec === 0)
      view.setInt32(start + AT.checksum, crc32c(this.#output, start + AT.attributes, end));
  }
}
