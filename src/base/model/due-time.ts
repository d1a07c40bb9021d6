// When a work queue may hand out a record, by its headers `delay-ms` and `not-before-ms`. Of several, the latest counts.

import { decodeLatin1, encodeText, sameBytes } from "../lib/codecs/bytes.ts";
import { otherUnitRule } from "../lib/text/time-number.ts";
import type { Refusal } from "./errors.ts";
import { type Header, textHeader } from "./header-list.ts";
import { invalidParameter } from "./invalid-parameter.ts";
import type { PlainRecord } from "./produce.ts";
import { DELAY_HEADER, NOT_BEFORE_HEADER } from "./queue.ts";
import { eachHeader, RECORD_HAS_NULL_HEADERS } from "./record.ts";

const DELAY = encodeText(DELAY_HEADER);
const NOT_BEFORE = encodeText(NOT_BEFORE_HEADER);
/** More than any safe integer has, and enough for a message. */
const DIGITS_READ = 40;
const NEVER_MS = 1e14;

/** The due time by one header, or why it cannot be read. An empty one counts as absent, and a negative one is over. */
function dueBy(name: string, value: Uint8Array | undefined, appendedMs: number): number | Refusal {
  if (!value?.length) return 0;
  const text = decodeLatin1(value.subarray(0, DIGITS_READ));
  const ms = Number(text);
  if (!/^-?\d+$/.test(text) || !Number.isSafeInteger(ms))
    return invalidParameter(name, text, "must be a whole number of milliseconds");
  // The log cannot hold a time beyond the safe integers.
  if (name === DELAY_HEADER) return Math.min(appendedMs + ms, Number.MAX_SAFE_INTEGER);
  const rule = ms === Number.MAX_SAFE_INTEGER ? undefined : otherUnitRule(ms);
  return rule === undefined ? ms : invalidParameter(name, text, rule);
}

/** The due time by the encoded headers in `bytes[start, end)`, which is 0 without a delay, or why it cannot be read. */
export function dueTimeOf(
  bytes: Uint8Array,
  start: number,
  end: number,
  flags: number,
  appendedMs: number,
): number | Refusal {
  let latestMs = 0;
  let refusal: Refusal | undefined;
  eachHeader(bytes, start, end, flags, (nameStart, nameEnd, valueStart, valueEnd) => {
    const isDelay = sameBytes(bytes, nameStart, nameEnd, DELAY);
    if (valueStart < 0 || !(isDelay || sameBytes(bytes, nameStart, nameEnd, NOT_BEFORE))) return;
    const name = isDelay ? DELAY_HEADER : NOT_BEFORE_HEADER;
    const due = dueBy(name, bytes.subarray(valueStart, valueEnd), appendedMs);
    if (typeof due === "number") latestMs = Math.max(latestMs, due);
    else refusal ??= due;
  });
  return refusal ?? latestMs;
}

/** The refusal of a new record whose delay cannot be read. */
export function delayRefusal({
  headers,
  traits,
}: Partial<Pick<PlainRecord, "headers" | "traits">>): Refusal | undefined {
  if (headers === undefined) return undefined;
  const flags = traits?.hasNullHeaders ? RECORD_HAS_NULL_HEADERS : 0;
  const due = dueTimeOf(headers, 0, headers.length, flags, 0);
  return typeof due === "number" ? undefined : due;
}

/** For a record that is appended again: replaces each delay, which would count from the new append, by the time at which it ends. */
export const withDueTime = (headers: readonly Header[], appendedMs: number): readonly Header[] =>
  headers.map((header) => {
    if (decodeLatin1(header.name) !== DELAY_HEADER) return header;
    const due = dueBy(DELAY_HEADER, header.value ?? undefined, appendedMs);
    if (typeof due !== "number" || due <= 0) return header;
    // A time thousands of years ahead would look like microseconds.
    const atMs = due >= NEVER_MS ? Number.MAX_SAFE_INTEGER : due;
    return textHeader([NOT_BEFORE_HEADER, `${atMs}`]);
  });
