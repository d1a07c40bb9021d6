// Checks records that a client sends in the encoding of the log.

import { limits } from "../../../base/config/mod.ts";
import { orDamage } from "../../../base/lib/fatal.ts";
import { type Refusal, refuse } from "../../../base/model/errors.ts";
import { RECORD_HEADERS_MAX, tooManyHeaders } from "../../../base/model/header-list.ts";
import type { PlainRecord } from "../../../base/model/produce.ts";
import {
  eachHeader,
  RECORD_HAS_CODEC,
  RECORD_HAS_DELTA,
  RECORD_HAS_NULL_HEADERS,
  RecordCursor,
  traitsOf,
} from "../../../base/model/record.ts";
import { type Grant, tooLarge } from "../../serving/mod.ts";

/** A record from a request. */
export interface SentRecord extends PlainRecord {
  readonly headerCount: number;
  readonly encodedBytes: number;
}

/** The most bytes of an encoded record. The other routes take a key and headers besides the largest value. */
export const encodedBytesMaxOf = (messageBytesMax: number): number =>
  messageBytesMax + limits.KEY_BYTES_MAX + limits.RECORD_HEADERS_BYTES_MAX;

/** The records that fill `bytes`; undefined when those are anything else. Stops after one more than `countMax`. */
export function recordsIn(bytes: Uint8Array, countMax: number): readonly SentRecord[] | undefined {
  const cursor = new RecordCursor().reset(bytes, 0, bytes.length);
  const records: SentRecord[] = [];
  const isValid = orDamage(() => {
    while (cursor.position < bytes.length && records.length <= countMax) {
      const record = nextRecord(cursor);
      if (record === undefined) return false;
      records.push(record);
    }
    return true;
  });
  return isValid === true ? records : undefined;
}

/** Undefined for a hole, and for a record that only the node may write. Throws `DamagedRecords`. */
function nextRecord(cursor: RecordCursor): SentRecord | undefined {
  const { bytes, position, offset } = cursor;
  if (!cursor.next() || cursor.offset > offset + 1) return undefined;
  const { flags, isNull, keyStart, headersStart, headersEnd } = cursor;
  let end = -1;
  let hasNull = false;
  let headerCount = 0;
  eachHeader(bytes, headersStart, headersEnd, flags, (_from, _to, valueStart, valueEnd) => {
    end = valueEnd;
    headerCount += 1;
    hasNull ||= valueStart < 0;
  });
  const value = bytes.subarray(cursor.valueStart, cursor.valueEnd);
  const isValid =
    (flags & (RECORD_HAS_DELTA | RECORD_HAS_CODEC)) === 0 &&
    end === headersEnd &&
    hasNull === ((flags & RECORD_HAS_NULL_HEADERS) !== 0) &&
    !(isNull && value.length > 0);
  if (!isValid) return undefined;
  return {
    key: keyStart < 0 ? undefined : bytes.subarray(keyStart, cursor.keyEnd),
    headers: headersStart < 0 ? undefined : bytes.subarray(headersStart, headersEnd),
    value,
    traits: traitsOf(isNull, hasNull, cursor.eventTimeMs),
    headerCount,
    encodedBytes: cursor.position - position,
  };
}

/** Why a client may not write a record to any topic; undefined when it may. */
export function sentRefusal(
  { headerCount, encodedBytes }: SentRecord,
  grant: Grant,
  messageBytesMax: number,
): Refusal | undefined {
  const bytesMax = encodedBytesMaxOf(messageBytesMax);
  if (encodedBytes > bytesMax) return tooLarge("Record", encodedBytes, bytesMax);
  // A backup can have records with more headers, which an administrator must be able to restore.
  if (headerCount <= RECORD_HEADERS_MAX || grant.mayAll("full")) return undefined;
  return refuse(
    "limit_exceeded",
    `${tooManyHeaders(headerCount)}, unless the token has the scope admin for all topics`,
  );
}
