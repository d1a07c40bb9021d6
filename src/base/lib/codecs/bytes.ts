// Reading and writing numbers in byte arrays. Little-endian everywhere; 64-bit fields hold safe integers only.

import { InvariantError } from "../assert.ts";

const TWO_32 = 0x1_00_00_00_00;

/** Rounds a number of bytes up to a multiple of eight. */
export const align8 = (bytes: number): number => Math.ceil(bytes / 8) * 8;

/** Returns a `DataView` over the same memory as `bytes`. */
export const viewOf = (bytes: Uint8Array): DataView =>
  new DataView(bytes.buffer, bytes.byteOffset, bytes.byteLength);

/**
 * A position in a buffer, held as an integer. Sums with file positions or sizes are often held as doubles. A view that gets one
 * leaves Bun's optimised code at every access, without a new compilation, and is then many times as slow.
 */
export const asIndex = (position: number): number => position | 0;

/** Writes a safe, non-negative integer as 64 bits. */
export function putU64(view: DataView, at: number, value: number): void {
  // Not `assert`: building its message would cost more than the write.
  if (!Number.isSafeInteger(value) || value < 0)
    throw new InvariantError(`Cannot write ${value} as an unsigned 64-bit integer`);
  view.setInt32(at, value | 0, true);
  view.setInt32(at + 4, (value / TWO_32) | 0, true);
}

/** Reads an unsigned 64-bit integer; -1 when it is not a safe integer, so that damaged bytes are refused and not rounded. */
export function getU64(view: DataView, at: number): number {
  const high = view.getUint32(at + 4, true);
  return high > 0x1f_ff_ff ? -1 : high * TWO_32 + view.getUint32(at, true);
}

/** Whether `left[leftStart, leftEnd)` holds the bytes of `right`. */
export function sameBytes(
  left: Uint8Array,
  leftStart: number,
  leftEnd: number,
  right: Uint8Array,
): boolean {
  if (leftEnd - leftStart !== right.length) return false;
  for (let i = 0; i < right.length; i++) if (left[leftStart + i] !== right[i]) return false;
  return true;
}

/** Orders `left[leftStart, leftEnd)` and `right[rightStart, rightEnd)` like `Buffer.compare`, but allocates nothing. */
export function compareBytes(
  left: Uint8Array,
  leftStart: number,
  leftEnd: number,
  right: Uint8Array,
  rightStart: number,
  rightEnd: number,
): number {
  for (let i = leftStart, j = rightStart; i < leftEnd && j < rightEnd; i++, j++) {
    const order = (left[i] as number) - (right[j] as number);
    if (order !== 0) return order;
  }
  return leftEnd - leftStart - (rightEnd - rightStart);
}

/** Copies `from[start, end)` to `to` at `at`, and allocates nothing. */
export function copyBytes(
  from: Uint8Array,
  start: number,
  end: number,
  to: Uint8Array,
  at: number,
): void {
  Buffer.prototype.copy.call(from, to, at, start, end);
}

const ZEROS = new Uint8Array(1 << 16);

/** Whether all bytes are zero. As fast as a comparison of memory. */
export function isZero(bytes: Uint8Array): boolean {
  for (let at = 0; at < bytes.length; at += ZEROS.length) {
    const piece = bytes.subarray(at, at + ZEROS.length);
    if (
      Buffer.compare(
        piece,
        piece.length === ZEROS.length ? ZEROS : ZEROS.subarray(0, piece.length),
      ) !== 0
    )
      return false;
  }
  return true;
}

const encoder = new TextEncoder();
const decoder = new TextDecoder("utf-8", { ignoreBOM: true });

/** Encodes a text as UTF-8 bytes. */
export const encodeText = (text: string): Uint8Array => encoder.encode(text);

/** Decodes UTF-8 bytes into a text; invalid bytes are replaced, and a byte order mark is kept. */
export const decodeText = (bytes: Uint8Array): string => decoder.decode(bytes);

/** Decodes bytes into a text with one character per byte, so that different byte strings give different texts. */
export const decodeLatin1 = (bytes: Uint8Array): string =>
  // Asking a small array for its `buffer` would allocate one.
  Buffer.prototype.toString.call(bytes, "latin1");

/** A byte buffer that grows when needed, for encoding log commands, state files and messages. */
export class ByteWriter {
  bytes: Uint8Array;
  length = 0;
  #view: DataView;

  /** @param capacity Initial size of the buffer in bytes. */
  constructor(capacity = 256) {
    this.bytes = new Uint8Array(new ArrayBuffer(capacity));
    this.#view = viewOf(this.bytes);
  }

  /** Discards the bytes written to the buffer, and keeps its memory. */
  clear(): this {
    this.length = 0;
    return this;
  }

  /** Returns the bytes written to the buffer so far, without copying them. */
  written(): Uint8Array {
    return this.bytes.subarray(0, this.length);
  }

  /**
   * Reserves `count` bytes in the buffer, and returns the position of the first. Growing the buffer replaces `bytes` and
   * its `DataView`: call `reserve` before an expression that uses them, never among the arguments of one of their methods.
   */
  reserve(count: number): number {
    const at = this.length;
    if (at + count > this.bytes.length) {
      const grown = new Uint8Array(new ArrayBuffer(Math.max(this.bytes.length * 2, at + count)));
      grown.set(this.bytes.subarray(0, at));
      this.bytes = grown;
      this.#view = viewOf(grown);
    }
    this.length = at + count;
    return at;
  }

  u8(value: number): this {
    const at = this.reserve(1);
    this.#view.setUint8(at, value);
    return this;
  }

  u16(value: number): this {
    const at = this.reserve(2);
    this.#view.setUint16(at, value, true);
    return this;
  }

  u32(value: number): this {
    const at = this.reserve(4);
    this.#view.setUint32(at, value, true);
    return this;
  }

  u64(value: number): this {
    const at = this.reserve(8);
    putU64(this.#view, at, value);
    return this;
  }

  raw(piece: Uint8Array): this {
    const at = this.reserve(piece.length);
    this.bytes.set(piece, at);
    return this;
  }

  /** Overwrites a 32-bit field that was reserved earlier in the buffer. */
  patchU32(at: number, value: number): void {
    this.#view.setUint32(at, value, true);
  }
}

/** Smaller buffers may share their memory, and are not worth freeing. */
const FREED_BYTES_MIN = 32_768;

/** Frees the whole buffer of large bytes, which nothing else may use. Left to the garbage collector, hundreds of megabytes pile up. */
export function free(bytes: Uint8Array | Uint32Array): void {
  if (bytes.byteLength >= FREED_BYTES_MIN) (bytes.buffer as ArrayBuffer).transfer(0);
}
