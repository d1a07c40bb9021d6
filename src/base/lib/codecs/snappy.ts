// Decompresses Snappy, for Kafka's batches and Avro's files.

import { sameBytes, viewOf } from "./bytes.ts";
import type { Unpacked } from "./unpacked.ts";

const STREAM_MAGIC = Buffer.from("\x82SNAPPY\0", "latin1");
/** The magic and two version numbers. */
const STREAM_HEADER_BYTES = 16;

const isStreamAt = (input: Uint8Array, at: number): boolean =>
  sameBytes(input, at, Math.min(input.length, at + STREAM_MAGIC.length), STREAM_MAGIC);

/** Decompresses one raw block, as librdkafka sends it, or snappy-java's stream of blocks, and returns the output. Throws its errors. */
export function unpackSnappy(input: Uint8Array, output: Unpacked): Uint8Array {
  const view = viewOf(input);
  if (!isStreamAt(input, 0)) unpackSnappyBlock(input, 0, input.length, output);
  else
    for (let at = 0; at < input.length; ) {
      const isHeader = isStreamAt(input, at);
      const blockBytes = at + 4 <= input.length ? view.getUint32(at) : 0;
      const end = isHeader ? at + STREAM_HEADER_BYTES : at + 4 + blockBytes;
      if (end > input.length) throw output.errors.damaged("it is cut short");
      if (!isHeader) unpackSnappyBlock(input, at + 4, end, output);
      at = end;
    }
  return output.written();
}

/** Appends a block of the input to `output`. A block is its length as a varint, then elements whose tag's lowest two bits tell their kind. */
export function unpackSnappyBlock(
  input: Uint8Array,
  start: number,
  end: number,
  output: Unpacked,
): void {
  const floor = output.length;
  let at = start;
  let length = 0;
  for (let scale = 1, byte = 128; byte >= 128; scale *= 128) {
    if (scale > 2 ** 28) throw output.errors.damaged("its length is no number");
    byte = output.numberAt(at++, 1, end);
    length += (byte & 127) * scale;
  }
  output.expect(length);
  while (at < end) {
    const tag = input[at++] as number;
    const kind = tag & 3;
    const upper = tag >> 2;
    if (kind === 0) {
      const lengthBytes = Math.max(0, upper - 59);
      const count = 1 + (lengthBytes === 0 ? upper : output.numberAt(at, lengthBytes, end));
      at = output.literal(at + lengthBytes, count, end);
      continue;
    }
    const distanceBytes = 1 << (kind - 1);
    const distance = output.numberAt(at, distanceBytes, end);
    at += distanceBytes;
    if (kind === 1) output.repeat(distance + 256 * (tag >> 5), 4 + (upper & 7), floor);
    else output.repeat(distance, 1 + upper, floor);
  }
  if (output.length !== floor + length)
    throw output.errors.damaged("it has another length than it says");
}
