// Encodes messages between nodes: Raft messages with their entries, and control messages about the cluster.
//
//   kind u8 | zero u8 × 7 | sender's wall clock in ms u64 | body

import {
  ByteWriter,
  decodeText,
  encodeText,
  getU64,
  putU64,
  viewOf,
} from "../../../base/lib/codecs/bytes.ts";
import {
  HOST_LENGTH_MAX,
  type KafkaAddress,
  type KafkaAddresses,
  type Membership,
  type NamedAddress,
  parseMembership,
} from "../../../base/model/cluster.ts";
import { isRelayMessage, type RelayMessage } from "../../../base/model/relayed.ts";
import { isVitals, type Vitals } from "../../../base/model/vitals.ts";
import type { SnapshotManifest } from "../../log/mod.ts";
import { decodeMessage, encodeMessage, type RaftMessage } from "../../raft/mod.ts";

const KIND = { raft: 1, control: 2, piece: 3, entries: 4, records: 5 } as const;
const HEAD_BYTES = 16;
/** Size of the fields before a piece of a snapshot file: transfer u64, file u32, checksum u32, position u64. */
const PIECE_HEAD_BYTES = 24;
const RECORDS_HEAD_BYTES = 16;

/** A piece of the list of a snapshot's files: `text` is at `position` of the `length` characters of its JSON. From level 4 on. */
export interface ListFragment {
  readonly kind: "listPiece";
  readonly index: number;
  /** The id of the whole list (`listOf`). */
  readonly list: number;
  readonly position: number;
  readonly length: number;
  readonly text: string;
}

/** The leader's backup needs no entry up to `index`, and a restore has all entries before the time `lackingMs`. From level 4 on. */
export interface UploadReport {
  readonly kind: "uploaded";
  readonly index: number;
  readonly lackingMs: number;
}

/** What the leader tells a follower that is behind about its log. */
export interface Outlook {
  readonly kind: "outlook";
  /** Its feature level. Nothing uses it, but 0.10.0 drops a message without it. */
  readonly level: number;
  /** What its segments and archives occupy. */
  readonly bytes: number;
  /** The first entry that it still has. */
  readonly index: number;
}

/** What a node says of its health (`health.ts`). */
export interface HealthReport {
  readonly isStalling?: true;
  readonly isStopping?: true;
  /** From a leader: the number of its last probe. */
  readonly probe?: number;
  /** The number of the receiver's last probe that the sender has answered. */
  readonly proved?: number | undefined;
}

/** Control messages between nodes: everything outside of the Raft protocol. They are small and rare, so they are JSON. */
export type ControlMessage =
  /** A node without a cluster reports its configured node list to its peers. */
  | { readonly kind: "empty"; readonly nodes: string; readonly isBootstrap: boolean }
  /** A member tells the cluster's id and membership to a node that does not know them. */
  | { readonly kind: "form"; readonly clusterId: string; readonly membership: Membership }
  /** The control messages of a snapshot transfer (`file-transfer.ts`). */
  | { readonly kind: "wantFiles"; readonly index: number; readonly position: number }
  | ListFragment
  | {
      readonly kind: "wantPiece";
      readonly index: number;
      /** The id of the list that `file` refers to. */
      readonly list: number;
      readonly file: number;
      readonly position: number;
    }
  /** The control messages for repairing a damaged segment from a peer (`repairs.ts`). */
  | { readonly kind: "wantEntries"; readonly index: number; readonly lastIndex: number }
  | { readonly kind: "lacksEntries"; readonly index: number }
  | {
      readonly kind: "wantRecords";
      /** Id of the repair that requests the records. The peer's reply repeats this id. */
      readonly index: number;
      readonly key: number;
      readonly offset: number;
      readonly endOffset: number;
      /** See `Cleanness`. */
      readonly cleanTo: number;
      readonly wantedTo: number;
      /** Whether a node that has only some of them answers with `lacksRecords`, instead of sending the first. */
      readonly tellsLack?: true;
    }
  /** The reply to `wantRecords` from a node that does not have all of them. */
  | {
      readonly kind: "lacksRecords";
      readonly index: number;
      readonly key: number;
      readonly offset: number;
      /** A stretch `[hasFrom, hasTo)` of them that it has, at an end if possible. Empty if it has none. */
      readonly hasFrom: number;
      readonly hasTo: number;
    }
  /** The reply to `wantRecords` from a node that has compacted further than the asking one. */
  | { readonly kind: "lacksTombstones"; readonly index: number }
  | {
      readonly kind: "filesEnded";
      readonly index: number;
      readonly isInstalled: boolean;
      /** The receiver's name of a file that has failed its verification at the sender of this message. */
      readonly rejected?: string | undefined;
    }
  /** Control message: the sender's disk is full, so it should not become the leader for a while. Releases up to 0.10.0 tell no room. */
  | { readonly kind: "full"; readonly roomBytes?: number }
  /** The addresses of the sender's Kafka listeners, for the leader. */
  | ({ readonly kind: "kafkaAddress" } & KafkaAddresses)
  /** Topics that the sender's Kafka clients want, for the leader to create. */
  | {
      readonly kind: "topicsWanted";
      readonly names: readonly string[];
      readonly partitions: number;
    }
  | RelayMessage
  | UploadReport
  /** The sender's condition, about once a second. */
  | { readonly kind: "vitals"; readonly vitals: Vitals }
  /** The leader's question about pairs of partition key and offset, and the keys that are clean (`clean-scan.ts`). */
  | {
      readonly kind: "askClean";
      readonly round: string;
      readonly marks: readonly (readonly [number, number])[];
    }
  | {
      readonly kind: "clean";
      readonly round: string;
      readonly epoch: string;
      readonly keys: readonly number[];
    }
  /** Control message: the sender's log is committed and durable up to `index`. A leader adds index and term of its first committed entry. */
  | ({
      readonly kind: "position";
      readonly index: number;
      readonly termStart?: readonly number[] | undefined;
    } & HealthReport)
  | Outlook
  /** Control message: the receiver had acknowledged log entries up to `index` from the data directory with this id, and no longer has them. */
  | { readonly kind: "wentBack"; readonly index: number; readonly incarnation: string };

/** A decoded message from a peer, with the sender's wall clock time. */
export type PeerMessage = { readonly wallMs: number } & (
  | {
      readonly kind: "raft";
      readonly message: RaftMessage;
      readonly bytes: Uint8Array;
      readonly entriesStart: number;
    }
  | { readonly kind: "control"; readonly control: ControlMessage }
  | {
      readonly kind: "records";
      /** Id of the repair that requested these records. */
      readonly repair: number;
      /** First offset of this partition that the peer still has. */
      readonly floor: number;
      readonly kept: Uint8Array;
    }
  | { readonly kind: "entries"; readonly bytes: Uint8Array; readonly entriesStart: number }
  | {
      readonly kind: "piece";
      readonly transfer: number;
      readonly file: number;
      readonly checksum: number;
      readonly position: number;
      readonly bytes: Uint8Array;
    }
);

function head(kind: number, wallMs: number, bodyBytes: number): Uint8Array {
  const bytes = new Uint8Array(HEAD_BYTES + bodyBytes);
  bytes[0] = kind;
  putU64(viewOf(bytes), 8, wallMs);
  return bytes;
}

/** A new buffer with a `DataView` would cost more than the encoding. */
const raftWriter = new ByteWriter();

/** Encodes a Raft message for a peer. The log entries of an AppendEntries follow it in the form that they have on disk. */
export function encodeRaft(message: RaftMessage, wallMs: number): Uint8Array {
  raftWriter.clear().u64(KIND.raft).u64(wallMs);
  return encodeMessage(message, raftWriter).slice();
}

/** Encodes a control message (one that is not part of Raft) for a peer. */
export function encodeControl(message: ControlMessage, wallMs: number): Uint8Array {
  const body = encodeText(JSON.stringify(message));
  const bytes = head(KIND.control, wallMs, body.length);
  bytes.set(body, HEAD_BYTES);
  return bytes;
}

/** Encodes the message header for a piece of a snapshot file. */
export function encodeFragmentHead(
  piece: {
    readonly transfer: number;
    readonly file: number;
    readonly checksum: number;
    readonly position: number;
  },
  wallMs: number,
): Uint8Array {
  const bytes = head(KIND.piece, wallMs, PIECE_HEAD_BYTES);
  const view = viewOf(bytes);
  putU64(view, HEAD_BYTES, piece.transfer);
  view.setUint32(HEAD_BYTES + 8, piece.file, true);
  view.setUint32(HEAD_BYTES + 12, piece.checksum, true);
  putU64(view, HEAD_BYTES + 16, piece.position);
  return bytes;
}

/** Encodes the message header for log entries that a peer has requested for a repair. */
export const encodeEntriesHead = (wallMs: number): Uint8Array => head(KIND.entries, wallMs, 0);

/** Encodes the message header for records that a peer has requested: repair id u64, start offset of the partition u64. */
export function encodeRecordsHead(repair: number, floor: number, wallMs: number): Uint8Array {
  const bytes = head(KIND.records, wallMs, RECORDS_HEAD_BYTES);
  putU64(viewOf(bytes), HEAD_BYTES, repair);
  putU64(viewOf(bytes), HEAD_BYTES + 8, floor);
  return bytes;
}

/** Decodes a message from a peer; undefined when it is malformed. Never throws. */
export function decodePeer(bytes: Uint8Array): PeerMessage | undefined {
  if (bytes.length < HEAD_BYTES) return undefined;
  const view = viewOf(bytes);
  const wallMs = getU64(view, 8);
  if (!Number.isSafeInteger(wallMs)) return undefined;
  switch (bytes[0]) {
    case KIND.raft: {
      const decoded = decodeMessage(bytes.subarray(HEAD_BYTES));
      if (decoded === undefined) return undefined;
      const entriesStart = HEAD_BYTES + decoded.end;
      return { kind: "raft", wallMs, message: decoded.message, bytes, entriesStart };
    }
    case KIND.control: {
      const control = parseControl(decodeText(bytes.subarray(HEAD_BYTES)));
      return control && { kind: "control", wallMs, control };
    }
    case KIND.piece: {
      if (bytes.length < HEAD_BYTES + PIECE_HEAD_BYTES) return undefined;
      return {
        kind: "piece",
        wallMs,
        transfer: getU64(view, HEAD_BYTES),
        file: view.getUint32(HEAD_BYTES + 8, true),
        checksum: view.getUint32(HEAD_BYTES + 12, true),
        position: getU64(view, HEAD_BYTES + 16),
        bytes: bytes.subarray(HEAD_BYTES + PIECE_HEAD_BYTES),
      };
    }
    case KIND.records: {
      if (bytes.length < HEAD_BYTES + RECORDS_HEAD_BYTES) return undefined;
      const repair = getU64(view, HEAD_BYTES);
      const floor = getU64(view, HEAD_BYTES + 8);
      if (repair < 0 || floor < 0) return undefined;
      const kept = bytes.subarray(HEAD_BYTES + RECORDS_HEAD_BYTES);
      return { kind: "records", wallMs, repair, floor, kept };
    }
    case KIND.entries:
      return { kind: "entries", wallMs, bytes, entriesStart: HEAD_BYTES };
    default:
      return undefined;
  }
}

/** All fields that a peer's control message can have, before validation. */
type Said = {
  readonly [Key in
    | "kind"
    | "roomBytes"
    | "nodes"
    | "isBootstrap"
    | "clusterId"
    | "membership"
    | "index"
    | "lastIndex"
    | "lackingMs"
    | "level"
    | "bytes"
    | "list"
    | "length"
    | "text"
    | "rejected"
    | "file"
    | "position"
    | "isInstalled"
    | keyof HealthReport
    | "termStart"
    | "key"
    | "cleanTo"
    | "wantedTo"
    | "tellsLack"
    | "hasFrom"
    | "hasTo"
    | "names"
    | "round"
    | "marks"
    | "epoch"
    | "keys"
    | "partitions"
    | "vitals"
    | "host"
    | "port"
    | "listeners"
    | "offset"
    | "endOffset"
    | "incarnation"]?: unknown;
};

function parseControl(text: string): ControlMessage | undefined {
  try {
    return readControl(JSON.parse(text) as Said);
  } catch {
    return undefined;
  }
}

/** Parses the list of a snapshot's files; undefined when it is malformed. Never throws. */
export function parseSnapshotManifest(text: string): SnapshotManifest | undefined {
  try {
    const offer: unknown = JSON.parse(text);
    return isSnapshotManifest(offer) ? offer : undefined;
  } catch {
    return undefined;
  }
}

function readControl(said: Said): ControlMessage | undefined {
  const { kind, nodes, isBootstrap, clusterId, index, list, file, position } = said;
  switch (kind) {
    case "empty":
      return typeof nodes === "string" && typeof isBootstrap === "boolean"
        ? { kind, nodes, isBootstrap }
        : undefined;
    case "form": {
      const membership = parseMembership(JSON.stringify(said.membership ?? null));
      return isClusterId(clusterId) && membership !== undefined
        ? { kind, clusterId, membership }
        : undefined;
    }
    case "wantFiles":
      return isCount(index) && isCount(position) ? { kind, index, position } : undefined;
    case "listPiece": {
      const { length, text } = said;
      const isPlaced = isCount(index) && isCount(list) && isCount(position) && isCount(length);
      return isPlaced && typeof text === "string"
        ? { kind, index, list, position, length, text }
        : undefined;
    }
    case "wantPiece":
      return isCount(index) && isCount(list) && isCount(file) && isCount(position)
        ? { kind, index, list, file, position }
        : undefined;
    case "wantEntries":
      return isCount(index) && isCount(said.lastIndex)
        ? { kind, index, lastIndex: said.lastIndex }
        : undefined;
    case "lacksEntries":
    case "lacksTombstones":
      return isCount(index) ? { kind, index } : undefined;
    case "position":
      return isCount(index) ? { kind, index, ...readStanding(said) } : undefined;
    case "outlook": {
      const { level, bytes } = said;
      return isCount(level) && isCount(bytes) && isCount(index)
        ? { kind, level, bytes, index }
        : undefined;
    }
    case "uploaded":
      return isCount(index) && isCount(said.lackingMs)
        ? { kind, index, lackingMs: said.lackingMs }
        : undefined;
    case "wentBack": {
      const { incarnation } = said;
      return isCount(index) && typeof incarnation === "string"
        ? { kind, index, incarnation }
        : undefined;
    }
    case "wantRecords":
    case "lacksRecords":
      return readOfRecords(kind, said);
    case "topicsWanted": {
      const { names, partitions } = said;
      const areNames = Array.isArray(names) && names.every((name) => typeof name === "string");
      return areNames && isCount(partitions) ? { kind, names, partitions } : undefined;
    }
    case "kafkaRequest":
    case "kafkaReply":
      return isRelayMessage(said) ? said : undefined;
    case "kafkaAddress":
      return readAddresses(said);
    case "askClean": {
      const { round, marks } = said;
      const areMarks =
        Array.isArray(marks) && marks.every((mark) => areCounts(mark) && mark.length === 2);
      return typeof round === "string" && areMarks ? { kind, round, marks } : undefined;
    }
    case "clean": {
      const { round, epoch, keys } = said;
      return typeof round === "string" && typeof epoch === "string" && areCounts(keys)
        ? { kind, round, epoch, keys }
        : undefined;
    }
    case "vitals":
      return isVitals(said.vitals) ? { kind, vitals: said.vitals } : undefined;
    case "full":
      return isCount(said.roomBytes) ? { kind, roomBytes: said.roomBytes } : { kind };
    case "filesEnded": {
      const rejected = typeof said.rejected === "string" ? said.rejected : undefined;
      return isCount(index)
        ? { kind, index, isInstalled: said.isInstalled === true, rejected }
        : undefined;
    }
    default:
      return undefined;
  }
}

const readStanding = ({
  isStalling,
  isStopping,
  probe,
  proved,
  termStart,
}: Said): HealthReport => ({
  ...(areCounts(termStart) && termStart.length === 2 && { termStart }),
  ...(isStalling === true && { isStalling }),
  ...(isStopping === true && { isStopping }),
  ...(isCount(probe) && { probe }),
  ...(isCount(proved) && { proved }),
});

function readOfRecords(
  kind: "wantRecords" | "lacksRecords",
  said: Said,
): ControlMessage | undefined {
  const { index, key, offset, endOffset, cleanTo, wantedTo, tellsLack } = said;
  if (!isCount(index) || !isCount(key) || !isCount(offset)) return undefined;
  const { hasFrom, hasTo } = said;
  if (kind === "lacksRecords")
    return isCount(hasFrom) && isCount(hasTo)
      ? { kind, index, key, offset, hasFrom, hasTo }
      : undefined;
  if (!isCount(endOffset) || !isCount(cleanTo) || !isCount(wantedTo)) return undefined;
  const wanted = { kind, index, key, offset, endOffset, cleanTo, wantedTo };
  return tellsLack === true ? { ...wanted, tellsLack } : wanted;
}

const isCount = (value: unknown): value is number =>
  Number.isSafeInteger(value) && Number(value) >= 0;

function readAddresses(said: Said): ControlMessage | undefined {
  const { listeners = [] } = said;
  if (!isAddress(said) || !Array.isArray(listeners) || !listeners.every(isNamedAddress))
    return undefined;
  const { host, port } = said;
  return { kind: "kafkaAddress", host, port, ...(listeners.length > 0 && { listeners }) };
}

function isAddress(value: unknown): value is KafkaAddress {
  const { host, port } = (value ?? {}) as Partial<KafkaAddress>;
  const isHost = typeof host === "string" && host.length <= HOST_LENGTH_MAX;
  return isHost && isCount(port) && port <= 0xff_ff;
}

const isNamedAddress = (value: unknown): value is NamedAddress =>
  isAddress(value) && "name" in value && typeof value.name === "string";

const areCounts = (value: unknown): value is number[] =>
  Array.isArray(value) && value.every(isCount);

/** Whether a peer's list of snapshot files is valid in the fields that the receiver relies on. The files' contents are verified later. */
function isSnapshotManifest(value: unknown): value is SnapshotManifest {
  const offer = value as Partial<SnapshotManifest> | undefined;
  if (!isCount(offer?.index) || !isCount(offer.term) || !Array.isArray(offer.segments))
    return false;
  const { base, segments, archives, compacted, stored = [] } = offer;
  if (!Array.isArray(stored) || !stored.every(areCounts)) return false;
  if (!Array.isArray(archives) || compacted === undefined) return false;
  if (compacted !== null && !(isCount(compacted.index) && isCount(compacted.checksum)))
    return false;
  const areArchives = archives.every(
    (archive) =>
      isCount(archive?.sequence) &&
      isCount(archive.firstIndex) &&
      isCount(archive.lastIndex) &&
      isCount(archive.validBytes),
  );
  if (!isCount(offer.reclaimedAt ?? 0) || !isCount(offer.format ?? 0)) return false;
  if (!areArchives || !Object.values(offer.clean ?? {}).every(isCount)) return false;
  if (base === undefined || (base !== null && !(isCount(base.bytes) && isCount(base.lastIndex))))
    return false;
  return segments.every(
    (segment) =>
      isCount(segment?.sequence) &&
      isCount(segment.salt) &&
      isCount(segment.firstIndex) &&
      isCount(segment.lastIndex) &&
      isCount(segment.lastTerm) &&
      isCount(segment.lastChecksum) &&
      isCount(segment.previousChecksum) &&
      isCount(segment.lastTimestampMs) &&
      isCount(segment.validBytes) &&
      Array.isArray(segment.terms),
  );
}

const isClusterId = (value: unknown): value is string =>
  typeof value === "string" && /^[0-9a-f]{32}$/.test(value);
