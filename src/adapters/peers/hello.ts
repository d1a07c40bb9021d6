// The handshake messages of a peer connection, and their encoding:
//
//      0  magic   "ayder/1" and a line feed: another number is an incompatible protocol
//      8  length  bytes of the body, up to 4 KiB
//     12  crc     CRC-32 of the body
//     16  body    1 hello   2 proof   3 accept   4 refuse, and what belongs to it

import {
  ByteWriter,
  decodeText,
  encodeText,
  sameBytes,
  viewOf,
} from "../../base/lib/codecs/bytes.ts";
import { crc32 } from "../../base/lib/codecs/checksum.ts";
import type { PeerHello } from "../../engine/replica/mod.ts";

const MAGIC = encodeText("ayder/1\n");
const HEADER_BYTES = 16;
const BODY_BYTES_MAX = 4096;
/** Number of random bytes that each node adds to a peer handshake, so that no two handshakes are the same. */
export const NONCE_BYTES = 32;

const NODE_ID = /^[A-Za-z0-9._-]{1,120}$/;
const ID = /^[0-9A-Za-z-]{0,64}$/;
const LEVEL = /^\d{1,6}$/;
const INDEX = /^\d{0,15}$/;
const VERSION = /^[\x21-\x7e]{0,40}$/;
const EPOCH = /^\d{1,15}$/;
const ADDRESS = /^[\x21-\x7e]{1,300}$/;
const FINGERPRINT = /^[0-9A-F:]{95}$/;
// A peer's HTTP URL becomes part of an HTTP response header, so it must contain no line ends and no spaces.
const URL = /^(https?:\/\/[\x21-\x7e]{1,500})?$/;

/**
 * Protocol versions within `ayder/1` that a node supports. Successive releases overlap, so that nodes can be upgraded one by
 * one.
 */
export interface VersionRange {
  readonly minimum: number;
  readonly maximum: number;
}

/** The handshake message that each of two nodes sends first on a peer connection. */
export interface Hello extends PeerHello {
  readonly versions: VersionRange;
  /** Id of the node to which this hello is addressed: the node that was dialled or, in the reply, the node that dialled. */
  readonly to: string;
  readonly nonce: Uint8Array;
}

/** One message of the handshake on a peer connection. */
export type Word =
  | { readonly kind: "hello"; readonly hello: Hello }
  | { readonly kind: "proof"; readonly proof: Uint8Array }
  | { readonly kind: "accept"; readonly proof: Uint8Array }
  | { readonly kind: "refuse"; readonly reason: string };

const KINDS = ["hello", "proof", "accept", "refuse"] as const;

/** Encodes a handshake message for a peer. */
export function encodeWord(word: Word): Uint8Array {
  const body = new ByteWriter();
  body.u8(KINDS.indexOf(word.kind) + 1);
  switch (word.kind) {
    case "hello": {
      const { hello } = word;
      body.u16(hello.versions.minimum).u16(hello.versions.maximum).raw(hello.nonce);
      for (const text of [
        hello.nodeId,
        hello.to,
        hello.clusterId,
        hello.incarnation,
        hello.httpUrl,
        String(hello.featureLevel),
        String(hello.lastIndex ?? ""),
        hello.version ?? "",
        hello.isRenewal === true ? "1" : "",
        hello.httpCertificate ?? "",
        String(hello.epoch ?? ""),
        hello.address ?? "",
      ])
        putText(body, text);
      break;
    }
    case "refuse":
      putText(body, word.reason);
      break;
    default:
      body.raw(word.proof);
  }
  const bytes = new ByteWriter(HEADER_BYTES + body.length).raw(MAGIC).u32(body.length);
  return bytes.u32(crc32(body.written())).raw(body.written()).written();
}

function putText(writer: ByteWriter, text: string): void {
  const bytes = encodeText(text);
  writer.u16(bytes.length).raw(bytes);
}

/** Buffers the bytes received from a peer, and decodes one handshake message at a time. */
export class WordReader {
  #bytes = new Uint8Array(0);

  /** Adds bytes received from a peer. Returns false if they cannot be part of a handshake. */
  receive(chunk: Uint8Array): boolean {
    const joined = new Uint8Array(this.#bytes.length + chunk.length);
    joined.set(this.#bytes);
    joined.set(chunk, this.#bytes.length);
    this.#bytes = joined;
    const magic = Math.min(MAGIC.length, joined.length);
    if (!sameBytes(joined, 0, magic, MAGIC.subarray(0, magic))) return false;
    return joined.length < HEADER_BYTES || viewOf(joined).getUint32(8, true) <= BODY_BYTES_MAX;
  }

  /** Returns the next complete handshake message with its body; undefined when more bytes are needed, `malformed` when it is not valid. */
  next(): { readonly word: Word; readonly body: Uint8Array } | "malformed" | undefined {
    const bytes = this.#bytes;
    if (bytes.length < HEADER_BYTES) return undefined;
    if (!sameBytes(bytes, 0, MAGIC.length, MAGIC)) return "malformed";
    const view = viewOf(bytes);
    const length = view.getUint32(8, true);
    if (length > BODY_BYTES_MAX) return "malformed";
    if (bytes.length < HEADER_BYTES + length) return undefined;
    const body = bytes.slice(HEADER_BYTES, HEADER_BYTES + length);
    this.#bytes = bytes.slice(HEADER_BYTES + length);
    const word = crc32(body) === view.getUint32(12, true) ? decodeBody(body) : undefined;
    return word === undefined ? "malformed" : { word, body };
  }

  /** The bytes that were received from the peer after its last handshake message. */
  rest(): Uint8Array {
    return this.#bytes;
  }
}

/** The body of an encoded handshake message, without its header. */
export const bodyOf = (bytes: Uint8Array): Uint8Array => bytes.subarray(HEADER_BYTES);

function decodeBody(body: Uint8Array): Word | undefined {
  const kind = KINDS[(body[0] ?? 0) - 1];
  switch (kind) {
    case "hello":
      return decodeHello(body);
    case "proof":
    case "accept":
      return { kind, proof: body.subarray(1) };
    case "refuse": {
      const [reason = ""] = textsOf(body, 1);
      return /^[a-z_]{1,40}$/.test(reason) ? { kind, reason } : undefined;
    }
    default:
      return undefined;
  }
}

/** Decodes a peer's hello message. Ignores any fields after the known ones, which come from a later version. */
function decodeHello(body: Uint8Array): Word | undefined {
  const textsAt = 5 + NONCE_BYTES;
  if (body.length < textsAt) return undefined;
  const view = viewOf(body);
  const versions = { minimum: view.getUint16(1, true), maximum: view.getUint16(3, true) };
  // A release that is too old sends fewer fields. It is refused by its version, with a message.
  const texts = textsOf(body, textsAt);
  const [nodeId = "", to = "", clusterId = "", incarnation = "", httpUrl = ""] = texts;
  const [level = "0", lastIndex = "", version = "", renewal, httpCertificate = ""] = texts.slice(5);
  const [epoch = "", address = ""] = texts.slice(10);
  const isWellFormed =
    texts.length >= 5 &&
    NODE_ID.test(nodeId) &&
    NODE_ID.test(to) &&
    ID.test(clusterId) &&
    ID.test(incarnation) &&
    URL.test(httpUrl) &&
    LEVEL.test(level) &&
    INDEX.test(lastIndex) &&
    VERSION.test(version);
  if (!isWellFormed) return undefined;
  const nonce = body.slice(5, textsAt);
  return {
    kind: "hello",
    hello: {
      nodeId,
      to,
      clusterId,
      incarnation,
      httpUrl,
      featureLevel: Number(level),
      lastIndex: lastIndex === "" ? undefined : Number(lastIndex),
      version: version === "" ? undefined : version,
      ...(renewal === "1" && { isRenewal: true }),
      ...(FINGERPRINT.test(httpCertificate) && { httpCertificate }),
      ...(EPOCH.test(epoch) && { epoch: Number(epoch) }),
      ...(ADDRESS.test(address) && { address }),
      versions,
      nonce,
    },
  };
}

/** The whole texts from `from` on. */
function textsOf(body: Uint8Array, from: number): string[] {
  const view = viewOf(body);
  const texts: string[] = [];
  for (let at = from; at + 2 <= body.length; ) {
    const end = at + 2 + view.getUint16(at, true);
    if (end > body.length) break;
    texts.push(decodeText(body.subarray(at + 2, end)));
    at = end;
  }
  return texts;
}
