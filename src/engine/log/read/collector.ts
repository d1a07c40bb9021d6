// Finds the record batches of a read's partitions in log entries that are in memory, and adds them to its result. Bytes that
// came from the disk are verified first.

import { crc32 } from "../../../base/lib/codecs/checksum.ts";
import { DamagedRecords, orDamage } from "../../../base/lib/fatal.ts";
import { isBatch, plainBytesOf } from "../../../base/model/batches/whole.ts";
import { recordsIn } from "../../../base/model/holes.ts";
import { ChunkCursor } from "../format/chunks.ts";
import {
  type EntryHeader,
  FRAME_BYTES,
  isFrameAt,
  newEntryHeader,
  readEntryHeader,
  verifyEntry,
} from "../format/segment.ts";
import type { LogTuning } from "../tuning.ts";
import {
  blocksFor,
  type ChunkBlocks,
  divideChunk,
  holdsOffset,
  KnownBlocks,
} from "./chunk-blocks.ts";
import { behind, type Damaged, hasEnough, type Part, type StoredSlice, type Walk } from "./walk.ts";

/** Bytes of a segment in memory: `bytes[start, end)`. */
export interface Stretch {
  readonly bytes: Uint8Array;
  readonly view: DataView;
  readonly start: number;
  readonly end: number;
  readonly isFromDisk: boolean;
}

/** Collects the records of partition reads. */
export class Collector {
  readonly blocks: KnownBlocks;
  readonly #tuning: LogTuning;
  readonly #damaged: Damaged;
  readonly #header = newEntryHeader();
  readonly #chunk = new ChunkCursor();

  constructor(tuning: LogTuning, damaged: Damaged) {
    this.#tuning = tuning;
    this.#damaged = damaged;
    this.blocks = new KnownBlocks(tuning.dividedChunksMax);
  }

  /**
   * Collects from the entries of a stretch that begins at the read's position, and moves the read past them. Stops after the
   * entry that completes the read or its stride, or at the first entry that is not completely in the stretch.
   * @returns The number of bytes passed.
   */
  entries(walk: Walk, stretch: Stretch): number {
    const { bytes, view, start, end, isFromDisk } = stretch;
    const header = this.#header;
    const stop = Math.min(end, start + walk.strideBytes);
    let at = start;
    while (at < stop && walk.wanting > 0 && !walk.isFull && at + FRAME_BYTES <= end) {
      let length = FRAME_BYTES;
      if (!isFrameAt(view, at)) {
        if (!readEntryHeader(view, at, header))
          this.#damaged(walk.segment, walk.position, "no valid entry header");
        length = header.bytes;
        if (at + length > end) break;
        if (isFromDisk && !verifyEntry(bytes, at, header)) this.badEntry(walk, header);
        const chunk = this.#chunk.open(bytes, view, at, header);
        if (!this.chunks(walk, header, chunk, stretch, at)) break;
      }
      at += length;
      walk.position += length;
    }
    return at - start;
  }

  /** Reports that the entry at the read's position is damaged. */
  badEntry({ segment, position }: Walk, { index }: EntryHeader): never {
    return this.#damaged(segment, position, `entry ${index} has a checksum that does not match`);
  }

  /**
   * Collects from the entry at the read's position. The stretch may hold only some of its record batches.
   * @param entryStart Where the entry begins in the stretch's bytes; negative if before them.
   * @returns Whether the read has finished with the entry.
   */
  chunks(
    walk: Walk,
    header: EntryHeader,
    chunk: ChunkCursor,
    stretch: Stretch,
    entryStart: number,
  ): boolean {
    while (chunk.next()) {
      const part = walk.parts.get(chunk.key);
      if (part === undefined || chunk.baseOffset + chunk.count <= part.offset) continue;
      const start = entryStart + chunk.start;
      // An entry can have several chunks of a partition, so its next read begins here.
      if (hasEnough(part)) walk.leave(part);
      // Retention has deleted the records before this record batch. The result of a read must have no gaps.
      else if (chunk.baseOffset > part.offset) walk.leave(part, "gone");
      else if (walk.isFull || start < stretch.start || start + chunk.bytes > stretch.end)
        return false;
      else this.#take(walk, part, header, chunk, stretch, entryStart);
      if (walk.parts.size === 0) return false;
    }
    return true;
  }

  /** Adds the record batch at which the cursor stands, or the wanted blocks of a large one. */
  #take(
    walk: Walk,
    part: Part,
    header: EntryHeader,
    chunk: ChunkCursor,
    { bytes, isFromDisk }: Stretch,
    entryStart: number,
  ): void {
    const { segment, position } = walk;
    const { key, baseOffset, count, timestampMs, raftIndex, term } = chunk;
    const start = entryStart + chunk.start;
    const end = start + chunk.bytes;
    const { chunkBlockBytes } = this.#tuning;
    const isAllWanted =
      part.offset === baseOffset && count <= part.records && chunk.bytes <= part.bytes;
    const isDivisible = part.range.mayCutChunks === true && chunk.batchBytes === 0;
    const isLarge = isDivisible && !isAllWanted && chunk.bytes > 2 * chunkBlockBytes;
    const known = isLarge ? this.blocks.find(segment.sequence, position, key) : undefined;
    const isKnown = known !== undefined && known.offsets[0] === baseOffset;
    if (isFromDisk && !isKnown && crc32(bytes.subarray(start, end)) !== chunk.checksum)
      this.#fail(walk, part, mismatch(baseOffset));
    else if (!isLarge)
      add(walk, part, { bytes, start, end, baseOffset, count, timestampMs, raftIndex, term });
    else {
      const entryBytes = header.dataBytes === chunk.bytes ? header.bytes : 0;
      const metadata = { entryBytes, timestampMs, raftIndex, term };
      const whole = { ...metadata, bytes, entryStart, start, end, baseOffset };
      const blocks = isKnown ? known : orDamage(() => divideChunk(whole, chunkBlockBytes));
      if (blocks instanceof DamagedRecords) {
        walk.leave(part, blocks);
        return;
      }
      if (!isKnown) this.blocks.add(segment.sequence, position, key, blocks);
      this.takeBlocks(walk, part, blocks, bytes, entryStart, isFromDisk && isKnown);
    }
  }

  /** The cached block positions of the large record batch that has a partition's next record, in the entry at the read's position. */
  knownBlocks({ segment, position }: Walk, { range, key, offset }: Part): ChunkBlocks | undefined {
    if (range.mayCutChunks !== true) return undefined;
    const blocks = this.blocks.find(segment.sequence, position, key);
    return blocks !== undefined && holdsOffset(blocks, offset) ? blocks : undefined;
  }

  /** Adds the wanted blocks of a large record batch to a partition's result. Returns whether it has reached the batch's end. */
  takeBlocks(
    walk: Walk,
    part: Part,
    blocks: ChunkBlocks,
    bytes: Uint8Array,
    entryStart: number,
    isFromDisk: boolean,
  ): boolean {
    const { offsets, starts, checksums, timestampMs, raftIndex, term } = blocks;
    const { first, end: after } = blocksFor(blocks, part.offset, part.records, part.bytes);
    const at = (block: number): number => entryStart + (starts[block] ?? 0);
    for (let i = first; isFromDisk && i < after; i++)
      if (crc32(bytes.subarray(at(i), at(i + 1))) !== checksums[i]) {
        this.#fail(walk, part, mismatch(offsets[i] ?? 0));
        return false;
      }
    const baseOffset = offsets[first] ?? 0;
    const count = (offsets[after] ?? 0) - baseOffset;
    const [start, end] = [at(first), at(after)];
    add(walk, part, { bytes, start, end, baseOffset, count, timestampMs, raftIndex, term });
    // The rest of the record batch is left for the next read.
    if (after < offsets.length - 1) walk.leave(part);
    return after === offsets.length - 1;
  }

  /** Reports damage that concerns one partition. The read goes on with the others. */
  #fail(walk: Walk, part: Part, what: string): void {
    const error = orDamage(() => this.#damaged(walk.segment, walk.position, what));
    walk.leave(part, new DamagedRecords(error.message, error.isRepairing, behind(part)));
  }
}

const mismatch = (offset: number): string =>
  `records from offset ${offset} have a checksum that does not match`;

function add(walk: Walk, part: Part, slice: StoredSlice): void {
  const { countsStored, mayHaveHoles } = part.range;
  const nextOffset = slice.baseOffset + slice.count;
  const records = mayHaveHoles === true ? recordsIn(slice, part.offset) : nextOffset - part.offset;
  const [stored, plain] = [slice.end - slice.start, plainBytesOf(slice)];
  const bytes = countsStored === true ? stored : plain;
  walk.found += 1;
  walk.last = slice;
  walk.passedBytes -= stored;
  walk.records -= Math.min(records, part.records);
  if (records > 0) walk.bytes -= Math.min(bytes, part.bytes);
  part.slices.push(slice);
  part.lastSegment = walk.segment;
  part.lastPosition = walk.position;
  part.offset = nextOffset;
  part.records -= records;
  if (records > 0) part.bytes -= bytes;
  // The next batch is likely as large, and would be read in vain.
  if (countsStored === true && part.bytes < bytes && isBatch(slice)) part.bytes = 0;
  if (hasEnough(part)) walk.wanting -= 1;
}
