// How much of each sealed segment and archive is live: records of existing topics that are not below their start offsets.
// Computed from the indexes, as exactly as the spacing of their points allows, and in small steps, so that the serving thread is
// not blocked.

import { KEPT_OVERHEAD_BYTES } from "../format/archive.ts";
import type { PartitionRange } from "../format/offset-index.ts";
import { SEGMENT_DATA_START } from "../format/segment.ts";
import type { LiveSegment } from "../live-segment.ts";
import type { DiskSpace } from "../maintenance/space.ts";
import type { LogTuning } from "../tuning.ts";

/** The start offset (floor) of each partition, as applied from the log: records below it are deleted. */
export interface Floors {
  /** First live offset of a partition; `Infinity` if its topic is deleted. */
  readonly floorOf: (key: number) => number;
  /** A counter that changes whenever a partition's start offset rises or a topic is deleted. */
  readonly version: number;
}

/** The size of the live (not deleted) records in one segment or archive. */
export interface LiveSize {
  /** Stored bytes of the file's live records: those that neither retention nor a topic deletion has deleted. */
  readonly liveBytes: number;
  /** Bytes that the file's live records would take if compaction moved them to a new archive file. May be slightly too low. */
  readonly keptBytes: number;
  /** What each chunk counts towards that, besides its data. */
  readonly chunkBytes: number;
  /** The live chunks besides those of the partition that has most. */
  readonly strayChunks: number;
}

/** Computes the size of the live records in one segment or archive. */
export function liveSizeOf(segment: LiveSegment, floorOf: Floors["floorOf"]): LiveSize {
  const sum = newSum();
  for (const range of segment.index.ranges()) addRange(sum, segment, range, floorOf);
  return shareFrom(sum, segment);
}

/** The dead share from which a file is rewritten. The shorter the disk, the less a rewrite must free. */
export function deadShareMin({ isFull, isShort }: DiskSpace, tuning: LogTuning): number {
  if (isFull) return tuning.fullDeadShareMin;
  return isShort ? tuning.shortDeadShareMin : 0.5;
}

interface Sum {
  liveBytes: number;
  chunks: number;
  chunksMax: number;
  /** With the dead ones. */
  allBytes: number;
  allChunks: number;
}

const newSum = (): Sum => ({ liveBytes: 0, chunks: 0, chunksMax: 0, allBytes: 0, allChunks: 0 });

function addRange(
  sum: Sum,
  segment: LiveSegment,
  range: PartitionRange,
  floorOf: Floors["floorOf"],
): void {
  const all = range.stored.count;
  sum.allBytes += all;
  sum.allChunks += range.chunks;
  const floor = floorOf(range.key);
  if (floor >= range.nextOffset) return;
  const before =
    floor <= range.firstOffset
      ? 0
      : (segment.index.find(range.key, floor)?.storedBefore.count ?? 0);
  const live = all - before;
  sum.liveBytes += live;
  const chunks = all === 0 ? range.chunks : Math.ceil((range.chunks * live) / all);
  sum.chunks += chunks;
  sum.chunksMax = Math.max(sum.chunksMax, chunks);
}

/**
 * In a sorted entry a chunk takes less than anywhere else. It still counts as in its present file, so that only deleted records
 * and other commands make a file worth a rewrite that costs others their entries.
 */
function shareFrom(sum: Sum, { position }: LiveSegment): LiveSize {
  const { liveBytes, chunks, allBytes, allChunks } = sum;
  const present = (position - SEGMENT_DATA_START - allBytes) / Math.max(1, allChunks);
  const chunkBytes = Math.min(KEPT_OVERHEAD_BYTES, present);
  const keptBytes =
    chunks === 0 ? 0 : SEGMENT_DATA_START + liveBytes + Math.round(chunks * chunkBytes);
  return { liveBytes, keptBytes, chunkBytes, strayChunks: chunks - sum.chunksMax };
}

/** Computes and caches the size of the live (not deleted) records in each sealed segment and archive. */
export class LiveSizes {
  readonly #known = new WeakMap<LiveSegment, LiveSize>();
  #pending: LiveSegment[] = [];
  #ranges: Iterator<PartitionRange> | undefined;
  #sum = newSum();
  /** Version stamp of the segments and start offsets for which live sizes are being computed. */
  #seen = "";
  readonly #rangesPerStepMax: number;

  /** @param rangesPerStepMax Number of (segment, partition) pairs whose live size one step computes. */
  constructor(rangesPerStepMax: number) {
    this.#rangesPerStepMax = rangesPerStepMax;
  }

  /** The stamp for which the sizes hold. The files may have changed while they were computed. */
  get seen(): string {
    return this.#seen;
  }

  /** Whether `step` has begun with files that it has not finished. */
  get isCounting(): boolean {
    return this.#pending.length > 0;
  }

  /**
   * Continues computing the live size of each segment. Returns true if all sizes are known, as of the start of the computation.
   * @param seen A text that changes whenever the segments or the start offsets change.
   */
  step(segments: readonly LiveSegment[], seen: string, floors: Floors): boolean {
    if (this.#pending.length === 0) {
      if (this.#seen === seen) return true;
      this.#seen = seen;
      this.#pending = [...segments];
      this.#ranges = undefined;
    }
    for (let i = 0; i < this.#rangesPerStepMax; ) {
      const segment = this.#pending[0];
      if (segment === undefined) return true;
      this.#ranges ??= segment.index.ranges()[Symbol.iterator]();
      const next = this.#ranges.next();
      if (next.done === true) {
        this.#known.set(segment, shareFrom(this.#sum, segment));
        this.#sum = newSum();
        this.#ranges = undefined;
        this.#pending.shift();
        continue;
      }
      i += 1;
      addRange(this.#sum, segment, next.value, floors.floorOf);
    }
    return false;
  }

  /** The last computed live size of a segment. Until a segment has been checked, all of it counts as live. */
  of(segment: LiveSegment): LiveSize {
    const { position } = segment;
    const all = { liveBytes: position, keptBytes: position, chunkBytes: 0, strayChunks: 0 };
    return this.#known.get(segment) ?? all;
  }
}
