// The headers of W3C Trace Context in a record. Each attempt of a write has its own span, so they are no part of the content
// by which a repeat under an idempotency key is recognised.

import { ByteWriter, encodeText, sameBytes } from "../lib/codecs/bytes.ts";
import type { PlainRecord } from "./produce.ts";
import { eachHeader, RECORD_HAS_NULL_HEADERS } from "./record.ts";

/** The names of the headers that identify the trace that a record belongs to. */
export const TRACE_HEADERS = ["traceparent", "tracestate"];
const NAMES = TRACE_HEADERS.map((name) => encodeText(name));
const LETTER_T = 116;
const scratch = new ByteWriter();

type WithHeaders = Pick<PlainRecord, "headers" | "traits">;

/** Whether a record has a header of a trace. */
export function hasTrace({ headers, traits }: WithHeaders): boolean {
  if (headers === undefined || !mayHaveTrace(headers)) return false;
  let isFound = false;
  eachHeader(headers, 0, headers.length, flagsOf(traits), (from, to, valueStart) => {
    isFound = isTrace(headers, from, to, valueStart);
    return isFound;
  });
  return isFound;
}

/** The encoded headers that a record would have without a trace, valid until the next call; undefined for none. */
export function untracedHeaders(record: WithHeaders): Uint8Array | undefined {
  const { headers, traits } = record;
  if (headers === undefined || headers.length === 0) return undefined;
  if (!hasTrace(record)) return headers;
  const kept = scratch.clear();
  let start = 0;
  eachHeader(headers, 0, headers.length, flagsOf(traits), (from, to, valueStart, end) => {
    if (!isTrace(headers, from, to, valueStart)) kept.raw(headers.subarray(start, end));
    start = end;
  });
  return kept.length === 0 ? undefined : kept.written();
}

/** Looks for a name's length, 10 or 11, before a `t`. That is several times as fast as a walk through the usual few headers. */
function mayHaveTrace(headers: Uint8Array): boolean {
  for (let at = 1; at < headers.length; at++)
    if (headers[at] === LETTER_T && ((headers[at - 1] as number) | 1) === 11) return true;
  return false;
}

const flagsOf = (traits: WithHeaders["traits"]): number =>
  traits?.hasNullHeaders === true ? RECORD_HAS_NULL_HEADERS : 0;

/** A null value names no trace, and the encoding of the other headers depends on it. */
function isTrace(bytes: Uint8Array, from: number, to: number, valueStart: number): boolean {
  if (valueStart >= 0) for (const name of NAMES) if (sameBytes(bytes, from, to, name)) return true;
  return false;
}
