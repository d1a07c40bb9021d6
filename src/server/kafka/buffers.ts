// Reuses the large buffers of Produce requests and Fetch replies. New memory costs a page fault for every 4 KiB, which takes
// longer than all the work on the bytes.

import { limits } from "../../base/config/mod.ts";
import { free } from "../../base/lib/codecs/bytes.ts";
import { POOLED_BYTES_MIN } from "./tuning.ts";

/** Idle buffers. One that is never given back is simply garbage. */
export class Buffers {
  /** Bytes of the buffers that are idle or held. */
  bytes = 0;
  readonly #idle: Buffer[] = [];
  #isUsed = false;
  readonly #taken = new WeakMap<ArrayBufferLike, { readonly buffer: Buffer; users: number }>();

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
    this.#taken.set(buffer.buffer, { buffer, users: 1 });
    return buffer;
  }

  /** Whether these bytes lie in a buffer that was taken here, and so stay as they are until it is given back. */
  has(bytes: Uint8Array): boolean {
    return this.#taken.has(bytes.buffer);
  }

  /** Adds a user of the buffer in which some bytes lie. It serves others only when each user has given it back. */
  share(bytes: Uint8Array): void {
    const taken = this.#taken.get(bytes.buffer);
    if (taken !== undefined) taken.users += 1;
  }

  /** Like `share`, for a user that is no request and no reply. Returns the size of the buffer, which counts until `release`. */
  hold(bytes: Uint8Array): number {
    this.share(bytes);
    this.bytes += bytes.buffer.byteLength;
    this.#keep(limits.KAFKA_BUFFER_BYTES);
    return bytes.buffer.byteLength;
  }

  /** Undoes `hold`, and returns the same size. */
  release(bytes: Uint8Array): number {
    const { byteLength } = bytes.buffer;
    this.bytes -= byteLength;
    this.giveBack(bytes);
    return byteLength;
  }

  /** Gives back the buffer in which some bytes lie, if it was taken here. The caller may not use it afterwards. */
  giveBack(bytes: Uint8Array): void {
    const taken = this.#taken.get(bytes.buffer);
    if (taken === undefined || --taken.users > 0) return;
    const { buffer } = taken;
    this.#taken.delete(bytes.buffer);
    this.#idle.push(buffer);
    this.bytes += buffer.length;
    this.#keep(limits.KAFKA_BUFFER_BYTES);
  }

  #keep(bytesMax: number): void {
    while (this.bytes > bytesMax && this.#idle.length > 0) {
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
