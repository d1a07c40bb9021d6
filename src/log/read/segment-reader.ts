// Reads records of one partition: from the in-memory tail of the log if they are still there, else from segments and
// archives on disk. Data from the disk is verified at each read.

import { assert } from "../../lib/assert.ts";
import { viewOf } from "../../lib/bytes.ts";
import { crc32 } from "../../lib/checksum.ts";
import { DamagedRecords } from "../../lib/fatal.ts";
import { COMMAND, CommandCursor } from "../../model/command-codec.ts";
import { type Disk, type DiskFile, isUnreadable } from "../disk.ts";
import { partitionKey } from "../format/offset-index.ts";
import {
  ENTRY_HEADER_BYTES,
  FRAME_BYTES,
  isFrameAt,
  newEntryHeader,
  readEntryHeader,
  verifyEntry,
} from "../format/segment.ts";
import { type LiveSegment, nameOf } from "../live-segment.ts";
import type { SegmentSet } from "../segment-set.ts";
import type { LogTuning } from "../tuning.ts";
import {
  blocksFor,
  type ChunkBlocks,
  divideChunk,
  holdsOffset,
  KnownBlocks,
} from "./chunk-blocks.ts";
import type { OpenFile, OpenFiles } from "./open-files.ts";
import { ReadBuffers } from "./read-buffers.ts";
import type { TailBuffer } from "./tail-buffer.ts";
import {
  around,
  behind,
  passOn,
  type ReadEnd,
  type ReadRange,
  SECTOR_BYTES,
  type StoredSlice,
  type Walk,
} from "./walk.ts";

/**
 * Callback for each record batch of a log scan: records of one partition (`key`) in `bytes[start, end)`, valid during the
 * call. Returns false to stop. It must stop after the newest committed batch at the latest, because later parts of the log
 * may still be being written.
 */
export type ChunkVisitor = (
  key: number,
  baseOffset: number,
  count: number,
  timestampMs: number,
  bytes: Uint8Array,
  start: number,
  end: number,
) => boolean;

/** Reads a partition's records from the log. The caller limits each read to committed records with `endOffset`. */
export class SegmentReader {
  readonly #disk: Disk;
  readonly #segments: SegmentSet;
  readonly #tail: TailBuffer;
  readonly tuning: LogTuning;
  readonly #files: OpenFiles;
  readonly #header = newEntryHeader();
  readonly #commands = new CommandCursor();
  /** Where the last read of each partition ended in the log, so that the next read continues without a search. */
  readonly #ends = new Map<number, ReadEnd>();
  readonly #blocks: KnownBlocks;
  /** A counter that changes whenever the cached file positions of partition reads become invalid. */
  #generation = 0;
  /** The pool of buffers for disk reads. */
  readonly buffers: ReadBuffers;
  /** Total bytes of log entries scanned since startup. Callers use it to limit the work in one event-loop turn. */
  walkedBytes = 0;
  /** Called when a read of records finds a damaged segment, before its promise is rejected. Returns whether the segment is being repaired. */
  onDamage: (segment: LiveSegment, message: string) => boolean = () => false;

  constructor(
    disk: Disk,
    segments: SegmentSet,
    tail: TailBuffer,
    files: OpenFiles,
    tuning: LogTuning,
  ) {
    this.tuning = tuning;
    this.buffers = new ReadBuffers(disk, tuning);
    this.#blocks = new KnownBlocks(tuning.dividedChunksMax);
    this.#disk = disk;
    this.#files = files;
    this.#segments = segments;
    this.#tail = tail;
  }

  /** Clears the cached read positions after a log truncation or compaction. Reads in progress look up their position again. */
  forget(): void {
    this.#ends.clear();
    this.#blocks.clear();
    this.#generation += 1;
  }

  /**
   * Reads an offset range of a partition, or its beginning; the caller asks again for the rest. The returned slices have
   * no gaps, and the first contains the requested offset. An empty result means that the requested records are below the
   * start offset by now, and gone. Slices are valid until the caller's turn of the event loop ends. Returns directly if
   * the records are in memory; otherwise a promise, which rejects with `DamagedRecords` if the first requested record is
   * damaged.
   */
  read(range: ReadRange): readonly StoredSlice[] | Promise<readonly StoredSlice[]> {
    const walk = this.#begin(range);
    if (walk === undefined) return [];
    return this.#walkMemory(walk) || walk.slices.length > 0
      ? this.#end(walk)
      : this.#walkDisk(walk);
  }

  #begin(range: ReadRange): Walk | undefined {
    const key = partitionKey(range.topicId, range.partition);
    const start = this.#startOf(key, range.offset);
    if (start === undefined || range.offset >= range.endOffset) return undefined;
    return {
      key,
      topicId: range.topicId,
      partition: range.partition,
      endOffset: range.endOffset,
      generation: this.#segments.generation,
      segment: start.segment,
      position: start.position,
      offset: range.offset,
      records: range.maxRecords,
      bytes: range.maxBytes,
      lastSegment: start.segment,
      lastPosition: start.position,
      lastOffset: range.offset,
      slices: [],
      mayCutChunks: range.mayCutChunks ?? false,
      passed: range.passed,
      isCut: false,
    };
  }

  #startOf(
    key: number,
    offset: number,
  ): { readonly segment: LiveSegment; readonly position: number } | undefined {
    const end = this.#ends.get(key);
    if (end !== undefined && offset === end.offset) {
      // Use the offset index if it points past the end of the last read: that skips records of other partitions.
      const point = end.segment.index.find(key, offset);
      return point !== undefined && point.position > end.position
        ? { segment: end.segment, position: point.position }
        : end;
    }
    if (end !== undefined && offset >= end.lastOffset && offset < end.offset) {
      return { segment: end.lastSegment, position: end.lastPosition };
    }
    const found = this.#segments.find(key, offset);
    return found && { segment: found.segment, position: found.point.position };
  }

  #end(walk: Walk): readonly StoredSlice[] {
    if (walk.slices.length > 0 && walk.generation === this.#segments.generation) {
      if (this.#ends.size > 4096) this.#ends.clear();
      const { segment, lastSegment, lastOffset, lastPosition, offset, position } = walk;
      const last = { lastSegment, lastOffset, lastPosition };
      this.#ends.set(walk.key, { segment, ...last, offset, position });
    }
    return walk.slices;
  }

  /** Continues a partition read from the in-memory tail of the log. Returns whether the read is complete. */
  #walkMemory(walk: Walk): boolean {
    for (;;) {
      if (this.#isDone(walk)) return true;
      if (!this.#tail.find(walk.segment.sequence, walk.position)) return false;
      const slab = this.#tail.foundSlab;
      assert(slab !== undefined, "A successful find must return a slab");
      const start = this.#tail.foundAt;
      // Stop at the segment's end: the write buffer may still contain log entries that were truncated from the segment.
      const end = Math.min(this.#tail.foundEnd, start + walk.segment.position - walk.position);
      const walked = this.#walkBytes(walk, slab.bytes, slab.view, start, end, false) - start;
      walk.position += walked;
      this.walkedBytes += walked;
    }
  }

  /** Whether a partition read has enough records, or has none left to read. At the end of a segment, moves the read to the next one. */
  #isDone(walk: Walk): boolean {
    if (walk.offset >= walk.endOffset || walk.records <= 0 || walk.bytes <= 0) return true;
    if (walk.position < walk.segment.position) return false;
    const next = this.#segments.afterOf(walk.key, walk.segment, walk.offset);
    if (next === undefined) return true;
    walk.segment = next;
    walk.position = next.index.find(walk.key, walk.offset)?.position ?? next.position;
    return this.#isDone(walk);
  }

  async #walkDisk(walk: Walk): Promise<readonly StoredSlice[]> {
    // A read from the disk takes several turns of the event loop. No other read may use its buffers before it ends.
    const pieces: Uint8Array[] = [];
    // Files that this read uses stay open until it ends, even if compaction deletes them.
    const held: OpenFile[] = [];
    try {
      return await this.#walkPieces(walk, pieces, held);
    } catch (error) {
      if (!(error instanceof DamagedRecords)) throw error;
      // Records before the damage are intact: return them. The next read reports the damage.
      if (walk.slices.length > 0) return this.#end(walk);
      const position = around(walk);
      if (position !== undefined) {
        walk.position = position;
        return this.#walkDisk(walk);
      }
      throw new DamagedRecords(error.message, error.isRepairing, behind(walk));
    } finally {
      for (const open of held) this.#files.release(open);
      this.buffers.retire(pieces);
    }
  }

  async #walkPieces(
    walk: Walk,
    pieces: Uint8Array[],
    held: OpenFile[],
  ): Promise<readonly StoredSlice[]> {
    let wanted = this.tuning.readPieceBytes;
    /** Size of the last failed disk read at the current position; infinite if none has failed. */
    let unreadable = Number.POSITIVE_INFINITY;
    let open: { readonly segment: LiveSegment; readonly file: OpenFile } | undefined;
    let generation = this.#generation;
    for (;;) {
      if (generation !== this.#generation) {
        // The segment may have been repaired or compacted meanwhile: look up the offset's file position again.
        const start = this.#startOf(walk.key, walk.offset);
        if (start === undefined) break;
        walk.segment = start.segment;
        walk.position = start.position;
        generation = this.#generation;
      }
      const onDisk = walk.slices.length;
      if (this.#walkMemory(walk)) break;
      // The in-memory tail of the log may be overwritten while the read waits for the disk: return the records found in memory now.
      if (walk.slices.length > onDisk) break;
      const { segment, position } = walk;
      if (open?.segment !== segment) {
        open = { segment, file: this.#files.acquire(segment) };
        held.push(open.file);
      }
      const blocks = this.#knownBlocks(walk);
      if (blocks !== undefined) {
        const { first, end } = blocksFor(blocks, walk.offset, walk.records, walk.bytes);
        const from = blocks.starts[first] ?? 0;
        const length = (blocks.starts[end] ?? 0) - from;
        const piece = this.buffers.take(length);
        pieces.push(piece);
        const count = await this.#ask(open.file.file, position + from, piece, length);
        if (generation !== this.#generation) continue;
        if (count < 0) {
          if (end - first < 2) this.#damaged(segment, position, "the disk cannot read it");
          // Reading several blocks of a large record batch failed. Retry with only the first block, which may be readable.
          walk.bytes = 1;
          continue;
        }
        this.#takeBlocks(walk, blocks, { bytes: piece, entryStart: -from, position }, true);
        if (!walk.isCut) walk.position += blocks.entryBytes;
        continue;
      }
      const length = Math.min(wanted, segment.position - position);
      const piece = this.buffers.take(length);
      pieces.push(piece);
      const count = await this.#ask(open.file.file, position, piece, length);
      if (generation !== this.#generation) continue;
      if (count < 0) {
        // One bad sector makes the whole read fail: use smaller reads to get the data before it.
        if (length <= SECTOR_BYTES) this.#damaged(segment, position, "the disk cannot read it");
        unreadable = length;
        wanted = Math.ceil(length / 2 / SECTOR_BYTES) * SECTOR_BYTES;
        continue;
      }
      const bytes = piece.subarray(0, count);
      const end = this.#walkBytes(walk, bytes, viewOf(bytes), 0, count, true);
      walk.position = position + end;
      this.walkedBytes += end;
      if (end > 0 || walk.isCut) {
        wanted = this.tuning.readPieceBytes;
        unreadable = Number.POSITIVE_INFINITY;
        continue;
      }
      // The buffer does not contain a whole log entry: read again, with the size from the entry's header.
      const need = count >= 4 ? viewOf(bytes).getUint32(0, true) : 0;
      if (need >= unreadable) this.#damaged(segment, position, "the disk cannot read it");
      if (need <= wanted || position + need > segment.position)
        this.#damaged(segment, position, "no valid entry");
      wanted = need;
    }
    return this.#end(walk);
  }

  /** Reads a range of a file into a buffer. Returns the number of bytes read, or -1 if the disk cannot read all of them. */
  async #ask(file: DiskFile, position: number, piece: Uint8Array, length: number): Promise<number> {
    try {
      return await this.#disk.read(file, position, piece, length);
    } catch (error) {
      if (isUnreadable(error)) return -1;
      throw error;
    }
  }

  /**
   * Parses the log entries in `bytes[start, end)` and collects the partition's record batches. Returns where it stopped:
   * after the entry that completed the read, or at the first entry that is not completely in `bytes`.
   */
  #walkBytes(
    walk: Walk,
    bytes: Uint8Array,
    view: DataView,
    start: number,
    end: number,
    isFromDisk: boolean,
  ): number {
    const header = this.#header;
    const base = walk.position - start;
    let at = start;
    while (at < end && walk.offset < walk.endOffset && walk.records > 0 && walk.bytes > 0) {
      if (at + 4 > end) return at;
      if (isFrameAt(view, at)) {
        if (at + FRAME_BYTES > end) return at;
        at += FRAME_BYTES;
        continue;
      }
      if (at + ENTRY_HEADER_BYTES > end) return at;
      if (!readEntryHeader(view, at, header))
        this.#damaged(walk.segment, base + at, "no valid entry header");
      if (at + header.bytes > end) return at;
      if (isFromDisk && !verifyEntry(bytes, at, header)) {
        this.#damaged(
          walk.segment,
          base + at,
          `entry ${header.index} has a checksum that does not match`,
        );
      }
      this.#collect(walk, bytes, view, at, base + at, isFromDisk);
      if (walk.isCut) return at;
      at += header.bytes;
    }
    return at;
  }

  /** The cached block positions of the large record batch being read, if its log entry holds only that batch. */
  #knownBlocks(walk: Walk): ChunkBlocks | undefined {
    const { mayCutChunks, segment, position, key, offset } = walk;
    const blocks = mayCutChunks ? this.#blocks.find(segment.sequence, position, key) : undefined;
    return blocks !== undefined && blocks.entryBytes > 0 && holdsOffset(blocks, offset)
      ? blocks
      : undefined;
  }

  /** Adds blocks of a large record batch to the result of a read, until the read has enough records. */
  #takeBlocks(
    walk: Walk,
    blocks: ChunkBlocks,
    place: { readonly bytes: Uint8Array; readonly entryStart: number; readonly position: number },
    isFromDisk: boolean,
  ): void {
    const { bytes, entryStart, position } = place;
    const { offsets, starts, checksums, timestampMs, raftIndex, term } = blocks;
    const { first, end: behind } = blocksFor(blocks, walk.offset, walk.records, walk.bytes);
    const at = (block: number): number => entryStart + (starts[block] ?? 0);
    for (let i = first; isFromDisk && i < behind; i++)
      if (crc32(bytes.subarray(at(i), at(i + 1))) !== checksums[i])
        this.#damaged(
          walk.segment,
          position,
          `records from offset ${offsets[i]} have a checksum that does not match`,
        );
    const baseOffset = offsets[first] ?? 0;
    const nextOffset = offsets[behind] ?? 0;
    const [start, end] = [at(first), at(behind)];
    const count = nextOffset - baseOffset;
    walk.slices.push({ bytes, start, end, baseOffset, count, timestampMs, raftIndex, term });
    walk.lastSegment = walk.segment;
    walk.lastPosition = position;
    walk.lastOffset = baseOffset;
    walk.records -= nextOffset - walk.offset;
    walk.bytes -= end - start;
    walk.offset = nextOffset;
    walk.isCut = behind < offsets.length - 1;
    // The rest of the record batch is left for the next read.
    if (walk.isCut) walk.bytes = 0;
  }

  #collect(
    walk: Walk,
    bytes: Uint8Array,
    view: DataView,
    at: number,
    position: number,
    isFromDisk: boolean,
  ): void {
    const { dataBytes, commandBytes, timestampMs, term, index: raftIndex } = this.#header;
    const { bytes: wholeBytes, recordCount } = this.#header;
    let data = at + ENTRY_HEADER_BYTES;
    const commands = this.#commands.reset(
      bytes,
      view,
      data + dataBytes,
      data + dataBytes + commandBytes,
    );
    while (commands.next()) {
      if (commands.kind !== COMMAND.chunk) continue;
      const start = data;
      data += commands.chunkDataBytes;
      if (commands.topicId !== walk.topicId) continue;
      const baseOffset = commands.chunkBaseOffset;
      const count = commands.chunkCount;
      if (commands.partition !== walk.partition) {
        const slice = { bytes, start, end: data, baseOffset, count, timestampMs };
        const checksum = isFromDisk ? commands.chunkChecksum : undefined;
        passOn(walk.passed, commands.partition, slice, checksum);
        continue;
      }
      if (baseOffset + count <= walk.offset || baseOffset >= walk.endOffset) continue;
      if (baseOffset > walk.offset) {
        // Retention has deleted the records before this record batch. The result of a read must have no gaps, so stop here.
        walk.endOffset = walk.offset;
        return;
      }
      const { chunkBlockBytes } = this.tuning;
      const isLarge = walk.mayCutChunks && data - start > 2 * chunkBlockBytes;
      const known = isLarge
        ? this.#blocks.find(walk.segment.sequence, position, walk.key)
        : undefined;
      const isKnown = known !== undefined && known.offsets[0] === baseOffset;
      if (isFromDisk && !isKnown && crc32(bytes.subarray(start, data)) !== commands.chunkChecksum) {
        this.#damaged(
          walk.segment,
          position,
          `records from offset ${baseOffset} have a checksum that does not match`,
        );
      }
      if (isLarge) {
        const entryBytes = recordCount === count ? wholeBytes : 0;
        const facts = { entryBytes, timestampMs, raftIndex, term };
        const chunk = { ...facts, bytes, entryStart: at, start, end: data, baseOffset };
        const blocks = isKnown ? known : divideChunk(chunk, chunkBlockBytes);
        if (!isKnown) this.#blocks.add(walk.segment.sequence, position, walk.key, blocks);
        this.#takeBlocks(walk, blocks, { bytes, entryStart: at, position }, isFromDisk && isKnown);
        if (walk.isCut) return;
        continue;
      }
      walk.slices.push({
        bytes,
        start,
        end: data,
        baseOffset,
        count,
        timestampMs,
        raftIndex,
        term,
      });
      // Remember the segment of the last records returned: the read may end in a later segment.
      walk.lastSegment = walk.segment;
      walk.lastPosition = position;
      walk.lastOffset = baseOffset;
      walk.records -= baseOffset + count - walk.offset;
      walk.bytes -= data - start;
      walk.offset = baseOffset + count;
    }
  }

  #damaged(segment: LiveSegment, position: number, what: string): never {
    const message = `Cannot read ${nameOf(segment)} at ${position}: ${what}`;
    throw new DamagedRecords(message, this.onDamage(segment, message));
  }

  /**
   * Calls `visit` for the record batches of all partitions, from a log entry on, until the visitor stops or about
   * `bytesMax` bytes were read. Always completes an entry. Returns the position where it stopped, or a promise if it had
   * to read from the disk. The promise rejects if the file cannot be read or is damaged.
   */
  visitChunks(
    segment: LiveSegment,
    position: number,
    bytesMax: number,
    visit: ChunkVisitor,
  ): number | Promise<number> {
    if (!this.#tail.find(segment.sequence, position))
      return this.#visitPiece(segment, position, visit);
    const slab = this.#tail.foundSlab;
    assert(slab !== undefined, "A successful find must return a slab");
    const start = this.#tail.foundAt;
    const end = Math.min(this.#tail.foundEnd, start + segment.position - position);
    const from = position - start;
    const { bytes, view } = slab;
    const stop = Math.min(end, start + bytesMax);
    const stretch = { segment, bytes, view, start, end, stop, from };
    const reached = this.#visitBytes(stretch, visit, false);
    this.walkedBytes += reached - start;
    return from + reached;
  }

  async #visitPiece(segment: LiveSegment, position: number, visit: ChunkVisitor): Promise<number> {
    const open = this.#files.acquire(segment);
    const left = segment.position - position;
    try {
      for (let wanted = this.tuning.readPieceBytes; ; ) {
        const length = Math.min(wanted, left);
        const piece = this.buffers.take(length);
        const count = await this.#ask(open.file, position, piece, length);
        if (count < 0) this.#damaged(segment, position, "the disk cannot read it");
        const bytes = piece.subarray(0, count);
        const view = viewOf(bytes);
        const stretch = { segment, bytes, view, start: 0, end: count, stop: count, from: position };
        const walked = this.#visitBytes(stretch, visit, true);
        this.walkedBytes += walked;
        // The read buffer can be reused at once, because the `visit` callback keeps no reference to it.
        this.buffers.giveBack(piece);
        if (walked > 0) return position + walked;
        // The buffer does not contain a whole log entry: read again, with the size from the entry's header.
        const need = count >= 4 ? view.getUint32(0, true) : 0;
        if (need <= wanted || need > left) this.#damaged(segment, position, "no valid entry");
        wanted = need;
      }
    } finally {
      this.#files.release(open);
    }
  }

  /** Visits the record batches of all log entries that begin before `stop` and are completely in `bytes`. Returns where it stopped. */
  #visitBytes(
    stretch: {
      readonly segment: LiveSegment;
      readonly bytes: Uint8Array;
      readonly view: DataView;
      readonly start: number;
      readonly end: number;
      readonly stop: number;
      /** Position of `bytes[0]` in the segment or archive file. */
      readonly from: number;
    },
    visit: ChunkVisitor,
    isFromDisk: boolean,
  ): number {
    const { segment, bytes, view, start, end, stop, from } = stretch;
    const header = this.#header;
    const commands = this.#commands;
    let at = start;
    let isWanted = true;
    while (at < stop && isWanted) {
      if (at + FRAME_BYTES > end) return at;
      if (isFrameAt(view, at)) {
        at += FRAME_BYTES;
        continue;
      }
      if (!readEntryHeader(view, at, header))
        this.#damaged(segment, from + at, "no valid entry header");
      if (at + header.bytes > end) return at;
      if (isFromDisk && !verifyEntry(bytes, at, header))
        this.#damaged(
          segment,
          from + at,
          `entry ${header.index} has a checksum that does not match`,
        );
      let data = at + ENTRY_HEADER_BYTES;
      const commandsStart = data + header.dataBytes;
      commands.reset(bytes, view, commandsStart, commandsStart + header.commandBytes);
      while (commands.next()) {
        if (commands.kind !== COMMAND.chunk) continue;
        const chunkStart = data;
        data += commands.chunkDataBytes;
        const key = partitionKey(commands.topicId, commands.partition);
        const { chunkBaseOffset, chunkCount } = commands;
        const { timestampMs } = header;
        isWanted = visit(key, chunkBaseOffset, chunkCount, timestampMs, bytes, chunkStart, data);
      }
      at += header.bytes;
    }
    return at;
  }
}
