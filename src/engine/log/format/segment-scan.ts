// Reads a log segment write by write and entry by entry, and verifies everything. Used at start, by the job that indexes a
// sealed segment, and by `ayder inspect`. It only reports what it finds; the callers decide how to react.

import { assert } from "../../../base/lib/assert.ts";
import { isZero, viewOf } from "../../../base/lib/codecs/bytes.ts";
import { crc32 } from "../../../base/lib/codecs/checksum.ts";
import { FatalError } from "../../../base/lib/fatal.ts";
import { damaged, type Files, isUnreadable, type ReadableFiles } from "../disk.ts";
import type { DeriveJob } from "../jobs.ts";
import { ChunkCursor } from "./chunks.ts";
import { fileName } from "./files.ts";
import {
  type ChainEnd,
  decodeSegmentHeader,
  ENTRY_HEADER_BYTES,
  type EntryHeader,
  FRAME_BYTES,
  isFrameAt,
  newEntryHeader,
  newFrame,
  readEntryHeader,
  readFrame,
  SEGMENT_DATA_START,
  type SegmentHeader,
  verifyEntry,
  type WriteFrame,
} from "./segment.ts";

/**
 * Callback for each verified log entry of a scan. The whole entry is in `bytes` from `at`, and at `position` of its file.
 * The bytes are valid only during the call.
 */
export type EntryVisitor = (
  bytes: Uint8Array,
  view: DataView,
  at: number,
  header: EntryHeader,
  position: number,
) => void;

/** The result of verifying a segment: how far it is valid, and what is wrong after that. */
export interface ScanResult {
  /** Position at which the valid part of the segment ends. */
  readonly position: number;
  /** Position of the segment's last valid write frame (header of one disk write); the start of the scan if there is none. */
  readonly lastFrame: number;
  readonly chain: ChainEnd;
  /** Index of the first valid log entry that the segment scan found; 0 if there was none. */
  readonly firstIndex: number;
  /** The highest log index that a valid write frame (header of one disk write) in the segment reports as synced. */
  readonly syncedIndex: number;
  readonly entries: number;
  /** Why the segment is invalid from `position` on; undefined if the valid part is followed by zeros, or reaches the requested end. */
  readonly fault: string | undefined;
}

/** A buffer that holds a part of a file, and slides forward while the file is scanned. */
export class Window {
  bytes: Uint8Array;
  view: DataView;
  #start = 0;
  #filled = 0;
  readonly #files: Pick<Files, "read">;
  readonly #name: string;

  constructor(files: Pick<Files, "read">, name: string, pieceBytes: number) {
    this.#files = files;
    this.#name = name;
    this.bytes = new Uint8Array(pieceBytes);
    this.view = viewOf(this.bytes);
  }

  /** Buffers `count` bytes of the file from `position` if necessary. Returns where they begin in `bytes`; -1 if the file is too short. */
  need(position: number, count: number): number {
    const at = position - this.#start;
    if (at >= 0 && at + count <= this.#filled) return at;
    if (count > this.bytes.length) {
      this.bytes = new Uint8Array(count + (1 << 16));
    }
    this.#start = position;
    this.#filled = this.#files.read(this.#name, position, this.bytes);
    // Each refill of the buffer gets a new `DataView`, because readers take `view.byteLength` as the end of the data.
    this.view = new DataView(this.bytes.buffer, 0, this.#filled);
    return count <= this.#filled ? 0 : -1;
  }
}

/** Size of each read while a segment file is scanned. */
export const PIECE_BYTES = 1 << 20;

/** Size of the buffer for a scan over `bytes` of a file. */
const pieceBytes = (bytes: number): number => Math.min(PIECE_BYTES, Math.max(0, bytes));

/**
 * Verifies the segment `name` from `from` to `end`.
 * @param options.chain The log entry that must precede the first scanned entry.
 * @param options.end The valid length from the manifest, or else the size of the file.
 */
export function scanSegment(
  files: ReadableFiles,
  name: string,
  options: {
    readonly salt: number;
    readonly from: number;
    readonly end: number;
    readonly chain: ChainEnd;
    /** If true, the segment scan skips the checksums of records. */
    readonly skipsRecords?: boolean;
  },
  visit: EntryVisitor,
): ScanResult {
  const window = new Window(files, name, pieceBytes(options.end - options.from));
  const frame = newFrame();
  const header = newEntryHeader();
  let { index, term, checksum, timestampMs } = options.chain;
  let position = options.from;
  let lastFrame = position;
  let syncedIndex = 0;
  let firstIndex = 0;
  let entries = 0;
  const done = (fault?: string): ScanResult => ({
    position,
    lastFrame,
    chain: { index, term, checksum, timestampMs },
    firstIndex,
    syncedIndex,
    entries,
    fault,
  });

  while (position + FRAME_BYTES <= options.end) {
    let at = window.need(position, FRAME_BYTES);
    if (at < 0) return done();
    if (!readFrame(window.bytes, window.view, at, position, options.salt, frame)) {
      return done(
        isZeroFrom(files, name, position, options.end) ? undefined : "no valid write frame",
      );
    }
    syncedIndex = Math.max(syncedIndex, frame.syncedIndex);
    if (frame.firstIndex !== index + 1 || frame.previousChecksum !== checksum) {
      return done("a write frame that does not follow the entry before it");
    }
    const writeEnd = Math.min(position + FRAME_BYTES + frame.entryBytes, options.end);
    lastFrame = position;
    // Accept the header of a disk write even if the entries after it are incomplete: an earlier recovery may have cut off a torn write.
    position += FRAME_BYTES;
    while (position < writeEnd) {
      at = window.need(position, ENTRY_HEADER_BYTES);
      if (at < 0 || !readEntryHeader(window.view, at, header)) return done("no valid entry header");
      if (position + header.bytes > options.end) return done("an entry that ends past the file");
      at = window.need(position, header.bytes);
      if (at < 0) return done("an entry that ends past the file");
      if (
        header.index !== index + 1 ||
        header.previousChecksum !== checksum ||
        header.term < term
      ) {
        return done("an entry that does not follow the one before it");
      }
      if (!verifyEntry(window.bytes, at, header))
        return done("an entry whose checksum does not match");
      const isChecked = options.skipsRecords !== true;
      if (isChecked && !verifyChunks(window.bytes, window.view, at, header))
        return done("records whose checksum does not match");
      visit(window.bytes, window.view, at, header, position);
      ({ index, term, checksum, timestampMs } = header);
      if (firstIndex === 0) firstIndex = index;
      entries += 1;
      position += header.bytes;
    }
  }
  return done();
}

/**
 * Visits the log entries in `[from, end)` of a file that was valid when it was written. Verifies headers and commands, not
 * records. Throws `FatalError` if the disk returns other bytes or cannot read them.
 */
export function visitEntries(
  files: Files,
  name: string,
  from: number,
  end: number,
  visit: EntryVisitor,
): void {
  const window = new Window(files, name, pieceBytes(end - from));
  const header = newEntryHeader();
  const damaged = (position: number, cause?: unknown): FatalError =>
    new FatalError("log_corrupt", `Cannot read ${name} at ${position}: no valid entry`, {
      cause,
    });
  const need = (position: number, bytes: number): number => {
    try {
      return window.need(position, bytes);
    } catch (error) {
      throw isUnreadable(error) ? damaged(position, error) : error;
    }
  };
  for (let position = from; position < end; ) {
    let at = need(position, Math.min(FRAME_BYTES, end - position));
    assert(at >= 0, `${name} must reach to ${end}`);
    if (isFrameAt(window.view, at)) {
      position += FRAME_BYTES;
      continue;
    }
    if (!readEntryHeader(window.view, at, header)) throw damaged(position);
    at = need(position, header.bytes);
    if (at < 0 || !verifyEntry(window.bytes, at, header)) throw damaged(position);
    visit(window.bytes, window.view, at, header, position);
    position += header.bytes;
  }
}

const chunk = new ChunkCursor();

/** Whether the checksums of all record batches in a verified log entry match, and the batches exactly fill the entry's data section. */
export function verifyChunks(
  bytes: Uint8Array,
  view: DataView,
  at: number,
  header: EntryHeader,
): boolean {
  for (chunk.open(bytes, view, at, header); chunk.next(); ) {
    const start = at + chunk.start;
    if (crc32(bytes.subarray(start, start + chunk.bytes)) !== chunk.checksum) return false;
  }
  return chunk.isComplete;
}

/**
 * Reads and verifies a whole sealed segment; returns its last entry. Throws `FileError` if it is damaged.
 * @param job.isOpen Whether a write may be in progress after the entry `lastIndex`, so that a fault there is no damage.
 */
export function verifySegment(
  files: ReadableFiles,
  job: Omit<DeriveJob, "kind"> & { readonly isOpen?: boolean },
  visit: EntryVisitor = () => undefined,
): ChainEnd {
  const name = fileName(job.sequence, "log");
  const header = readSegmentHeader(files, name);
  // Report a damaged segment header too: the entries are readable without it, but the next startup needs it.
  if (typeof header === "string") throw damaged(`Cannot read ${name}: ${header}`);
  const scan = { salt: job.salt, from: SEGMENT_DATA_START, end: job.validBytes, chain: job.chain };
  const result = scanSegment(files, name, scan, visit);
  const isWhole = job.isOpen
    ? result.chain.index >= job.lastIndex
    : result.fault === undefined && result.chain.index === job.lastIndex;
  if (!isWhole) {
    throw damaged(
      `Cannot read ${name} at ${result.position}: ${result.fault ?? "it ends early"}, after index ${result.chain.index}`,
    );
  }
  return result.chain;
}

/** Reads the header of a segment file, or returns the reason why it has no valid one. */
export function readSegmentHeader(files: ReadableFiles, name: string): SegmentHeader | string {
  const head = new Uint8Array(SEGMENT_DATA_START);
  return decodeSegmentHeader(head.subarray(0, files.read(name, 0, head)));
}

/** Whether `[from, end)` of a file contains only zeros. */
export function isZeroFrom(files: ReadableFiles, name: string, from: number, end: number): boolean {
  const piece = new Uint8Array(pieceBytes(end - from));
  for (let position = from; position < end; ) {
    const count = files.read(
      name,
      position,
      piece.subarray(0, Math.min(piece.length, end - position)),
    );
    if (count === 0) return true;
    if (!isZero(piece.subarray(0, count))) return false;
    position += count;
  }
  return true;
}

/** The part of a damaged segment in which to search for write frames (headers of disk writes). */
export interface FrameSearch {
  readonly name: string;
  readonly salt: number;
  readonly from: number;
  readonly end: number;
}

/**
 * Finds write frames (headers of disk writes) in a damaged segment, by trying every eighth byte. A frame contains the
 * segment's salt and its own position, so records cannot be mistaken for one. Each result is valid until the next one is
 * requested.
 */
export function* findFrames(files: ReadableFiles, where: FrameSearch): Generator<WriteFrame> {
  const { name, salt } = where;
  const piece = new Uint8Array(pieceBytes(where.end - where.from + 8) + FRAME_BYTES);
  const frame = newFrame();
  for (
    let position = where.from - (where.from % 8);
    position < where.end;
    position += PIECE_BYTES
  ) {
    const count = files.read(name, position, piece);
    const bytes = piece.subarray(0, count);
    const view = viewOf(bytes);
    for (let at = 0; at < PIECE_BYTES && at + FRAME_BYTES <= count; at += 8)
      if (isFrameAt(view, at) && readFrame(bytes, view, at, position + at, salt, frame))
        yield frame;
  }
}

/** Returns the highest synced and committed log indexes recorded in the write frames (headers of disk writes) of a part of a segment. */
export function findMarks(
  files: ReadableFiles,
  where: FrameSearch,
): { readonly syncedIndex: number; readonly commitIndex: number } {
  let syncedIndex = 0;
  let commitIndex = 0;
  for (const frame of findFrames(files, where)) {
    syncedIndex = Math.max(syncedIndex, frame.syncedIndex);
    commitIndex = Math.max(commitIndex, frame.commitIndex);
  }
  return { syncedIndex, commitIndex };
}
