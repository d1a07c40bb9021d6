// The bytes of a segment: header, write frames, entries. docs/design/format.md describes the whole format. Zero is never a valid
// first word, so that recovery can distinguish preallocated space from the log (hashicorp/raft-wal has the same rule).

import { align8, asIndex, getU64, isZero, putU64, viewOf } from "../../../base/lib/codecs/bytes.ts";
import { crc32 } from "../../../base/lib/codecs/checksum.ts";
import { FORMAT_VERSION } from "./files.ts";

/** Position of the first write frame in a segment. The page before it is reserved for the segment header. */
export const SEGMENT_DATA_START = 4096;
const SEGMENT_MAGIC_LOW = 0x45_44_59_41; // "AYDE": the first half of a segment file's magic number "AYDERSEG".
const SEGMENT_MAGIC_HIGH = 0x47_45_53_52; // "RSEG": the second half of a segment file's magic number "AYDERSEG".
const SEGMENT_HEADER_BYTES = 56;

/** The size to which sealing truncates a segment. Some zeros stay after `end`, which show that no write is cut off. */
export const sealedBytes = (end: number): number =>
  end - (end % SEGMENT_DATA_START) + SEGMENT_DATA_START;

/** The header at the start of a segment file of the log. */
export interface SegmentHeader {
  readonly sequence: number;
  readonly salt: number;
  readonly fileBytes: number;
  /** Id of the cluster: 16 bytes, as 32 hexadecimal digits. */
  readonly clusterId: string;
}

/**
 * Encodes a segment header.
 *
 *  0 magic u64 | 8 version u32 | 12 salt u32 | 16 sequence u64 | 24 file bytes u64 | 32 cluster id 16 | 48 zero u32
 * 52 checksum u32 of the 52 bytes before
 */
export function encodeSegmentHeader(header: SegmentHeader): Uint8Array {
  const bytes = new Uint8Array(SEGMENT_HEADER_BYTES);
  const view = viewOf(bytes);
  view.setUint32(0, SEGMENT_MAGIC_LOW, true);
  view.setUint32(4, SEGMENT_MAGIC_HIGH, true);
  view.setUint32(8, FORMAT_VERSION, true);
  view.setUint32(12, header.salt, true);
  putU64(view, 16, header.sequence);
  putU64(view, 24, header.fileBytes);
  bytes.set(Uint8Array.fromHex(header.clusterId), 32);
  view.setUint32(52, crc32(bytes.subarray(0, 52)), true);
  return bytes;
}

/** Decodes the header of a segment file. If the header is not valid, returns the reason as a string. */
export function decodeSegmentHeader(bytes: Uint8Array): SegmentHeader | string {
  if (bytes.length < SEGMENT_HEADER_BYTES) return "shorter than a header";
  if (isZero(bytes.subarray(0, SEGMENT_HEADER_BYTES))) return "empty";
  const view = viewOf(bytes);
  if (
    view.getUint32(0, true) !== SEGMENT_MAGIC_LOW ||
    view.getUint32(4, true) !== SEGMENT_MAGIC_HIGH
  )
    return "not a segment";
  if (view.getUint32(52, true) !== crc32(bytes.subarray(0, 52))) return "damaged header";
  const version = view.getUint32(8, true);
  if (version !== FORMAT_VERSION)
    return `format version ${version}, this program reads ${FORMAT_VERSION}`;
  return {
    salt: view.getUint32(12, true),
    sequence: getU64(view, 16),
    fileBytes: getU64(view, 24),
    clusterId: bytes.subarray(32, 48).toHex(),
  };
}

/** Size of a write frame, the header that precedes the entries of each disk write. */
export const FRAME_BYTES = 56;
const FRAME_MAGIC = 0x4d_41_52_46; // "FRAM": the magic number of a write frame. It is not a multiple of eight, so it cannot be mistaken for a log entry's length.

/** The header that precedes the log entries of one disk write in a segment. It is local to this node and never sent to a peer. */
export interface WriteFrame {
  /** Byte position of this write frame (header of one disk write) in its segment file. */
  position: number;
  /** Total size in bytes of the log entries in this disk write, which follow its header. */
  entryBytes: number;
  entryCount: number;
  /** The highest log index that this node knew to be durable at the time of this disk write. */
  syncedIndex: number;
  /** Index of the first log entry in this disk write; the index of the next entry if the write has no entries. */
  firstIndex: number;
  /** Checksum of the log entry before `firstIndex`; 0 if there is none. */
  previousChecksum: number;
  /**
   * The highest log index that this node knew to be committed at the time of this disk write, including entries of the
   * write. At start, a node may apply entries up to this index without asking its peers. Every membership entry in the log
   * except the last is below this index.
   */
  commitIndex: number;
}

/**
 * Encodes a write frame, the header of one disk write.
 *
 *  0 magic u32 | 4 checksum u32 of the rest, seeded with the segment's salt | 8 position u64 | 16 entry bytes u32
 * 20 entry count u32 | 24 synced index u64 | 32 first index u64 | 40 previous checksum u32 | 44 zero u32 | 48 commit index u64
 */
export function putFrame(
  bytes: Uint8Array,
  view: DataView,
  at: number,
  frame: WriteFrame,
  salt: number,
): void {
  view.setUint32(at, FRAME_MAGIC, true);
  putU64(view, at + 8, frame.position);
  view.setUint32(at + 16, frame.entryBytes, true);
  view.setUint32(at + 20, frame.entryCount, true);
  putU64(view, at + 24, frame.syncedIndex);
  putU64(view, at + 32, frame.firstIndex);
  view.setUint32(at + 40, frame.previousChecksum, true);
  view.setUint32(at + 44, 0, true);
  putU64(view, at + 48, frame.commitIndex);
  view.setUint32(at + 4, crc32(bytes.subarray(at + 8, at + FRAME_BYTES), salt), true);
}

/** Whether the magic number of a write frame (header of one disk write) is at `at`. */
export const isFrameAt = (view: DataView, at: number): boolean =>
  view.getUint32(asIndex(at), true) === FRAME_MAGIC;

/**
 * Decodes the write frame (header of one disk write) at `at`, read from `position` of its segment. Returns false if there
 * is none, or it is damaged or belongs elsewhere.
 */
export function readFrame(
  bytes: Uint8Array,
  view: DataView,
  at: number,
  position: number,
  salt: number,
  into: WriteFrame,
): boolean {
  if (at + FRAME_BYTES > bytes.length || !isFrameAt(view, at)) return false;
  if (view.getUint32(at + 4, true) !== crc32(bytes.subarray(at + 8, at + FRAME_BYTES), salt))
    return false;
  if (getU64(view, at + 8) !== position) return false;
  into.position = position;
  into.entryBytes = view.getUint32(at + 16, true);
  into.entryCount = view.getUint32(at + 20, true);
  into.syncedIndex = getU64(view, at + 24);
  into.firstIndex = getU64(view, at + 32);
  into.previousChecksum = view.getUint32(at + 40, true);
  into.commitIndex = getU64(view, at + 48);
  return into.syncedIndex >= 0 && into.firstIndex > 0;
}

/** Returns a zeroed write frame (the header of one disk write) for the decoder to fill. */
export const newFrame = (): WriteFrame => ({
  position: 0,
  entryBytes: 0,
  entryCount: 0,
  syncedIndex: 0,
  firstIndex: 0,
  previousChecksum: 0,
  commitIndex: 0,
});

/** Size in bytes of a log entry's fixed header. */
export const ENTRY_HEADER_BYTES = 56;
/**
 * Kinds of entry. In archives and packs, a `kept` entry has one chunk. A `sorted` entry of an archive has many (`chunks.ts`). Its
 * term is 0, so that releases which cannot read it take it for damage.
 */
export const ENTRY_KIND = { commands: 1, noOp: 2, kept: 3, sorted: 4 } as const;
/** Maximum size of a log entry, whatever its length field says: enough for a request of 16 MiB and the commands that describe it. */
export const ENTRY_BYTES_MAX = 1 << 26;

/** The fixed-size header of a Raft log entry. */
export interface EntryHeader {
  /** Size in bytes of the whole log entry, including padding. */
  bytes: number;
  checksum: number;
  previousChecksum: number;
  kind: number;
  term: number;
  index: number;
  timestampMs: number;
  dataBytes: number;
  commandBytes: number;
  recordCount: number;
  commandCount: number;
}

/** Returns a zeroed log entry header for the decoder to fill. */
export const newEntryHeader = (): EntryHeader => ({
  bytes: 0,
  checksum: 0,
  previousChecksum: 0,
  kind: 0,
  term: 0,
  index: 0,
  timestampMs: 0,
  dataBytes: 0,
  commandBytes: 0,
  recordCount: 0,
  commandCount: 0,
});

/** Size in bytes of a log entry with `dataBytes` of records and `commandBytes` of commands. */
export const entryBytes = (dataBytes: number, commandBytes: number): number =>
  align8(ENTRY_HEADER_BYTES + dataBytes + commandBytes);

/**
 * Completes a log entry: writes the header, the padding, `bytes` and `checksum`. Data and commands must be in place already.
 * Records have separate checksums, one per batch, in the commands, so that a reader verifies only what it reads.
 *
 *  0 bytes u32 | 4 checksum u32 of [8, 56) and the commands | 8 previous entry's checksum u32 | 12 kind u16 | 14 zero u16
 * 16 term u64 | 24 index u64 | 32 timestamp ms u64 | 40 data bytes u32 | 44 command bytes u32 | 48 records u32 | 52 commands u32
 * 56 data | commands | zeros up to a multiple of eight
 */
export function sealEntry(
  bytes: Uint8Array,
  view: DataView,
  at: number,
  header: EntryHeader,
): void {
  const commandsStart = at + ENTRY_HEADER_BYTES + header.dataBytes;
  const commandsEnd = commandsStart + header.commandBytes;
  header.bytes = entryBytes(header.dataBytes, header.commandBytes);
  view.setUint32(at, header.bytes, true);
  view.setUint32(at + 8, header.previousChecksum, true);
  view.setUint16(at + 12, header.kind, true);
  view.setUint16(at + 14, 0, true);
  putU64(view, at + 16, header.term);
  putU64(view, at + 24, header.index);
  putU64(view, at + 32, header.timestampMs);
  view.setUint32(at + 40, header.dataBytes, true);
  view.setUint32(at + 44, header.commandBytes, true);
  view.setUint32(at + 48, header.recordCount, true);
  view.setUint32(at + 52, header.commandCount, true);
  bytes.fill(0, commandsEnd, at + header.bytes);
  header.checksum = entryChecksum(bytes, at, commandsStart, commandsEnd);
  view.setUint32(at + 4, header.checksum, true);
}

function entryChecksum(
  bytes: Uint8Array,
  at: number,
  commandsStart: number,
  commandsEnd: number,
): number {
  const head = headerChecksum(bytes, at);
  return commandsEnd === commandsStart
    ? head
    : crc32(bytes.subarray(commandsStart, commandsEnd), head);
}

/** Decodes the log entry header at `at`. Returns false if it is invalid, or if `view` ends too early. Does not verify checksums. */
export function readEntryHeader(view: DataView, start: number, into: EntryHeader): boolean {
  if (start + ENTRY_HEADER_BYTES > view.byteLength) return false;
  const at = asIndex(start);
  into.bytes = view.getUint32(at, true);
  into.checksum = view.getUint32(at + 4, true);
  into.previousChecksum = view.getUint32(at + 8, true);
  into.kind = view.getUint16(at + 12, true);
  into.term = getU64(view, at + 16);
  into.index = getU64(view, at + 24);
  into.timestampMs = getU64(view, at + 32);
  into.dataBytes = view.getUint32(at + 40, true);
  into.commandBytes = view.getUint32(at + 44, true);
  into.recordCount = view.getUint32(at + 48, true);
  into.commandCount = view.getUint32(at + 52, true);
  return (
    into.bytes >= ENTRY_HEADER_BYTES &&
    into.bytes <= ENTRY_BYTES_MAX &&
    into.bytes === entryBytes(into.dataBytes, into.commandBytes) &&
    (into.term > 0 || into.kind === ENTRY_KIND.sorted) &&
    into.index > 0 &&
    into.timestampMs >= 0
  );
}

/** Whether the checksum over header and commands of the log entry at `at` matches. The entry must be completely in `bytes`. */
export function verifyEntry(bytes: Uint8Array, at: number, header: EntryHeader): boolean {
  const commandsStart = at + ENTRY_HEADER_BYTES + header.dataBytes;
  return (
    header.checksum === entryChecksum(bytes, at, commandsStart, commandsStart + header.commandBytes)
  );
}

/** The part of an entry's checksum that covers its header at `at`. The checksum of its commands, seeded with this, is the entry's. */
export const headerChecksum = (bytes: Uint8Array, at: number): number =>
  crc32(bytes.subarray(at + 8, at + ENTRY_HEADER_BYTES));

/** Identifies the last entry before a position in the log. The next entry must continue this entry's index and checksum chain. */
export interface ChainEnd {
  readonly index: number;
  readonly term: number;
  readonly checksum: number;
  readonly timestampMs: number;
}

/** The start of the checksum chain: the predecessor of the first log entry. */
export const CHAIN_START: ChainEnd = { index: 0, term: 0, checksum: 0, timestampMs: 0 };

/** Returns the index, term, checksum and time with which a log ends if the given entry is its last. */
export const chainOf = ({ index, term, checksum, timestampMs }: EntryHeader): ChainEnd => ({
  index,
  term,
  checksum,
  timestampMs,
});
