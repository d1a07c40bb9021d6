// Archives: live records that were moved out of segments. Chunks (record batches) of one partition are in the order of their
// offsets, and adjacent unless the lead says that the archive is in the order of time.
// They are in entries, so the same code reads archives and segments. An archive contains no other commands,
// and is not replayed at start. Packs and the records that peers send for a repair have one chunk in each entry.

import { isZero, viewOf } from "../../../base/lib/codecs/bytes.ts";
import { crc32 } from "../../../base/lib/codecs/checksum.ts";
import { batchBytesAt, isBatch } from "../../../base/model/batches/whole.ts";
import { putChunk } from "../../../base/model/chunk-codec.ts";
import { BATCH_FIELD_BYTES, CHUNK_COMMAND_BYTES } from "../../../base/model/command-codec.ts";
import { PARTITIONS_PER_TOPIC_MAX } from "../../../base/model/record.ts";
import { damaged, type FileError, type Files, type ReadableFiles } from "../disk.ts";
import type { DeriveArchiveJob } from "../jobs.ts";
import type { StoredSlice } from "../read/walk.ts";
import { LOG_TUNING } from "../tuning.ts";
import { type Chunk, ChunkCursor } from "./chunks.ts";
import { FORMAT_VERSION, fileName } from "./files.ts";
import { GrowingIndex } from "./offset-index.ts";
import {
  ENTRY_HEADER_BYTES,
  ENTRY_KIND,
  type EntryHeader,
  entryBytes,
  newEntryHeader,
  readEntryHeader,
  SEGMENT_DATA_START,
  sealEntry,
  verifyEntry,
} from "./segment.ts";
import { type EntryVisitor, verifyChunks } from "./segment-scan.ts";

const MAGIC_LOW = 0x45_44_59_41; // "AYDE": the first half of an archive file's magic number "AYDEARCH".
const MAGIC_HIGH = 0x48_43_52_41; // "ARCH": the second half of an archive file's magic number "AYDEARCH".
const HEADER_BYTES = 56;

/** Overhead in bytes of a record batch that has an entry of its own, assuming maximum padding. */
export const KEPT_OVERHEAD_BYTES = ENTRY_HEADER_BYTES + CHUNK_COMMAND_BYTES + 7;

/**
 * Encodes the header page at the start of an archive file.
 *
 *  0 magic u64 | 8 version u32 | 12 zero u32 | 16 sequence u64 | 24 file bytes u64 | 32 cluster id 16 | 48 zero u32
 * 52 checksum u32 of the 52 bytes before
 */
export function encodeArchiveHeader(
  sequence: number,
  bytes: number,
  clusterId: string,
): Uint8Array {
  const header = new Uint8Array(SEGMENT_DATA_START);
  const view = viewOf(header);
  view.setUint32(0, MAGIC_LOW, true);
  view.setUint32(4, MAGIC_HIGH, true);
  view.setUint32(8, FORMAT_VERSION, true);
  view.setBigUint64(16, BigInt(sequence), true);
  view.setBigUint64(24, BigInt(bytes), true);
  header.set(Uint8Array.fromHex(clusterId), 32);
  view.setUint32(52, crc32(header.subarray(0, 52)), true);
  return header;
}

/** The term of the lead of an archive in the order of time. */
const IN_TIME_TERM = 2;
const isTimeLead = ({ kind, term }: EntryHeader): boolean =>
  kind === ENTRY_KIND.noOp && term === IN_TIME_TERM;

/**
 * The empty entry with which sorted entries begin. `export --data` of the releases up to 0.5.0 ignores a file in which it finds no
 * valid entry. After this one, it reports the others as damage.
 */
export function encodeLead(firstIndex: number, isInTime = false): Uint8Array {
  const bytes = new Uint8Array(ENTRY_HEADER_BYTES);
  const header = {
    ...newEntryHeader(),
    kind: ENTRY_KIND.noOp,
    term: isInTime ? IN_TIME_TERM : 1,
    index: firstIndex,
  };
  sealEntry(bytes, viewOf(bytes), 0, header);
  return bytes;
}

/** Size in bytes of the entry of one record batch with `dataBytes` bytes of records. @param isWhole Whether it is a whole batch. */
export const keptBytes = (dataBytes: number, isWhole = false): number =>
  entryBytes(dataBytes, CHUNK_COMMAND_BYTES + (isWhole ? BATCH_FIELD_BYTES : 0));

/** Size of each read while a whole archive file is scanned. */
const SCAN_BYTES = 1 << 20;

/** Reads and verifies a whole archive (a file of records that compaction kept). Throws `FileError` if it is damaged. */
export function scanArchive(
  files: ReadableFiles,
  archive: { readonly sequence: number; readonly clusterId: string; readonly validBytes: number },
  visit: EntryVisitor,
): void {
  const { sequence, clusterId, validBytes } = archive;
  const name = fileName(sequence, "archive");
  const at = (position: number, what: string): FileError =>
    damaged(`Cannot read ${name} at ${position}: ${what}`);
  const head = new Uint8Array(SEGMENT_DATA_START);
  const count = files.size(name) === undefined ? 0 : files.read(name, 0, head);
  const wanted = encodeArchiveHeader(sequence, validBytes, clusterId);
  // The archive header's sequence number is not compared: a copy of the archive, for example from another node, has a different number.
  if (count < head.length || !isSameHeader(head, wanted)) throw at(0, "no valid header");
  const header = newEntryHeader();
  const chunk = new ChunkCursor();
  const walk = new SourceWalk(files, name, Math.min(SCAN_BYTES, validBytes));
  let lastKey = -1;
  let isInTime = false;
  const nextOffsets = new Map<number, number>();
  for (let position = SEGMENT_DATA_START; position < validBytes; position += header.bytes) {
    walk.need(position, ENTRY_HEADER_BYTES);
    if (!readEntryHeader(walk.view, walk.at, header) || !isOfArchive(header, position))
      throw at(position, "no valid chunk");
    if (position + header.bytes > validBytes) throw at(position, "a chunk that ends past the file");
    walk.need(position, header.bytes);
    const { bytes, view, at: start } = walk;
    if (!isIntact(bytes, view, start, header))
      throw at(position, "a chunk whose checksum does not match");
    isInTime ||= isTimeLead(header);
    for (chunk.open(bytes, view, start, header); chunk.next(); ) {
      const nextOffset = nextOffsets.get(chunk.key) ?? chunk.baseOffset;
      if ((chunk.key < lastKey && !isInTime) || chunk.baseOffset !== nextOffset)
        throw at(position, "a chunk that does not follow the one before it");
      lastKey = chunk.key;
      nextOffsets.set(chunk.key, chunk.baseOffset + chunk.count);
    }
    visit(bytes, view, start, header, position);
  }
}

/** Whether an archive header is valid and equals the expected one, apart from its sequence number and checksum. */
function isSameHeader(found: Uint8Array, wanted: Uint8Array): boolean {
  const view = viewOf(found);
  if (view.getUint32(52, true) !== crc32(found.subarray(0, 52))) return false;
  const isSame = (from: number, to: number): boolean =>
    Buffer.compare(found.subarray(from, to), wanted.subarray(from, to)) === 0;
  return isSame(0, 16) && isSame(24, 52) && isSame(HEADER_BYTES, SEGMENT_DATA_START);
}

const isOfArchive = ({ kind, bytes, commandCount }: EntryHeader, position: number): boolean =>
  kind === ENTRY_KIND.sorted ||
  (kind === ENTRY_KIND.kept && commandCount === 1) ||
  (kind === ENTRY_KIND.noOp && position === SEGMENT_DATA_START && bytes === ENTRY_HEADER_BYTES);

/** Whether every byte of the entry at `at` is as it was written. */
function isIntact(bytes: Uint8Array, view: DataView, at: number, header: EntryHeader): boolean {
  const end = at + ENTRY_HEADER_BYTES + header.dataBytes + header.commandBytes;
  return (
    verifyEntry(bytes, at, header) &&
    isZero(bytes.subarray(end, at + header.bytes)) &&
    verifyChunks(bytes, view, at, header)
  );
}

/** A read buffer for a file. It reads ahead while the reads are sequential, and only the requested bytes when they jump. */
export class SourceWalk {
  bytes: Uint8Array;
  view: DataView;
  /** Position in the buffer `bytes` of the file range that was requested last. */
  at = 0;
  readonly #files: ReadableFiles;
  readonly name: string;
  readonly #aheadBytes: number;
  #start = 0;
  #filled = 0;

  constructor(files: ReadableFiles, name: string, aheadBytes: number) {
    this.#files = files;
    this.name = name;
    this.#aheadBytes = aheadBytes;
    this.bytes = new Uint8Array(aheadBytes);
    this.view = viewOf(this.bytes);
  }

  /** Loads `count` bytes of the file from `position` into the read buffer. Throws `FileError` if the file is too short. */
  need(position: number, count: number): void {
    const at = position - this.#start;
    if (at < 0 || at + count > this.#filled) {
      const isNear = at >= 0 && at <= this.#filled + this.#aheadBytes;
      const length = isNear || this.#filled === 0 ? Math.max(count, this.#aheadBytes) : count;
      if (length > this.bytes.length) this.bytes = new Uint8Array(length);
      this.#filled = this.#files.read(this.name, position, this.bytes.subarray(0, length));
      this.#start = position;
      this.view = new DataView(this.bytes.buffer, 0, this.#filled);
    }
    this.at = position - this.#start;
    if (this.at + count > this.#filled)
      throw damaged(`Cannot read ${this.name} at ${position}: it ends early`);
  }
}

/** Encodes an archive entry around a record batch whose bytes are already in the buffer. Returns the entry's length. */
export function putKept(
  into: Uint8Array,
  view: DataView,
  at: number,
  header: EntryHeader,
  chunk: Omit<Chunk, "batchBytes">,
): number {
  header.commandBytes = putChunk(
    view,
    at + ENTRY_HEADER_BYTES + chunk.bytes,
    Math.floor(chunk.key / PARTITIONS_PER_TOPIC_MAX),
    chunk.key % PARTITIONS_PER_TOPIC_MAX,
    chunk.baseOffset,
    chunk.count,
    chunk.bytes,
    chunk.checksum,
    batchBytesAt(into, at + ENTRY_HEADER_BYTES),
  );
  header.previousChecksum = 0;
  header.kind = ENTRY_KIND.kept;
  header.term = chunk.term;
  header.index = chunk.raftIndex;
  header.timestampMs = chunk.timestampMs;
  header.dataBytes = chunk.bytes;
  header.recordCount = chunk.count;
  header.commandCount = 1;
  sealEntry(into, view, at, header);
  return header.bytes;
}

/** Encodes records of one partition in the format of an archive, for a peer that lost them. */
export function encodeKept(key: number, slices: readonly StoredSlice[]): Uint8Array {
  const bytes = new Uint8Array(
    slices.reduce((sum, slice) => sum + keptBytes(slice.end - slice.start, isBatch(slice)), 0),
  );
  const view = viewOf(bytes);
  const header = newEntryHeader();
  let at = 0;
  for (const slice of slices) {
    const records = slice.bytes.subarray(slice.start, slice.end);
    bytes.set(records, at + ENTRY_HEADER_BYTES);
    at += putKept(bytes, view, at, header, {
      ...slice,
      key,
      bytes: records.length,
      checksum: crc32(records),
    });
  }
  return bytes;
}

/** Verifies consecutive record batches of one partition in archive format, and returns them. Undefined if they are not valid. */
export function slicesOfKept(bytes: Uint8Array, key: number): StoredSlice[] | undefined {
  const view = viewOf(bytes);
  const header = newEntryHeader();
  const chunk = new ChunkCursor();
  const slices: StoredSlice[] = [];
  let next = 0;
  for (let at = 0; at < bytes.length; at += header.bytes) {
    if (!readEntryHeader(view, at, header) || header.kind !== ENTRY_KIND.kept) return undefined;
    if (at + header.bytes > bytes.length || !isIntact(bytes, view, at, header)) return undefined;
    const isOne = chunk.open(bytes, view, at, header).next() && chunk.bytes === header.dataBytes;
    const { baseOffset, count } = chunk;
    if (!isOne || chunk.key !== key || count === 0 || (at > 0 && baseOffset !== next))
      return undefined;
    next = baseOffset + count;
    const { timestampMs, index: raftIndex, term } = header;
    const start = at + ENTRY_HEADER_BYTES;
    const end = start + header.dataBytes;
    slices.push({ bytes, start, end, baseOffset, count, timestampMs, raftIndex, term });
  }
  return slices;
}

/**
 * Verifies record batches in archive format that must continue a partition at `offset`, and returns the offset after them.
 * The first batch may begin before `offset`. Returns undefined if they are not valid, or belong to another partition.
 */
export function endOfKept(bytes: Uint8Array, key: number, offset: number): number | undefined {
  const slices = slicesOfKept(bytes, key);
  if (slices === undefined) return undefined;
  const [first] = slices;
  const last = slices.at(-1);
  if (first === undefined || last === undefined) return offset;
  const hasOffset = first.baseOffset <= offset && offset < first.baseOffset + first.count;
  return hasOffset ? last.baseOffset + last.count : undefined;
}

/** Builds the offset index of an archive file by reading the archive. Throws `FileError` if the archive is damaged. */
export function indexArchive(files: Files, archive: Omit<DeriveArchiveJob, "kind">): GrowingIndex {
  const index = new GrowingIndex(4 * (archive.entryBytes ?? LOG_TUNING.archiveEntryBytes));
  scanArchive(files, archive, (bytes, view, at, header, position) => {
    // Each partition may be all over the file, so its points must be as far apart as in a segment.
    if (isTimeLead(header)) index.spacingBytes *= 16;
    index.addEntry(bytes, view, at, header, position);
  });
  return index;
}
