// Checks a record batch of a producer, and converts its records to the log's encoding (`model/record.ts`).

import { viewOf } from "../../lib/bytes.ts";
import { RECORD_HEADERS_MAX, tooManyHeaders } from "../../model/header-list.ts";
import {
  EVENT_TIME_BYTES,
  EVENT_TIME_MS_MAX,
  putEventTime,
  putVarint,
  RECORD_HAS_CODEC,
  RECORD_HAS_EVENT_TIME,
  RECORD_HAS_HEADERS,
  RECORD_HAS_KEY,
  RECORD_HAS_NULL_HEADERS,
  RECORD_IS_NULL,
  varintSize,
} from "../../model/record.ts";
import { CODE } from "../codes.ts";
import { int64At } from "../wire/reader.ts";
import { crc32c } from "./crc32c.ts";
import { AT, ATTRIBUTE, BatchRefused, copy, MAGIC, type Memory } from "./layout.ts";

/** The smallest record of Kafka has seven fields of one byte. */
const RECORD_BYTES_MIN = 7;
/** Most bytes by which a record grows: its codec, its event time, and the length of its headers. */
const GROWTH_BYTES_MAX = 1 + EVENT_TIME_BYTES + 4;
/** Size of the output buffer that is kept. It holds the default batches of all clients; larger ones get their own. */
const KEPT_BYTES = 1_572_864;
/** Most records without a key that a refusal names. */
const CULPRITS_MAX = 1000;

/** What the header of a batch says. */
export interface BatchHeader {
  readonly codec: number;
  readonly isTransactional: boolean;
  readonly count: number;
  readonly baseTimeMs: number;
  /** -1: the producer is not idempotent. */
  readonly producerId: number;
  readonly epoch: number;
  readonly sequence: number;
  /** The records, compressed by `codec`. */
  readonly packed: Memory;
}

const invalid = (why: string): BatchRefused => new BatchRefused(CODE.invalidRecord, why);

/** Reads the header of the one batch in `bytes`, and verifies its checksum. Throws `BatchRefused`. */
export function readHeader(bytes: Uint8Array): BatchHeader {
  const magic = bytes[AT.magic];
  if (magic !== undefined && magic !== MAGIC)
    throw new BatchRefused(
      CODE.unsupportedForMessageFormat,
      `Batch has format ${magic}, not ${MAGIC}: set the client to Kafka 0.11 or later`,
    );
  if (bytes.length < AT.records) throw new BatchRefused(CODE.corruptMessage, "Batch is cut short");
  const view = viewOf(bytes);
  if (view.getInt32(AT.length) !== bytes.length - AT.leaderEpoch)
    throw invalid("A partition must have exactly one batch");
  if (crc32c({ bytes, view }, AT.attributes, bytes.length) !== view.getInt32(AT.checksum))
    throw new BatchRefused(CODE.corruptMessage, "Batch has a wrong checksum");
  const attributes = view.getInt16(AT.attributes);
  const count = view.getInt32(AT.count);
  if (attributes & ATTRIBUTE.isControl) throw invalid("A client cannot write a control batch");
  if (count < 1 || view.getInt32(AT.lastOffsetDelta) !== count - 1)
    throw invalid(`Batch says that it has ${count} records, which its offsets do not confirm`);
  const producerId = Math.max(-1, int64At(bytes, AT.producerId));
  const epoch = view.getInt16(AT.epoch);
  const sequence = view.getInt32(AT.sequence);
  if (producerId >= 0 && (producerId > Number.MAX_SAFE_INTEGER || epoch < 0 || sequence < 0))
    throw invalid("Batch has an invalid producer id, epoch or sequence number");
  return {
    codec: attributes & ATTRIBUTE.codec,
    isTransactional: (attributes & ATTRIBUTE.isTransactional) !== 0,
    count,
    baseTimeMs: int64At(bytes, AT.baseTime),
    producerId,
    epoch,
    sequence,
    packed: { bytes, view },
  };
}

/** What a topic demands of records. */
export interface RecordRules {
  /** Most bytes of a record's key, headers and value together. */
  readonly recordBytesMax: number;
  /** The setting that `recordBytesMax` comes from. */
  readonly limitName?: string;
  readonly keepsEventTime: boolean;
  readonly needsKeys: boolean;
  /** The codec that is stored with each record. Default: none. */
  readonly codec?: number;
}

/** Returns bytes with a view of them. */
export const memoryOf = (bytes: Uint8Array): Memory => ({ bytes, view: viewOf(bytes) });

/** Converts the records of one batch at a time. */
export class BatchReader {
  /** The latest event time of the last batch; -1 if no record has one. */
  eventMsMax = -1;
  /** Its earliest event time; -1 if no record has one. */
  eventMsMin = -1;
  /** Whether each of its records has an event time. */
  isTimed = false;
  /** Bytes of the values of the last batch. */
  valueBytes = 0;
  readonly #kept = memoryOf(new Uint8Array(KEPT_BYTES));
  #input = this.#kept;
  #output = this.#kept;
  #at = 0;
  /** Where the current record ends in the input. */
  #end = 0;
  #to = 0;

  /** Converts the records from `start` to the end of `input`. The result is valid until the next call. Throws `BatchRefused`. */
  convert(header: BatchHeader, input: Memory, start: number, rules: RecordRules): Uint8Array {
    const { count, baseTimeMs } = header;
    const end = input.bytes.length;
    if (count * RECORD_BYTES_MIN > end - start)
      throw invalid("Batch has fewer records than it says");
    const bytesMax = end - start + count * GROWTH_BYTES_MAX;
    const output = bytesMax <= KEPT_BYTES ? this.#kept : memoryOf(Buffer.allocUnsafe(bytesMax));
    this.#input = input;
    this.#output = output;
    this.#at = start;
    this.#to = 0;
    this.eventMsMax = -1;
    this.eventMsMin = -1;
    this.isTimed = true;
    this.valueBytes = 0;
    let keyless: number[] | undefined;
    try {
      for (let i = 0; i < count; i++) {
        this.#end = end;
        const length = this.#length(0);
        this.#end = this.#at + length;
        if (this.#record(i, baseTimeMs, rules) || !rules.needsKeys) continue;
        keyless ??= [];
        if (keyless.length < CULPRITS_MAX) keyless.push(i);
      }
    } finally {
      this.#input = this.#kept;
      this.#output = this.#kept;
    }
    if (this.#at !== end) throw invalid("Batch has more records than it says");
    if (keyless !== undefined)
      throw new BatchRefused(
        CODE.invalidRecord,
        "A record of a compacted topic needs a key",
        keyless,
      );
    return output.bytes.subarray(0, this.#to);
  }

  /** Converts one record. Returns whether it has a key. */
  #record(index: number, baseTimeMs: number, rules: RecordRules): boolean {
    const input = this.#input;
    const output = this.#output;
    this.#at += 1;
    const timeMs = baseTimeMs + this.#varint();
    if (this.#varint() !== index) throw invalid(`Record ${index} has a wrong offset`);
    const keyBytes = this.#length(-1);
    const keyStart = this.#pass(keyBytes);
    const valueBytes = this.#length(-1);
    const valueStart = this.#pass(valueBytes);
    const headers = this.#length(0);
    if (headers > RECORD_HEADERS_MAX)
      throw new BatchRefused(CODE.invalidRecord, tooManyHeaders(headers), [index]);
    const headersStart = this.#at;
    const nullShift = this.#nullShiftOf(headers);
    if (this.#at !== this.#end) throw invalid(`Record ${index} has a wrong length`);
    const bytes = Math.max(0, keyBytes) + Math.max(0, valueBytes) + this.#end - headersStart;
    if (bytes > rules.recordBytesMax)
      throw new BatchRefused(
        CODE.messageTooLarge,
        `Record has ${bytes} bytes: ${rules.limitName ?? "the limit"} is ${rules.recordBytesMax}`,
      );

    const hasTime = rules.keepsEventTime && timeMs !== -1;
    if (hasTime && Math.abs(timeMs) > EVENT_TIME_MS_MAX)
      throw new BatchRefused(CODE.invalidTimestamp, `Record has the invalid time ${timeMs}`);
    const { codec = 0 } = rules;
    let to = this.#to;
    output.bytes[to++] =
      (codec === 0 ? 0 : RECORD_HAS_CODEC) |
      (hasTime ? RECORD_HAS_EVENT_TIME : 0) |
      (keyBytes < 0 ? 0 : RECORD_HAS_KEY) |
      (headers === 0 ? 0 : RECORD_HAS_HEADERS) |
      (nullShift === 0 ? 0 : RECORD_HAS_NULL_HEADERS) |
      (valueBytes < 0 ? RECORD_IS_NULL : 0);
    if (codec !== 0) output.bytes[to++] = codec;
    if (hasTime) {
      to = putEventTime(output.bytes, to, timeMs);
      this.eventMsMax = Math.max(this.eventMsMax, timeMs);
      if (this.eventMsMin === -1 || timeMs < this.eventMsMin) this.eventMsMin = timeMs;
    } else this.isTimed = false;
    if (keyBytes >= 0)
      to = copy(
        input,
        keyStart,
        keyStart + keyBytes,
        output,
        putVarint(output.bytes, to, keyBytes),
      );
    if (headers > 0) to = this.#headers(headersStart, headers, nullShift, to);
    const length = Math.max(0, valueBytes);
    this.#to = copy(
      input,
      valueStart,
      valueStart + length,
      output,
      putVarint(output.bytes, to, length),
    );
    this.valueBytes += length;
    return keyBytes >= 0;
  }

  /** Checks and passes the headers. Returns 1 if a value is null, which makes the stored lengths of all values one higher. */
  #nullShiftOf(headers: number): number {
    let shift = 0;
    for (let i = 0; i < headers; i++) {
      this.#pass(this.#length(0));
      const length = this.#length(-1);
      this.#pass(length);
      if (length < 0) shift = 1;
    }
    return shift;
  }

  #headers(start: number, headers: number, nullShift: number, first: number): number {
    const { bytes } = this.#output;
    let size = 0;
    this.#at = start;
    for (let i = 0; i < 2 * headers; i++) {
      const length = this.#length(-1);
      this.#pass(length);
      size += varintSize(length + (i & nullShift)) + Math.max(0, length);
    }
    let to = putVarint(bytes, first, size);
    this.#at = start;
    for (let i = 0; i < 2 * headers; i++) {
      const length = this.#length(-1);
      const from = this.#pass(length);
      to = putVarint(bytes, to, length + (i & nullShift));
      to = copy(this.#input, from, this.#at, this.#output, to);
    }
    return to;
  }

  /** Passes the bytes of a length that `#length` has returned. Returns the position of the first. */
  #pass(length: number): number {
    const at = this.#at;
    if (length > 0) this.#at += length;
    return at;
  }

  /** Reads a length that the rest of the record can hold. */
  #length(lowest: number): number {
    const length = this.#varint();
    if (length < lowest || length > this.#end - this.#at)
      throw invalid("A record has a wrong length");
    return length | 0;
  }

  #varint(): number {
    const { bytes } = this.#input;
    const first = this.#at < this.#end ? (bytes[this.#at++] as number) : -1;
    // The lowest bit is the sign. It is taken off first, because a double may not hold it in a long number.
    let half = (first & 127) >> 1;
    for (let byte = first, scale = 64; byte < 0 || byte >= 128; scale *= 128) {
      if (this.#at >= this.#end || scale > 2 ** 62) throw invalid("A record is cut short");
      byte = bytes[this.#at++] as number;
      half += (byte & 127) * scale;
    }
    return first & 1 ? -half - 1 : half;
  }
}
