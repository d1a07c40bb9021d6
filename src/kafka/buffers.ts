// Reuses the large buffers of Produce requests and Fetch replies. New memory costs a page fault for every 4 KiB, which takes
// longer than all the work on the bytes.

import { limits } from "../config/mod.ts";
import { free } from "../lib/bytes.ts";
import { POOLED_BYTES_MIN } from "./tuning.ts";

/** Idle buffers. One that is never given back is simply garbage. */
class Buffers {
  /** Bytes of the idle buffers. */
  bytes = 0;
  readonly #idle: Buffer[] = [];
  #isUsed = false;
  readonly #taken = new WeakMap<ArrayBufferLike, Buffer>();

  /** A buffer of at least `length` bytes, and at most a quarter more. It may hold the bytes of any earlier user. */
  take(length: number): Buffer {
    if (length < POOLED_BYTES_MIN || 2 * length > limits.KAFKA_BUFFER_BYTES)
      return Buffer.allocUnsafe(length);
    this.#isUsed = true;
    // With four sizes between two powers of two, requests of about the same size share their buffers.
    const step = 2 ** (29 - Math.clz32(length - 1));
    const size = Math.ceil(length / step) * step;
    const at = this.#idle.findLastIndex((idle) => idle.length === size);
    const buffer =
      (at < 0 ? undefined : this.#idle.splice(at, 1)[0]) ?? Buffer.allocUnsafeSlow(size);
    if (at >= 0) this.bytes -= size;
    this.#taken.set(buffer.buffer, buffer);
    return buffer;
  }

  /** Whether these bytes lie in a buffer that was taken here, and so stay as they are until it is given back. */
  has(bytes: Uint8Array): boolean {
    return this.#taken.has(bytes.buffer);
  }

  /** Gives back the buffer in which some bytes lie, if it was taken here. Nothing may use it afterwards. */
  giveBack(bytes: Uint8Array): void {
    const buffer = this.#taken.get(bytes.buffer);
    if (buffer === undefined) return;
    this.#taken.delete(bytes.buffer);
    this.#idle.push(buffer);
    this.bytes += buffer.length;
    this.#keep(limits.KAFKA_BUFFER_BYTES);
  }

  #keep(bytesMax: number): void {
    while (this.bytes > bytesMax) {
      const oldest = this.#idle.shift() as Buffer;
      this.bytes -= oldest.length;
      free(oldest);
    }
  }

  /** Drops the idle buffers, unless one was needed since the last call. */
  shrink(): void {
    if (!this.#isUsed) this.#keep(0);
    this.#isUsed = false;
  }
}

/** The buffers of all Kafka connections of the process. */
export const buffers = new Buffers();
