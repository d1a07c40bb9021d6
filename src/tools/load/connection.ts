// The common parts of the load generator's HTTP/1.1 and HTTP/2 connections: the shared state of a load test, and the socket.

import type { Socket } from "bun";
import type { Pacer } from "./pacer.ts";
import type { Tally } from "./tally.ts";
import type { Work } from "./work.ts";

/** The server address and the state that all connections of one load test share. */
export interface Run {
  readonly hostname: string;
  readonly port: number;
  /** Whether to connect with TLS. `ca`: CA certificates to trust instead of those of the system. */
  readonly tls: boolean | { readonly ca: string };
  readonly work: Work;
  readonly tally: Tally;
  readonly pacer: Pacer;
  /** Whether the load test is still running. Connections that close after its end do not count as errors. */
  isOpen: boolean;
}

/** The callbacks through which a socket reports its events to the protocol implementation that uses it. */
export interface SocketUser {
  opened(socket: Socket<SocketUser>): void;
  received(bytes: Uint8Array): void;
  drained(): void;
  /** Called when the client or the server has closed the socket. */
  closed(reason: string): void;
}

// The socket callbacks, shared by all sockets. `socket.data` is the connection that handles the event.
const HANDLERS = {
  open: (socket: Socket<SocketUser>): void => socket.data.opened(socket),
  data: (socket: Socket<SocketUser>, bytes: Uint8Array): void => socket.data.received(bytes),
  drain: (socket: Socket<SocketUser>): void => socket.data.drained(),
  close: (socket: Socket<SocketUser>): void =>
    socket.data.closed("The server closed the connection"),
  error: (socket: Socket<SocketUser>, error: Error): void => {
    socket.data.closed(error.message);
    socket.terminate();
  },
  // Ignore connection errors here: `Bun.connect` rejects with the same error. Without this callback, Bun would report the error twice.
  connectError: (): void => undefined,
};

/** Opens a socket to a server and reports its events to `user`. Rejects when the server does not accept the connection. */
export async function connect(
  target: Pick<Run, "hostname" | "port" | "tls">,
  user: SocketUser,
): Promise<void> {
  const { hostname, port, tls } = target;
  await Bun.connect<SocketUser>({ hostname, port, tls, socket: HANDLERS, data: user });
}

/** A send buffer for a socket: it holds the remaining bytes when the kernel accepts only part of a write. */
export class Outbox {
  #socket: Socket<SocketUser> | undefined;
  #left: Uint8Array | undefined;

  /** Switches the send buffer to a new socket. While there is no socket, written data is discarded. */
  attach(socket: Socket<SocketUser> | undefined): void {
    this.#socket = socket;
    this.#left = undefined;
  }

  /** True while the kernel has not yet accepted all data that was written to the socket. */
  get isBlocked(): boolean {
    return this.#left !== undefined;
  }

  /** Writes `bytes` to the socket as far as the kernel accepts them. Must not be called while `isBlocked`. The bytes are not copied. */
  write(bytes: Uint8Array): void {
    // In Bun 1.4, `socket.write` rejects an offset that comes without a length, so pass both.
    const taken = this.#socket?.write(bytes, 0, bytes.length) ?? bytes.length;
    // A negative result of `socket.write` means that the socket is closed. `closed` is then called and counts the request in flight as
    // failed.
    if (taken >= 0 && taken < bytes.length) this.#left = bytes.subarray(taken);
  }

  /** Writes the buffered bytes once the socket is writable again. @returns true when everything is written. */
  drain(): boolean {
    const left = this.#left;
    this.#left = undefined;
    if (left !== undefined) this.write(left);
    return this.#left === undefined;
  }

  close(): void {
    this.#socket?.end();
    this.#socket = undefined;
  }
}
