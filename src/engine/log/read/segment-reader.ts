// Reads records of a set of partitions: from the in-memory tail of the log if they are still there,
// and otherwise from segments and archives on disk.
//
// All partitions share one log, so a read of many partitions should pass each file only once.
// `readSet` works in these steps:
//
// 1. Each requested range becomes a `Part`, a cursor in the log. It starts where the last read of
//    its partition ended (`#ends`), or else at the position that the offset index names.
// 2. A `Walk` advances all cursors in the order of the log. The index lets it skip long stretches
//    without their records. In a segment it still passes the records of other partitions.
// 3. If the tail buffer has the next position, the result is returned without a promise. Otherwise
//    the read waits for its admission to the read buffers, and `DiskWalk` loads the file in chunks.
// 4. The end position of each partition is remembered for its next read.
//
// During a wait for the disk, the tail buffer can be overwritten, and a file can be replaced. So
// records that were found in memory are returned before any wait, and `#findAgain` looks positions
// up again by offset. Damage ends only the ranges that it blocks. Their earlier records are
// returned, and the next read reports the error.

import { assert } from "../../../base/lib/assert.ts";
import { DamagedRecords, LogReplaced } from "../../../base/lib/fatal.ts";
import type { Disk } from "../disk.ts";
import { partitionKey } from "../format/offset-index.ts";
import type { SegmentSet } from "../segment-set.ts";
import type { LogTuning } from "../tuning.ts";
import { ChunkScan } from "./chunk-scan.ts";
import { Collector } from "./collector.ts";
import { DiskWalk } from "./disk-walk.ts";
import type { OpenFiles } from "./open-files.ts";
import { OpenedBatches } from "./opened-batches.ts";
import type { ReadBuffers } from "./read-buffers.ts";
import { SegmentFiles } from "./segment-files.ts";
import type { TailBuffer } from "./tail-buffer.ts";
import {
  behind,
  type Part,
  type ReadLimits,
  type ReadRange,
  type ResumePosition,
  type StoredSlice,
  Walk,
} from "./walk.ts";

/** What a read has found of each range: its records, their damage, or undefined if it has not come so far. */
export interface FoundSet {
  readonly found: readonly (readonly StoredSlice[] | DamagedRecords | undefined)[];
  /** Bytes of the log that it has looked at and not returned. */
  readonly passedBytes: number;
}

/** Where the last read of a partition has ended, and where its last slice was. */
interface ReadEnd extends ResumePosition, Pick<Part, "lastSegment" | "lastPosition"> {
  readonly lastOffset: number;
}

/** Reads records from the log. The caller limits each read to committed records with `endOffset`. */
export class SegmentReader {
  readonly tuning: LogTuning;
  readonly files: SegmentFiles;
  /** The pool of buffers for disk reads. */
  readonly buffers: ReadBuffers;
  readonly scan: ChunkScan;
  /** Opens the whole batches among the results of reads. */
  readonly opened: OpenedBatches;
  readonly #segments: SegmentSet;
  readonly #tail: TailBuffer;
  readonly #collector: Collector;
  /** Where the last read of each partition ended in the log, so that the next read continues without a search. */
  readonly #ends = new Map<number, ReadEnd>();

  constructor(
    disk: Disk,
    segments: SegmentSet,
    tail: TailBuffer,
    open: OpenFiles,
    tuning: LogTuning,
  ) {
    this.tuning = tuning;
    this.files = new SegmentFiles(disk, open, tuning);
    this.buffers = this.files.buffers;
    this.scan = new ChunkScan(this.files, tail, tuning);
    this.opened = new OpenedBatches(tuning, this.buffers.discard);
    this.#collector = new Collector(tuning, this.files.damaged);
    this.#segments = segments;
    this.#tail = tail;
  }

  /** Clears the cached read positions after a log truncation or compaction. Reads in progress look up their position again. */
  forget(): void {
    this.#ends.clear();
    this.#collector.blocks.clear();
    this.opened.clear();
    this.files.generation += 1;
  }

  /** Frees the memory that no read has needed since the last call. */
  shrink(): void {
    this.buffers.shrink();
    this.opened.shrink();
  }

  /** The average size of a partition's chunks in the file that has an offset; 0 if there is none. */
  chunkBytes(topicId: number, partition: number, offset: number): number {
    const key = partitionKey(topicId, partition);
    const range = this.#segments.holding(key, offset)?.index.range(key);
    return range === undefined ? 0 : range.stored.count / range.chunks;
  }

  /** `readSet` for one range. Its promise rejects with `DamagedRecords` if the first requested record is damaged. */
  read(range: ReadRange): readonly StoredSlice[] | Promise<readonly StoredSlice[]> {
    const slicesOf = ({ found: [found = []] }: FoundSet): readonly StoredSlice[] => {
      if (found instanceof DamagedRecords) throw found;
      return found;
    };
    const set = this.readSet([range], range);
    return set instanceof Promise ? set.then(slicesOf) : slicesOf(set);
  }

  /**
   * Reads ranges of different partitions, or their beginnings, in the order of the log; the caller asks again for the rest. At
   * least one range gets a result. Its slices have no gaps, can be whole batches, and the first contains the requested offset.
   * No slices means that the requested records are below the start offset by now, and gone. Slices are valid until the caller's
   * turn of the event loop ends. Returns directly if the records are in memory; otherwise a promise.
   */
  readSet(ranges: readonly ReadRange[], limits: ReadLimits): FoundSet | Promise<FoundSet> {
    const parts = ranges.map((range) => this.#partOf(range));
    const open = parts.filter((part) => part !== undefined);
    if (open.length === 0) return { found: parts.map(() => []), passedBytes: 0 };
    const walk = new Walk(this.#segments, this.tuning, open, limits);
    const { generation } = this.#segments;
    const end = (): FoundSet => {
      walk.end();
      if (generation === this.#segments.generation) this.#remember(open);
      return { found: parts.map(resultOf), passedBytes: Math.max(0, walk.passedBytes) };
    };
    if (this.#walkMemory(walk) || walk.found > 0) return end();
    return this.#walkDisk(walk, end, limits.skipsQueue !== true);
  }

  #partOf(range: ReadRange): Part | undefined {
    const { offset, maxRecords: records, maxBytes: bytes } = range;
    const key = partitionKey(range.topicId, range.partition);
    const start = this.#startOf(key, offset);
    if (start === undefined || offset >= range.endOffset || records <= 0 || bytes <= 0)
      return undefined;
    const { segment, position } = start;
    return {
      key,
      range,
      segment,
      position,
      offset,
      records,
      bytes,
      slices: [],
      lastSegment: segment,
      lastPosition: position,
      fault: undefined,
    };
  }

  #startOf(key: number, offset: number): Omit<ResumePosition, "offset"> | undefined {
    const end = this.#ends.get(key);
    if (end !== undefined && offset === end.offset) return end;
    if (end !== undefined && offset >= end.lastOffset && offset < end.offset) {
      return { segment: end.lastSegment, position: end.lastPosition };
    }
    const found = this.#segments.find(key, offset);
    return found && { segment: found.segment, position: found.point.position };
  }

  /**
   * Stores where each partition's read has ended, even if it found no records, so that the next
   * read does not scan the same stretch again.
   */
  #remember(parts: readonly Part[]): void {
    if (this.#ends.size > this.tuning.readEndsMax) this.#ends.clear();
    for (const part of parts) {
      const { key, segment, position, offset, slices, lastSegment, lastPosition } = part;
      const hasMoved = slices.length > 0 || position !== lastPosition;
      if (!hasMoved || part.fault !== undefined) continue;
      const lastOffset = slices.at(-1)?.baseOffset ?? offset;
      this.#ends.set(key, { segment, position, offset, lastSegment, lastPosition, lastOffset });
    }
  }

  /** Continues a read from the in-memory tail of the log. Returns whether the read is complete. */
  #walkMemory(walk: Walk): boolean {
    for (;;) {
      if (!walk.advance()) return true;
      if (!this.#tail.find(walk.segment.sequence, walk.position)) return false;
      const slab = this.#tail.foundSlab;
      assert(slab !== undefined, "A successful find must return a slab");
      const start = this.#tail.foundAt;
      // Stop at the segment's end: the write buffer may still contain log entries that were truncated from the segment.
      const end = Math.min(this.#tail.foundEnd, start + walk.segment.position - walk.position);
      const { bytes, view } = slab;
      const { strideBytes } = walk;
      const walked = this.#collector.entries(walk, { bytes, view, start, end, isFromDisk: false });
      // Passing a large entry in memory costs only its commands.
      const examined = Math.min(walked, strideBytes);
      this.files.walkedBytes += examined;
      walk.passedBytes += examined;
      walk.passed(examined);
    }
  }

  async #walkDisk(walk: Walk, end: () => FoundSet, isQueued: boolean): Promise<FoundSet> {
    const disk = new DiskWalk(walk, this.files, this.#collector, this.tuning);
    const admission = isQueued ? this.buffers.enter() : undefined;
    if (admission !== undefined) await admission;
    try {
      for (;;) {
        if (disk.isStale) {
          this.#findAgain(walk);
          disk.resume();
        }
        const onDisk = walk.found;
        // The in-memory tail of the log may be overwritten while the read waits for the disk: return the records found in memory now.
        if (this.#walkMemory(walk) || walk.found > onDisk) break;
        try {
          await disk.step();
        } catch (error) {
          if (!(error instanceof DamagedRecords) || error instanceof LogReplaced) throw error;
          for (const part of walk.blocked())
            walk.leave(part, new DamagedRecords(error.message, error.isRepairing, behind(part)));
        }
      }
    } finally {
      disk.close();
      if (isQueued) this.buffers.leave();
    }
    return end();
  }

  /** A segment may have been repaired or compacted during a wait: looks up the file positions again. */
  #findAgain(walk: Walk): void {
    for (const part of walk.pause()) {
      const start = this.#startOf(part.key, part.offset);
      if (start === undefined) part.fault = "gone";
      else walk.resume(Object.assign(part, { segment: start.segment, position: start.position }));
    }
  }
}

/** Records before damage are intact, and returned. The next read reports the damage. */
function resultOf(part: Part | undefined): FoundSet["found"][number] {
  if (part === undefined) return [];
  return part.slices.length > 0 || part.fault === "gone" ? part.slices : part.fault;
}
