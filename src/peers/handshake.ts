// The handshake: two state machines without sockets or clocks.
//
//   dialler                                listener
//   hello(me, you, nonce)      ──►         a known node, of the same cluster, with a common version?
//   is it who I dialled?       ◄──         hello(me, you, nonce)
//   proof(secret, both hellos) ──►         right?
//   right?                     ◄──         accept(proof(secret, both hellos))
//
// The listener sends its proof last: a stranger who can only reach the port learns nothing that helps to guess the secret. With
// TLS, the certificates are the proofs, and both proofs here are empty.

import { createHash } from "node:crypto";
import type { PeerHello } from "../replica/mod.ts";
import { bodyOf, encodeWord, type Hello, type VersionRange, type Word } from "./hello.ts";
import type { ClusterKey, SessionKeys, Side } from "./keys.ts";

/** Versions of the protocol that this build supports. */
export const VERSIONS: VersionRange = { minimum: 1, maximum: 1 };

/** Reasons for which a connection is refused. */
export const REFUSAL_REASONS = [
  "malformed",
  "other_version",
  "other_node",
  "unknown_node",
  "other_cluster",
  "wrong_secret",
  "wrong_certificate",
  "too_slow",
  "too_many",
  "bad_frame",
] as const;

/** A reason for which a peer connection is refused. */
export type RefusalReason = (typeof REFUSAL_REASONS)[number];

/** The inputs of a peer handshake: this node's identity, and the means to authenticate the other node. */
export interface HandshakeInput {
  readonly me: PeerHello;
  readonly versions: VersionRange;
  readonly nonce: Uint8Array;
  /** The shared key of the cluster; undefined with TLS. */
  readonly key: ClusterKey | undefined;
  /** The names in the other side's certificate; undefined without TLS. */
  readonly names: readonly string[] | undefined;
  /** For the dialler: whether this is the node that it has dialled. For the listener: whether this node is a known peer. */
  readonly isExpected: (nodeId: string) => boolean;
}

/** What to do after a handshake message was received. */
export type HandshakeStep =
  | { readonly kind: "reply"; readonly bytes: Uint8Array }
  | {
      readonly kind: "done";
      readonly bytes: Uint8Array | undefined;
      readonly peer: PeerHello;
      /** The keys of this connection; undefined with TLS. */
      readonly session: SessionKeys | undefined;
    }
  | {
      readonly kind: "refused";
      readonly reason: RefusalReason;
      /** Node id that the other side has claimed, without a proof. */
      readonly peer: string | undefined;
      /** Message that tells the other side the reason; undefined when it was the other side that refused. */
      readonly bytes: Uint8Array | undefined;
    };

const NO_PROOF = new Uint8Array(0);

/** The handshake of the node that opened the connection. */
export class DiallerHandshake {
  readonly #input: HandshakeInput;
  readonly #hello: Uint8Array;
  #peer: Hello | undefined;
  #transcript: Uint8Array = NO_PROOF;

  /** @param to Id of the node that was dialled. */
  constructor(input: HandshakeInput, to: string) {
    this.#input = input;
    this.#hello = helloOf(input, to);
  }

  /** Returns the encoded hello message, which opens the handshake. */
  start(): Uint8Array {
    return this.#hello;
  }

  /** Handles a message of the listener. */
  receive(word: Word, body: Uint8Array): HandshakeStep {
    const { key } = this.#input;
    if (word.kind === "refuse") return refusedByOther(word.reason, this.#peer?.nodeId);
    if (this.#peer === undefined) {
      if (word.kind !== "hello") return refuse("malformed", undefined);
      const reason = objectionTo(word.hello, this.#input, "other_node");
      if (reason !== undefined) return refuse(reason, word.hello.nodeId);
      this.#peer = word.hello;
      this.#transcript = transcriptOf(bodyOf(this.#hello), body);
      const proof = key?.proofOf("dialler", this.#transcript) ?? NO_PROOF;
      return { kind: "reply", bytes: encodeWord({ kind: "proof", proof }) };
    }
    if (word.kind !== "accept") return refuse("malformed", this.#peer.nodeId);
    if (!isProven(word.proof, key, "listener", this.#transcript))
      return refuse("wrong_secret", this.#peer.nodeId);
    return {
      kind: "done",
      bytes: undefined,
      peer: plain(this.#peer),
      session: key?.sessionOf(this.#transcript),
    };
  }
}

/** The handshake of the node that accepted the connection. */
export class ListenerHandshake {
  readonly #input: HandshakeInput;
  #peer: Hello | undefined;
  #transcript: Uint8Array = NO_PROOF;

  constructor(input: HandshakeInput) {
    this.#input = input;
  }

  /** Handles a message of the dialler. */
  receive(word: Word, body: Uint8Array): HandshakeStep {
    const { me } = this.#input;
    if (word.kind === "refuse") return refusedByOther(word.reason, this.#peer?.nodeId);
    if (this.#peer === undefined) {
      if (word.kind !== "hello") return refuse("malformed", undefined);
      const { hello } = word;
      const reason =
        hello.to === me.nodeId ? objectionTo(hello, this.#input, "unknown_node") : "other_node";
      if (reason !== undefined) return refuse(reason, hello.nodeId);
      this.#peer = hello;
      const mine = helloOf(this.#input, hello.nodeId);
      this.#transcript = transcriptOf(body, bodyOf(mine));
      return { kind: "reply", bytes: mine };
    }
    if (word.kind !== "proof") return refuse("malformed", this.#peer.nodeId);
    // During a secret rotation the dialler may use either secret. The reply uses the same secret as the dialler.
    const key = this.#input.key?.keyOf(word.proof, "dialler", this.#transcript);
    if (!isProven(word.proof, key ?? this.#input.key, "dialler", this.#transcript))
      return refuse("wrong_secret", this.#peer.nodeId);
    const proof = key?.proofOf("listener", this.#transcript) ?? NO_PROOF;
    return {
      kind: "done",
      bytes: encodeWord({ kind: "accept", proof }),
      peer: plain(this.#peer),
      session: key?.sessionOf(this.#transcript),
    };
  }
}

/** Encodes the reason for which a handshake is refused. */
export const refusalOf = (reason: RefusalReason): Uint8Array =>
  encodeWord({ kind: "refuse", reason });

const refuse = (reason: RefusalReason, peer: string | undefined): HandshakeStep => ({
  kind: "refused",
  reason,
  peer,
  bytes: refusalOf(reason),
});

function refusedByOther(reason: string, peer: string | undefined): HandshakeStep {
  const known = REFUSAL_REASONS.find((one) => one === reason) ?? "malformed";
  return { kind: "refused", reason: known, peer, bytes: undefined };
}

/** Reason to refuse the other side because of its hello; undefined when there is none. */
function objectionTo(
  hello: Hello,
  input: HandshakeInput,
  whenUnexpected: RefusalReason,
): RefusalReason | undefined {
  const { minimum, maximum } = input.versions;
  if (Math.min(maximum, hello.versions.maximum) < Math.max(minimum, hello.versions.minimum))
    return "other_version";
  if (!input.isExpected(hello.nodeId)) return whenUnexpected;
  if (input.names !== undefined && !input.names.includes(hello.nodeId)) return "wrong_certificate";
  // A node without a cluster may connect to every node of its list: that is how clusters are formed and joined.
  const isOther =
    hello.clusterId !== "" && input.me.clusterId !== "" && hello.clusterId !== input.me.clusterId;
  return isOther ? "other_cluster" : undefined;
}

function isProven(
  proof: Uint8Array,
  key: ClusterKey | undefined,
  side: Side,
  transcript: Uint8Array,
): boolean {
  return key === undefined ? proof.length === 0 : key.isProof(proof, side, transcript);
}

const helloOf = (input: HandshakeInput, to: string): Uint8Array =>
  encodeWord({
    kind: "hello",
    hello: { ...input.me, versions: input.versions, to, nonce: input.nonce },
  });

/** A hash over the ids, incarnations, cluster ids, addresses, versions and nonces of both sides. */
const transcriptOf = (dialler: Uint8Array, listener: Uint8Array): Uint8Array =>
  // Both bodies are hashed separately: later versions may append fields, and the end of the first body would then be ambiguous.
  createHash("sha256")
    .update(createHash("sha256").update(dialler).digest())
    .update(createHash("sha256").update(listener).digest())
    .digest();

const plain = ({
  nodeId,
  clusterId,
  incarnation,
  httpUrl,
  featureLevel,
  lastIndex,
  isRenewal,
  version,
}: Hello): PeerHello => ({
  nodeId,
  clusterId,
  incarnation,
  httpUrl,
  featureLevel,
  lastIndex,
  isRenewal,
  version,
});
