// Cuts the bytes of a connection into frames: a length of 32 bits, then a request.

import { free } from "../../base/lib/codecs/bytes.ts";
import { buffers } from "./buffers.ts";
import { int32At, type WireReader } from "./wire/reader.ts";

const NO_BYTES = Buffer.alloc(0);
const LENGTH_BYTES = 4;

/** The bytes that a client has sent and the node has not yet used. */
export class Input {
  #bytes: Buffer = NO_BYTES;
  #at = 0;
  /** A frame that arrives in pieces, once memory is reserved for it. */
  #large: Buffer | undefined;
  #filled = 0;
  /** The large frame that was taken last. */
  #taken: Buffer | undefined;

  /** Bytes that are held besides a frame with reserved memory. */
  get parkedBytes(): number {
    return this.#bytes.length - this.#at;
  }

  /** The length of the next frame; undefined until it has arrived. */
  get nextSize(): number | undefined {
    if (this.#large !== undefined) return this.#large.length;
    return this.parkedBytes < LENGTH_BYTES ? undefined : int32At(this.#bytes, this.#at);
  }

  /** The first 16 bits of the next frame, which tell the kind of request; undefined until they have arrived. */
  get nextKey(): number | undefined {
    if (this.#large !== undefined) return this.#large.readInt16BE(0);
    const at = this.#at + LENGTH_BYTES;
    return at + 2 > this.#bytes.length ? undefined : this.#bytes.readInt16BE(at);
  }

  /** Whether all of the next frame has arrived. */
  get isWhole(): boolean {
    if (this.#large !== undefined) return this.#filled === this.#large.length;
    return this.parkedBytes >= LENGTH_BYTES + (this.nextSize ?? 0);
  }

  /** Adds bytes, and takes them over. */
  push(piece: Buffer): void {
    const copied = this.#large === undefined ? 0 : piece.copy(this.#large, this.#filled);
    this.#filled += copied;
    const rest = copied === 0 ? piece : piece.subarray(copied);
    if (copied === piece.buffer.byteLength) free(piece);
    if (rest.length === 0) return;
    this.#bytes =
      this.parkedBytes === 0 ? rest : Buffer.concat([this.#bytes.subarray(this.#at), rest]);
    this.#at = 0;
  }

  /** Gives the next frame, of which `nextKey` has arrived, a buffer of its own unless it is whole. @param isReused See `reuse`. */
  collect(isReused: boolean): void {
    if (this.isWhole) return;
    const size = this.nextSize ?? 0;
    this.#large = isReused ? buffers.take(size).subarray(0, size) : Buffer.allocUnsafe(size);
    this.#filled = this.#bytes.copy(this.#large, 0, this.#at + LENGTH_BYTES);
    this.#at = this.#bytes.length;
  }

  /** Removes the next frame, which must be whole, and points `reader` at it. Returns its size. */
  take(reader: WireReader): number {
    const large = this.#large;
    const size = this.nextSize ?? 0;
    this.#large = undefined;
    this.#taken = large !== undefined && buffers.has(large) ? large : undefined;
    if (large !== undefined) reader.reset(large);
    else {
      this.#at += LENGTH_BYTES + size;
      reader.reset(this.#bytes, this.#at - size, this.#at);
    }
    return size;
  }

  /** Nothing refers to the last frame any more, so its buffer may serve another. */
  reuse(): void {
    if (this.#taken !== undefined) buffers.giveBack(this.#taken);
    this.#taken = undefined;
  }

  /** Lets go of used bytes, which a small rest would keep in memory. */
  trim(): void {
    if (this.parkedBytes > 0 && 2 * this.parkedBytes >= this.#bytes.buffer.byteLength) return;
    this.#bytes = this.parkedBytes === 0 ? NO_BYTES : Buffer.from(this.#bytes.subarray(this.#at));
    this.#at = 0;
  }

  /** Drops everything. */
  clear(): void {
    this.#bytes = NO_BYTES;
    this.#at = 0;
    this.#large = undefined;
  }
}
