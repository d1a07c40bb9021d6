// Fuzz targets for the parsers of data from other nodes: the handshake, frames, Raft and cluster messages, commands and records.

import { FrameKey } from "../../../src/adapters/peers/frame.ts";
import {
  DiallerHandshake,
  type HandshakeInput,
  ListenerHandshake,
} from "../../../src/adapters/peers/handshake.ts";
import { encodeWord, WordReader } from "../../../src/adapters/peers/hello.ts";
import { ClusterKey } from "../../../src/adapters/peers/keys.ts";
import { MessageReader } from "../../../src/adapters/peers/message-reader.ts";
import { Outbox } from "../../../src/adapters/peers/outbox.ts";
import { ByteWriter, viewOf } from "../../../src/base/lib/codecs/bytes.ts";
import { aloneAs } from "../../../src/base/model/cluster.ts";
import { CommandCursor, putCommand } from "../../../src/base/model/command-codec.ts";
import { FEATURE_LEVEL } from "../../../src/base/model/features.ts";
import { CHAIN_START } from "../../../src/engine/log/format/segment.ts";
import { decodeMessage, encodeMessage, type RaftMessage } from "../../../src/engine/raft/mod.ts";
import {
  decodePeer,
  encodeControl,
  encodeEntriesHead,
  encodeFragmentHead,
  encodeRaft,
  encodeRecordsHead,
} from "../../../src/engine/replica/peers/peer-codec.ts";
import { encodeEntry } from "../log/segment-builder.ts";
import type { ParserTarget } from "./parsers.ts";

const MESSAGES: readonly RaftMessage[] = [
  {
    kind: "append",
    from: "a",
    to: "b",
    term: 3,
    prevIndex: 4,
    prevTerm: 2,
    commitIndex: 4,
    lastIndex: 6,
    runs: [{ index: 5, term: 3 }],
  },
  { kind: "heartbeat", from: "a", to: "b", term: 3, commitIndex: 4, round: 7 },
  { kind: "heartbeatReply", from: "b", to: "a", term: 3, round: 7 },
  { kind: "vote", from: "a", to: "b", term: 3, lastIndex: 9, lastTerm: 2, isTransfer: false },
  {
    kind: "voteReply",
    from: "b",
    to: "a",
    term: 3,
    isRejected: true,
    commitIndex: 1,
    commitTerm: 1,
  },
];

const value = new Uint8Array(40).fill(7);
const entry = encodeEntry(
  { chunks: [{ topicId: 1, partition: 0, baseOffset: 0, values: [value, value] }] },
  CHAIN_START,
).bytes;

const TALKS = [
  encodeControl(
    {
      kind: "vitals",
      vitals: {
        resources: { diskBytes: 9, diskFreeBytes: 4, memoryBytes: 1, memoryBytesMax: 2 },
        readsPerSecond: 1.5,
        rates: [[1, 0, 1.5]],
        problems: [{ code: "disk_full", severity: "critical", message: "m", docs: "d", node: "a" }],
      },
    },
    5,
  ),
  encodeControl({ kind: "empty", nodes: "a b", isBootstrap: true }, 5),
  encodeControl({ kind: "wantPiece", index: 4, list: 7, file: 1, position: 0 }, 5),
  encodeControl({ kind: "outlook", level: 5, bytes: 9, index: 1 }, 5),
  encodeControl({ kind: "listPiece", index: 4, list: 7, position: 0, length: 9, text: "{" }, 5),
  encodeControl(
    { kind: "wantRecords", index: 4, key: 1, offset: 0, endOffset: 9, cleanTo: 2, wantedTo: 3 },
    5,
  ),
  encodeControl(
    {
      kind: "form",
      clusterId: "0".repeat(32),
      membership: aloneAs("a", "0".repeat(32)),
    },
    5,
  ),
];

const helloOf = (nodeId: string) => ({
  nodeId,
  incarnation: nodeId.padEnd(32, "0"),
  clusterId: "",
  httpUrl: `http://${nodeId}`,
  featureLevel: FEATURE_LEVEL,
});

const input = (nodeId: string): HandshakeInput => ({
  me: helloOf(nodeId),
  versions: { minimum: 1, maximum: 1 },
  nonce: new Uint8Array(32).fill(nodeId.charCodeAt(0)),
  key: new ClusterKey("the secret of a test"),
  names: undefined,
  isExpected: () => true,
});

/** All bytes that a valid peer handshake sends to the accepting node, and all bytes that it sends to the connecting node. */
function handshakeBytes(): readonly [Uint8Array, Uint8Array] {
  const dialler = new DiallerHandshake(input("a"), "b");
  const listener = new ListenerHandshake(input("b"));
  const sent: [Uint8Array[], Uint8Array[]] = [[dialler.start()], []];
  const read = (bytes: Uint8Array) => {
    const reader = new WordReader();
    reader.receive(bytes);
    const next = reader.next();
    if (next === undefined || next === "malformed") throw new Error("The handshake says nothing");
    return next;
  };
  for (let from = 0; ; from = 1 - from) {
    const last = sent[from as 0 | 1].at(-1) as Uint8Array;
    const { word, body } = read(last);
    const step = (from === 0 ? listener : dialler).receive(word, body);
    if (step.kind === "refused") throw new Error(`Refused: ${step.reason}`);
    if (step.bytes === undefined) break;
    sent[(1 - from) as 0 | 1].push(step.bytes);
  }
  return [new Uint8Array(Buffer.concat(sent[0])), new Uint8Array(Buffer.concat(sent[1]))];
}

const [toListener, toDialler] = handshakeBytes();

/** A fuzz target for one side of the handshake between two nodes. Only the unchanged bytes may complete the handshake. */
function handshakes(
  name: string,
  whole: Uint8Array,
  make: () => DiallerHandshake | ListenerHandshake,
): ParserTarget {
  return {
    name,
    seeds: [whole],
    run: (bytes) => {
      const reader = new WordReader();
      if (!reader.receive(bytes)) return false;
      const side = make();
      for (let i = 0; i <= bytes.length; i++) {
        const next = reader.next();
        if (next === undefined || next === "malformed") return false;
        const step = side.receive(next.word, next.body);
        if (step.kind === "refused") return false;
        if (step.kind !== "done") continue;
        const used = bytes.length - reader.rest().length;
        if (Buffer.compare(bytes.subarray(0, used), whole) !== 0)
          throw new Error("A handshake that was tampered with went through");
        return true;
      }
      throw new Error("A handshake goes on for ever");
    },
  };
}

const key = (): FrameKey => new FrameKey(new Uint8Array(32).fill(9));
const SENT = [new Uint8Array(20).fill(1), new Uint8Array(700).fill(2), new Uint8Array(0)];

function frames(): Uint8Array {
  const outbox = new Outbox(key());
  for (const [i, message] of SENT.entries()) outbox.push(i === 1 ? "bulk" : "urgent", [message]);
  const wire: Uint8Array[] = [];
  outbox.flush({ write: (bytes, at, length) => wire.push(bytes.slice(at, at + length)) && length });
  return new Uint8Array(Buffer.concat(wire));
}

/** The fuzz targets for all parsers of data from other nodes. */
export const WIRE_TARGETS: readonly ParserTarget[] = [
  {
    name: "peer messages",
    weight: 4,
    seeds: [
      ...MESSAGES.map((message) => encodeRaft(message, 5)),
      ...TALKS,
      encodeFragmentHead({ transfer: 1, file: 2, checksum: 3, position: 4 }, 5),
      encodeEntriesHead(5),
      encodeRecordsHead(1, 2, 5),
    ],
    run: (bytes) => decodePeer(bytes) !== undefined,
  },
  {
    name: "raft messages",
    weight: 2,
    seeds: MESSAGES.map((message) => encodeMessage(message)),
    run: (bytes) => {
      const decoded = decodeMessage(bytes);
      if (decoded === undefined) return false;
      if (decoded.end > bytes.length) throw new Error("A message ends behind its bytes");
      return true;
    },
  },
  handshakes("handshakes to a listener", toListener, () => new ListenerHandshake(input("b"))),
  handshakes("handshakes to a dialler", toDialler, () => new DiallerHandshake(input("a"), "b")),
  {
    name: "refusals",
    seeds: [encodeWord({ kind: "refuse", reason: "other_cluster" })],
    run: (bytes) => {
      const reader = new WordReader();
      return reader.receive(bytes) && typeof reader.next() === "object";
    },
  },
  {
    name: "frames",
    weight: 2,
    seeds: [frames()],
    run: (bytes) => {
      const messages: Uint8Array[] = [];
      const fault = new MessageReader(key()).receive(bytes, messages);
      for (const message of messages)
        if (!SENT.some((sent) => Buffer.compare(sent, message) === 0))
          throw new Error("A message that was never sent came through");
      if (messages.length > SENT.length) throw new Error("A message came through twice");
      return fault === undefined && messages.length === SENT.length;
    },
  },
  {
    name: "commands",
    weight: 2,
    seeds: [commands(), entry.slice(56)],
    run: (bytes) => {
      const cursor = new CommandCursor().reset(bytes, viewOf(bytes), 0, bytes.length);
      let steps = 0;
      while (cursor.next()) {
        steps += 1;
        if (cursor.bodyEnd > bytes.length || steps > bytes.length)
          throw new Error("A command leaves its bounds");
      }
      return steps > 0 || bytes.length > 0;
    },
  },
];

function commands(): Uint8Array {
  const writer = new ByteWriter();
  putCommand(writer, { kind: "topicDeleted", topicId: 4 });
  putCommand(writer, { kind: "namespaceCreated", namespaceId: 1, name: "n" });
  return writer.written().slice();
}
