// The replies of one connection on their way to the socket. Lent bytes are sent from their own buffers.

import { buffers } from "./buffers.ts";
import type { WireWriter } from "./wire/writer.ts";

/** The pieces of replies that a socket has not taken yet. */
export class Output {
  #pieces: Uint8Array[];
  /** The writer's buffer, until the pieces that lie in it are sent or copied. */
  #borrowed: ArrayBufferLike | undefined;
  /** The memory that the pieces keep. */
  bytes = 0;

  /** Takes what a writer has. `send` must follow before the writer is used again. */
  constructor(writer: WireWriter) {
    this.#pieces = writer.pieces();
    this.#borrowed = writer.bytes.buffer;
  }

  get isSent(): boolean {
    return this.#pieces.length === 0;
  }

  /** Writes as much as the socket takes. Returns whether that was anything. */
  send(socket: { write(bytes: Uint8Array): number }): boolean {
    const pieces = this.#pieces;
    let [whole, hasMoved] = [0, false];
    for (const piece of pieces) {
      const sent = Math.max(0, socket.write(piece));
      hasMoved ||= sent > 0;
      if (sent < piece.length) {
        pieces[whole] = piece.subarray(sent);
        break;
      }
      buffers.giveBack(piece);
      whole += 1;
    }
    pieces.splice(0, whole);
    if (this.#borrowed === undefined || this.isSent) return hasMoved;
    this.#pieces = pieces.map((piece) =>
      piece.buffer === this.#borrowed ? new Uint8Array(piece) : piece,
    );
    this.#borrowed = undefined;
    for (const piece of this.#pieces) this.bytes += piece.buffer.byteLength;
    return hasMoved;
  }
}
