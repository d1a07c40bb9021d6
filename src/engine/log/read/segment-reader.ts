// Reads records of one partition: from the in-memory tail of the log if they are still there, else from segments and
// archives on disk. The offset index lets a read skip the records of other partitions, so its cost follows what it returns.

import { assert } from "../../../base/lib/assert.ts";
import { DamagedRecords, LogReplaced } from "../../../base/lib/fatal.ts";
import type { Disk } from "../disk.ts";
import { partitionKey } from "../format/offset-index.ts";
import type { LiveSegment } from "../live-segment.ts";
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
  hasEnough,
  passed,
  type ReadEnd,
  type ReadRange,
  type StoredSlice,
  skipAhead,
  type Walk,
} from "./walk.ts";

/** Reads a partition's records from the log. The caller limits each read to committed records with `endOffset`. */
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

  /**
   * Reads an offset range of a partition, or its beginning; the caller asks again for the rest. The returned slices have
   * no gaps, can be whole batches, and the first contains the requested offset. An empty result means that the requested records are below the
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
      countsStored: range.countsStored ?? false,
      mayCutChunks: range.mayCutChunks ?? false,
      mayHaveHoles: range.mayHaveHoles ?? false,
      passed: range.passed,
      isCut: false,
      strideBytes: 0,
      wholeBytesMax: 0,
      spentBytes: 0,
    };
  }

  #startOf(
    key: number,
    offset: number,
  ): { readonly segment: LiveSegment; readonly position: number } | undefined {
    const end = this.#ends.get(key);
    if (end !== undefined && offset === end.offset) return end;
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
      const { bytes, view } = slab;
      const { strideBytes } = walk;
      const walked = this.#collector.entries(walk, { bytes, view, start, end, isFromDisk: false });
      // Passing a large entry in memory costs only its commands.
      const looked = Math.min(walked, strideBytes);
      this.files.walkedBytes += looked;
      passed(walk, looked, this.tuning);
    }
  }

  /** Whether a partition read has enough records, has used its budget, or has none left to read. If not, moves it to where it looks next. */
  #isDone(walk: Walk): boolean {
    if (hasEnough(walk)) return true;
    if (walk.slices.length > 0 && walk.spentBytes >= this.tuning.readBudgetBytes) return true;
    for (;;) {
      skipAhead(walk, this.tuning);
      if (walk.position < walk.segment.position) return false;
      const next = this.#segments.afterOf(walk.key, walk.segment, walk.offset);
      // If compaction has removed the read's segment, the file that it names may end before the offset.
      if (next === undefined || next === walk.segment) return true;
      walk.segment = next;
      walk.position = 0;
    }
  }

  async #walkDisk(walk: Walk): Promise<readonly StoredSlice[]> {
    const disk = new DiskWalk(walk, this.files, this.#collector, this.tuning);
    const admission = this.buffers.enter();
    if (admission !== undefined) await admission;
    try {
      for (;;) {
        if (disk.isStale) {
          // The segment may have been repaired or compacted meanwhile: look up the offset's file position again.
          const start = this.#startOf(walk.key, walk.offset);
          if (start === undefined) break;
          walk.segment = start.segment;
          walk.position = start.position;
          disk.resume();
        }
        const onDisk = walk.slices.length;
        // The in-memory tail of the log may be overwritten while the read waits for the disk: return the records found in memory now.
        if (this.#walkMemory(walk) || walk.slices.length > onDisk) break;
        await disk.step();
      }
    } catch (error) {
      if (!(error instanceof DamagedRecords) || error instanceof LogReplaced) throw error;
      // Records before the damage are intact: return them. The next read reports the damage.
      if (walk.slices.length === 0)
        throw new DamagedRecords(error.message, error.isRepairing, behind(walk));
    } finally {
      disk.close();
      this.buffers.leave();
    }
    return this.#end(walk);
  }
}
