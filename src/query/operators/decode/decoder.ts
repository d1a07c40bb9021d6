// The common interface of the decoders for JSON, Avro and Protobuf, which convert the bytes of a record into fields.

import type { Fields } from "../compare.ts";

/** What a schema says about a field beyond its decoded values. */
export interface DeclaredField {
  readonly number?: "double" | "decimal" | undefined;
  /** What a reader should know. It follows the field's name in a warning. */
  readonly caveat?: string | undefined;
}

/**
 * The fields of a schema at any depth, by their names. One that records can lack is also there as `holder.name`, where `holder` is
 * the field that contains it, and is empty at the top.
 */
export type DeclaredFields = ReadonlyMap<string, DeclaredField>;

/** The most declarations that are kept of a schema or a topic. */
export const DECLARED_MAX = 10_000;

/** Notes a field. Fields of one name keep only the type that they share. */
export function declare(
  fields: Map<string, DeclaredField>,
  name: string,
  field: DeclaredField,
): void {
  const { number, caveat } = fields.get(name) ?? field;
  fields.set(name, {
    number: number === field.number ? number : undefined,
    caveat: field.caveat ?? caveat,
  });
}

/** Converts the bytes of records into fields for queries. A decoder keeps no state between records. */
export interface Decoder {
  /** Approximate memory that the decoder takes, in bytes. */
  readonly bytes: number;
  /** Those of the schema that was used last. */
  readonly declared?: DeclaredFields | undefined;
  /**
   * Decodes one record and passes its fields to `take`: once, or for an Avro container file once per object. It does not call
   * `take` when any part cannot be decoded. The bytes belong to the caller and may change after the call.
   * @returns the reason why the record cannot be decoded; undefined on success.
   */
  decode(bytes: Uint8Array, take: (fields: Fields) => void): string | undefined;
}

/** Thrown inside the decoders when bytes do not fit their schema. The decoders catch it themselves. */
export class DecodeError extends Error {
  override readonly name = "DecodeError";
}
