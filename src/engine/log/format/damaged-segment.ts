// Reads a damaged segment: finds every intact write, in order, and the damaged places. A write is recognized by its header (frame),
// which contains the segment's salt and its own position. So a record that looks like an entry is not mistaken for one.

import { viewOf } from "../../../base/lib/codecs/bytes.ts";
import type { ReadableFiles } from "../disk.ts";
import {
  type ChainEnd,
  chainOf,
  ENTRY_HEADER_BYTES,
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
import {
  type EntryVisitor,
  findFrames,
  PIECE_BYTES,
  readSegmentHeader,
  scanSegment,
  Window,
} from "./segment-scan.ts";

const CRC_POLYNOMIAL = 0xed_b8_83_20;

/** How far a damaged segment can be read. */
export interface WholeEnd {
  /** Byte position after the last intact log entry of the damaged segment. */
  readonly position: number;
  readonly chain: ChainEnd;
  /** The highest log index that a write frame (header of one disk write) in the segment reports as durable. */
  readonly syncedIndex: number;
}

/**
 * Visits all log entries of a damaged segment that have a valid checksum. The visitor must verify their records.
 * @param damaged Called for each unreadable range, before the entry after it is visited.
 */
export function visitWhole(
  files: ReadableFiles,
  segment: {
    readonly name: string;
    readonly salt: number;
    readonly end: number;
    readonly chain: ChainEnd;
  },
  visit: EntryVisitor,
  damaged: (position: number, next: number, fault: string) => void = () => undefined,
): WholeEnd {
  const { name, salt, end } = segment;
  let { chain } = segment;
  let from = SEGMENT_DATA_START;
  let syncedIndex = 0;
  for (;;) {
    const scan = { salt, from, end, chain, skipsRecords: true };
    const result = scanSegment(files, name, scan, visit);
    ({ chain } = result);
    syncedIndex = Math.max(syncedIndex, result.syncedIndex);
    const { position, fault } = result;
    if (fault === undefined) return { position, chain, syncedIndex };
    // If only the write's frame header is damaged, the entry after the header still continues the checksum chain.
    const followed = visitFollowing(files, name, position + FRAME_BYTES, chain, visit);
    if (followed !== undefined) {
      damaged(position, position + FRAME_BYTES, fault);
      ({ chain, position: from } = followed);
      continue;
    }
    const frame = findFrames(files, { name, salt, from: position, end }).next().value;
    if (frame === undefined) return { position, chain, syncedIndex };
    damaged(position, frame.position, fault);
    chain = { ...chain, index: frame.firstIndex - 1, checksum: frame.previousChecksum };
    from = frame.position;
  }
}

/** Visits the log entry at `position`, if it is intact and follows the previous entry. Returns where the scan continues. */
function visitFollowing(
  files: ReadableFiles,
  name: string,
  position: number,
  before: ChainEnd,
  visit: EntryVisitor,
): { readonly position: number; readonly chain: ChainEnd } | undefined {
  const window = new Window(files, name, PIECE_BYTES);
  const header = newEntryHeader();
  let at = window.need(position, ENTRY_HEADER_BYTES);
  if (at < 0 || !readEntryHeader(window.view, at, header)) return undefined;
  const isNext = header.index === before.index + 1 && header.previousChecksum === before.checksum;
  at = isNext ? window.need(position, header.bytes) : -1;
  if (at < 0 || !verifyEntry(window.bytes, at, header)) return undefined;
  visit(window.bytes, window.view, at, header, position);
  return { position: position + header.bytes, chain: chainOf(header) };
}

/** The first intact write frame of a segment. */
export function firstFrameOf(files: ReadableFiles, name: string): WriteFrame | undefined {
  const [salt, from] = [saltOf(files, name), SEGMENT_DATA_START];
  if (salt === undefined) return undefined;
  return findFrames(files, { name, salt, from, end: from + PIECE_BYTES }).next().value;
}

/** Position after the last byte of a file that is not zero. */
export function writtenEnd(files: ReadableFiles, name: string): number {
  const piece = new Uint8Array(PIECE_BYTES);
  for (let end = files.size(name) ?? 0; end > 0; end -= PIECE_BYTES) {
    const start = Math.max(0, end - PIECE_BYTES);
    const count = files.read(name, start, piece.subarray(0, end - start));
    const last = piece.subarray(0, count).findLastIndex((byte) => byte !== 0);
    if (last >= 0) return start + last + 1;
  }
  return 0;
}

/** Reads the header of a segment file; undefined if the header is damaged. */
export function headerOf(files: ReadableFiles, name: string): SegmentHeader | undefined {
  const header = readSegmentHeader(files, name);
  return typeof header === "string" ? undefined : header;
}

/**
 * Returns a segment's salt (the seed of its frame checksums): from its header, or, if that is damaged, computed from its
 * first write frame. Undefined if neither is possible.
 */
export function saltOf(files: ReadableFiles, name: string): number | undefined {
  if (files.size(name) === undefined) return undefined;
  const header = headerOf(files, name);
  if (header !== undefined) return header.salt;
  const head = new Uint8Array(SEGMENT_DATA_START + FRAME_BYTES);
  const count = files.read(name, 0, head);
  const view = viewOf(head);
  if (count < head.length || !isFrameAt(view, SEGMENT_DATA_START)) return undefined;
  const sum = view.getUint32(SEGMENT_DATA_START + 4, true);
  const salt = seedOf(head.subarray(SEGMENT_DATA_START + 8), sum);
  const isFrame = readFrame(head, view, SEGMENT_DATA_START, SEGMENT_DATA_START, salt, newFrame());
  // The segment's CRC seed was computed from one write header, and any bytes match under some seed. Trust it only if a second header matches too.
  const next = findFrames(files, {
    name,
    salt,
    from: SEGMENT_DATA_START + FRAME_BYTES,
    end: files.size(name) ?? 0,
  }).next();
  return isFrame && next.done !== true ? salt : undefined;
}

/** Computes the seed with which `bytes` have this CRC-32, by running the algorithm backwards. */
function seedOf(bytes: Uint8Array, checksum: number): number {
  let state = ~checksum;
  for (const byte of bytes.toReversed()) {
    for (let bit = 0; bit < 8; bit++)
      state = state < 0 ? ((state ^ CRC_POLYNOMIAL) << 1) | 1 : state << 1;
    state ^= byte;
  }
  return ~state >>> 0;
}
