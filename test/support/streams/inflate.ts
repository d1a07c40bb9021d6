// Record decoders for tests, with the same decompression functions as in the server.

import { inflateRawSync, zstdDecompressSync } from "node:zlib";
import { Decoders } from "../../../src/query/operators/decode/make.ts";
import type { Fields } from "../../../src/query/operators/mod.ts";

export const makeDecoders = (): Decoders =>
  new Decoders({
    deflate: (bytes, bytesMax) => inflateRawSync(bytes, { maxOutputLength: bytesMax }),
    zstandard: (bytes, bytesMax) => zstdDecompressSync(bytes, { maxOutputLength: bytesMax }),
  });

export type DecodeSpec = Parameters<Decoders["get"]>[0];

const decoders = makeDecoders();

/** Decodes a record. Returns its objects, or the reason why it is invalid. Throws if the schema is invalid. */
export function decodeAll(spec: DecodeSpec, bytes: Uint8Array): readonly Fields[] | string {
  const decoder = decoders.get(spec, "decode");
  if (!decoder.ok) throw decoder.error;
  const found: Fields[] = [];
  return decoder.value.decode(bytes, (fields) => found.push(fields)) ?? found;
}

/** Decodes a record that contains one object. */
export function decodeOne(spec: DecodeSpec, bytes: Uint8Array): Fields | string {
  const found = decodeAll(spec, bytes);
  return typeof found === "string" ? found : found[0]!;
}
