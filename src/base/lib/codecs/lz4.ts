// Decompresses LZ4 frames. Their own checksums are passed over: the checksum of the batch covers the same bytes.

import type { Unpacked } from "./unpacked.ts";

const FRAME_MAGIC = 0x18_4d_22_04;
const FLAG = { dictionary: 1, contentChecksum: 4, contentSize: 8, blockChecksum: 16 } as const;
/** Set in the size of a block that is not compressed. */
const STORED = 2 ** 31;
const MATCH_BYTES_MIN = 4;

/** Decompresses one or more frames, and returns the output. Throws its errors. */
export function unpackLz4(input: Uint8Array, output: Unpacked): Uint8Array {
  let at = 0;
  do at = frame(input, at, output);
  while (at < input.length);
  if (at > input.length) throw output.errors.damaged("it is cut short");
  return output.written();
}

function frame(input: Uint8Array, start: number, output: Unpacked): number {
  const number = (at: number, count: number): number => output.numberAt(at, count, input.length);
  if (number(start, 4) !== FRAME_MAGIC)
    throw output.errors.damaged("it does not begin with a frame");
  const flags = number(start + 4, 1);
  if (flags >> 6 !== 1 || flags & FLAG.dictionary)
    throw output.errors.damaged("it has an unknown version or needs a dictionary");
  const floor = output.length;
  let at = start + 7 + (flags & FLAG.contentSize ? 8 : 0);
  for (let size = number(at, 4); size !== 0; size = number(at, 4)) {
    const end = at + 4 + (size % STORED);
    if (end > input.length) throw output.errors.damaged("it is cut short");
    if (size >= STORED) output.literal(at + 4, size - STORED, end);
    else block(at + 4, end, output, floor);
    at = end + (flags & FLAG.blockChecksum ? 4 : 0);
  }
  return at + 4 + (flags & FLAG.contentChecksum ? 4 : 0);
}

/** A block is a row of sequences: a token with two lengths, literals, and a distance. The last has only literals. */
function block(start: number, end: number, output: Unpacked, floor: number): void {
  let at = start;
  const lengthFrom = (nibble: number): number => {
    let length = nibble;
    for (let more = nibble === 15 ? 255 : 0; more === 255; length += more)
      more = output.numberAt(at++, 1, end);
    return length;
  };
  for (;;) {
    const token = output.numberAt(at++, 1, end);
    const literals = lengthFrom(token >> 4);
    at = output.literal(at, literals, end);
    if (at === end) return;
    const distance = output.numberAt(at, 2, end);
    at += 2;
    output.repeat(distance, lengthFrom(token & 15) + MATCH_BYTES_MIN, floor);
  }
}
