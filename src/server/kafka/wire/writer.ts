// Writes the numbers, texts and bytes of Kafka's protocol into a buffer that grows.

import { buffers } from "../buffers.ts";
import { POOLED_BYTES_MIN } from "../tuning.ts";

const TWO_32 = 2 ** 32;
/** A lent piece costs a system call. Once a message has so many copied bytes, that pays for smaller pieces too. */
const COPIED_BYTES_MAX = 1_048_576;
const LENT_BYTES_MIN = 4096;
/** Up to this many characters, a loop is faster than a native call. */
export const SHORT_TEXT_MAX = 48;

/** Size of a text in UTF-8. */
export function textBytes(text: string): number {
  let bits = text.length > SHORT_TEXT_MAX ? 128 : 0;
  for (let i = 0; i < text.length && bits < 128; i++) bits |= text.charCodeAt(i);
  return bits < 128 ? text.length : Buffer.byteLength(text);
}

/** A buffer for one or more messages. */
export class WireWriter {
  bytes: Buffer;
  length = 0;
  /** Bytes of the pieces that `lend` has left in their own buffers. `length` does not count them. */
  lentBytes = 0;
  #lent: { readonly at: number; readonly piece: Uint8Array }[] = [];

  constructor(bytes: Buffer = Buffer.allocUnsafe(1024)) {
    this.bytes = bytes;
  }

  /**
   * Like `raw`, for bytes that stay as they are until they are sent. A large piece is not copied, and only `pieces` has it. A buffer
   * of `buffers` is taken over.
   */
  lend(piece: Uint8Array): void {
    if (piece.length === 0) return;
    if (piece.length >= (this.length < COPIED_BYTES_MAX ? POOLED_BYTES_MIN : LENT_BYTES_MIN)) {
      this.#lent.push({ at: this.length, piece });
      this.lentBytes += piece.length;
    } else {
      this.raw(piece);
      buffers.giveBack(piece);
    }
  }

  /** Returns all that was written or lent, in order, and empties the writer. */
  pieces(): Uint8Array[] {
    const pieces: Uint8Array[] = [];
    let from = 0;
    for (const { at, piece } of this.#lent.splice(0)) {
      pieces.push(this.bytes.subarray(from, at), piece);
      from = at;
    }
    if (from < this.length) pieces.push(this.bytes.subarray(from, this.length));
    this.length = 0;
    this.lentBytes = 0;
    return pieces;
  }

  /** The bytes written so far, without a copy. */
  written(): Buffer {
    return this.bytes.subarray(0, this.length);
  }

  /** Makes sure that `count` more bytes fit. This may replace `bytes`. */
  makeRoom(count: number): void {
    if (this.length + count <= this.bytes.length) return;
    const grown = Buffer.allocUnsafe(Math.max(2 * this.bytes.length, this.length + count));
    grown.set(this.written());
    this.bytes = grown;
  }

  /** Adds `count` bytes for the caller to fill, and returns the position of the first. This may replace `bytes`. */
  reserve(count: number): number {
    this.makeRoom(count);
    this.length += count;
    return this.length - count;
  }

  int8(value: number): void {
    const at = this.reserve(1);
    this.bytes[at] = value;
  }

  int16(value: number): void {
    const at = this.reserve(2);
    this.bytes[at] = value >> 8;
    this.bytes[at + 1] = value;
  }

  int32(value: number): void {
    const at = this.reserve(4);
    putInt32(this.bytes, at, value);
  }

  int64(value: number): void {
    const at = this.reserve(8);
    putInt64(this.bytes, at, value);
  }

  varint(value: number): void {
    let rest = value;
    for (; rest >= 128; rest >>>= 7) this.int8(rest | 128);
    this.int8(rest);
  }

  raw(piece: Uint8Array): void {
    const at = this.reserve(piece.length);
    this.bytes.set(piece, at);
  }

  /** Writes a text whose UTF-8 has `count` bytes. */
  text(text: string, count: number): void {
    const at = this.reserve(count);
    const { bytes } = this;
    if (count !== text.length || count > SHORT_TEXT_MAX) bytes.write(text, at);
    else for (let i = 0; i < count; i++) bytes[at + i] = text.charCodeAt(i);
  }
}

/** Writes 32 bits at a position. */
export function putInt32(bytes: Uint8Array, at: number, value: number): void {
  bytes[at] = value >> 24;
  bytes[at + 1] = value >> 16;
  bytes[at + 2] = value >> 8;
  bytes[at + 3] = value;
}

/** Writes 64 bits at a position. 2^63, to which a reader rounds the highest number, becomes that number again. */
export function putInt64(bytes: Uint8Array, at: number, value: number): void {
  const isHighest = value >= 2 ** 63;
  putInt32(bytes, at, isHighest ? 2 ** 31 - 1 : Math.floor(value / TWO_32));
  putInt32(bytes, at + 4, isHighest ? -1 : value | 0);
}
