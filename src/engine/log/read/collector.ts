// Finds the record batches of one partition in log entries that are in memory, and adds them to a read's result. Bytes that
// came from the disk are verified first.

import { crc32 } from "../../../base/lib/checksum.ts";
import { isBatch, plainBytesOf } from "../../../base/model/batches/whole.ts";
import { COMMAND, CommandCursor } from "../../../base/model/command-codec.ts";
import { recordsIn } from "../../../base/model/holes.ts";
import {
  ENTRY_HEADER_BYTES,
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
import { type Damaged, hasEnough, passOn, type Walk } from "./walk.ts";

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
  readonly #commands = new CommandCursor();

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
    while (at < stop && !hasEnough(walk) && at + FRAME_BYTES <= end) {
      let length = FRAME_BYTES;
      if (!isFrameAt(view, at)) {
        if (!readEntryHeader(view, at, header))
          this.#damaged(walk.segment, walk.position, "no valid entry header");
        length = header.bytes;
        if (at + length > end) break;
        if (isFromDisk && !verifyEntry(bytes, at, header)) this.badEntry(walk, header);
        const from = at + ENTRY_HEADER_BYTES + header.dataBytes;
        const commands = this.#commands.reset(bytes, view, from, from + header.commandBytes);
        if (!this.chunks(walk, header, commands, stretch, at)) break;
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
    commands: CommandCursor,
    stretch: Stretch,
    entryStart: number,
  ): boolean {
    const { bytes, isFromDisk } = stretch;
    const { timestampMs } = header;
    let end = entryStart + ENTRY_HEADER_BYTES;
    while (commands.next()) {
      if (commands.kind !== COMMAND.chunk) continue;
      const start = end;
      end += commands.chunkDataBytes;
      if (commands.topicId !== walk.topicId) continue;
      const baseOffset = commands.chunkBaseOffset;
      const count = commands.chunkCount;
      const isHere = start >= stretch.start && end <= stretch.end;
      if (commands.partition !== walk.partition) {
        if (!isHere || walk.passed === undefined) continue;
        const slice = { bytes, start, end, baseOffset, count, timestampMs };
        const checksum = isFromDisk ? commands.chunkChecksum : undefined;
        passOn(walk.passed, commands.partition, slice, checksum);
        continue;
      }
      if (baseOffset + count <= walk.offset) continue;
      if (baseOffset > walk.offset) {
        // Retention has deleted the records before this record batch. The result of a read must have no gaps, so stop here.
        walk.endOffset = walk.offset;
        return true;
      }
      // An entry has a chunk for each whole batch. The next read must begin at this entry if it has one more.
      walk.isCut = hasEnough(walk);
      if (walk.isCut || !isHere) return false;
      this.#chunk(walk, header, commands, stretch, entryStart, start);
      if (walk.isCut) return false;
    }
    return true;
  }

  /** Adds the record batch at which `commands` stands, or the wanted blocks of a large one. */
  #chunk(
    walk: Walk,
    header: EntryHeader,
    commands: CommandCursor,
    { bytes, isFromDisk }: Stretch,
    entryStart: number,
    start: number,
  ): void {
    const { segment, position, key } = walk;
    const { timestampMs, term, index: raftIndex } = header;
    const { chunkBaseOffset: baseOffset, chunkCount: count } = commands;
    const end = start + commands.chunkDataBytes;
    const { chunkBlockBytes } = this.#tuning;
    const isAllWanted =
      walk.offset === baseOffset && count <= walk.records && end - start <= walk.bytes;
    const isDivisible = walk.mayCutChunks && commands.chunkBatchBytes === 0;
    const isLarge = isDivisible && !isAllWanted && end - start > 2 * chunkBlockBytes;
    const known = isLarge ? this.blocks.find(segment.sequence, position, key) : undefined;
    const isKnown = known !== undefined && known.offsets[0] === baseOffset;
    if (isFromDisk && !isKnown && crc32(bytes.subarray(start, end)) !== commands.chunkChecksum)
      this.#badRecords(walk, baseOffset);
    if (!isLarge) {
      add(walk, { bytes, start, end, baseOffset, count, timestampMs, raftIndex, term });
      return;
    }
    const entryBytes = header.recordCount === count ? header.bytes : 0;
    const facts = { entryBytes, timestampMs, raftIndex, term };
    const chunk = { ...facts, bytes, entryStart, start, end, baseOffset };
    const blocks = isKnown ? known : divideChunk(chunk, chunkBlockBytes);
    if (!isKnown) this.blocks.add(segment.sequence, position, key, blocks);
    this.takeBlocks(walk, blocks, bytes, entryStart, isFromDisk && isKnown);
  }

  /** The cached block positions of the large record batch that has the read's next record, in the entry at the read's position. */
  knownBlocks({ mayCutChunks, segment, position, key, offset }: Walk): ChunkBlocks | undefined {
    const blocks = mayCutChunks ? this.blocks.find(segment.sequence, position, key) : undefined;
    return blocks !== undefined && holdsOffset(blocks, offset) ? blocks : undefined;
  }

  /** Adds blocks of a large record batch to the result of a read, until the read has enough records. */
  takeBlocks(
    walk: Walk,
    blocks: ChunkBlocks,
    bytes: Uint8Array,
    entryStart: number,
    isFromDisk: boolean,
  ): void {
    const { offsets, starts, checksums, timestampMs, raftIndex, term } = blocks;
    const { first, end: behind } = blocksFor(blocks, walk.offset, walk.records, walk.bytes);
    const at = (block: number): number => entryStart + (starts[block] ?? 0);
    for (let i = first; isFromDisk && i < behind; i++)
      if (crc32(bytes.subarray(at(i), at(i + 1))) !== checksums[i])
        this.#badRecords(walk, offsets[i] ?? 0);
    const baseOffset = offsets[first] ?? 0;
    const count = (offsets[behind] ?? 0) - baseOffset;
    const [start, end] = [at(first), at(behind)];
    add(walk, { bytes, start, end, baseOffset, count, timestampMs, raftIndex, term });
    walk.isCut = behind < offsets.length - 1;
    // The rest of the record batch is left for the next read.
    if (walk.isCut) walk.bytes = 0;
  }

  #badRecords({ segment, position }: Walk, offset: number): never {
    const what = `records from offset ${offset} have a checksum that does not match`;
    return this.#damaged(segment, position, what);
  }
}

function add(walk: Walk, slice: Walk["slices"][number]): void {
  const nextOffset = slice.baseOffset + slice.count;
  walk.slices.push(slice);
  // Remember the segment of the last records returned: the read may end in a later segment.
  walk.lastSegment = walk.segment;
  walk.lastPosition = walk.position;
  walk.lastOffset = slice.baseOffset;
  const records = walk.mayHaveHoles ? recordsIn(slice, walk.offset) : nextOffset - walk.offset;
  walk.records -= records;
  const bytes = walk.countsStored ? slice.end - slice.start : plainBytesOf(slice);
  if (records > 0) walk.bytes -= bytes;
  // The next batch is likely as large, and would be read in vain.
  if (walk.countsStored && walk.bytes < bytes && isBatch(slice)) walk.bytes = 0;
  walk.offset = nextOffset;
}
