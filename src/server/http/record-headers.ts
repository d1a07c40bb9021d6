// Converts what a write says about a record's headers and its delay into the texts that are stored with the record.

import { isUtf8 } from "node:buffer";
import { limits } from "../../base/config/mod.ts";
import { otherUnitRule } from "../../base/lib/text/time-number.ts";
import type { Refusal } from "../../base/model/errors.ts";
import {
  type CopiedRecord,
  HEADER_LIST_RULE,
  type Header,
  headerBytes,
  plainOf,
  textHeader,
} from "../../base/model/header-list.ts";
import { invalidParameter } from "../../base/model/invalid-parameter.ts";
import type { PlainRecord } from "../../base/model/produce.ts";
import { DELAY_HEADER, NOT_BEFORE_HEADER } from "../../base/model/queue.ts";
import { TRACE_HEADERS } from "../../base/model/trace-headers.ts";

/** The name and the value of a record header. */
export type HeaderPair = [string, string];

/** When work queues may deliver a record: after a delay in ms, or at a Unix time in ms; -1: not given. */
export interface Delay {
  readonly delayMs: number;
  readonly notBeforeMs: number;
}

/** The rule for headers in JSON, as error messages state it. */
export const HEADERS_RULE = `must be a JSON object of texts with at most ${limits.RECORD_HEADERS_BYTES_MAX} bytes`;

/** The rule for `header_list` with its limit. */
export const LIST_RULE = `${HEADER_LIST_RULE}, and have at most ${limits.RECORD_HEADERS_BYTES_MAX} bytes`;

/** Whether a list of headers is within the limit. Each header counts two bytes for its lengths. */
export const isShortList = (headers: readonly Header[]): boolean =>
  headerBytes(headers) + 2 * headers.length <= limits.RECORD_HEADERS_BYTES_MAX;

/** Encodes a record with a list of headers, after the headers for its delay. */
export function listedRecord(record: CopiedRecord, delay: Delay | undefined): PlainRecord {
  const first = delay && delayHeadersOf(delay).map(textHeader);
  return plainOf(first ? { ...record, headers: [...first, ...record.headers] } : record);
}

/** Whether parsed JSON is a valid set of record headers. */
export const isHeaderObject = (json: unknown): json is Record<string, string> =>
  typeof json === "object" &&
  json !== null &&
  !Array.isArray(json) &&
  Object.values(json).every((value) => typeof value === "string") &&
  JSON.stringify(json).length <= limits.RECORD_HEADERS_BYTES_MAX;

/** Parses record headers that are given as a JSON object; undefined when they break `HEADERS_RULE`. */
export function parseHeaders(bytes: Uint8Array): HeaderPair[] | undefined {
  try {
    const json: unknown = isUtf8(bytes) ? JSON.parse(Buffer.from(bytes).toString()) : undefined;
    return isHeaderObject(json) ? Object.entries(json) : undefined;
  } catch {
    return undefined;
  }
}

/** The text of an HTTP header value, which arrives with one character per byte: UTF-8 if it is valid, else Latin-1. */
export function headerText(value: string): string {
  if (!/[\x80-\xff]/.test(value)) return value;
  const bytes = Buffer.from(value, "latin1");
  return isUtf8(bytes) ? bytes.toString() : value;
}

/**
 * The text of a `ce-` header: unquoted, then percent-decoded once (CloudEvents HTTP binding, 3.1.3.2). A value that is not
 * validly encoded, like `100%`, is kept.
 */
export function attributeText(value: string): string {
  const text = headerText(value);
  const unquoted = /^"((?:[^"\\]|\\.)*)"$/.exec(text)?.[1]?.replaceAll(/\\(.)/g, "$1") ?? text;
  try {
    return decodeURIComponent(unquoted);
  } catch {
    return unquoted;
  }
}

const HEADER_PREFIX = "record-";

/**
 * The HTTP headers that are stored with a request's records: `record-*` without the prefix, the trace context, and
 * `ce-*` for a CloudEvent in binary mode. Undefined when there are none.
 * @param own Record headers from the URL. The function appends to this list.
 * @param attributePrefix What the attributes of a CloudEvent begin with in the record. Undefined: the request is none.
 */
export function recordHeadersOf(
  headers: Headers,
  own: HeaderPair[] | undefined,
  attributePrefix: "ce-" | "ce_" | undefined,
): HeaderPair[] | undefined {
  let pairs = own;
  const isCloudEvent = attributePrefix !== undefined;
  headers.forEach((value, name) => {
    const isNamed = name.startsWith(HEADER_PREFIX) && name.length > HEADER_PREFIX.length;
    const isAttribute = isCloudEvent && name.startsWith("ce-");
    // The `datacontenttype` of a CloudEvent travels only in `Content-Type`.
    const isKept = TRACE_HEADERS.includes(name) || (isCloudEvent && name === "content-type");
    if (!isNamed && !isAttribute && !isKept) return;
    pairs ??= [];
    if (isAttribute) pairs.push([attributePrefix + name.slice(3), attributeText(value)]);
    else pairs.push([isNamed ? name.slice(HEADER_PREFIX.length) : name, headerText(value)]);
  });
  return pairs;
}

/** Refuses a delay among the headers of the request itself, which would not be stored. */
export function strayDelayRefusal(headers: Headers): Refusal | undefined {
  const name = [DELAY_HEADER, NOT_BEFORE_HEADER].find((one) => headers.get(one));
  return name
    ? invalidParameter(
        name,
        headers.get(name),
        `is stored only as the header ${HEADER_PREFIX}${name}`,
      )
    : undefined;
}

/** The record headers that store a delay. */
export function delayHeadersOf({ delayMs, notBeforeMs }: Delay): HeaderPair[] {
  const pairs: HeaderPair[] = delayMs >= 0 ? [[DELAY_HEADER, `${delayMs}`]] : [];
  // A time of 1970 that was given as text would look like seconds.
  const atMs = notBeforeMs < Date.now() && otherUnitRule(notBeforeMs) ? 0 : notBeforeMs;
  return atMs >= 0 ? [...pairs, [NOT_BEFORE_HEADER, `${atMs}`]] : pairs;
}
