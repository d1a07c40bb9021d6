// Keys and proofs for peer connections without TLS. They authenticate and do not encrypt: an eavesdropper can read all messages. But
// without the secret, it is impossible to send a message or to change a byte unnoticed.

import { createHmac, hkdfSync, timingSafeEqual } from "node:crypto";
import { encodeText } from "../../base/lib/codecs/bytes.ts";
import { FrameKey } from "./frame.ts";

const KEY_BYTES = 32;

/** The two sides of a peer connection. The dialler opens it and sends messages; the listener sends only keep-alives. */
export type Side = "dialler" | "listener";

/** The HMAC keys for the frames of one peer connection, by the side that sends the frames. */
export type SessionKeys = Readonly<Record<Side, FrameKey>>;

/** The key derived from a cluster's shared secret, with which peers authenticate each other without TLS. */
export class ClusterKey {
  readonly #key: Uint8Array;
  readonly #other: ClusterKey | undefined;

  /**
   * @param secret The cluster's shared secret. If undefined, the key is publicly known, and proves nothing.
   * @param otherSecret A second secret that connecting peers may use, while the cluster's secret is being rotated.
   */
  constructor(secret: string | undefined, otherSecret?: string) {
    this.#key = derive(encodeText(secret ?? ""), new Uint8Array(0), "ayder peer key 1");
    this.#other = otherSecret === undefined ? undefined : new ClusterKey(otherSecret);
  }

  /** Returns the cluster key with which a peer made its handshake proof; undefined if the proof matches no accepted secret. */
  keyOf(proof: Uint8Array, side: Side, transcript: Uint8Array): ClusterKey | undefined {
    return this.isProof(proof, side, transcript)
      ? this
      : this.#other?.keyOf(proof, side, transcript);
  }

  /** Computes the proof that this node knows the cluster's secret. The proof is valid for this handshake only. */
  proofOf(side: Side, transcript: Uint8Array): Uint8Array {
    return createHmac("sha256", this.#key).update(`ayder ${side} 1`).update(transcript).digest();
  }

  /** Checks a peer's proof that it knows the cluster's secret, in constant time. */
  isProof(proof: Uint8Array, side: Side, transcript: Uint8Array): boolean {
    const expected = this.proofOf(side, transcript);
    return proof.length === expected.length && timingSafeEqual(proof, expected);
  }

  /** Derives the HMAC keys for the frames of one peer connection. Each connection has new keys, since both nodes' nonces go into them. */
  sessionOf(transcript: Uint8Array): SessionKeys {
    const keyOf = (side: Side): FrameKey =>
      new FrameKey(derive(this.#key, transcript, `ayder frames of the ${side} 1`));
    return { dialler: keyOf("dialler"), listener: keyOf("listener") };
  }
}

/** Derives a key with HKDF-SHA256 (RFC 5869). */
const derive = (from: Uint8Array, salt: Uint8Array, label: string): Uint8Array =>
  new Uint8Array(hkdfSync("sha256", from, salt, label, KEY_BYTES));
