// Reads the JSON body of a transaction. Its values may be a thousand documents with millions of items in all, too many to
// parse in one turn. So all but short strings are cut out of the body and parsed one by one, with pauses for other work.

import type { InferOutput } from "valibot";
import {
  JSON_DEPTH_MAX,
  type Json,
  parseExactJson,
  writeJson,
} from "../../../base/lib/json/json.ts";
import {
  type JsonShape,
  type MeasuredJson,
  measureJson,
  parsedBytes,
} from "../../../base/lib/json/json-shape.ts";
import { fail, type Result, succeed } from "../../../base/lib/result.ts";
import { type Refusal, refuse } from "../../../base/model/errors.ts";
import { TRANSACTION_PARTS_MAX } from "../../../base/model/transaction.ts";
import { SLIGHT_BYTES, tooLarge } from "../../serving/mod.ts";
import { bodyAsUtf8, parseBody } from "../schemas/body-text.ts";
import { checkParsed, repeatedRefusal } from "../schemas/check.ts";
import { jsonLimitsOf, shapeRefusal } from "../schemas/json-limits.ts";
import { TransactionBody } from "../schemas/keys.ts";
import { RepeatedMember } from "../schemas/unknown-members.ts";
import { sentHeaders } from "./record-parts.ts";

/** The validated body of a transaction, in which lists and objects in `value` have become their compact text. */
export type TransactionRead = Result<InferOutput<typeof TransactionBody>, Refusal>;

/** Bytes after which the reader pauses: a few milliseconds of parsing. */
const STEP_BYTES = 65_536;
/** A string up to this size is parsed with the rest of the body. */
const SHORT_BYTES = 4096;
/** One write stores less than this. Numbers like `1e300` grow when they are written out, so the body's size is no bound. */
const VALUES_CHARS_MAX = 67_108_864;
/** The nesting of a part's members: the body, a list such as `produce`, and the part. */
const PART_DEPTH = 3;
const NAME_BYTES_MAX = '"\\u0076\\u0061\\u006c\\u0075\\u0065"'.length;
const [QUOTE, BACKSLASH] = [34, 92];
const VALUE_NAME = Buffer.from('"value"');

const BODY_MAX = jsonLimitsOf(TransactionBody);
const ANY_SIZE: JsonShape = {
  depth: JSON_DEPTH_MAX - PART_DEPTH,
  items: Infinity,
  containers: Infinity,
  exponents: Infinity,
};
const VALUE_MAX: JsonShape = { ...ANY_SIZE, exponents: BODY_MAX.exponents };

/** The `value` of a part, still in the bytes of the body. */
interface Cut extends MeasuredJson {
  readonly start: number;
  readonly isString: boolean;
}

/**
 * Reads and validates the body of a transaction. It yields when other work should have a turn; a small body never yields. A
 * yielded number is the memory that the next step needs.
 */
export function* readTransaction(
  saved: Uint8Array,
  recordBytesMax: number,
  stringBytesMax = recordBytesMax,
  contentType?: string | null,
): Generator<number | undefined, TransactionRead> {
  const utf8 = bodyAsUtf8(saved, contentType);
  if (!utf8.ok) return utf8;
  const bytes = utf8.value;
  const repeated = new RepeatedMember(bytes);
  const cuts = findValues(bytes, repeated);
  if (!cuts.ok) return cuts;
  if (bytes.length > STEP_BYTES) yield;
  const body = parseBody(withoutValues(bytes, cuts.value), JSON.parse);
  if (!body.ok) return body;
  if (repeated.name !== undefined) return fail(repeatedRefusal(repeated.name));
  const tooMany = partsRefusal(body.value);
  if (tooMany !== undefined) return fail(tooMany);
  let stepBytes = 0;
  let chars = 0;
  const parts = cuts.value.length > 0 ? Array.from(partsWithValues(body.value)) : [];
  const owners = new Map(parts.map((owner) => [owner[2].value, owner]));
  // A value that a repeated name has replaced is parsed too: with a missing quote, it can have swallowed whole parts.
  for (const [i, cut] of cuts.value.entries()) {
    const [name, at = 0, part] = owners.get(i) ?? [];
    stepBytes += cut.end - cut.start + cut.exponents * STEP_BYTES;
    if (stepBytes > STEP_BYTES) {
      stepBytes = 0;
      yield;
    }
    // A long string parses fast, and its topic may allow it.
    const refusal = valueRefusal(cut, cut.isString ? stringBytesMax : recordBytesMax);
    if (refusal !== undefined)
      return fail({
        ...refusal,
        fields: { ...(name !== undefined && { failed: { [name]: at } }), ...refusal.fields },
      });
    // Writing the value as text takes as much again.
    const workBytes = 2 * parsedBytes(cut);
    if (workBytes > SLIGHT_BYTES) yield workBytes;
    const read = parseBody(bytes.subarray(cut.start, cut.end), parseValue);
    if (!read.ok) return read;
    if (part === undefined) continue;
    part.value = read.value;
    if (typeof read.value === "string") chars += read.value.length;
    if (chars > VALUES_CHARS_MAX) return fail(tooLarge("Transaction", chars, VALUES_CHARS_MAX));
  }
  if (bytes.length > STEP_BYTES) yield;
  const checked = checkParsed(TransactionBody, body.value);
  return checked.ok ? withAllHeaders(checked.value, body.value) : checked;
}

/** Puts back the headers as they were sent. */
function withAllHeaders(
  checked: InferOutput<typeof TransactionBody>,
  sent: unknown,
): TransactionRead {
  for (const list of ["produce", "schedule"] as const)
    for (const [at, part] of (checked[list] ?? []).entries()) {
      if (part.headers === undefined) continue;
      const own = (sent as Readonly<Record<typeof list, readonly unknown[]>>)[list][at];
      const headers = sentHeaders(own, `${list}.${at}.headers`);
      if (!headers.ok) return headers;
      if (headers.value !== undefined) part.headers = headers.value;
    }
  return succeed(checked);
}

/** Finds the values of all parts, and checks the limits of the rest of the body. */
function findValues(bytes: Uint8Array, repeated: RepeatedMember): Result<readonly Cut[], Refusal> {
  const cuts: Cut[] = [];
  let [depth, values] = [0, 0];
  const rest = measureJson(bytes, 0, BODY_MAX, (level, from, to, start) => {
    if (level !== PART_DEPTH || !isValueName(bytes, from, to))
      return repeated.visit(level, from, to, start);
    const value = measureJson(bytes, start, ANY_SIZE);
    const isString = bytes[value.end - 1] === QUOTE && value.containers === 0;
    depth = Math.max(depth, PART_DEPTH + value.depth);
    if (!isString || value.end - start > SHORT_BYTES) cuts.push({ ...value, start, isString });
    return depth > BODY_MAX.depth || ++values > BODY_MAX.items ? bytes.length : value.end;
  });
  const shape = { ...rest, depth: Math.max(depth, rest.depth), items: rest.items + values };
  const refusal = shapeRefusal("Request body", shape, BODY_MAX);
  return refusal === undefined ? succeed(cuts) : fail(refusal);
}

/** Whether the JSON string in `bytes[from, to)` is `value`, in any spelling. */
function isValueName(bytes: Uint8Array, from: number, to: number): boolean {
  if (to - from === VALUE_NAME.length)
    return VALUE_NAME.every((byte, i) => bytes[from + i] === byte);
  if (to - from > NAME_BYTES_MAX) return false;
  const name = bytes.subarray(from, to);
  if (!name.includes(BACKSLASH)) return false;
  const unescaped = Buffer.from(name)
    .toString()
    .replace(/\\u([\da-fA-F]{4})/g, (_, code: string) =>
      String.fromCharCode(Number.parseInt(code, 16)),
    );
  return unescaped === '"value"';
}

/** The body with the index of each cut in the place of its value. */
function withoutValues(bytes: Uint8Array, cuts: readonly Cut[]): Uint8Array {
  if (cuts.length === 0) return bytes;
  const pieces = cuts.flatMap(({ start }, i) => [
    bytes.subarray(cuts[i - 1]?.end ?? 0, start),
    Buffer.from(`${i} `),
  ]);
  return Buffer.concat([...pieces, bytes.subarray(cuts.at(-1)?.end)]);
}

const isContainer = (value: unknown): value is Readonly<Record<string, unknown>> =>
  typeof value === "object" && value !== null;

/** The objects of a body that have a `value`, each with the name of its list and its index there. */
function* partsWithValues(body: unknown): Generator<[string, number, { value: unknown }]> {
  if (!isContainer(body)) return;
  for (const [name, list] of Object.entries(body)) {
    if (!isContainer(list)) continue;
    for (const [at, part] of Object.values(list).entries())
      if (isContainer(part) && Object.hasOwn(part, "value"))
        yield [name, at, part as { value: unknown }];
  }
}

const lengthOf = (list: unknown): number => (Array.isArray(list) ? list.length : 0);

/** Counts the parts of a body that is not validated yet. Each lease in `settle` and each offset in `commit` is one part. */
function partsRefusal(body: unknown): Refusal | undefined {
  if (!isContainer(body)) return undefined;
  const { expect, produce, commit, kv, settle, schedule, unschedule, close } = body;
  const leases = Array.isArray(settle)
    ? settle.map((one: { ack?: unknown } | null) => one?.ack)
    : [];
  const offsets = (Array.isArray(commit) ? commit : []).map((one: { offsets?: unknown } | null) =>
    isContainer(one?.offsets) ? Object.keys(one.offsets).slice(1) : [],
  );
  const lists = [expect, produce, commit, kv, schedule, unschedule, close, ...leases, ...offsets];
  const parts = lists.reduce<number>((sum, list) => sum + lengthOf(list), 0);
  if (parts <= TRANSACTION_PARTS_MAX) return undefined;
  return refuse(
    "payload_too_large",
    `A transaction has ${parts} parts: the limit is ${TRANSACTION_PARTS_MAX}`,
    { max_parts: TRANSACTION_PARTS_MAX, got_parts: parts },
  );
}

/** Refuses a value that is too large by far, without parsing it. The route checks the exact size of all others. */
function valueRefusal(cut: Cut, recordBytesMax: number): Refusal | undefined {
  // Numbers may get shorter, like `1.0`. Every item but the last takes a character and a comma.
  const bytesMin = Math.max(cut.compactBytes / 2, 2 * cut.items - 1);
  return bytesMin > Math.max(recordBytesMax, STEP_BYTES)
    ? tooLarge("Value", cut.compactBytes, recordBytesMax)
    : shapeRefusal("Value", cut, VALUE_MAX);
}

/** Parses a value with all digits of its numbers. A list or an object becomes text at once, which takes far less memory. */
function parseValue(text: string): Json {
  const value = parseExactJson(text);
  if (!isContainer(value)) return value;
  const written = writeJson(value);
  // A native call joins the pieces of a concatenated text, which take up to fifty times its memory.
  Buffer.byteLength(written);
  return written;
}
