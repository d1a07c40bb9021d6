// A benchmark client's connection for protocols other than HTTP. It sets up a session, then sends the same request again after
// each reply. It works like a connection of the HTTP load generator, so that no system has a faster client.

import type { Socket } from "bun";
import { connect, Outbox, type SocketUser } from "../../src/tools/load/mod.ts";

/** Counts the replies in the bytes that a benchmark client receives from a server. */
export interface ReplyReader {
  /** Number of the server's replies that reported an error. */
  readonly errors: number;
  /** Parses bytes received from the server. @returns the number of replies that end within `bytes`. */
  feed(bytes: Uint8Array): number;
}

/** How a benchmark connection talks to a server: session setup, the request to repeat, and the parser of replies. */
export interface Dialogue {
  readonly port: number;
  /** Performs the protocol's handshake on a new connection. Resolves when the server accepts requests. */
  greet(wire: Wire): Promise<void>;
  /** The bytes of the request to repeat, and the number of replies that the server sends for it. */
  readonly request: Uint8Array;
  readonly repliesPerRequest: number;
  readonly reader: ReplyReader;
}

/** A TCP connection. Callers wait for received bytes with `next` or `until`. */
export class Wire implements SocketUser {
  readonly #outbox = new Outbox();
  #arrived: Uint8Array = new Uint8Array(0);
  #wanted: { resolve: (bytes: Uint8Array) => void; reject: (error: Error) => void } | undefined;
  /** If set, this callback receives all further bytes from the socket, and `next` receives none. */
  listener: ((bytes: Uint8Array) => void) | undefined;

  static async open(port: number): Promise<Wire> {
    const wire = new Wire();
    await connect({ hostname: "127.0.0.1", port, tls: false }, wire);
    return wire;
  }

  send(bytes: Uint8Array): void {
    this.#outbox.write(bytes);
  }

  /** Waits for at least one byte from the server. @returns all bytes since the last call. Rejects if the server closes the connection. */
  next(): Promise<Uint8Array> {
    if (this.#arrived.length > 0) {
      const bytes = this.#arrived;
      this.#arrived = new Uint8Array(0);
      return Promise.resolve(bytes);
    }
    return new Promise((resolve, reject) => {
      this.#wanted = { resolve, reject };
    });
  }

  /** Reads from the socket until `isWhole` returns true. @returns all bytes received since the last call. */
  async until(isWhole: (bytes: Buffer) => boolean): Promise<Buffer> {
    let bytes = Buffer.alloc(0);
    while (!isWhole(bytes)) bytes = Buffer.concat([bytes, await this.next()]);
    return bytes;
  }

  close(): void {
    this.#outbox.close();
  }

  opened(socket: Socket<SocketUser>): void {
    socket.setNoDelay(true);
    this.#outbox.attach(socket);
  }

  received(bytes: Uint8Array): void {
    if (this.listener !== undefined) {
      this.listener(bytes);
      return;
    }
    this.#arrived = Buffer.concat([this.#arrived, bytes]);
    const wanted = this.#wanted;
    this.#wanted = undefined;
    if (wanted !== undefined) void this.next().then(wanted.resolve, wanted.reject);
  }

  drained(): void {
    this.#outbox.drain();
  }

  closed(reason: string): void {
    this.#outbox.attach(undefined);
    this.#wanted?.reject(new Error(reason));
  }
}

/** Callbacks through which a benchmark connection reports the server's replies. */
export interface Follower {
  /** Called when replies from the server have arrived, with their number. */
  replied(replies: number): void;
  /** Called when all replies to a request have arrived. @param sent Time of the request. @param now Time of the last reply. */
  answered(sent: number, now: number): void;
}

/** A benchmark connection that repeats the request of `dialogue` until the connection is closed. */
export class DialogueConnection {
  readonly #dialogue: Dialogue;
  readonly #follower: Follower;
  #wire: Wire | undefined;
  #sent = 0;
  #replies = 0;

  constructor(dialogue: Dialogue, follower: Follower) {
    this.#dialogue = dialogue;
    this.#follower = follower;
  }

  /** Number of error replies that this connection has received so far. */
  get errors(): number {
    return this.#dialogue.reader.errors;
  }

  /** Connects, sets up the session and sends the first request. */
  async open(): Promise<void> {
    const wire = await Wire.open(this.#dialogue.port);
    this.#wire = wire;
    await this.#dialogue.greet(wire);
    wire.listener = (bytes) => this.#received(bytes);
    this.#send(performance.now());
  }

  /** Closes the connection. If the server has closed it earlier, the benchmark result just counts fewer replies. */
  close(): void {
    this.#wire?.close();
    this.#wire = undefined;
  }

  #received(bytes: Uint8Array): void {
    const now = performance.now();
    const replies = this.#dialogue.reader.feed(bytes);
    this.#follower.replied(replies);
    this.#replies += replies;
    if (this.#replies < this.#dialogue.repliesPerRequest) return;
    this.#follower.answered(this.#sent, now);
    this.#send(now);
  }

  #send(now: number): void {
    this.#replies = 0;
    this.#sent = now;
    this.#wire?.send(this.#dialogue.request);
  }
}
