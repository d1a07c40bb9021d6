// Reads Raft log entries by index, to send them to followers. An entry has the same bytes on every node. Recent entries
// are in memory; older ones are read from the disk and verified.

import { viewOf } from "../../../base/lib/codecs/bytes.ts";
import { DamagedRecords } from "../../../base/lib/fatal.ts";
import { type Disk, isUnreadable } from "../disk.ts";
import {
  ENTRY_HEADER_BYTES,
  FRAME_BYTES,
  isFrameAt,
  newEntryHeader,
  readEntryHeader,
  SEGMENT_DATA_START,
  verifyEntry,
} from "../format/segment.ts";
import { verifyChunks } from "../format/segment-scan.ts";
import { type LiveSegment, nameOf } from "../live-segment.ts";
import type { SegmentSet } from "../segment-set.ts";
import type { LogTuning } from "../tuning.ts";
import type { OpenFiles } from "./open-files.ts";
import type { TailBuffer } from "./tail-buffer.ts";

/** The result of reading consecutive log entries: their bytes, in one or more slices of memory. */
export interface EntrySpan {
  readonly firstIndex: number;
  /** Index of the last log entry read; lower than `firstIndex` if none was read. */
  lastIndex: number;
  bytes: number;
  readonly slices: { readonly bytes: Uint8Array; readonly start: number; end: number }[];
  /** The read buffer to return to the pool with `release`; undefined if the entries came from the in-memory tail of the log. */
  piece: Uint8Array | undefined;
}

/** A position in the log: a segment and a byte position in it. */
interface LogPosition {
  segment: LiveSegment;
  position: number;
}

/** Copies log entries out of the in-memory tail of the log, whose buffers may be reused before the caller gets the result. */
function copySlices(span: EntrySpan): void {
  for (const [i, { bytes, start, end }] of span.slices.entries())
    span.slices[i] = { bytes: bytes.slice(start, end), start: 0, end: end - start };
}

/** Reads Raft log entries by index, from memory or from the segment files. */
export class EntryReader {
  readonly #disk: Disk;
  readonly #segments: SegmentSet;
  readonly #tail: TailBuffer;
  readonly #tuning: LogTuning;
  readonly #header = newEntryHeader();
  readonly #files: OpenFiles;
  readonly #pieces: Uint8Array[] = [];
  /** A counter that changes whenever the cached file positions of log entries become invalid. */
  #generation = 0;
  /** Cached file positions by log index: where earlier reads ended, so that the next read needs no search. */
  readonly #places = new Map<number, LogPosition>();
  /** For each follower, the file position of the next log entry to send to it. Other readers of the log cannot evict these positions. */
  readonly #followerPlaces = new Map<
    string,
    { readonly index: number; readonly place: LogPosition }
  >();
  /** Called when a read of log entries finds a damaged segment, before the read's promise is rejected. */
  onDamage: (segment: LiveSegment, message: string) => boolean = () => false;

  constructor(
    disk: Disk,
    segments: SegmentSet,
    tail: TailBuffer,
    files: OpenFiles,
    tuning: LogTuning,
  ) {
    this.#tuning = tuning;
    this.#disk = disk;
    this.#files = files;
    this.#segments = segments;
    this.#tail = tail;
  }

  /**
   * Reads log entries from `firstIndex`, which must exist, up to `lastIndex`: about `bytesMax` bytes, and at least one
   * entry. Entries from the in-memory tail of the log are valid until the current turn of the event loop ends, others
   * until `release`. The result is empty if the log was truncated during the read. Rejects with `DamagedRecords` if
   * entries cannot be read or are damaged.
   *
   * @param follower Node id of the follower that will receive the log entries. The reader caches the file position after
   * the last entry, so that the next read for this follower does not have to search the segment.
   */
  read(
    firstIndex: number,
    lastIndex: number,
    bytesMax: number,
    follower?: string,
  ): EntrySpan | Promise<EntrySpan> {
    const span: EntrySpan = {
      firstIndex,
      lastIndex: firstIndex - 1,
      bytes: 0,
      slices: [],
      piece: undefined,
    };
    const place = this.#placeOf(firstIndex, follower);
    this.#walkMemory(span, place, lastIndex, bytesMax);
    if (span.lastIndex < firstIndex)
      return this.#readDisk(span, place, lastIndex, bytesMax, follower);
    this.#remember(span, place, follower);
    return span;
  }

  /** Whether the leader can send the Raft log entry at `index` to `follower` from memory, without a disk read. The entry must exist. */
  isInMemory(index: number, follower: string): boolean {
    const { segment, position } = this.#placeOf(index, follower);
    return position >= segment.position || this.#tail.find(segment.sequence, position);
  }

  /** Returns the buffer of a finished read of log entries to the pool. */
  release(span: EntrySpan): void {
    const { piece } = span;
    if (
      piece?.length === this.#tuning.entryPieceBytes &&
      this.#pieces.length < this.#tuning.entryPiecesKept
    )
      this.#pieces.push(piece);
    span.piece = undefined;
  }

  /** Clears the cached file positions of log entries, because entries were truncated or moved. */
  forget(): void {
    this.#places.clear();
    this.#followerPlaces.clear();
    this.#generation += 1;
  }

  /** Clears the positions in files that are gone. All other reads keep their progress. */
  forgetGone(): void {
    const isGone = ({ segment }: LogPosition): boolean => !this.#segments.has(segment);
    for (const [index, place] of this.#places) if (isGone(place)) this.#places.delete(index);
    for (const [follower, { place }] of this.#followerPlaces)
      if (isGone(place)) this.#followerPlaces.delete(follower);
  }

  #placeOf(index: number, follower: string | undefined): LogPosition {
    const own = follower === undefined ? undefined : this.#followerPlaces.get(follower);
    const known = own?.index === index ? own.place : this.#places.get(index);
    if (known !== undefined) return { ...known };
    const segment = this.#segments.withEntry(index);
    const { entryPoints } = segment;
    let at = entryPoints.length - 1;
    while (at >= 0 && (entryPoints[at]?.index ?? 0) > index) at -= 1;
    return { segment, position: entryPoints[at]?.position ?? SEGMENT_DATA_START };
  }

  #remember(span: EntrySpan, place: LogPosition, follower: string | undefined): void {
    const index = span.lastIndex + 1;
    if (follower !== undefined) this.#followerPlaces.set(follower, { index, place });
    if (this.#places.size >= this.#tuning.entryPlacesMax)
      this.#places.delete(this.#places.keys().next().value ?? 0);
    this.#places.set(index, place);
  }

  /** Adds log entries from the in-memory tail of the log to the result `span`, and advances `place` past them. */
  #walkMemory(span: EntrySpan, place: LogPosition, lastIndex: number, bytesMax: number): void {
    while (span.lastIndex < lastIndex && span.bytes < bytesMax) {
      // Skip log segments that contain no entries.
      while (place.position >= place.segment.position) {
        const next = this.#segments.after(place.segment);
        if (next === undefined) return;
        place.segment = next;
        place.position = SEGMENT_DATA_START;
      }
      if (!this.#tail.find(place.segment.sequence, place.position)) return;
      const slab = this.#tail.foundSlab;
      if (slab === undefined) return;
      const { foundAt } = this.#tail;
      // Stop at the segment's end: the write buffer may still contain log entries that were truncated from the segment.
      const left = place.segment.position - place.position;
      const foundEnd = Math.min(this.#tail.foundEnd, foundAt + left);
      const end = this.#take(span, slab.bytes, slab.view, foundAt, foundEnd, lastIndex, bytesMax);
      place.position += end - foundAt;
      if (end === foundAt) return;
    }
  }

  async #readDisk(
    span: EntrySpan,
    place: LogPosition,
    lastIndex: number,
    bytesMax: number,
    follower: string | undefined,
  ): Promise<EntrySpan> {
    const generation = this.#generation;
    let wanted = this.#tuning.entryPieceBytes;
    while (span.lastIndex < span.firstIndex) {
      // Log entries whose disk write is still in flight exist only in memory.
      this.#walkMemory(span, place, lastIndex, bytesMax);
      if (span.lastIndex >= span.firstIndex) {
        copySlices(span);
        break;
      }
      const { segment, position } = place;
      if (position >= segment.position) break;
      const length = Math.min(wanted, segment.position - position);
      if (span.piece === undefined || span.piece.length < length)
        span.piece =
          length <= this.#tuning.entryPieceBytes
            ? (this.#pieces.pop() ?? this.#disk.allocate(this.#tuning.entryPieceBytes))
            : this.#disk.allocate(length);
      const count = await this.#readPiece(segment, position, span.piece, length);
      // Log entries were truncated or moved during the disk read: return no entries.
      if (this.#generation !== generation || !this.#segments.has(segment)) return span;
      const bytes = span.piece.subarray(0, count);
      const end = this.#take(span, bytes, viewOf(bytes), 0, count, lastIndex, bytesMax);
      place.position = position + end;
      if (end > 0) {
        wanted = this.#tuning.entryPieceBytes;
        continue;
      }
      const need = count >= 4 ? viewOf(bytes).getUint32(0, true) : 0;
      if (need <= wanted || position + need > segment.position)
        this.#damaged(segment, position, "no valid entry");
      wanted = need;
    }
    this.#verify(span, place.segment);
    this.#remember(span, place, follower);
    return span;
  }

  async #readPiece(
    segment: LiveSegment,
    position: number,
    piece: Uint8Array,
    length: number,
  ): Promise<number> {
    const open = this.#files.acquire(segment);
    try {
      return await this.#disk.read(open.file, position, piece, length);
    } catch (error) {
      if (isUnreadable(error)) this.#damaged(segment, position, "the disk cannot read it");
      throw error;
    } finally {
      this.#files.release(open);
    }
  }

  /** Adds the complete log entries in `bytes[start, end)` to the result `span`, from its next index on. Returns where it stopped. */
  #take(
    span: EntrySpan,
    bytes: Uint8Array,
    view: DataView,
    start: number,
    end: number,
    lastIndex: number,
    bytesMax: number,
  ): number {
    const header = this.#header;
    let at = start;
    let open = false;
    while (at < end && span.lastIndex < lastIndex && span.bytes < bytesMax) {
      if (at + FRAME_BYTES <= end && isFrameAt(view, at)) {
        at += FRAME_BYTES;
        open = false;
        continue;
      }
      if (at + ENTRY_HEADER_BYTES > end || !readEntryHeader(view, at, header)) return at;
      if (at + header.bytes > end) return at;
      if (header.index === span.lastIndex + 1) {
        const last = span.slices.at(-1);
        if (open && last !== undefined) last.end += header.bytes;
        else span.slices.push({ bytes, start: at, end: at + header.bytes });
        open = true;
        span.bytes += header.bytes;
        span.lastIndex = header.index;
      }
      at += header.bytes;
    }
    return at;
  }

  #verify(span: EntrySpan, segment: LiveSegment): void {
    const header = this.#header;
    for (const { bytes, start, end } of span.slices) {
      const view = viewOf(bytes);
      for (let at = start; at < end; at += header.bytes) {
        readEntryHeader(view, at, header);
        if (!verifyEntry(bytes, at, header) || !verifyChunks(bytes, view, at, header))
          this.#damaged(segment, at, `entry ${header.index} has a checksum that does not match`);
      }
    }
  }

  #damaged(segment: LiveSegment, position: number, what: string): never {
    const message = `Cannot read ${nameOf(segment)} at ${position}: ${what}`;
    throw new DamagedRecords(message, this.onDamage(segment, message));
  }
}
