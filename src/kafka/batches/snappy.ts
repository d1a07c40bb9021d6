// Decompresses Snappy: one raw block, as librdkafka sends it, or the blocks of snappy-java's stream format.

import { sameBytes } from "../../lib/bytes.ts";
import { unpackSnappyBlock } from "../../lib/snappy.ts";
import { Unpacked } from "../../lib/unpacked.ts";
import { int32At } from "../wire/reader.ts";
import { errorsOf } from "./unpacked.ts";

const ERRORS = errorsOf("snappy");
const STREAM_MAGIC = Buffer.from("\x82SNAPPY\0", "latin1");
/** The magic and two version numbers. */
const STREAM_HEADER_BYTES = 16;

const isStreamAt = (input: Uint8Array, at: number): boolean =>
  sameBytes(input, at, Math.min(input.length, at + STREAM_MAGIC.length), STREAM_MAGIC);

/** Decompresses a block or a stream. Throws `BatchRefused` for damage, and beyond `bytesMax`. */
export function unpackSnappy(input: Uint8Array, bytesMax: number): Uint8Array {
  const output = new Unpacked(ERRORS, input, bytesMax);
  if (!isStreamAt(input, 0)) unpackSnappyBlock(input, 0, input.length, output);
  else
    for (let at = 0; at < input.length; ) {
      const isHeader = isStreamAt(input, at);
      const end = isHeader ? at + STREAM_HEADER_BYTES : at + 4 + (int32At(input, at) >>> 0);
      if (end > input.length) throw ERRORS.damaged("it is cut short");
      if (!isHeader) unpackSnappyBlock(input, at + 4, end, output);
      at = end;
    }
  return output.written();
}
