// Turns a record or a value in a validated JSON body into bytes.

import type { InferOutput, ObjectSchema } from "valibot";
import { limits } from "../../../base/config/mod.ts";
import { encodeText } from "../../../base/lib/codecs/bytes.ts";
import { type Json, writeJson } from "../../../base/lib/json/json.ts";
import { fail, type Result, succeed } from "../../../base/lib/result.ts";
import { delayRefusal } from "../../../base/model/due-time.ts";
import { type Refusal, refuse } from "../../../base/model/errors.ts";
import { headerBytes, parseHeaderList, textHeader } from "../../../base/model/header-list.ts";
import { invalidParameter } from "../../../base/model/invalid-parameter.ts";
import type { PlainRecord } from "../../../base/model/produce.ts";
import {
  namingRecord,
  RUN_RECORDS_MAX,
  type TransactionRun,
} from "../../../base/model/transaction.ts";
import type { Grant } from "../../serving/mod.ts";
import {
  type Delay,
  HEADERS_RULE,
  isHeaderObject,
  isShortList,
  LIST_RULE,
  listedRecord,
} from "../record-headers.ts";
import type { recordMembers, TransactionBody } from "../schemas/keys.ts";
import { recordsIn, sentRefusal } from "./encoded-records.ts";

type ProducePart = InferOutput<ObjectSchema<typeof recordMembers, undefined>>;

/** A refusal that names the part of a transaction which caused it. */
export const failedPart = (refusal: Refusal, part: string, at: number): Result<never, Refusal> =>
  fail({ ...refusal, fields: { ...refusal.fields, failed: { [part]: at } } });

/** The delay of a record; undefined when it has none. */
export const delayOf = (
  part: Pick<ProducePart, "delay_ms" | "not_before_ms">,
): Delay | undefined =>
  (part.delay_ms ?? part.not_before_ms) === undefined
    ? undefined
    : { delayMs: part.delay_ms ?? -1, notBeforeMs: part.not_before_ms ?? -1 };

/**
 * The `headers` of an object as they were sent: Valibot drops the names `constructor`, `prototype` and `__proto__`.
 * @param name Their place in the body, for the refusal.
 */
export function sentHeaders(
  sent: unknown,
  name: string,
): Result<Record<string, string> | undefined, Refusal> {
  const { headers } = sent as { readonly headers?: object };
  if (headers === undefined) return succeed(undefined);
  // Valibot also takes a list for an object, with its indexes as names.
  const all = { ...headers };
  return isHeaderObject(all) ? succeed(all) : fail(invalidParameter(name, headers, HEADERS_RULE));
}

/** Encodes the record of a part. @param wideBytesMax A record of up to this size may exceed the limits of a key and of `header_list`. */
export function recordOf(part: ProducePart, wideBytesMax: number): Result<PlainRecord, Refusal> {
  const { key: text, key_b64: base64, header_list: list, event_time_ms: eventTimeMs = -1 } = part;
  // As in a batch, a null beside the other spelling is absent.
  const [json, valueBase64] = [part.value ?? undefined, part.value_b64 ?? undefined];
  const isNull =
    (json ?? valueBase64) === undefined && (part.value === null || part.value_b64 === null);
  const value = contentOf(json, isNull ? "" : valueBase64);
  const key = text === undefined ? fromBase64(base64) : encodeText(text);
  if (value === undefined || key === null) return fail(BAD_VALUE);
  if (text !== undefined && base64 !== undefined) return fail(BAD_VALUE);
  const headers = list ? parseHeaderList(list) : Object.entries(part.headers ?? {}).map(textHeader);
  if (headers === undefined) return fail(invalidParameter("header_list", list, LIST_RULE));
  const keyBytes = key?.length ?? 0;
  if (wideBytesMax === 0 || keyBytes + headerBytes(headers) + value.length > wideBytesMax) {
    if (keyBytes > limits.KEY_BYTES_MAX) return fail(LONG_KEY);
    if (list && !isShortList(headers))
      return fail(invalidParameter("header_list", list, LIST_RULE));
  }
  const record = listedRecord({ key, headers, value, isNull, eventTimeMs }, delayOf(part));
  const unreadable = delayRefusal(record);
  return unreadable === undefined ? succeed(record) : fail(unreadable);
}

/** An item of `produce` in a transaction. */
export type SentPart = NonNullable<InferOutput<typeof TransactionBody>["produce"]>[number];

/** Decodes a part with `records_b64`. @param countMax How many such records the transaction may still get. */
export function runOf(
  {
    topic,
    partition = -1,
    expected_offset: expectedOffset,
    records_b64: base64,
    ...rest
  }: SentPart,
  countMax: number,
  grant: Grant,
  messageBytesMax: number,
): Result<TransactionRun, Refusal> {
  if (base64 === undefined || partition < 0 || Object.values(rest).some((one) => one !== undefined))
    return fail(BAD_RUN);
  const encoded = fromBase64(base64);
  const records = encoded && recordsIn(encoded, countMax);
  if (!encoded || !records || records.length === 0) return fail(BAD_RECORDS);
  if (records.length > countMax) return fail(MANY_RECORDS);
  const run = { topic, partition, expectedOffset, records, encoded };
  for (const [at, record] of records.entries()) {
    const refusal = sentRefusal(record, grant, messageBytesMax);
    if (refusal !== undefined) return fail(namingRecord(refusal, run, at));
  }
  return succeed(run);
}

const BAD_RUN = refuse(
  "invalid_parameter",
  "A part with records_b64 must have topic and partition, and nothing else but expected_offset. No other part takes expected_offset",
);

const BAD_RECORDS = refuse(
  "invalid_parameter",
  "records_b64 must be base64 of one or more encoded records without a timestamp delta or a codec",
);

const MANY_RECORDS = refuse(
  "payload_too_large",
  `A transaction has more than ${RUN_RECORDS_MAX} records in records_b64`,
  { max_records: RUN_RECORDS_MAX },
);

/** The refusal of a value that is given twice, not at all, or as bad base64. */
export const BAD_VALUE = refuse(
  "invalid_parameter",
  "Specify a value either in value or as base64 in value_b64, and a key either in key or in key_b64",
);

const LONG_KEY = refuse(
  "invalid_parameter",
  `A record key must have at most ${limits.KEY_BYTES_MAX} bytes`,
);

/** The bytes of a value that a transaction gives as JSON or as base64; undefined when neither or both are given, or the base64 is invalid. */
export function contentOf(value: unknown, base64: string | undefined): Uint8Array | undefined {
  if ((value === undefined) === (base64 === undefined)) return undefined;
  if (value === undefined) return fromBase64(base64) ?? undefined;
  return encodeText(typeof value === "string" ? value : writeJson(value as Json));
}

/** Decodes base64. Returns null when the text is invalid. */
function fromBase64(text: string | undefined): Uint8Array | undefined | null {
  if (text === undefined) return undefined;
  try {
    return Uint8Array.fromBase64(text);
  } catch {
    return null;
  }
}
