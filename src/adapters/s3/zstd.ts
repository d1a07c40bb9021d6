// Zstandard in the runtime's background threads.

import { promisify } from "node:util";
import { zstdDecompress } from "node:zlib";
import { isWholeZstandard } from "../../base/lib/codecs/zstandard.ts";
import { BucketError, type Zstd } from "../../engine/bucket/mod.ts";

const decompress = promisify(zstdDecompress);
/** Each piece of output costs a pass of the event loop, so a block of a pack should be one. */
const PIECE_BYTES = 393_216;

/** The compressor of production. */
export const ZSTD: Zstd = {
  compress: (bytes) => Bun.zstdCompress(bytes, { level: 1 }),
  async decompress(bytes, bytesMax) {
    try {
      if (!isWholeZstandard(bytes)) throw new Error("it is cut short");
      const chunkSize = Math.min(PIECE_BYTES, bytesMax + 64);
      const plain = await decompress(bytes, { maxOutputLength: Math.max(1, bytesMax), chunkSize });
      return new Uint8Array(plain.buffer, plain.byteOffset, plain.length);
    } catch (error) {
      throw new BucketError("damaged", `Cannot decompress: ${(error as Error).message}`);
    }
  },
};
