// The handshake on a peer connection: two state machines without sockets or clocks.
//
//   dialler                                listener
//   hello(me, you, nonce)      ──►         a peer or a newcomer, of the same cluster, with a common version?
//   is it who I dialled?       ◄──         hello(me, you, nonce)
//   proof(secret, both hellos) ──►         right?
//   right?                     ◄──         accept(proof(secret, both hellos))
//
// The listener sends its proof last: a stranger who can only reach the port learns nothing that helps to guess the secret. With
// TLS, the certificates are the proofs, and both proofs here are empty.

import { createHash } from "node:crypto";
import { FEATURE_LEVEL_MIN } from "../../base/model/features.ts";
import type { PeerHello } from "../../engine/replica/mod.ts";
import { bodyOf, encodeWord, type Hello, type VersionRange, type Word } from "./hello.ts";
import type { ClusterKey, SessionKeys, Side } from "./keys.ts";

/** Versions of the peer protocol that this build supports. */
export const VERSIONS: VersionRange = { minimum: 1, maximum: 1 };

/** The oldest release that this one talks to: the previous minor release. */
export const OLDEST_PEER = "0.10.0";

/** Why a peer is refused as too old, and what to do. */
const tooOld = ({ version = "a release", featureLevel }: Hello): string =>
  `It runs ${version} with feature level ${featureLevel}, and this node needs ${OLDEST_PEER} or later with level ${FEATURE_LEVEL_MIN} or higher. Either roll all nodes to ${OLDEST_PEER} by the steps of that release, or stop all nodes, upgrade them, and start them`;

/** A node that has no cluster yet names no version. It connects again when it has one. */
const isTooOld = ({ version = OLDEST_PEER, featureLevel }: Hello): boolean =>
  featureLevel < FEATURE_LEVEL_MIN ||
  version.localeCompare(OLDEST_PEER, "en", { numeric: true }) < 0;

/** Reasons for which a peer connection is refused. */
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
  /** The cluster's shared secret key, with which peers authenticate each other; undefined with TLS. */
  readonly key: ClusterKey | undefined;
  /** The names in the peer's TLS certificate; undefined without TLS. */
  readonly names: readonly string[] | undefined;
  /** On the connecting node: whether the other is the node that was dialled. On the accepting node: whether it is a peer or a newcomer. */
  readonly isExpected: (other: PeerHello) => boolean;
}

/** What a node must do after it has received a handshake message from a peer. */
export type HandshakeStep =
  | { readonly kind: "reply"; readonly bytes: Uint8Array }
  | {
      readonly kind: "done";
      readonly bytes: Uint8Array | undefined;
      readonly peer: PeerHello;
      /** The HMAC keys for the frames of this peer connection; undefined with TLS. */
      readonly session: SessionKeys | undefined;
    }
  | {
      readonly kind: "refused";
      readonly reason: RefusalReason;
      /** The node id that the peer has claimed, but not proved. */
      readonly peer: string | undefined;
      /** The encoded message that tells the peer why it is refused; undefined when it was the peer that refused. */
      readonly bytes: Uint8Array | undefined;
      /** What the operator can do about it. */
      readonly detail?: string;
    };

const NO_PROOF = new Uint8Array(0);

/** The handshake state machine of the node that opened a peer connection. */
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

  /** Handles a handshake message from the node that accepted the connection. */
  receive(word: Word, body: Uint8Array): HandshakeStep {
    const { key } = this.#input;
    if (word.kind === "refuse") return refusedByOther(word.reason, this.#peer?.nodeId);
    if (this.#peer === undefined) {
      if (word.kind !== "hello") return refuse("malformed", undefined);
      const reason = objectionTo(word.hello, this.#input, "other_node");
      if (reason !== undefined) return refuseHello(reason, word.hello);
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

/** The handshake state machine of the node that accepted a peer connection. */
export class ListenerHandshake {
  readonly #input: HandshakeInput;
  #peer: Hello | undefined;
  #transcript: Uint8Array = NO_PROOF;

  constructor(input: HandshakeInput) {
    this.#input = input;
  }

  /** Handles a handshake message from the node that opened the connection. */
  receive(word: Word, body: Uint8Array): HandshakeStep {
    const { me } = this.#input;
    if (word.kind === "refuse") return refusedByOther(word.reason, this.#peer?.nodeId);
    if (this.#peer === undefined) {
      if (word.kind !== "hello") return refuse("malformed", undefined);
      const { hello } = word;
      const reason =
        hello.to === me.nodeId ? objectionTo(hello, this.#input, "unknown_node") : "other_node";
      if (reason !== undefined) return refuseHello(reason, hello);
      this.#peer = hello;
      const mine = helloOf(this.#input, hello.nodeId);
      this.#transcript = transcriptOf(body, bodyOf(mine));
      return { kind: "reply", bytes: mine };
    }
    if (word.kind !== "proof") return refuse("malformed", this.#peer.nodeId);
    // While the cluster secret is rotated, the connecting node may use the old or the new secret. The reply uses the same secret.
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

const refuseHello = (reason: RefusalReason, hello: Hello): HandshakeStep => ({
  ...refuse(reason, hello.nodeId),
  ...(reason === "other_version" && isTooOld(hello) && { detail: tooOld(hello) }),
});

function refusedByOther(reason: string, peer: string | undefined): HandshakeStep {
  const known = REFUSAL_REASONS.find((one) => one === reason) ?? "malformed";
  return { kind: "refused", reason: known, peer, bytes: undefined };
}

/** Checks a peer's first handshake message (hello). Returns the reason to refuse the peer; undefined when there is none. */
function objectionTo(
  hello: Hello,
  input: HandshakeInput,
  whenUnexpected: RefusalReason,
): RefusalReason | undefined {
  const { minimum, maximum } = input.versions;
  if (Math.min(maximum, hello.versions.maximum) < Math.max(minimum, hello.versions.minimum))
    return "other_version";
  if (!input.isExpected(hello)) return whenUnexpected;
  if (isTooOld(hello)) return "other_version";
  if (input.names !== undefined && !input.names.includes(hello.nodeId)) return "wrong_certificate";
  // A node without a cluster may connect to every node of its configured list: that is how clusters are formed and joined.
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

/** The handshake transcript: a hash over the node ids, data directory ids, cluster ids, addresses, versions and nonces of both nodes. */
const transcriptOf = (dialler: Uint8Array, listener: Uint8Array): Uint8Array =>
  // The two hello messages are hashed separately: later versions may append fields, and the end of the first would then be ambiguous.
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
  httpCertificate,
  epoch,
  address,
}: Hello): PeerHello => ({
  nodeId,
  clusterId,
  incarnation,
  httpUrl,
  featureLevel,
  lastIndex,
  isRenewal,
  version,
  ...(httpCertificate !== undefined && { httpCertificate }),
  ...(epoch !== undefined && { epoch }),
  ...(address !== undefined && { address }),
});
