// The frame in which every piece of a message is sent to a peer, once the handshake is complete.
//
//      0  length     bytes of payload, up to 256 KiB
//      4  crc        CRC-32 of the header from 8 on, and of the payload
//      8  sequence   frames of this connection and direction, from 0, without a gap
//     12  kind       1: a piece of a message   2: a keep-alive
//     13  flags      1: first piece   2: last piece   4: urgent
//     14  zero       two bytes
//     16  message    messages of this priority, connection and direction, from 0
//     20  total      bytes of the whole message, up to 64 MiB
//     24  payload
//         tag        16 bytes without TLS, none with it: HMAC-SHA256 of header and payload, truncated

import { timingSafeEqual } from "node:crypto";

/** Size of the header that precedes the payload in each frame of a peer connection. */
export const FRAME_HEADER_BYTES = 24;
/** Size of a frame's HMAC tag on connections without TLS: half of SHA-256, as RFC 2104 §5 allows. */
export const TAG_BYTES = 16;
/** Maximum payload of a frame to a peer. An urgent message may have to wait for one such frame, since frames are not interrupted. */
export const PIECE_BYTES_MAX = 262_144;
/** Maximum size of a message between peers: 64 MiB, four times the default limit of a request body. */
export const MESSAGE_BYTES_MAX = 67_108_864;
/** The highest frame sequence number. A peer connection is closed before the numbers wrap: none may be used twice with the same HMAC key. */
export const SEQUENCE_MAX = 0xff_ff_ff_ff;

/** Kinds of frames on a peer connection: a piece of a message, or a keep-alive. */
export const KIND_PIECE = 1;
export const KIND_ALIVE = 2;

/** Flags of a frame: whether it is the first or last piece of its message, and whether the message is urgent. */
export const FLAG_FIRST = 1;
export const FLAG_LAST = 2;
export const FLAG_URGENT = 4;

/** Priority of a message to a peer. Urgent messages overtake bulk messages. */
export type Priority = "urgent" | "bulk";

/** The reasons for which a frame from a peer is invalid. */
export type FrameFault =
  "bad_length" | "bad_kind" | "bad_sequence" | "bad_piece" | "bad_checksum" | "bad_tag";

/** Number of frames into which a message to a peer is split. An empty message takes one frame. */
export const piecesOf = (bytes: number): number => Math.max(1, Math.ceil(bytes / PIECE_BYTES_MAX));

/** Computes and checks the HMAC tags of the frames in one direction of one peer connection. */
export class FrameKey {
  readonly #keyed: Bun.CryptoHasher;

  /** @param key The HMAC key: 32 secret bytes, used for nothing else. */
  constructor(key: Uint8Array) {
    // The HMAC hasher gets its key once and is copied per frame: for short frames, that costs half as much as a new hasher.
    this.#keyed = new Bun.CryptoHasher("sha256", key);
  }

  /** The HMAC tag of a frame, whose payload must directly follow its header. */
  tagOf(frame: Uint8Array): Uint8Array {
    return this.#keyed.copy().update(frame).digest().subarray(0, TAG_BYTES);
  }

  /** Whether `tag` is the correct HMAC for this frame header and payload. Takes constant time. */
  isTag(tag: Uint8Array, header: Uint8Array, payload: Uint8Array): boolean {
    const digest = this.#keyed.copy().update(header).update(payload).digest();
    return timingSafeEqual(digest.subarray(0, TAG_BYTES), tag);
  }
}
