// Confluent's wire format of records: a zero byte, the schema registry id of the writer's schema as four big-endian bytes,
// and then the payload. The query's request contains the schemas by their ids.

import { Tap } from "./avro-tap.ts";
import { DecodeError } from "./decoder.ts";

const HEAD_BYTES = 5;

/** Splits a record in Confluent's wire format into its schema id and its payload. @throws DecodeError when it has another format. */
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
