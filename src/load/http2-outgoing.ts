// Combines the frames of one turn of the event loop into one write. So one system call can send many requests, which is the
// main advantage of HTTP/2 here.

import type { Socket } from "bun";
import { Outbox, type SocketUser } from "./connection.ts";

const BUFFER_BYTES = 65_536;

/** The outgoing frames of one connection. */
export class Http2Outgoing {
  readonly #outbox = new Outbox();
  #buffer = new Uint8Array(BUFFER_BYTES);
  #length = 0;
  #isFlushDue = false;
  #isAttached = false;

  /** Sends further frames to a new socket; `undefined` stops sending. */
  attach(socket: Socket<SocketUser> | undefined): void {
    this.#outbox.attach(socket);
    this.#isAttached = socket !== undefined;
    this.#length = 0;
  }

  /** Adds bytes to the next write. @returns the buffer, and the position of the added bytes in it. */
  add(bytes: Uint8Array): { readonly buffer: Uint8Array; readonly start: number } {
    if (this.#length + bytes.length > this.#buffer.length) this.#grow(bytes.length);
    const start = this.#length;
    this.#buffer.set(bytes, start);
    this.#length += bytes.length;
    this.#flushLater();
    return { buffer: this.#buffer, start };
  }

  /** Writes the added bytes, unless the kernel has not accepted earlier ones yet. */
  flush(): void {
    if (this.#length === 0 || this.#outbox.isBlocked || !this.#isAttached) return;
    const length = this.#length;
    this.#length = 0;
    this.#outbox.write(this.#buffer.subarray(0, length));
    // After a partial write, this buffer still holds the remaining bytes, so continue with another one.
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

  /** The microtask runs after the current callback or timer, so everything that it adds is written together. */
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
