// Reads the URL parameters of a produce request: the common forms in one pass, all others by the schema.

import type { Refusal } from "../../../base/model/errors.ts";
import { invalidParameter } from "../../../base/model/invalid-parameter.ts";
import type { Ack } from "../../../base/model/produce.ts";
import { type RecordTraits, traitsOf } from "../../../base/model/record.ts";
import type { TopicShape } from "../../serving/mod.ts";
import { HEADERS_RULE, type HeaderPair, parseHeaders } from "../record-headers.ts";
import { checkQuery } from "../schemas/check.ts";
import { ProduceLinesQuerySchema, ProduceQuerySchema } from "../schemas/requests.ts";
import { urlCheckOf } from "../schemas/unknown-parameters.ts";

/** The query parameters of a produce request. */
export class ProduceQuery {
  /** The partition that the produce request names; -1: not given. */
  partition = -1;
  key: Uint8Array | undefined = undefined;
  idempotencyKey: Uint8Array | undefined = undefined;
  /** The offset that the produce request's first record must get; -1: not given. */
  expectedOffset = -1;
  ack: Ack = "configured";
  /** The `timeout_ms` parameter; -1: not given. 0: the write is answered as soon as the leader has synced it. */
  timeoutMs = -1;
  hasTiming = false;
  /** When work queues may deliver the record: after a delay in ms, or at a Unix time in ms; -1: not given. */
  delayMs = -1;
  notBeforeMs = -1;
  headers: HeaderPair[] | undefined = undefined;
  traits: RecordTraits | undefined = undefined;
  /** Whether the lines of an NDJSON body are base64. */
  isBase64 = false;
  /** Whether the topic must exist. */
  isExisting = false;
  /** What a new topic gets, and an existing one must have; undefined: not given. */
  shape: TopicShape | undefined = undefined;
  closes = false;
  warnings: string[] | undefined = undefined;

  /** Adds to the warnings of the reply. */
  warn(warnings: readonly string[]): void {
    if (warnings.length > 0) this.warnings = [...(this.warnings ?? []), ...warnings];
  }

  /** Resets the parsed query parameters to their defaults, for the next produce request. */
  reset(): void {
    this.partition = -1;
    this.key = undefined;
    this.idempotencyKey = undefined;
    this.expectedOffset = -1;
    this.ack = "configured";
    this.timeoutMs = -1;
    this.hasTiming = false;
    this.delayMs = -1;
    this.notBeforeMs = -1;
    this.headers = undefined;
    this.traits = undefined;
    this.isBase64 = false;
    this.isExisting = false;
    this.shape = undefined;
    this.closes = false;
    this.warnings = undefined;
  }
}

/**
 * Parses the URL of a produce request into `query`, or returns why the URL is refused. The common, plain form is parsed in
 * one pass, without allocating
 * anything for missing parameters. The schema handles all other forms. A property test checks that both parsers give the same result.
 */
export function readProduceQuery(
  url: string,
  query: ProduceQuery,
  isBatch = false,
): Refusal | undefined {
  query.reset();
  const start = url.indexOf("?");
  if (start < 0 || readPlain(url, start + 1, query)) return undefined;
  return readBySchema(url, query, isBatch);
}

const checkSingleUrl = urlCheckOf({ query: ProduceQuerySchema });
const checkLinesUrl = urlCheckOf({ query: ProduceLinesQuerySchema });

function readBySchema(url: string, query: ProduceQuery, isBatch: boolean): Refusal | undefined {
  query.reset();
  const unknown = isBatch ? checkLinesUrl(url) : checkSingleUrl(url);
  if (unknown !== undefined) return unknown;
  const checked = isBatch
    ? checkQuery(ProduceLinesQuerySchema, url)
    : checkQuery(ProduceQuerySchema, url);
  if (!checked.ok) return checked.error;
  const said = checked.value;
  query.partition = said.partition ?? -1;
  query.key = said.key;
  query.idempotencyKey = said.idempotency_key;
  query.expectedOffset = said.expected_offset ?? -1;
  query.ack = said.ack ?? "configured";
  query.timeoutMs = said.timeout_ms ?? -1;
  query.hasTiming = said.timing ?? false;
  query.delayMs = said.delay_ms ?? -1;
  query.notBeforeMs = said.not_before_ms ?? -1;
  query.traits = traitsOf(
    "tombstone" in said && said.tombstone === true,
    false,
    said.event_time_ms ?? -1,
  );
  query.isExisting = said.existing ?? false;
  const { expire_after_ms: expireAfterMs, partitions } = said;
  query.shape =
    (expireAfterMs ?? partitions) === undefined ? undefined : { partitions, expireAfterMs };
  query.closes = said.close ?? false;
  query.isBase64 = "encoding" in said && said.encoding === "b64";
  query.headers = said.headers && parseHeaders(said.headers);
  if (said.headers !== undefined && query.headers === undefined)
    return invalidParameter("headers", Buffer.from(said.headers).toString(), HEADERS_RULE);
  return undefined;
}

// Most digits that the fast query parser accepts: any number of 15 digits is a safe integer. The schema handles longer numbers.
const PLAIN_DIGITS_MAX = 15;

/** Parses `url[from, to)` as a decimal integer; -1 if it is empty, too long or not only digits. */
function plainNumber(url: string, from: number, to: number): number {
  if (from === to || to - from > PLAIN_DIGITS_MAX) return -1;
  let value = 0;
  for (let i = from; i < to; i++) {
    const digit = url.charCodeAt(i) - 48;
    if (digit < 0 || digit > 9) return -1;
    value = value * 10 + digit;
  }
  return value;
}

// A `timeout_ms` up to this value is always valid, so the fast query parser accepts it. The schema checks larger values.
const PLAIN_TIMEOUT_MS_MAX = 100_000;

const EXISTING = "existing=1";

/** The fast parser for the common form of a produce request's query string. Returns false when the schema must parse it instead. */
function readPlain(url: string, start: number, query: ProduceQuery): boolean {
  let at = start;
  while (at < url.length) {
    let end = url.indexOf("&", at);
    if (end < 0) end = url.length;
    const equals = url.indexOf("=", at);
    if (equals < 0 || equals > end) return false;
    if (url.startsWith("partition=", at)) {
      if (query.partition >= 0) return false;
      query.partition = plainNumber(url, equals + 1, end);
      if (query.partition < 0) return false;
    } else if (url.startsWith("timeout_ms=", at)) {
      if (query.timeoutMs >= 0) return false;
      query.timeoutMs = plainNumber(url, equals + 1, end);
      if (query.timeoutMs < 0 || query.timeoutMs > PLAIN_TIMEOUT_MS_MAX) return false;
    } else if (url.startsWith("idempotency_key=", at)) {
      if (query.idempotencyKey !== undefined) return false;
      query.idempotencyKey = plainBytes(url, equals + 1, end);
      if (query.idempotencyKey === undefined || query.idempotencyKey.length === 0) return false;
    } else if (url.startsWith("key=", at)) {
      if (query.key !== undefined) return false;
      query.key = plainBytes(url, equals + 1, end);
      if (query.key === undefined || query.key.length === 0) return false;
    } else if (end - at === EXISTING.length && url.startsWith(EXISTING, at) && !query.isExisting)
      query.isExisting = true;
    else {
      // Leave other query parameters to the slower, schema-based parser: `ack`, `timing` and `expected_offset` are rare,
      // and an unknown name may be the percent-encoded form of a known name.
      return false;
    }
    at = end + 1;
  }
  return true;
}

const PLAIN_BYTES_MAX = 256;

/** The bytes of a query parameter's value without percent-escapes; undefined when it has a character that must be decoded. */
function plainBytes(url: string, from: number, to: number): Uint8Array | undefined {
  if (to - from > PLAIN_BYTES_MAX) return undefined;
  const bytes = new Uint8Array(to - from);
  for (let i = from; i < to; i++) {
    const code = url.charCodeAt(i);
    if (code === 37 || code === 43 || code > 126) return undefined;
    bytes[i - from] = code;
  }
  return bytes;
}
