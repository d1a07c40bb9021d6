// The checksum of Kafka's record batches: CRC-32C (RFC 3720, B.4), which Bun lacks. Without the processor's instruction, tables
// compute it 16 bytes at a time.

import type { Memory } from "../../../base/model/batches/layout.ts";

const POLYNOMIAL = 0x82_f6_3b_78;
const STEP = 16;

/** `TABLE[256 * n + byte]` is the checksum of a byte that `n` zeros follow. */
const TABLE = new Int32Array(256 * STEP);
for (let byte = 0; byte < 256; byte++) {
  let sum = byte;
  for (let bit = 1; bit <= 8 * STEP; bit++) {
    sum = (sum >>> 1) ^ (sum & 1 ? POLYNOMIAL : 0);
    if (bit % 8 === 0) TABLE[256 * (bit / 8 - 1) + byte] = sum;
  }
}

/** The share of four bytes that `zeros` more bytes of the step follow. */
const ofWord = (word: number, zeros: number): number =>
  (TABLE[256 * (zeros + 3) + (word & 255)] as number) ^
  (TABLE[256 * (zeros + 2) + ((word >>> 8) & 255)] as number) ^
  (TABLE[256 * (zeros + 1) + ((word >>> 16) & 255)] as number) ^
  (TABLE[256 * zeros + (word >>> 24)] as number);

type Native = (bytes: Uint8Array, start: number, end: number) => number;
let native: Native | undefined;

/** Makes `crc32c` use a native function, or the tables again. */
export function useNativeCrc32c(given: Native | undefined): void {
  native = given;
}

/** The checksum of `bytes[start, end)`, as a signed number. */
export function crc32c({ bytes, view }: Memory, start: number, end: number): number {
  if (native !== undefined) return native(bytes, start, end);
  let sum = -1;
  let at = start | 0;
  for (; at + STEP <= end; at += STEP)
    sum =
      ofWord(view.getInt32(at, true) ^ sum, 12) ^
      ofWord(view.getInt32(at + 4, true), 8) ^
      ofWord(view.getInt32(at + 8, true), 4) ^
      ofWord(view.getInt32(at + 12, true), 0);
  for (; at < end; at++) sum = (sum >>> 8) ^ (TABLE[(sum ^ view.getUint8(at)) & 255] as number);
  return ~sum;
}
