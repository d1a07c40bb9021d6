// Checks a record batch of a producer, and measures what its records take in the log's encoding (`model/record.ts`).

import { viewOf } from "../../../base/lib/codecs/bytes.ts";
import { AT, ATTRIBUTE, MAGIC, type Memory } from "../../../base/model/batches/layout.ts";
import { RECORD_HEADERS_MAX, tooManyHeaders } from "../../../base/model/header-list.ts";
import { EVENT_TIME_BYTES, EVENT_TIME_MS_MAX, varintSize } from "../../../base/model/record.ts";
import { CODE } from "../codes.ts";
import { int64At } from "../wire/reader.ts";
import { crc32c } from "./crc32c.ts";
import { BatchRefused } from "./refused.ts";

/** The smallest record of Kafka has seven fields of one byte. */
const RECORD_BYTES_MIN = 7;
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
  /** The codec that is stored with each record; 0 for none. */
  readonly codec: number;
}

const NO_BYTES = new Uint8Array(0);

/** Checks the records of one batch at a time. Its fields describe the last one. */
export class BatchCheck {
  /** The latest event time; -1 if no record has one. */
  eventMsMax = -1;
  /** The earliest event time; -1 if no record has one. */
  eventMsMin = -1;
  /** Whether each record has an event time. */
  isTimed = false;
  /** Whether the records are byte for byte those that a fetch would build from them. */
  isExact = false;
  valueBytes = 0;
  /** The size of the converted records. */
  plainBytes = 0;
  #input: Uint8Array = NO_BYTES;
  #at = 0;
  /** Where the current record ends in the input. */
  #end = 0;

  /** Checks the records from `start` to the end of `input`. Throws `BatchRefused`. */
  run(header: BatchHeader, input: Uint8Array, start: number, rules: RecordRules): void {
    const { count, baseTimeMs } = header;
    const end = input.length;
    if (count * RECORD_BYTES_MIN > end - start)
      throw invalid("Batch has fewer records than it says");
    this.#input = input;
    this.#at = start;
    this.eventMsMax = -1;
    this.eventMsMin = -1;
    this.isTimed = true;
    this.isExact = true;
    this.valueBytes = 0;
    this.plainBytes = count * (rules.codec === 0 ? 1 : 2);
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
      this.#input = NO_BYTES;
    }
    if (this.#at !== end) throw invalid("Batch has more records than it says");
    if (keyless !== undefined)
      throw new BatchRefused(
        CODE.invalidRecord,
        "A record of a compacted topic needs a key",
        keyless,
      );
  }

  /** Checks one record. Returns whether it has a key. */
  #record(index: number, baseTimeMs: number, rules: RecordRules): boolean {
    const attributes = this.#input[this.#at++];
    const timeDelta = this.#varint();
    if (attributes !== 0 || (index === 0 && timeDelta !== 0)) this.isExact = false;
    if (this.#varint() !== index) throw invalid(`Record ${index} has a wrong offset`);
    const keyBytes = this.#part(-1);
    const valueBytes = Math.max(0, this.#part(-1));
    const headers = this.#length(0);
    if (headers > RECORD_HEADERS_MAX)
      throw new BatchRefused(CODE.invalidRecord, tooManyHeaders(headers), [index]);
    const bytes = Math.max(0, keyBytes) + valueBytes + this.#end - this.#at;
    if (headers > 0) this.#headers(headers);
    if (this.#at !== this.#end) throw invalid(`Record ${index} has a wrong length`);
    if (bytes > rules.recordBytesMax)
      throw new BatchRefused(
        CODE.messageTooLarge,
        `Record has ${bytes} bytes: ${rules.limitName ?? "the limit"} is ${rules.recordBytesMax}`,
      );
    const timeMs = baseTimeMs + timeDelta;
    if (rules.keepsEventTime && timeMs !== -1) this.#time(timeMs);
    else this.isTimed = false;
    if (keyBytes >= 0) this.plainBytes += varintSize(keyBytes) + keyBytes;
    this.plainBytes += varintSize(valueBytes) + valueBytes;
    this.valueBytes += valueBytes;
    return keyBytes >= 0;
  }

  #time(timeMs: number): void {
    if (Math.abs(timeMs) > EVENT_TIME_MS_MAX)
      throw new BatchRefused(CODE.invalidTimestamp, `Record has the invalid time ${timeMs}`);
    this.plainBytes += EVENT_TIME_BYTES;
    if (timeMs > this.eventMsMax) this.eventMsMax = timeMs;
    if (this.eventMsMin === -1 || timeMs < this.eventMsMin) this.eventMsMin = timeMs;
  }

  /** If a value is null, the stored lengths of all values are one higher. */
  #headers(headers: number): void {
    let [size, growth, hasNull] = [0, 0, false];
    for (let i = 0; i < headers; i++) {
      const nameBytes = this.#part(0);
      const sent = this.#part(-1);
      const valueBytes = Math.max(0, sent);
      hasNull ||= sent < 0;
      size += varintSize(nameBytes) + nameBytes + varintSize(valueBytes) + valueBytes;
      growth += varintSize(sent + 1) - varintSize(valueBytes);
    }
    if (hasNull) size += growth;
    this.plainBytes += varintSize(size) + size;
  }

  /** Passes a length and its bytes, and returns the length. */
  #part(lowest: number): number {
    const length = this.#length(lowest);
    if (length > 0) this.#at += length;
    return length;
  }

  /** Reads a length that the rest of the record can hold. */
  #length(lowest: number): number {
    const length = this.#varint();
    if (length < lowest || length > this.#end - this.#at)
      throw invalid("A record has a wrong length");
    return length | 0;
  }

  #varint(): number {
    const bytes = this.#input;
    const first = this.#at < this.#end ? (bytes[this.#at++] as number) : -1;
    // The lowest bit is the sign. It is taken off first, because a double may not hold it in a long number.
    let half = (first & 127) >> 1;
    for (let byte = first, scale = 64; byte < 0 || byte >= 128; scale *= 128) {
      if (this.#at >= this.#end || scale > 2 ** 62) throw invalid("A record is cut short");
      byte = bytes[this.#at++] as number;
      half += (byte & 127) * scale;
      if (byte === 0) this.isExact = false;
    }
    return first & 1 ? -half - 1 : half;
  }
}
