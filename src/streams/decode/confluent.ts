// Confluent's framing of records: a zero byte, the number of the writer's schema in a registry as four bytes, most significant
// first, and then the record. The request contains the schemas by their numbers.

import { Tap } from "./avro-tap.ts";
import { DecodeError } from "./decoder.ts";

const HEAD_BYTES = 5;

/** Removes the frame of a record. @throws DecodeError when there is none. */
export function unframe(bytes: Uint8Array): { readonly number: number; readonly tap: Tap } {
  if (bytes.length < HEAD_BYTES || bytes[0] !== 0)
    throw new DecodeError("Not in Confluent's framing");
  const number = new DataView(bytes.buffer, bytes.byteOffset).getUint32(1);
  return { number, tap: new Tap(bytes, HEAD_BYTES) };
}

/** Looks up a schema by its registry id. @throws DecodeError when the request does not contain it. */
export function schemaOf<Schema>(schemas: ReadonlyMap<number, Schema>, number: number): Schema {
  const schema = schemas.get(number);
  if (schema === undefined)
    throw new DecodeError(`Written with schema ${number}, which is not in schemas`);
  return schema;
}
