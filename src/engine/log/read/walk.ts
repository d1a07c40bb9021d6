// The state of one read of a set of partitions, and where the indexes let it continue. It scans the files oldest first, each
// once for all partitions that have their next records there.

import type { DamagedRecords } from "../../../base/lib/fatal.ts";
import type { RecordSlice } from "../../../base/model/record.ts";
import { expectedEntryBytes } from "../format/chunks.ts";
import { ENTRY_HEADER_BYTES } from "../format/segment.ts";
import type { LiveSegment } from "../live-segment.ts";
import type { SegmentSet } from "../segment-set.ts";
import type { LogTuning } from "../tuning.ts";

/** Consecutive records in their stored encoding, with the Raft index and term of their entry. */
export interface StoredSlice extends RecordSlice {
  readonly raftIndex: number;
  readonly term: number;
}

/** About how much a read returns at most. It may exceed that by a record batch. */
export interface ReadLimits {
  readonly maxRecords: number;
  readonly maxBytes: number;
  /** A read that has a record also ends once it has scanned this many bytes of unrelated data. */
  readonly maxPassedBytes?: number;
  /** Whether it uses the disk at once, beside the `diskReadsMax` others. Nothing here limits such reads, so they must be rare. */
  readonly skipsQueue?: boolean;
}

/** The records of a partition that a read asks for: offsets `[offset, endOffset)`, up to its limits. */
export interface ReadRange extends ReadLimits {
  readonly topicId: number;
  readonly partition: number;
  readonly offset: number;
  readonly endOffset: number;
  /** Whether `maxBytes` counts whole batches as they are stored, and not as their opened records. */
  readonly countsStored?: boolean;
  /** Whether the read may return part of a record batch. Set for consumers, so that they get no more than they asked for. */
  readonly mayCutChunks?: boolean;
  /** Set for a topic that is or was compacted by key. The read then counts its records, so that holes do not use up its limits. */
  readonly mayHaveHoles?: boolean | undefined;
}

/** A position in a file, before which a partition has no record from `offset` on. */
export interface ResumePosition {
  segment: LiveSegment;
  position: number;
  offset: number;
}

/** One partition of a read. Its place is that of the next record that the read must return. */
export interface Part extends ResumePosition {
  readonly key: number;
  readonly range: ReadRange;
  /** The records and bytes that the read may still return for it. */
  records: number;
  bytes: number;
  readonly slices: StoredSlice[];
  /** The entry of the last slice. A reader that has used only a part of that continues there. */
  lastSegment: LiveSegment;
  lastPosition: number;
  /** Why its next record cannot be read: it is deleted, or damaged. */
  fault: "gone" | DamagedRecords | undefined;
}

/** Whether a partition has all the records that the read may return of it. */
export const hasEnough = (part: Part): boolean =>
  part.offset >= part.range.endOffset || part.records <= 0 || part.bytes <= 0;

/** A read in progress. */
export class Walk {
  segment: LiveSegment;
  position = 0;
  /** The partitions that may have wanted records in this file from this position on. */
  readonly parts = new Map<number, Part>();
  /** How many of them still need records. */
  wanting = 0;
  /** The records and bytes that the whole read may still return. */
  records: number;
  bytes: number;
  /** The number of its slices, and the last one. */
  found = 0;
  last: StoredSlice | undefined;
  /** Bytes of the log that the read scans next, before it consults the index again. */
  strideBytes = 0;
  /** What it loads beyond them, so that the last entry is complete. */
  slackBytes = 0;
  /** Log entries larger than this are read in parts: their commands, and then only the wanted records. */
  wholeBytesMax = 0;
  /** Bytes of the log that the read has scanned without a result, or keeps in buffers. */
  spentBytes = 0;
  /** Bytes of the log that it has scanned and not returned. */
  passedBytes = 0;
  readonly #segments: SegmentSet;
  readonly #tuning: LogTuning;
  readonly #passedBytesMax: number;
  /** The partitions of the other files. */
  readonly #waiting = new Map<LiveSegment, Part[]>();

  /** @param parts At least one. */
  constructor(segments: SegmentSet, tuning: LogTuning, parts: readonly Part[], limits: ReadLimits) {
    this.#segments = segments;
    this.#tuning = tuning;
    this.#passedBytesMax = limits.maxPassedBytes ?? Infinity;
    this.records = limits.maxRecords;
    this.bytes = limits.maxBytes;
    this.segment = (parts[0] as Part).segment;
    for (const part of parts) this.#wait(part);
  }

  /** Whether it has all the records that it may return. */
  get isFull(): boolean {
    return this.records <= 0 || this.bytes <= 0;
  }

  /** Moves to the next position to scan. Returns false if it has enough, has used its budget, or has nothing left to read. */
  advance(): boolean {
    const isSpent =
      this.spentBytes >= this.#tuning.readBudgetBytes || this.passedBytes >= this.#passedBytesMax;
    if (this.found > 0 && (this.isFull || isSpent)) return false;
    do {
      const lead = this.#lead();
      if (lead === undefined) continue;
      if (lead.position > this.position || this.strideBytes === 0) this.#chooseStride(lead);
      this.position = lead.position;
      return true;
    } while (this.#enter());
    return false;
  }

  /** Counts scanned bytes without wanted records. The next disk read is larger, unless the index lets the read skip ahead. */
  passed(bytes: number): void {
    this.spentBytes += bytes;
    this.strideBytes = Math.min(4 * this.strideBytes, this.#tuning.readPieceBytes);
  }

  /** Ends the read of a partition, which continues at the present entry. */
  leave(part: Part, fault?: Part["fault"]): void {
    this.parts.delete(part.key);
    if (!hasEnough(part)) this.wanting -= 1;
    part.position = Math.max(part.position, this.position);
    part.fault = fault;
  }

  /** The partitions for which the index cannot skip the current position. */
  blocked(): Part[] {
    const here = [...this.parts.values()].filter((part) => !hasEnough(part));
    return here.filter((part) => this.#nearest(part) <= this.position);
  }

  /** Removes and returns the unfinished partitions. The read continues with those that are passed to `resume`. */
  pause(): Part[] {
    const open = [...this.parts.values()];
    for (const part of open) this.leave(part);
    const all = [...open, ...[...this.#waiting.values()].flat()];
    this.#waiting.clear();
    return all.filter((part) => !hasEnough(part));
  }

  resume(part: Part): void {
    this.#wait(part);
  }

  /** Notes in each partition how far the read has come. */
  end(): void {
    for (const part of this.parts.values()) part.position = Math.max(part.position, this.position);
  }

  /** The partition whose next record may come first in this file. */
  #lead(): Part | undefined {
    let lead: Part | undefined;
    for (const part of this.parts.values()) {
      if (hasEnough(part)) {
        this.leave(part);
        continue;
      }
      if (part.position <= this.position) part.position = this.#nearest(part);
      if (part.position >= this.segment.position) this.#moveOn(part);
      else if (lead === undefined || part.position < lead.position) lead = part;
      if (lead?.position === this.position) break;
    }
    return lead;
  }

  #nearest({ key, offset, position }: Part): number {
    return Math.max(position, this.position, nearestPosition(this.segment, key, offset));
  }

  #moveOn(part: Part): void {
    const next = this.#segments.afterOf(part.key, this.segment, part.offset);
    // If compaction has removed the read's segment, the file that it names may end before the offset.
    const isGone = next === undefined || next === this.segment;
    this.leave(part, isGone ? "gone" : undefined);
    if (isGone) return;
    [part.segment, part.position] = [next, 0];
    this.#wait(part);
  }

  #wait(part: Part): void {
    const others = this.#waiting.get(part.segment);
    if (others === undefined) this.#waiting.set(part.segment, [part]);
    else others.push(part);
  }

  /** Moves to the oldest file that a partition needs, so that lagging partitions catch up and are then read with the others. */
  #enter(): boolean {
    let oldest: LiveSegment | undefined;
    for (const file of this.#waiting.keys())
      if (oldest === undefined || file.firstIndex < oldest.firstIndex) oldest = file;
    if (oldest === undefined) return false;
    this.segment = oldest;
    this.position = 0;
    this.strideBytes = 0;
    for (const part of this.#waiting.get(oldest) ?? []) {
      part.position = this.#nearest(part);
      this.parts.set(part.key, part);
      if (!hasEnough(part)) this.wanting += 1;
    }
    this.#waiting.delete(oldest);
    return true;
  }

  /** A partition with few records has an index point for each of them, so the read looks only at a little of the log after a jump. */
  #chooseStride({ key, records, bytes: wantedBytes }: Part): void {
    const { archiveEntryBytes, readPieceBytes, sparsePieceBytes, sparseShare } = this.#tuning;
    const { index, kind, position } = this.segment;
    const { stored, chunks = 0, firstOffset = 0, nextOffset = 1 } = index.range(key) ?? {};
    const bytes = stored?.count ?? 0;
    // Of batches that are larger than a piece, the first read can use only the header of an entry.
    const isLarge = bytes > chunks * readPieceBytes;
    this.slackBytes = 0;
    if (kind === "archive" && !isLarge) {
      const own = Math.min(bytes, wantedBytes, (records * bytes) / (nextOffset - firstOffset));
      const entryBytes = expectedEntryBytes(archiveEntryBytes, bytes / chunks);
      this.strideBytes = Math.min(Math.ceil(1.125 * own + entryBytes / 2), readPieceBytes);
      // However small the entries are, a piece must have the header of one.
      this.slackBytes = Math.ceil(1.5 * entryBytes) + ENTRY_HEADER_BYTES;
      this.wholeBytesMax = Math.min(4 * entryBytes, readPieceBytes);
      return;
    }
    // With less than one wanted chunk in a piece, most of a whole piece would be loaded and decompressed in vain.
    const isSpread = chunks * this.wanting * readPieceBytes < position;
    const isSparse = isLarge || isSpread || bytes * this.wanting * sparseShare < position;
    this.strideBytes = isSparse ? Math.min(sparsePieceBytes, readPieceBytes) : readPieceBytes;
    this.wholeBytesMax = this.strideBytes;
  }
}

/** Reports damage at a position of a segment, and throws `DamagedRecords`. */
export type Damaged = (segment: LiveSegment, position: number, what: string) => never;

/** The position in a segment before which the partition has no record at or after `offset`. */
export function nearestPosition(segment: LiveSegment, key: number, offset: number): number {
  const { index } = segment;
  if ((index.range(key)?.nextOffset ?? 0) <= offset) return segment.position;
  // A reader at the end wants the newest chunk. From the last point it would pass the entries of all other partitions.
  return index.newestPosition?.(key, offset) ?? index.find(key, offset)?.position ?? 0;
}

/** The unit in which disk reads fail: one sector. Some disks have smaller sectors. */
export const SECTOR_BYTES = 4096;

/**
 * The next offset after a damaged part of a segment at which the partition can be read again. The sparse index knows only
 * some positions, so this may skip intact records too.
 */
export function behind({ segment, key, offset }: Part): number {
  const next = segment.index.findAfter(key, offset)?.baseOffset;
  return next ?? segment.index.range(key)?.nextOffset ?? offset + 1;
}
