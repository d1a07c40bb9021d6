// Reads the JSON body of a batch into records. This is a hot path, so it uses no schema library; a property test checks that
// it agrees with `JSON.parse`. Invalid JSON refuses the whole body. A mistake within a record refuses only that record.

import { limits } from "../../../base/config/mod.ts";
import { decodeLatin1, decodeText, sameBytes } from "../../../base/lib/codecs/bytes.ts";
import { JsonScanner, OPEN_LIST, OPEN_OBJECT, QUOTE } from "../../../base/lib/json/json-scanner.ts";
import { fail, type Result, succeed } from "../../../base/lib/result.ts";
import { relieveMemory } from "../../../base/lib/runtime/collector.ts";
import { otherUnitRule } from "../../../base/lib/text/time-number.ts";
import { timeInText } from "../../../base/lib/text/time-text.ts";
import { BATCH_RECORDS_MAX, type BatchRecord } from "../../../base/model/batch.ts";
import { delayRefusal } from "../../../base/model/due-time.ts";
import { type Refusal, refuse } from "../../../base/model/errors.ts";
import { type Header, parseHeaderList } from "../../../base/model/header-list.ts";
import { cutText, invalidParameter } from "../../../base/model/invalid-parameter.ts";
import {
  EVENT_TIME_MS_MAX,
  encodeHeaders,
  putVarint,
  traitsOf,
  varintSize,
} from "../../../base/model/record.ts";
import {
  type Delay,
  delayHeadersOf,
  HEADERS_RULE,
  isShortList,
  LIST_RULE,
  listedRecord,
} from "../record-headers.ts";
import { bodyAsUtf8 } from "../schemas/body-text.ts";
import { EVENT_TIME_RULE } from "../schemas/times.ts";
import { unknownRule } from "../schemas/unknown-members.ts";

/** The records of a batch. */
export interface BatchRead {
  readonly records: readonly (BatchRecord | Refusal)[];
}

const MEMBERS = [
  "value",
  "key",
  "headers",
  "partition",
  "value_b64",
  "key_b64",
  "idempotency_key",
  "delay_ms",
  "not_before_ms",
  "event_time_ms",
  "header_list",
] as const;
type Member = (typeof MEMBERS)[number];
const MEMBER_BYTES = MEMBERS.map((name) => Buffer.from(name));
const RECORDS = Buffer.from("records");
const SAFE_MAX = Number.MAX_SAFE_INTEGER;
/** No number or time needs more bytes, and an error message shows no more. */
const SHORT_BYTES = 80;
/** No `header_list` within its limit needs more bytes of JSON. */
const LIST_JSON_BYTES_MAX = 16 * limits.RECORD_HEADERS_BYTES_MAX;
/** The first byte of `null`. */
const NULL_START = 110;
/** Stands for a null value while a record is read. */
const NULL = new Uint8Array(0);

const NO_RECORDS = refuse("missing_fields", "Required fields are missing: records", {
  missing: ["records"],
});
const NO_VALUE = refuse("missing_fields", "A record must have value or value_b64");
const TWICE = refuse(
  "invalid_parameter",
  "Specify a value either in value or as base64 in value_b64, and a key either in key or in key_b64",
);
const TOO_MANY = refuse("payload_too_large", `A batch has more than ${BATCH_RECORDS_MAX} records`, {
  max_records: BATCH_RECORDS_MAX,
});

/** Bytes of a body after which the reader lets other requests go first. */
const STEP_BYTES = 1 << 20;

/** The steps of reading a body. */
export type BatchSteps = Generator<undefined, Result<BatchRead, Refusal>>;

/** Reads the body of a batch, and leaves it unchanged. It yields between the steps of a large one. */
export function* readBatch(saved: Uint8Array, contentType?: string | null): BatchSteps {
  const utf8 = bodyAsUtf8(saved, contentType);
  if (!utf8.ok) return utf8;
  try {
    return yield* new BatchReader(utf8.value).read();
  } catch (error) {
    if (!(error instanceof SyntaxError)) throw error;
    return fail(refuse("invalid_json", `Request body is not valid JSON: ${error.message}`));
  }
}

/** The state of reading one body. */
class BatchReader {
  readonly #json: JsonScanner;
  /** The first mistake in the current record. */
  #refusal: Refusal | undefined;
  /** One bit for each of `MEMBERS` that the current record has. */
  #seen = 0;
  /** An unknown name, or a wrong due time. Those are mistakes of the program, so they refuse the whole batch. */
  #mistake: Refusal | undefined;

  constructor(bytes: Uint8Array) {
    this.#json = new JsonScanner(bytes);
  }

  *read(): BatchSteps {
    const json = this.#json;
    if (json.peek() !== OPEN_OBJECT) return fail(refuse("invalid_json"));
    let stepEnd = STEP_BYTES;
    let records: (BatchRecord | Refusal)[] | undefined;
    for (let isMore = json.enter(OPEN_OBJECT); isMore; isMore = json.next(OPEN_OBJECT)) {
      const start = json.length;
      json.name();
      if (!sameBytes(json.out, start, json.length, RECORDS)) {
        const name = cutText(this.#shortText(start));
        const rule = "is not known: the body has only records";
        return fail(invalidParameter(name, this.#skip(), rule));
      }
      if (records !== undefined || json.peek() !== OPEN_LIST)
        return fail(invalidParameter("records", this.#skip(), "must be one list"));
      records = [];
      for (let hasItem = json.enter(OPEN_LIST); hasItem; hasItem = json.next(OPEN_LIST)) {
        if (records.length === BATCH_RECORDS_MAX) return fail(TOO_MANY);
        if (json.at > stepEnd) {
          stepEnd = json.at + STEP_BYTES;
          yield;
        }
        records.push(this.#record());
        if (this.#mistake !== undefined) return fail(this.#mistake);
      }
    }
    json.end();
    return records === undefined ? fail(NO_RECORDS) : succeed({ records });
  }

  #record(): BatchRecord | Refusal {
    const json = this.#json;
    if (json.peek() !== OPEN_OBJECT)
      return invalidParameter("record", this.#skip(), "must be an object");
    this.#refusal = undefined;
    this.#seen = 0;
    let value: Uint8Array | undefined;
    let key: Uint8Array | undefined;
    let headers: Uint8Array | undefined;
    let idempotencyKey: Uint8Array | undefined;
    let partition = -1;
    let delayMs = -1;
    let notBeforeMs = -1;
    let eventTimeMs = -1;
    let list: readonly Header[] | undefined;
    for (let isMore = json.enter(OPEN_OBJECT); isMore; isMore = json.next(OPEN_OBJECT)) {
      const name = this.#member();
      // Serializers write an absent field as null. Only a value can be null.
      const isAbsent = name !== "value" && name !== "value_b64" && json.peek() === NULL_START;
      if (this.#refusal !== undefined || isAbsent) json.value();
      else if (name === "value") value = this.#once(value, this.#null() ?? this.#value());
      else if (name === "key") key = this.#once(key, this.#text(name, 0, limits.KEY_BYTES_MAX));
      else if (name === "headers") headers = this.#headers();
      else if (name === "partition") partition = this.#integer(name, -1, SAFE_MAX);
      else if (name === "value_b64")
        value = this.#once(value, this.#null() ?? this.#base64(name, Infinity));
      else if (name === "key_b64") key = this.#once(key, this.#base64(name, limits.KEY_BYTES_MAX));
      else if (name === "delay_ms") delayMs = this.#integer(name, 0, limits.QUEUE_PAUSE_MS_MAX);
      else if (name === "not_before_ms") notBeforeMs = this.#dueTime(name);
      else if (name === "event_time_ms") eventTimeMs = this.#eventTime(name);
      else if (name === "header_list") list = this.#headerList();
      else idempotencyKey = this.#text("idempotency_key", 1, limits.IDEMPOTENCY_KEY_BYTES_MAX);
    }
    if (this.#refusal !== undefined || value === undefined) return this.#refusal ?? NO_VALUE;
    const delay = delayMs < 0 && notBeforeMs < 0 ? undefined : { delayMs, notBeforeMs };
    const isNull = value === NULL;
    if (delay !== undefined) headers = this.#delayed(delay, headers);
    if (list !== undefined) {
      const record = listedRecord({ key, headers: list, value, isNull, eventTimeMs }, delay);
      return delayRefusal(record) ?? { ...record, partition, idempotencyKey };
    }
    const traits = traitsOf(isNull, false, eventTimeMs);
    const record = { partition, key, headers, value, idempotencyKey, traits };
    return delayRefusal(record) ?? record;
  }

  /** Passes a `null`; undefined when another value follows. */
  #null(): Uint8Array | undefined {
    if (this.#json.peek() !== NULL_START) return undefined;
    this.#json.value();
    return NULL;
  }

  /** Reads `header_list`. Few records have one, so `JSON.parse` is fast enough. */
  #headerList(): readonly Header[] | undefined {
    relieveMemory();
    const isList = this.#json.peek() === OPEN_LIST;
    const text = this.#value();
    // The record gets an encoded copy, so the next member may overwrite this one.
    this.#json.length -= text.length;
    const mayFit = isList && text.length <= LIST_JSON_BYTES_MAX;
    const list = mayFit ? parseHeaderList(JSON.parse(decodeText(text))) : undefined;
    return list && isShortList(list) ? list : this.#refuse("header_list", text, LIST_RULE);
  }

  /** Reads the name of a member. Ignoring an unknown one could lose a key or a delay. */
  #member(): Member | undefined {
    const json = this.#json;
    const start = json.length;
    json.name();
    for (let i = 0; i < MEMBERS.length; i++) {
      if (!sameBytes(json.out, start, json.length, MEMBER_BYTES[i] as Uint8Array)) continue;
      if ((this.#seen & (1 << i)) !== 0)
        this.#refusal ??= refuse("invalid_parameter", `Parameter ${MEMBERS[i]} is repeated`);
      this.#seen |= 1 << i;
      return MEMBERS[i];
    }
    if (this.#mistake === undefined) {
      const name = cutText(this.#shortText(start));
      const message = `Parameter ${name} of a record ${unknownRule(name, MEMBERS)}`;
      this.#mistake = refuse("invalid_parameter", message, { parameter: name });
    }
    this.#refusal = this.#mistake;
    return undefined;
  }

  /** One of the two spellings of a value or a key. A null beside the other is absent. */
  #once(former: Uint8Array | undefined, bytes: Uint8Array | undefined): Uint8Array | undefined {
    if (former === NULL || bytes === NULL) return bytes === NULL ? (former ?? NULL) : bytes;
    if (former !== undefined) this.#refusal ??= TWICE;
    return bytes;
  }

  /** Reads a text as its UTF-8, and any other JSON as it is written. */
  #value(): Uint8Array {
    const json = this.#json;
    const start = json.length;
    if (json.peek() === QUOTE) json.text();
    else json.value();
    return json.out.subarray(start, json.length);
  }

  #text(name: Member, bytesMin: number, bytesMax: number): Uint8Array | undefined {
    const isText = this.#json.peek() === QUOTE;
    const bytes = this.#value();
    if (isText && bytes.length >= bytesMin && bytes.length <= bytesMax) return bytes;
    return this.#refuse(name, bytes, `must be a text of ${bytesMin} to ${bytesMax} bytes`);
  }

  #base64(name: Member, bytesMax: number): Uint8Array | undefined {
    const isText = this.#json.peek() === QUOTE;
    const text = this.#value();
    const bytes = isText ? fromBase64(text) : undefined;
    if (bytes === undefined) return this.#refuse(name, text, "must be base64");
    if (bytes.length <= bytesMax) return bytes;
    return this.#refuse(name, text, `must have at most ${bytesMax} bytes`);
  }

  #integer(name: Member, minimum: number, maximum: number): number {
    const json = this.#json;
    const start = json.length;
    json.value();
    const number = json.length - start < SHORT_BYTES ? numberIn(json.out, start, json.length) : NaN;
    if (Number.isInteger(number) && number >= minimum && number <= maximum) return number + 0;
    const rule = `must be a whole number from ${minimum} to ${maximum}`;
    return this.#refuse(name, json.out.subarray(start, json.length), rule) ?? -1;
  }

  #dueTime(name: Member): number {
    const isText = this.#json.peek() === QUOTE;
    const ms = this.#time(name);
    const rule = isText ? undefined : otherUnitRule(ms);
    // Seconds with a fraction or in a string are no valid time at all.
    this.#mistake ??= rule === undefined ? this.#refusal : invalidParameter(name, ms, rule);
    return ms;
  }

  #eventTime(name: Member): number {
    const ms = this.#time(name, -EVENT_TIME_MS_MAX);
    if (ms === -1) this.#refusal ??= invalidParameter(name, ms, EVENT_TIME_RULE);
    return ms;
  }

  #time(name: Member, minimum = 0): number {
    if (this.#json.peek() !== QUOTE) return this.#integer(name, minimum, SAFE_MAX);
    const text = this.#value();
    const ms = text.length < SHORT_BYTES ? timeInText(decodeText(text)) : undefined;
    if (ms !== undefined) return Math.max(minimum, ms);
    const rule = "must be a whole number, or a time with the year first, like 2025-06-01T12:00Z";
    return this.#refuse(name, text, rule) ?? -1;
  }

  /** Reads headers into the form of `encodeHeaders`; undefined when there are none. */
  #headers(): Uint8Array | undefined {
    const json = this.#json;
    const { at, length: start } = json;
    // The size as compact JSON without escapes: each text has two quotes, and a colon, a comma or a brace after it.
    let bytes = 1;
    let isValid = json.peek() === OPEN_OBJECT;
    for (let isMore = isValid && json.enter(OPEN_OBJECT); isMore; isMore = json.next(OPEN_OBJECT)) {
      bytes += this.#headerText(true) + 3;
      isValid = json.peek() === QUOTE;
      if (!isValid) break;
      bytes += this.#headerText(false) + 3;
    }
    if (isValid && bytes <= limits.RECORD_HEADERS_BYTES_MAX)
      return json.length === start ? undefined : json.out.subarray(start, json.length);
    json.at = at;
    json.length = start;
    return this.#refuse("headers", this.#value(), HEADERS_RULE);
  }

  /** Copies a header's name or value after its length, and returns the length. */
  #headerText(isName: boolean): number {
    const json = this.#json;
    const start = json.length++;
    if (isName) json.name();
    else json.text();
    const length = json.length - start - 1;
    const more = varintSize(length) - 1;
    if (more > 0) json.out.copyWithin(start + 1 + more, start + 1, json.length);
    json.length += more;
    putVarint(json.out, start, length);
    return length;
  }

  #delayed(delay: Delay, headers: Uint8Array | undefined): Uint8Array {
    const first = encodeHeaders(delayHeadersOf(delay));
    return headers === undefined ? first : Buffer.concat([first, headers]);
  }

  /** Passes a value, and returns its beginning for an error message. */
  #skip(): string {
    const start = this.#json.length;
    this.#json.value();
    return this.#shortText(start);
  }

  #shortText(start: number): string {
    const { out, length } = this.#json;
    return decodeText(out.subarray(start, Math.min(length, start + SHORT_BYTES)));
  }

  #refuse(name: Member, value: Uint8Array, rule: string): undefined {
    this.#refusal ??= invalidParameter(name, decodeText(value.subarray(0, SHORT_BYTES)), rule);
  }
}

/** The number in the text of a JSON value; NaN for any other value. */
function numberIn(bytes: Uint8Array, start: number, end: number): number {
  let number = 0;
  for (let at = start; at < end; at++) {
    const digit = (bytes[at] as number) - 48;
    if (digit < 0 || digit > 9) return Number(decodeLatin1(bytes.subarray(start, end)));
    number = number * 10 + digit;
  }
  return number;
}

function fromBase64(text: Uint8Array): Uint8Array | undefined {
  try {
    return Uint8Array.fromBase64(decodeLatin1(text));
  } catch {
    return undefined;
  }
}
