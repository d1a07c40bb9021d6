// The send queue of one peer connection: two queues of frames (urgent and bulk), and the frames that are being written to
// the socket. A message is copied once, when it is queued, with space for its frame headers. Sequence number, checksum and
// HMAC tag are added when a frame is sent, since an urgent frame may still overtake it.

import { assert } from "../../base/lib/assert.ts";
import { viewOf } from "../../base/lib/codecs/bytes.ts";
import { crc32 } from "../../base/lib/codecs/checksum.ts";
import {
  FLAG_FIRST,
  FLAG_LAST,
  FLAG_URGENT,
  FRAME_HEADER_BYTES,
  type FrameKey,
  KIND_ALIVE,
  KIND_PIECE,
  MESSAGE_BYTES_MAX,
  PIECE_BYTES_MAX,
  type Priority,
  piecesOf,
  SEQUENCE_MAX,
  TAG_BYTES,
} from "./frame.ts";

/** Limit of unsent bytes per peer connection and priority. An `urgent` message must fit within it. A `bulk` message may exceed it once. */
export const UNSENT_BYTES_MAX = 1_048_576;
/** Bytes per socket write: one fragment of a large message, or many small messages together. */
const RUN_BYTES = PIECE_BYTES_MAX;
/** Size of the send buffers that small messages to a peer share. */
const CHUNK_BYTES = 65_536;
/** A send buffer up to this size is kept for reuse by the next message to the peer. */
const SPARE_BYTES_MAX = 2 * UNSENT_BYTES_MAX;

/** A send buffer with consecutive frames for a peer. */
interface Chunk {
  readonly bytes: Uint8Array;
  readonly view: DataView;
  /** Position in the send buffer of the first frame that has no sequence number yet. */
  start: number;
  end: number;
}

/** The queue of unsent frames of one priority on a peer connection. */
class FrameQueue {
  /** Queued bytes that are not written to the socket yet, including frame headers and HMAC tags. */
  unsent = 0;
  readonly chunks: Chunk[] = [];
  readonly #flag: number;
  readonly #tagBytes: number;
  #spare: Chunk | undefined;
  #message = 0;

  constructor(priority: Priority, tagBytes: number) {
    this.#flag = priority === "urgent" ? FLAG_URGENT : 0;
    this.#tagBytes = tagBytes;
  }

  wireBytes(total: number): number {
    return total + piecesOf(total) * (FRAME_HEADER_BYTES + this.#tagBytes);
  }

  /** Splits a message into frames and queues them. */
  push(parts: readonly Uint8Array[], total: number): void {
    const wire = this.wireBytes(total);
    const chunk = this.#chunkFor(wire);
    const pieces = piecesOf(total);
    let part = 0;
    let partAt = 0;
    for (let piece = 0; piece < pieces; piece++) {
      const length = Math.min(PIECE_BYTES_MAX, total - piece * PIECE_BYTES_MAX);
      const first = piece === 0 ? FLAG_FIRST : 0;
      const last = piece === pieces - 1 ? FLAG_LAST : 0;
      putHeader(chunk.view, chunk.end, {
        length,
        kind: KIND_PIECE,
        flags: first | last | this.#flag,
        message: this.#message,
        total,
      });
      let at = chunk.end + FRAME_HEADER_BYTES;
      const end = at + length;
      while (at < end) {
        const source = parts[part] ?? assertMissing();
        const count = Math.min(source.length - partAt, end - at);
        chunk.bytes.set(
          count === source.length ? source : source.subarray(partAt, partAt + count),
          at,
        );
        at += count;
        partAt += count;
        if (partAt === source.length) {
          part += 1;
          partAt = 0;
        }
      }
      chunk.end = end + this.#tagBytes;
    }
    this.#message = (this.#message + 1) >>> 0;
    this.unsent += wire;
  }

  /** Queues a keep-alive: a frame without a payload. */
  pushAlive(): void {
    const chunk = this.#chunkFor(FRAME_HEADER_BYTES + this.#tagBytes);
    putHeader(chunk.view, chunk.end, {
      length: 0,
      kind: KIND_ALIVE,
      flags: 0,
      message: 0,
      total: 0,
    });
    chunk.end += FRAME_HEADER_BYTES + this.#tagBytes;
    this.unsent += FRAME_HEADER_BYTES + this.#tagBytes;
  }

  /** Releases a send buffer once all its frames are written to the socket. */
  release(chunk: Chunk): void {
    if (chunk.start < chunk.end || this.chunks[0] !== chunk) return;
    chunk.start = 0;
    chunk.end = 0;
    // If the send queue's only buffer is a small one, keep it for the next messages.
    if (chunk.bytes.length === CHUNK_BYTES && this.chunks.length === 1) return;
    this.chunks.shift();
    if (chunk.bytes.length <= SPARE_BYTES_MAX) this.#spare = chunk;
  }

  #chunkFor(wire: number): Chunk {
    const last = this.chunks.at(-1);
    if (last !== undefined && last.bytes.length - last.end >= wire) return last;
    let chunk = this.#spare;
    if (chunk !== undefined && chunk.bytes.length >= wire) {
      this.#spare = undefined;
    } else {
      const bytes = new Uint8Array(Math.max(CHUNK_BYTES, wire));
      chunk = { bytes, view: viewOf(bytes), start: 0, end: 0 };
    }
    this.chunks.push(chunk);
    return chunk;
  }
}

/** The socket operations that the send queue of a peer connection needs. */
export interface WritableSocket {
  /** Passes `bytes[at, at + length)` to the kernel. Returns how many bytes it has accepted. */
  write(bytes: Uint8Array, at: number, length: number): number;
}

/** The send queue of one peer connection, with all its unsent data. */
export class Outbox {
  /** Bytes written to the socket, including frame headers and HMAC tags. */
  bytesSent = 0;
  readonly #key: FrameKey | undefined;
  readonly #tagBytes: number;
  readonly #urgent: FrameQueue;
  readonly #bulk: FrameQueue;
  #sequence = 0;
  /** The frames that are being written to the socket. They must be finished before any other frame. */
  #run: { queue: FrameQueue; chunk: Chunk; at: number; end: number } | undefined;

  /** @param key Computes the HMAC tags of frames; undefined where TLS protects the connection. */
  constructor(key: FrameKey | undefined) {
    this.#key = key;
    this.#tagBytes = key === undefined ? 0 : TAG_BYTES;
    this.#urgent = new FrameQueue("urgent", this.#tagBytes);
    this.#bulk = new FrameQueue("bulk", this.#tagBytes);
  }

  /** Bytes that are queued for the peer and not written to the socket yet. */
  get unsentBytes(): number {
    return this.#urgent.unsent + this.#bulk.unsent;
  }

  /** Whether the peer connection has used up all frame sequence numbers, so that a new connection is needed. */
  get isExhausted(): boolean {
    return this.#sequence >= SEQUENCE_MAX;
  }

  /** Queues one message for the peer. Returns false if too many bytes are still unsent. */
  push(priority: Priority, parts: readonly Uint8Array[]): boolean {
    let total = 0;
    for (const part of parts) total += part.length;
    assert(
      total <= MESSAGE_BYTES_MAX,
      "Cannot send %s bytes: the limit is %s",
      total,
      MESSAGE_BYTES_MAX,
    );
    const queue = priority === "urgent" ? this.#urgent : this.#bulk;
    const ahead = queue.unsent + (priority === "urgent" ? queue.wireBytes(total) : 0);
    if (ahead > UNSENT_BYTES_MAX) return false;
    queue.push(parts, total);
    return true;
  }

  /** Queues a keep-alive for the peer, unless urgent frames are waiting anyway. */
  pushAlive(): void {
    if (this.#urgent.unsent === 0) this.#urgent.pushAlive();
  }

  /** Writes queued frames to the socket. Returns false if some are left; the socket then reports when it is writable again. */
  flush(socket: WritableSocket): boolean {
    for (;;) {
      const run = this.#run ?? this.#nextRun();
      if (run === undefined) return true;
      this.#run = run;
      const taken = socket.write(run.chunk.bytes, run.at, run.end - run.at);
      if (taken <= 0) return false;
      run.at += taken;
      run.queue.unsent -= taken;
      this.bytesSent += taken;
      if (run.at < run.end) return false;
      this.#run = undefined;
      run.queue.release(run.chunk);
    }
  }

  /** Finalises the frames to send next: urgent before bulk, as many as are contiguous, up to about `RUN_BYTES`. */
  #nextRun(): { queue: FrameQueue; chunk: Chunk; at: number; end: number } | undefined {
    const queue = this.#urgent.unsent > 0 ? this.#urgent : this.#bulk;
    if (queue.unsent === 0 || this.isExhausted) return undefined;
    let chunk = queue.chunks[0];
    if (chunk !== undefined && chunk.start === chunk.end) {
      // Drop an empty send buffer that was kept for reuse but was too small for the next message.
      queue.chunks.shift();
      chunk = queue.chunks[0];
    }
    assert(chunk !== undefined && chunk.start < chunk.end, "Unsent frames must be in a chunk");
    const at = chunk.start;
    while (chunk.start < chunk.end && !this.isExhausted) {
      const end = chunk.start + FRAME_HEADER_BYTES + chunk.view.getUint32(chunk.start, true);
      if (chunk.start > at && end + this.#tagBytes - at > RUN_BYTES) break;
      this.#seal(chunk, chunk.start, end);
      chunk.start = end + this.#tagBytes;
    }
    return { queue, chunk, at, end: chunk.start };
  }

  /** Adds sequence number, checksum and HMAC tag to a frame, just before it is sent. */
  #seal(chunk: Chunk, at: number, end: number): void {
    chunk.view.setUint32(at + 8, this.#sequence, true);
    chunk.view.setUint32(at + 4, crc32(chunk.bytes.subarray(at + 8, end)), true);
    this.#sequence += 1;
    if (this.#key !== undefined)
      chunk.bytes.set(this.#key.tagOf(chunk.bytes.subarray(at, end)), end);
  }
}

function putHeader(
  view: DataView,
  at: number,
  header: {
    readonly length: number;
    readonly kind: number;
    readonly flags: number;
    readonly message: number;
    readonly total: number;
  },
): void {
  view.setUint32(at, header.length, true);
  view.setUint8(at + 12, header.kind);
  view.setUint8(at + 13, header.flags);
  view.setUint16(at + 14, 0, true);
  view.setUint32(at + 16, header.message, true);
  view.setUint32(at + 20, header.total, true);
}

function assertMissing(): never {
  assert(false, "The parts of a message must hold as many bytes as were counted");
}
