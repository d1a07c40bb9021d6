// Compresses to LZ4 frames and to snappy-java's stream format, as Kafka's brokers write them. Both are rows of independent
// blocks of literals and repetitions, so one search serves both.

import { viewOf } from "../../../base/lib/codecs/bytes.ts";
import { copy, type Memory } from "../../../base/model/batches/layout.ts";
import { putVarint } from "../../../base/model/record.ts";
import type { Pace } from "../steps.ts";

/** The block size that every reader of Kafka's LZ4 takes. A distance within a block fits 16 bits. */
const BLOCK_BYTES = 65_536;
const MATCH_BYTES_MIN = 4;
/** LZ4 demands that a block's last match begins 12 bytes before its end, and that the last 5 bytes are literals. */
const LAST_MATCH_BYTES = 12;
const LAST_LITERALS = 5;
const HASH_BITS = 13;

/** The encoding of a compressed stream. Its functions write at `at` in `block`, and return the position after it. */
export interface BlockFormat {
  readonly head: Uint8Array;
  readonly tail: Uint8Array;
  /** Writes the literals `input[from, to)`, then a repetition of `count` bytes unless that is 0. */
  put(input: Memory, from: number, to: number, distance: number, count: number, at: number): number;
  /** Begins a block of so many bytes of input, after the four bytes of its size. */
  begin(inputBytes: number, at: number): number;
  /** Writes the size of the block that ends at `at`. */
  end(input: Memory, at: number): number;
}

/** The output for one block. No format adds a quarter to its input. */
const scratch = new Uint8Array(1.25 * BLOCK_BYTES);
const block: Memory = { bytes: scratch, view: viewOf(scratch) };
/** The last position in the block of each hash of four bytes. Those of earlier blocks only fail to match. */
const seen = new Uint16Array(1 << HASH_BITS);

/** Compresses bytes, and lets others go first between blocks. */
export async function packBlocks(
  format: BlockFormat,
  input: Uint8Array,
  pace: Pace,
): Promise<Uint8Array> {
  const parts = [format.head];
  for (let at = 0; at < input.length; at += BLOCK_BYTES) {
    const bytes = input.subarray(at, at + BLOCK_BYTES);
    parts.push(scratch.slice(0, packBlock(format, { bytes, view: viewOf(bytes) })));
    if (pace.isOver(bytes.length >> 12)) await pace.rest();
  }
  return Buffer.concat([...parts, format.tail]);
}

function packBlock(format: BlockFormat, input: Memory): number {
  const { bytes, view } = input;
  const matchEnd = bytes.length - LAST_LITERALS;
  let to = format.begin(bytes.length, 4);
  let from = 0;
  for (let at = 0; at < bytes.length - LAST_MATCH_BYTES; ) {
    const word = view.getInt32(at, true);
    const slot = Math.imul(word, 0x1e_35_a7_bd) >>> (32 - HASH_BITS);
    const earlier = seen[slot] as number;
    seen[slot] = at;
    if (earlier >= at || view.getInt32(earlier, true) !== word) {
      // The steps grow in data that does not repeat.
      at += 1 + ((at - from) >> 6);
      continue;
    }
    let count = MATCH_BYTES_MIN;
    while (at + count < matchEnd && bytes[at + count] === bytes[earlier + count]) count += 1;
    to = format.put(input, from, at, at - earlier, count, to);
    at += count;
    from = at;
  }
  return format.end(input, format.put(input, from, bytes.length, 0, 0, to));
}

/** Writes the part of an LZ4 length that its four bits in the token do not hold. */
function putRest(length: number, start: number): number {
  let at = start;
  for (let rest = length - 15; rest >= 0; rest -= 255) scratch[at++] = Math.min(rest, 255);
  return at;
}

/** An LZ4 frame of independent blocks, without checksums of its content. */
export const LZ4: BlockFormat = {
  // The magic, the flags, the block size, and the checksum of those two.
  head: Uint8Array.of(0x04, 0x22, 0x4d, 0x18, 0x60, 0x40, 0x82),
  tail: new Uint8Array(4),
  begin: (_inputBytes, at) => at,
  put(input, from, to, distance, count, start) {
    const more = Math.max(0, count - MATCH_BYTES_MIN);
    scratch[start] = (Math.min(to - from, 15) << 4) | Math.min(more, 15);
    const at = copy(input, from, to, block, putRest(to - from, start + 1));
    if (count === 0) return at;
    block.view.setUint16(at, distance, true);
    return putRest(more, at + 2);
  },
  end(input, at) {
    const { length } = input.bytes;
    // A block must not exceed the block size. The highest bit marks one that is not compressed.
    const isStored = at - 4 >= length;
    block.view.setUint32(0, isStored ? 2 ** 31 + length : at - 4, true);
    return isStored ? copy(input, 0, length, block, 4) : at;
  },
};

/** The blocks of snappy-java. */
export const SNAPPY: BlockFormat = {
  // The magic and two version numbers.
  head: Buffer.from("\x82SNAPPY\0\0\0\0\x01\0\0\0\x01", "latin1"),
  tail: new Uint8Array(0),
  begin: (inputBytes, at) => putVarint(scratch, at, inputBytes),
  put(input, from, to, distance, count, start) {
    let at = start;
    if (to - from > 60) at = putElement(61 << 2, to - from - 1, at);
    else if (to > from) scratch[at++] = (to - from - 1) << 2;
    at = copy(input, from, to, block, at);
    if (count > 0 && count < 12 && distance < 2048) {
      scratch[at++] = ((distance >> 8) << 5) | ((count - MATCH_BYTES_MIN) << 2) | 1;
      scratch[at++] = distance;
    } else
      for (let left = count; left > 0; left -= 64)
        at = putElement(((Math.min(left, 64) - 1) << 2) | 2, distance, at);
    return at;
  },
  end(_input, at) {
    block.view.setInt32(0, at - 4);
    return at;
  },
};

/** Writes a tag of Snappy with a number of 16 bits. */
function putElement(tag: number, value: number, at: number): number {
  scratch[at] = tag;
  block.view.setUint16(at + 1, value, true);
  return at + 3;
}
