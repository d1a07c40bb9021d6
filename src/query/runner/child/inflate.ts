// Decompression functions for the record decoders in `operators`, which do not call the runtime themselves.

import { inflateRawSync, zstdDecompressSync } from "node:zlib";
import type { Inflate } from "../../operators/mod.ts";

/** Decompresses raw deflate and Zstandard data, with a limit for the size of the output. */
export const inflate: Inflate = {
  deflate: (bytes, bytesMax) => inflateRawSync(bytes, { maxOutputLength: bytesMax }),
  zstandard: (bytes, bytesMax) => zstdDecompressSync(bytes, { maxOutputLength: bytesMax }),
};
