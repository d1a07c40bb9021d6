// Converts the records of a Kafka batch to the log's encoding (`record.ts`). The leader has checked them. Only their lengths
// are checked again, which bounds the work for a stored batch that is damaged.

import {
  putEventTime,
  putVarint,
  RECORD_HAS_CODEC,
  RECORD_HAS_EVENT_TIME,
  RECORD_HAS_HEADERS,
  RECORD_HAS_KEY,
  RECORD_HAS_NULL_HEADERS,
  RECORD_IS_NULL,
  varintSize,
} from "../record.ts";
import { copy, type Memory } from "./layout.ts";

/** The decompressed records of a batch, from `start` on, and what is stored with each. */
export interface Conversion {
  readonly input: Memory;
  readonly start: number;
  readonly count: number;
  readonly baseTimeMs: number;
  readonly keepsEventTime: boolean;
  /** 0: none. */
  readonly codec: number;
}

/** The position in the input. */
let at = 0;

/** Writes the records to the beginning of `output`, which must have room. Returns their size, or -1 if a length is wrong. */
export function convertRecords(conversion: Conversion, output: Memory): number {
  const { input, count, baseTimeMs, keepsEventTime, codec } = conversion;
  const from = input.bytes;
  const into = output.bytes;
  let to = 0;
  at = conversion.start;
  for (let i = 0; i < count; i++) {
    const end = length(from) + at;
    at += 1;
    const timeMs = baseTimeMs + long(from);
    length(from);
    const flagsAt = to++;
    let flags = 0;
    if (codec !== 0) {
      flags |= RECORD_HAS_CODEC;
      into[to++] = codec;
    }
    if (keepsEventTime && timeMs !== -1) {
      flags |= RECORD_HAS_EVENT_TIME;
      to = putEventTime(into, to, timeMs);
    }
    const keyBytes = length(from);
    if (keyBytes >= 0) {
      flags |= RECORD_HAS_KEY;
      to = copy(input, at, at + keyBytes, output, putVarint(into, to, keyBytes));
      at += keyBytes;
    }
    const sent = length(from);
    const valueBytes = Math.max(0, sent);
    if (sent < 0) flags |= RECORD_IS_NULL;
    const valueStart = at;
    at += valueBytes;
    const headers = length(from);
    if (end > from.length || at + 2 * headers > end) return -1;
    if (headers > 0) {
      const nullShift = nullShiftOf(from, headers);
      flags |= RECORD_HAS_HEADERS | (nullShift * RECORD_HAS_NULL_HEADERS);
      to = putHeaders(input, headers, nullShift, output, to);
    }
    into[flagsAt] = flags;
    to = copy(input, valueStart, valueStart + valueBytes, output, putVarint(into, to, valueBytes));
    if (at !== end) return -1;
  }
  return to;
}

/** 1 if a header's value is null, which makes the stored lengths of all values one higher. */
function nullShiftOf(from: Uint8Array, headers: number): number {
  const start = at;
  let shift = 0;
  for (let i = 0; i < 2 * headers; i++) {
    const bytes = length(from);
    if (bytes < 0) shift = 1;
    else at += bytes;
  }
  at = start;
  return shift;
}

function putHeaders(
  input: Memory,
  headers: number,
  nullShift: number,
  output: Memory,
  first: number,
): number {
  const start = at;
  let size = 0;
  for (let i = 0; i < 2 * headers; i++) {
    const bytes = length(input.bytes);
    at += Math.max(0, bytes);
    size += varintSize(bytes + (i & nullShift)) + Math.max(0, bytes);
  }
  let to = putVarint(output.bytes, first, size);
  at = start;
  for (let i = 0; i < 2 * headers; i++) {
    const bytes = length(input.bytes);
    const end = at + Math.max(0, bytes);
    to = copy(input, at, end, output, putVarint(output.bytes, to, bytes + (i & nullShift)));
    at = end;
  }
  return to;
}

/** Reads a varint that fits 31 bits. The further bytes of an overlong one add nothing. */
function length(from: Uint8Array): number {
  let byte = from[at++] as number;
  let value = byte & 127;
  for (let shift = 7; byte >= 128; shift += 7) {
    byte = from[at++] as number;
    value |= (byte & 127) << shift;
  }
  return (value >>> 1) ^ -(value & 1);
}

function long(from: Uint8Array): number {
  const first = from[at++] as number;
  // The lowest bit is the sign. It is taken off first, because a double may not hold it in a long number.
  let half = (first & 127) >> 1;
  for (let byte = first, scale = 64; byte >= 128; scale *= 128) {
    byte = from[at++] as number;
    half += (byte & 127) * scale;
  }
  return first & 1 ? -half - 1 : half;
}
