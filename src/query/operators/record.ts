// Defines a decoded record as queries and joins see it, and estimates the memory of its values.

import type { Fields, Value } from "./compare.ts";

/** A decoded record with its partition and offset. It is valid only until the caller passes the next record to the query. */
export interface StreamRecord {
  /** The record's decoded value. A query with `unnest` replaces it for each list item. */
  value: Fields;
  /** The Avro type or Protobuf message of a value that its registry has decoded. */
  readonly valueType?: string | undefined;
  /** The record's key as text, or decoded by its registry; null when the record has no key. */
  readonly key: Value;
  readonly headers: Fields;
  /** The headers as they are stored, in the form of `header_list`. */
  readonly headerList?: readonly Fields[];
  readonly partition: number;
  readonly offset: number;
  /** Unix time in milliseconds at which the record was appended. */
  readonly timeMs: number;
  /** The time that the producer gave the record, if it gave one. */
  readonly eventTimeMs?: number | undefined;
}

/** Approximate bytes of a decoded text, of an object or list, and of each of its members: measured with 20,000 records. */
const TEXT_BYTES = 24;
const OBJECT_BYTES = 64;
const MEMBER_BYTES = 16;

/** Approximate bytes of memory that a decoded value takes. */
export function memoryOf(value: Value | undefined): number {
  if (typeof value === "string") return TEXT_BYTES + 2 * value.length;
  if (typeof value !== "object" || value === null) return 0;
  let bytes = OBJECT_BYTES;
  if (Array.isArray(value)) {
    for (const item of value) bytes += MEMBER_BYTES + memoryOf(item);
    return bytes;
  }
  const fields = value as Fields;
  for (const name in fields) bytes += MEMBER_BYTES + memoryOf(fields[name]);
  return bytes;
}
