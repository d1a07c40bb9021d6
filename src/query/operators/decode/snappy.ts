// Decompresses the Snappy blocks of Avro files.

import { unpackSnappyBlock } from "../../../base/lib/codecs/snappy.ts";
import { type UnpackErrors, Unpacked } from "../../../base/lib/codecs/unpacked.ts";
import { DecodeError } from "./decoder.ts";

const ERRORS: UnpackErrors = {
  damaged: () => new DecodeError("A block is not Snappy"),
  tooLarge: (bytesMax) => new DecodeError(`A block has more than ${bytesMax} bytes`),
};

/** Decompresses a Snappy block. @param bytesMax Maximum size of the output. */
export function unsnap(source: Uint8Array, bytesMax: number): Uint8Array {
  const output = new Unpacked(ERRORS, source, bytesMax);
  unpackSnappyBlock(source, 0, source.length, output);
  return output.written();
}
