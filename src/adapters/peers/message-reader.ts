// Assembles complete messages from the bytes of a peer connection. Each byte of a message is copied once, into the
// message's own memory. A frame is accepted only when its sequence number, checksum and HMAC tag are right. The first
// wrong frame ends the connection.

import { assert } from "../../base/lib/assert.ts";
import { viewOf } from "../../base/lib/codecs/bytes.ts";
import { crc32 } from "../../base/lib/codecs/checksum.ts";
import {
  FLAG_FIRST,
  FLAG_LAST,
  FLAG_URGENT,
  FRAME_HEADER_BYTES,
  type FrameFault,
  type FrameKey,
  KIND_ALIVE,
  KIND_PIECE,
  MESSAGE_BYTES_MAX,
  PIECE_BYTES_MAX,
  SEQUENCE_MAX,
  TAG_BYTES,
} from "./frame.ts";

const NOTHING = new Uint8Array(0);

/** A peer's message that is being assembled from its frames. There is one per priority. */
interface Assembly {
  /** Buffer of the message that is arriving; undefined between messages. */
  bytes: Uint8Array | undefined;
  filled: number;
  nextMessage: number;
}

/** Decodes the frames received on one peer connection into messages. */
export class MessageReader {
  /** Number of complete messages received on this peer connection so far. */
  messages = 0;
  readonly #key: FrameKey | undefined;
  readonly #header = new Uint8Array(FRAME_HEADER_BYTES);
  readonly #view = viewOf(this.#header);
  /** The part of the frame header that the frame's checksum covers. */
  readonly #covered = this.#header.subarray(8);
  readonly #tag: Uint8Array;
  readonly #urgent: Assembly = { bytes: undefined, filled: 0, nextMessage: 0 };
  readonly #bulk: Assembly = { bytes: undefined, filled: 0, nextMessage: 0 };
  #sequence = 0;
  /** How many bytes have arrived of each part of the current frame: header, payload and HMAC tag. */
  #headerFilled = 0;
  #payloadFilled = 0;
  #tagFilled = 0;
  #length = 0;
  /** Where the current frame's payload is copied to: a part of the memory of its message. */
  #payload: Uint8Array = NOTHING;

  /** @param key Checks the HMAC tags of frames; undefined where TLS protects the connection. */
  constructor(key: FrameKey | undefined) {
    this.#key = key;
    this.#tag = new Uint8Array(key === undefined ? 0 : TAG_BYTES);
  }

  /**
   * Parses the next bytes of the peer connection, and appends the messages that they complete to `complete`. The caller
   * may keep these messages. Must not be called again after it has returned a fault.
   */
  receive(chunk: Uint8Array, complete: Uint8Array[]): FrameFault | undefined {
    let at = 0;
    for (;;) {
      if (this.#headerFilled < FRAME_HEADER_BYTES) {
        const taken = fill(this.#header, this.#headerFilled, chunk, at);
        this.#headerFilled += taken;
        at += taken;
        if (this.#headerFilled < FRAME_HEADER_BYTES) return undefined;
        const fault = this.#begin();
        if (fault !== undefined) return fault;
      }
      if (this.#payloadFilled < this.#length) {
        const taken = fill(this.#payload, this.#payloadFilled, chunk, at);
        this.#payloadFilled += taken;
        at += taken;
        if (this.#payloadFilled < this.#length) return undefined;
      }
      if (this.#tagFilled < this.#tag.length) {
        const taken = fill(this.#tag, this.#tagFilled, chunk, at);
        this.#tagFilled += taken;
        at += taken;
        if (this.#tagFilled < this.#tag.length) return undefined;
      }
      const fault = this.#finish(complete);
      if (fault !== undefined) return fault;
    }
  }

  /** Validates a complete frame header against the expected sequence, and selects the buffer for the frame's payload. */
  #begin(): FrameFault | undefined {
    const length = this.#view.getUint32(0, true);
    if (length > PIECE_BYTES_MAX) return "bad_length";
    if (this.#view.getUint32(8, true) !== this.#sequence || this.#sequence >= SEQUENCE_MAX)
      return "bad_sequence";
    if (this.#view.getUint16(14, true) !== 0) return "bad_kind";
    this.#length = length;
    this.#payloadFilled = 0;
    this.#tagFilled = 0;
    this.#payload = NOTHING;
    const kind = this.#view.getUint8(12);
    if (kind === KIND_ALIVE) return length === 0 ? undefined : "bad_length";
    return kind === KIND_PIECE ? this.#beginPiece(length) : "bad_kind";
  }

  #beginPiece(length: number): FrameFault | undefined {
    const flags = this.#view.getUint8(13);
    const total = this.#view.getUint32(20, true);
    const assembly = this.#assemblyOf(flags);
    const isFirst = (flags & FLAG_FIRST) !== 0;
    const isLast = (flags & FLAG_LAST) !== 0;
    if (total > MESSAGE_BYTES_MAX) return "bad_length";
    if (flags > (FLAG_FIRST | FLAG_LAST | FLAG_URGENT)) return "bad_piece";
    if (isFirst !== (assembly.bytes === undefined)) return "bad_piece";
    if (this.#view.getUint32(16, true) !== assembly.nextMessage) return "bad_piece";
    if (assembly.bytes !== undefined && assembly.bytes.length !== total) return "bad_piece";
    const end = (isFirst ? 0 : assembly.filled) + length;
    // Only an empty message may have an empty frame: a peer could otherwise send empty frames for ever.
    if (length === 0 && total > 0) return "bad_piece";
    if (end > total || isLast !== (end === total)) return "bad_piece";
    if (assembly.bytes === undefined) {
      // Memory is allocated for the message before its length is verified. That is acceptable: only a peer that has
      // completed the handshake can send a wrong length, and the limit is 64 MiB.
      assembly.bytes = new Uint8Array(total);
      assembly.filled = 0;
    }
    this.#payload = assembly.bytes.subarray(assembly.filled, end);
    return undefined;
  }

  /** Verifies a frame that has arrived completely, and delivers its message if that is now complete, too. */
  #finish(complete: Uint8Array[]): FrameFault | undefined {
    const crc = crc32(this.#payload, crc32(this.#covered));
    if (crc !== this.#view.getUint32(4, true)) return "bad_checksum";
    if (this.#key?.isTag(this.#tag, this.#header, this.#payload) === false) return "bad_tag";
    this.#sequence += 1;
    this.#headerFilled = 0;
    if (this.#view.getUint8(12) === KIND_ALIVE) return undefined;
    const flags = this.#view.getUint8(13);
    const assembly = this.#assemblyOf(flags);
    assembly.filled += this.#length;
    if ((flags & FLAG_LAST) === 0) return undefined;
    const { bytes } = assembly;
    assert(
      bytes !== undefined && bytes.length === assembly.filled,
      "A message must be complete at its last frame",
    );
    assembly.bytes = undefined;
    assembly.nextMessage = (assembly.nextMessage + 1) >>> 0;
    this.messages += 1;
    complete.push(bytes);
    return undefined;
  }

  #assemblyOf(flags: number): Assembly {
    return (flags & FLAG_URGENT) === 0 ? this.#bulk : this.#urgent;
  }
}

/** Copies bytes of `source` from `at` on into the unfilled rest of `target`. Returns the number of bytes copied. */
function fill(target: Uint8Array, filled: number, source: Uint8Array, at: number): number {
  const count = Math.min(target.length - filled, source.length - at);
  if (count > 0) target.set(source.subarray(at, at + count), filled);
  return count;
}
