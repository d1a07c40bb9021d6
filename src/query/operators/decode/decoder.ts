// The common interface of the decoders for JSON, Avro and Protobuf, which convert the bytes of a record into fields.

import type { Fields } from "../compare.ts";

/** What a reader should know about fields, by their names. Each sentence follows its field's name in a warning. */
export type Caveats = ReadonlyMap<string, string>;

/** Converts the bytes of records into fields for queries. A decoder keeps no state between records. */
export interface Decoder {
  /** Approximate memory that the decoder takes, in bytes. */
  readonly bytes: number;
  /** Those of the schema that was used last. */
  readonly caveats?: Caveats | undefined;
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
