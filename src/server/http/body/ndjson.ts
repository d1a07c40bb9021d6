// Splits an NDJSON request body into one record per line. Returns where each record starts and ends, without allocating a
// string or an object per line.

import { isUtf8 } from "node:buffer";
import { limits } from "../../../base/config/mod.ts";
import { fail, type Result, succeed } from "../../../base/lib/result.ts";
import { type Refusal, refuse } from "../../../base/model/errors.ts";
import { tooLarge } from "../../serving/mod.ts";

const NEWLINE = 10;
const RETURN = 13;
const TAB = 9;
const END_OF_FILE = 26;
const SPACE = 32;
const QUOTE = 34;
const PAD = 61;
const BACKSLASH = 92;
const LETTER_U = 117;

/** The positions of the records in an NDJSON body: `[start, end, start, end, …]`. */
export interface Lines {
  /** Start and end positions of the records in the NDJSON body. Valid until the next call of `splitLines`. */
  readonly ranges: Int32Array;
  readonly count: number;
}

let ranges: Int32Array = new Int32Array(2048);

/** Whether `splitLines` may change a body. */
export const mayDecode = (body: Uint8Array, isBase64: boolean): boolean =>
  isBase64 || body.includes(BACKSLASH);

/**
 * Finds the records of an NDJSON body. A line that is a JSON string is decoded in place, which changes `body`.
 * @param recordBytesMax Largest size of one record in bytes.
 * @param isBase64 Whether each line is the base64 of its record, which is decoded in place too.
 */
export function splitLines(
  body: Uint8Array,
  recordBytesMax: number,
  isBase64 = false,
): Result<Lines, Refusal> {
  let count = 0;
  let at = 0;
  while (at < body.length) {
    // Joined files have a byte order mark at the start of each.
    if (body[at] === 0xef && body[at + 1] === 0xbb && body[at + 2] === 0xbf) at += 3;
    // Empty lines do not count towards any limit, so they must cost next to nothing.
    if ((body[at] as number) <= SPACE) {
      const after = afterEmptyLine(body, at);
      if (after > at) {
        at = after;
        continue;
      }
    }
    const newline = body.indexOf(NEWLINE, at);
    let end = newline < 0 ? body.length : newline;
    const next = end + 1;
    if (newline > at && body[end - 1] === RETURN) end -= 1;
    if (end > at) {
      let start = at;
      if (body[start] === QUOTE && end - start > 1 && body[end - 1] === QUOTE) {
        const unwrapped = unwrap(body, start, end);
        if (unwrapped >= 0) {
          start += 1;
          end = unwrapped;
        }
      }
      if (isBase64) end = decodeBase64(body, start, end);
      if (end < 0) return fail(notBase64(count));
      if (end - start > recordBytesMax) return fail(tooLarge("Line", end - start, recordBytesMax));
      if (count === limits.NDJSON_RECORDS_MAX) return fail(tooMany(count + countLines(body, at)));
      if (count * 2 === ranges.length) ranges = grown(ranges);
      ranges[count * 2] = start;
      ranges[count * 2 + 1] = end;
      count += 1;
    }
    at = next;
  }
  if (count === 0) return fail(refuse("no_valid_messages"));
  return succeed({ ranges, count });
}

/** The position after a line of only white space, or of the Ctrl-Z that ends files of DOS; `start` for any other line. */
function afterEmptyLine(body: Uint8Array, start: number): number {
  let at = start;
  while (body[at] === SPACE || body[at] === TAB || body[at] === RETURN) at += 1;
  const isEnd = at >= body.length - (body[at] === END_OF_FILE ? 1 : 0);
  return isEnd || body[at] === NEWLINE ? at + 1 : start;
}

const notBase64 = (index: number): Refusal =>
  refuse("invalid_parameter", `Record ${index + 1} of the request body is not base64`);

/** The value of each digit of base64, in both alphabets of RFC 4648; -1 for other bytes. */
const BASE64_DIGITS = Int8Array.from({ length: 256 }, (_, byte) => {
  const digit = String.fromCharCode(byte).replace("-", "+").replace("_", "/");
  return "ABCDEFGHIJKLMNOPQRSTUVWXYZabcdefghijklmnopqrstuvwxyz0123456789+/".indexOf(digit);
});

/** Decodes the base64 in `body[start, end)` in place. Returns the new end, or -1 when it is not base64. */
function decodeBase64(body: Uint8Array, start: number, end: number): number {
  let last = end;
  while (last > start && end - last < 2 && body[last - 1] === PAD) last -= 1;
  if ((last - start) % 4 === 1 || (last < end && (end - start) % 4 !== 0)) return -1;
  let to = start;
  let bits = 0;
  for (let at = start; at < last; at++) {
    const digit = BASE64_DIGITS[body[at] as number] as number;
    if (digit < 0) return -1;
    bits = (bits << 6) | digit;
    const place = (at - start) & 3;
    if (place > 0) body[to++] = bits >> (6 - 2 * place);
  }
  return to;
}

const tooMany = (gotRecords: number): Refusal =>
  refuse(
    "payload_too_large",
    `Request body has ${gotRecords} records: the limit is ${limits.NDJSON_RECORDS_MAX}`,
    { max_records: limits.NDJSON_RECORDS_MAX, got_records: gotRecords },
  );

/** Counts the non-empty lines of an NDJSON body from position `at` on. */
function countLines(body: Uint8Array, at: number): number {
  let count = 0;
  let isEmpty = true;
  // A loop over the bytes: the lines may be so short that a call for each takes ten times as long.
  for (let i = at; i < body.length; i++) {
    const byte = body[i];
    if (byte === NEWLINE) isEmpty = true;
    else if (isEmpty && byte !== SPACE && byte !== TAB && byte !== RETURN) {
      isEmpty = false;
      count += 1;
    }
  }
  return count;
}

function grown(full: Int32Array): Int32Array {
  const larger = new Int32Array(full.length * 2);
  larger.set(full);
  return larger;
}

/**
 * Decodes in place the JSON string in `body[start, end)`, which includes its quotes. The decoded content begins at the byte after the first
 * quote.
 * @returns the end of the content, or -1 when the line is not a JSON string and stays unchanged.
 */
function unwrap(body: Uint8Array, start: number, end: number): number {
  let hasEscapes = false;
  let bits = 0;
  for (let i = start + 1; i < end - 1; i++) {
    const byte = body[i] as number;
    if (byte === QUOTE || byte < 32) return -1;
    bits |= byte;
    if (byte !== BACKSLASH) continue;
    hasEscapes = true;
    const isUnit = body[i + 1] === LETTER_U;
    if (isUnit ? unitAt(body, i) < 0 : ESCAPED[body[i + 1] as number] === 0) return -1;
    i += isUnit ? 5 : 1;
    if (i >= end - 1) return -1;
  }
  if (!hasEscapes) return end - 1;
  if (bits >= 128 && !isUtf8(body.subarray(start, end))) return -1;
  return unescapeInPlace(body, start + 1, end - 1);
}

/** The byte that a backslash and this byte stand for; 0: no such escape. */
const ESCAPED = new Uint8Array(256);
for (const letter of '"\\/bfnrt')
  ESCAPED[letter.charCodeAt(0)] = (JSON.parse(`"\\${letter}"`) as string).charCodeAt(0);

/** The value of each hexadecimal digit; -1 for other bytes. */
const DIGITS = Int8Array.from({ length: 256 }, (_, byte) => {
  const digit = Number.parseInt(String.fromCharCode(byte), 16);
  return Number.isNaN(digit) ? -1 : digit;
});

/** The UTF-16 code unit of the escape `\uXXXX` at a position; negative when there is none. */
function unitAt(body: Uint8Array, at: number): number {
  if (body[at] !== BACKSLASH || body[at + 1] !== LETTER_U) return -1;
  let unit = 0;
  for (let i = at + 2; i < at + 6; i++) unit = (unit << 4) | (DIGITS[body[i] ?? 0] as number);
  return unit;
}

/**
 * Decodes the valid escapes in `body[start, end)` in place, and returns the new end. The result fits: an escape is never
 * shorter than the character that it stands for. `JSON.parse` would cost two strings for each line.
 */
function unescapeInPlace(body: Uint8Array, start: number, end: number): number {
  let to = start;
  for (let at = start; at < end; ) {
    if (body[at] !== BACKSLASH) {
      body[to++] = body[at++] as number;
    } else if (body[at + 1] !== LETTER_U) {
      body[to++] = ESCAPED[body[at + 1] as number] as number;
      at += 2;
    } else {
      const unit = unitAt(body, at);
      const next = (unit & 0xfc_00) === 0xd8_00 ? unitAt(body, at + 6) : -1;
      const isPair = next >= 0xdc_00 && next <= 0xdf_ff;
      // A surrogate without its partner becomes the replacement character.
      const single = (unit & 0xf8_00) === 0xd8_00 ? 0xff_fd : unit;
      const point = isPair ? 0x1_00_00 + ((unit & 0x3_ff) << 10) + (next & 0x3_ff) : single;
      to = writeUtf8(body, to, point);
      at += isPair ? 12 : 6;
    }
  }
  return to;
}

/** Writes a code point as UTF-8 (RFC 3629, 3), and returns the position after it. */
function writeUtf8(body: Uint8Array, at: number, point: number): number {
  const more = Number(point > 0x7f) + Number(point > 0x7_ff) + Number(point > 0xff_ff);
  body[at] = more === 0 ? point : (0xff_80 >> more) | (point >> (6 * more));
  for (let i = 1; i <= more; i++) body[at + i] = 0x80 | ((point >> (6 * (more - i))) & 0x3f);
  return at + more + 1;
}
