// Confluent's wire format of records: a zero byte, the schema registry id of the writer's schema as four big-endian bytes,
// and then the payload.

import { FRAME_BYTES } from "../../../base/lib/codecs/framing.ts";
import type { Value } from "../compare.ts";
import { Tap } from "./avro-tap.ts";
import { type DeclaredFields, DecodeError } from "./decoder.ts";

/** Reads the records of one of a registry's schemas. */
export interface PayloadReader {
  /** Its approximate memory. */
  readonly bytes: number;
  readonly declared?: DeclaredFields | undefined;
  /** @throws when the record does not fit the schema. */
  read(framed: Uint8Array): Value;
  /** The name of the type of a record that it has read: one schema can have several. */
  typeOf?(framed: Uint8Array): string;
}

/** A schema that another refers to: by the name of an Avro type, or the path of a `.proto` file. */
export interface Referred {
  readonly name: string;
  readonly text: string;
}

/** The schema id of a framed record. */
export function idOf(framed: Uint8Array): number {
  let id = 0;
  for (let at = 1; at < FRAME_BYTES; at++) id = id * 256 + (framed[at] ?? 0);
  return id;
}

/** What follows the frame. */
export const payloadOf = (framed: Uint8Array): Uint8Array => framed.subarray(FRAME_BYTES);

/** The schema id of a record in Confluent's wire format. @throws DecodeError when it has another format. */
export function framedId(bytes: Uint8Array): number {
  if (bytes.length < FRAME_BYTES || bytes[0] !== 0)
    throw new DecodeError("Not in Confluent's framing");
  return idOf(bytes);
}

/** Splits a record in Confluent's wire format into its schema id and its payload. @throws DecodeError when it has another format. */
export function unframe(bytes: Uint8Array): { readonly number: number; readonly tap: Tap } {
  return { number: framedId(bytes), tap: new Tap(bytes, FRAME_BYTES) };
}

/** Looks up a schema by its registry id. @throws DecodeError when the request does not contain it. */
export function schemaOf<Schema>(schemas: ReadonlyMap<number, Schema>, number: number): Schema {
  const schema = schemas.get(number);
  if (schema === undefined)
    throw new DecodeError(`Written with schema ${number}, which is not in schemas`);
  return schema;
}
