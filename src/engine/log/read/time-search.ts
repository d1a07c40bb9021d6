// Finds the first records of partitions that were appended at or after a time. The indexes of the segments are enough to get
// close; the last part of the log before that time is read once for all partitions together, in steps.

import type { SegmentSet } from "../segment-set.ts";
import { type FloorSearch, FloorWalk } from "./floor-walk.ts";
import type { SegmentReader } from "./segment-reader.ts";

/** The range of readable offsets of a partition, in which a lookup by timestamp searches. */
export interface SearchedRange {
  /** Topic id and partition number, combined by `partitionKey`. */
  readonly key: number;
  readonly startOffset: number;
  readonly endOffset: number;
}

/** A lookup of offsets by timestamp in any number of partitions. Call `step` until `isDone`. */
export class TimeSearch {
  readonly #walk: FloorWalk;
  readonly #searches: readonly FloorSearch[];

  constructor(
    reader: SegmentReader,
    segments: SegmentSet,
    ranges: readonly SearchedRange[],
    timeMs: number,
  ) {
    this.#walk = new FloorWalk(reader, segments);
    this.#searches = ranges.map((range) => {
      const { key, endOffset } = range;
      const search: FloorSearch = {
        key,
        endOffset,
        olderThanMs: timeMs - 1,
        dropToBytes: 0,
        offset: firstSegmentOffset(segments, range, timeMs),
        bytesBelow: 0,
        oldestMs: undefined,
        isNewest: false,
      };
      this.#walk.add(search);
      return search;
    });
  }

  get isDone(): boolean {
    return this.#walk.isDone;
  }

  /**
   * The offset found for each partition, or its end offset if all its records are older than the timestamp. If a part of the
   * log cannot be read, an offset can be too low.
   */
  get offsets(): readonly number[] {
    return this.#searches.map(({ offset }) => offset);
  }

  /** Continues the lookup by timestamp by reading about `bytesMax` bytes of the log. Returns a promise if it has to read from the disk. */
  step(bytesMax: number): undefined | Promise<void> {
    return this.#walk.step(bytesMax)?.catch(() => this.#walk.skipSegment());
  }
}

/** Finds the oldest segment in which a partition has a record at or after a timestamp. Returns the partition's first offset there. */
function firstSegmentOffset(
  segments: SegmentSet,
  { key, startOffset, endOffset }: SearchedRange,
  timeMs: number,
): number {
  const held = segments.of(key);
  let low = 0;
  let high = held.length;
  while (low < high) {
    const middle = (low + high) >>> 1;
    if ((held[middle]?.index.range(key)?.lastTimestampMs ?? 0) < timeMs) low = middle + 1;
    else high = middle;
  }
  const { firstOffset: inside = 0, firstTimestampMs = timeMs } = held[low]?.index.range(key) ?? {};
  // These differ only at a gap, which may have had records of that time. A reader must meet it.
  const firstOffset =
    firstTimestampMs < timeMs ? inside : (held[low - 1]?.index.range(key)?.nextOffset ?? 0);
  return Math.min(Math.max(firstOffset, startOffset), endOffset);
}
