// Combines the HTTP/2 frames of one event loop pass into one write. So one system call can send many requests, which is the
// main advantage of HTTP/2 for the load generator.

import type { Socket } from "bun";
import { Outbox, type SocketUser } from "../../src/tools/load/connection.ts";

const BUFFER_BYTES = 65_536;

/** Buffers the outgoing frames of one HTTP/2 connection. */
export class Http2Outgoing {
  readonly #outbox = new Outbox();
  #buffer = new Uint8Array(BUFFER_BYTES);
  #length = 0;
  #isFlushDue = false;
  #isAttached = false;

  /** Sends further HTTP/2 frames to a new socket. `undefined` stops sending. */
  attach(socket: Socket<SocketUser> | undefined): void {
    this.#outbox.attach(socket);
    this.#isAttached = socket !== undefined;
    this.#length = 0;
  }

  /** Adds bytes to the next socket write. @returns the send buffer, and the position of the added bytes in it. */
  add(bytes: Uint8Array): { readonly buffer: Uint8Array; readonly start: number } {
    if (this.#length + bytes.length > this.#buffer.length) this.#grow(bytes.length);
    const start = this.#length;
    this.#buffer.set(bytes, start);
    this.#length += bytes.length;
    this.#flushLater();
    return { buffer: this.#buffer, start };
  }

  /** Writes the buffered HTTP/2 frames to the socket, unless the kernel has not yet accepted an earlier write. */
  flush(): void {
    if (this.#length === 0 || this.#outbox.isBlocked || !this.#isAttached) return;
    const length = this.#length;
    this.#length = 0;
    this.#outbox.write(this.#buffer.subarray(0, length));
    // After a partial socket write, the send buffer still holds the unsent bytes, so collect new frames in a new buffer.
    if (this.#outbox.isBlocked) this.#buffer = new Uint8Array(BUFFER_BYTES);
  }

  /** Writes the buffered frames once the socket is writable again. */
  drain(): void {
    if (this.#outbox.drain()) this.flush();
  }

  close(): void {
    this.flush();
    this.#outbox.close();
    this.#isAttached = false;
  }

  /** Schedules the socket write as a microtask, so that all frames that the current callback or timer adds are written together. */
  #flushLater(): void {
    if (this.#isFlushDue) return;
    this.#isFlushDue = true;
    queueMicrotask(() => {
      this.#isFlushDue = false;
      this.flush();
    });
  }

  #grow(bytes: number): void {
    const larger = new Uint8Array(Math.max(this.#buffer.length * 2, this.#length + bytes));
    larger.set(this.#buffer.subarray(0, this.#length));
    this.#buffer = larger;
  }
}
