// Finds out how far retention may raise the start offsets of many partitions. Indexes are enough for whole segments, and for most
// of the rest. The last part of the log before each new start offset is read once for all partitions together, in steps.

import { crc32 } from "../../../base/lib/codecs/checksum.ts";
import { plainBytesBelow } from "../../../base/model/batches/open.ts";
import type { RecordSlice } from "../../../base/model/record.ts";
import type { IndexPoint } from "../format/offset-index.ts";
import type { LiveSegment } from "../live-segment.ts";
import type { SegmentSet } from "../segment-set.ts";
import type { ChunkVisitor, DataFilter } from "./chunk-scan.ts";
import type { SegmentReader } from "./segment-reader.ts";
import { nearestPosition } from "./walk.ts";

/** The search for one partition's new start offset under its retention limits. The result is in `offset`. */
export interface FloorSearch {
  /** Topic id and partition number, combined by `partitionKey`. */
  readonly key: number;
  /** The offset after the partition's newest committed record. */
  readonly endOffset: number;
  /** Retention deletes records with this timestamp or an older one; -1: no age limit. */
  readonly olderThanMs: number;
  /**
   * Size-based retention deletes records until the bytes ever deleted from the partition reach this value. It keeps the newest
   * record batch. 0: no size limit.
   */
  readonly dropToBytes: number;
  /** The partition's new start offset, as far as retention has searched; initially its current start offset. */
  offset: number;
  /** Stored bytes of all records that the partition ever had below `offset`. */
  bytesBelow: number;
  /** When the oldest record batch that retention keeps was appended; undefined if the retention pass has not read that batch. */
  oldestMs: number | undefined;
  /** Whether the oldest record batch that retention keeps is also the newest of the partition. */
  isNewest: boolean;
}

/** The position, within one segment, of retention's search for a partition's new start offset. */
interface SearchPosition {
  readonly search: FloorSearch;
  /** Position in the segment from which to scan for the partition's next record batch. */
  position: number;
  /** The offset from which the scan adds up record sizes. The segment has `bytesBefore` bytes of the partition before it. */
  from: number;
  bytesBefore: number;
  /** Whether retention has already used the segment's sparse index to skip ahead in its search for the partition's new start offset. */
  hasJumped: boolean;
}

/** One scan of the log that finds the new start offsets of any number of partitions. Call `step` until `isDone`. */
export class FloorWalk {
  readonly #reader: SegmentReader;
  readonly #segments: SegmentSet;
  readonly #waiting = new Map<LiveSegment, Map<number, SearchPosition>>();
  #segment: LiveSegment | undefined;
  #places = new Map<number, SearchPosition>();

  constructor(reader: SegmentReader, segments: SegmentSet) {
    this.#reader = reader;
    this.#segments = segments;
  }

  /** Whether the search for the new start offset has finished in every partition. */
  get isDone(): boolean {
    return this.#places.size === 0 && this.#waiting.size === 0;
  }

  /** Starts the search for a partition's new start offset, using only the indexes. `step` reads the log for the rest. */
  add(search: FloorSearch): void {
    this.#add(search, undefined);
  }

  /** @param left The segment that was just scanned. If the search for a partition's start offset would return to it, the search ends instead. */
  #add(search: FloorSearch, left: LiveSegment | undefined): void {
    for (;;) {
      const { key, offset } = search;
      if (offset >= search.endOffset) return;
      const segment = this.#segments.holding(key, offset);
      const point = segment?.index.find(key, offset);
      // If the offset is not found, the start offset has risen past it and its records are gone. The next retention pass tries again.
      if (segment === undefined || segment === left || point === undefined) return;
      if (point.baseOffset > offset) return;
      const { baseOffset: from, bytesBefore, position } = point;
      const place = { search, position, from, bytesBefore, hasJumped: false };
      if (from === offset) {
        if (this.#leavesSegment(place, segment)) continue;
        if (search.offset === offset) search.oldestMs = point.timestampMs;
      }
      const isKept = point.timestampMs > search.olderThanMs;
      if (isKept && search.bytesBelow >= search.dropToBytes) return;
      const places = this.#waiting.get(segment) ?? new Map<number, SearchPosition>();
      this.#waiting.set(segment, places.set(key, place));
      return;
    }
  }

  /**
   * Retention: advances a partition's candidate start offset, which is at the start of a record batch, as far as is possible
   * from the segment's index alone. Returns true if the offset is now past all of the partition's records in the segment.
   */
  #leavesSegment(place: SearchPosition, segment: LiveSegment): boolean {
    const { search } = place;
    const { key, endOffset, olderThanMs, dropToBytes } = search;
    const held = segment.index.range(key);
    if (held === undefined) return false;
    place.hasJumped = true;
    const rest = held.bytes - place.bytesBefore;
    const isOld = held.lastTimestampMs <= olderThanMs;
    const isOver = held.nextOffset < endOffset && search.bytesBelow + rest <= dropToBytes;
    if (held.nextOffset <= endOffset && (isOld || isOver)) {
      this.#raise(search, held.nextOffset, rest);
      return true;
    }
    const byAge = segment.index.findTime(key, olderThanMs);
    const sizeLeft = dropToBytes - search.bytesBelow;
    const bySize =
      sizeLeft > 0 ? segment.index.findBytes(key, place.bytesBefore + sizeLeft) : undefined;
    const isAhead = (point: IndexPoint | undefined): point is IndexPoint =>
      point !== undefined && point.baseOffset > search.offset && point.baseOffset < endOffset;
    let target = isAhead(byAge) && byAge.timestampMs <= olderThanMs ? byAge : undefined;
    if (isAhead(bySize) && bySize.baseOffset > (target?.baseOffset ?? -1)) target = bySize;
    if (target === undefined) return false;
    this.#raise(search, target.baseOffset, target.bytesBefore - place.bytesBefore);
    place.from = target.baseOffset;
    place.bytesBefore = target.bytesBefore;
    place.position = target.position;
    return false;
  }

  #raise(search: FloorSearch, offset: number, bytes: number): void {
    search.offset = offset;
    search.bytesBelow += bytes;
    search.oldestMs = undefined;
  }

  /**
   * Continues the search for new start offsets by reading about `bytesMax` bytes of the log. Returns a promise if it has
   * to read from the disk. The promise rejects if a file cannot be read.
   */
  step(bytesMax: number): undefined | Promise<void> {
    const { scan, tuning } = this.#reader;
    for (let left = bytesMax; left > 0; left -= tuning.walkedStretchBytesMin) {
      const segment = this.#enter();
      if (segment === undefined) return undefined;
      let position = Number.POSITIVE_INFINITY;
      for (const place of this.#places.values()) position = Math.min(position, place.position);
      if (position >= segment.position) {
        this.#leave(segment);
        continue;
      }
      const end = scan.visit(segment, position, left, this.#visit, this.#needsData);
      if (end instanceof Promise)
        return end.then((reached) => {
          this.#walked(segment, reached);
          // Retention takes one step per tick, and an archive needs a short read for each partition.
          return this.step(left - Math.max(reached - position, tuning.walkedStretchBytesMin));
        });
      this.#walked(segment, end);
      left -= end - position;
    }
    return undefined;
  }

  /** Returns the segment that the search for new start offsets must read next. */
  #enter(): LiveSegment | undefined {
    if (this.#segment !== undefined && this.#places.size > 0) {
      if (this.#segments.has(this.#segment)) return this.#segment;
      // Compaction has removed the segment and moved its records elsewhere: look up their position again.
      const moved = this.#places;
      this.#places = new Map();
      for (const { search } of moved.values()) this.#add(search, undefined);
    }
    const next = this.#waiting.entries().next().value;
    if (next === undefined) return undefined;
    [this.#segment, this.#places] = next;
    this.#waiting.delete(this.#segment);
    return this.#enter();
  }

  /** Moves each unfinished search for a start offset on to the next segment that contains its partition. */
  #leave(segment: LiveSegment): void {
    const open = this.#places;
    this.#places = new Map();
    for (const { search } of open.values()) this.#add(search, segment);
  }

  /** Skips an unreadable segment: ends the start offset search of every partition that needs the segment. */
  skipSegment(): void {
    this.#places.clear();
  }

  #walked(segment: LiveSegment, end: number): void {
    for (const [key, place] of this.#places) {
      if (place.position < end)
        place.position = Math.max(end, nearestPosition(segment, key, place.from));
      if (place.hasJumped || place.from !== place.search.offset) continue;
      if (!this.#leavesSegment(place, segment)) continue;
      this.#places.delete(key);
      this.#add(place.search, segment);
    }
  }

  /** If a start offset lies inside a batch, only the records tell how many of its bytes are already deleted. */
  readonly #needsData: DataFilter = ({ key, baseOffset, count }) => {
    const offset = this.#places.get(key)?.search.offset ?? baseOffset;
    return baseOffset < offset && offset < baseOffset + count;
  };

  readonly #visit: ChunkVisitor = (chunk, bytes, start) => {
    const place = this.#places.get(chunk.key);
    if (place !== undefined && chunk.baseOffset >= place.from) {
      const { baseOffset, count, timestampMs } = chunk;
      const slice = { bytes, start, end: start + chunk.bytes, baseOffset, count, timestampMs };
      this.#take(place, slice, chunk.batchBytes || chunk.bytes, chunk.checksum);
    }
    return this.#places.size > 0;
  };

  /** If retention deletes the partition's next record batch, advances the partition's new start offset past that batch. */
  #take(place: SearchPosition, slice: RecordSlice, plainBytes: number, checksum: number): void {
    const { baseOffset, count, timestampMs } = slice;
    const { search } = place;
    const next = baseOffset + count;
    if (next > search.offset) {
      const isNewest = next >= search.endOffset;
      const isOld = timestampMs <= search.olderThanMs;
      const isKept = !isOld && (isNewest || search.bytesBelow >= search.dropToBytes);
      // Also stop at an offset gap (the start offset has risen meanwhile) and at uncommitted records past `endOffset`.
      if (isKept || baseOffset > search.offset || next > search.endOffset) {
        if (isKept) search.oldestMs = timestampMs;
        search.isNewest = isKept && isNewest;
        this.#places.delete(search.key);
        return;
      }
      this.#raise(
        search,
        next,
        plainBytes - bytesBelow(slice, search.offset, plainBytes, checksum),
      );
      if (isNewest) this.#places.delete(search.key);
    }
    place.from = next;
    place.bytesBefore += plainBytes;
  }
}

/** The plain bytes of a chunk's records below an offset. Those of a damaged chunk are estimated, so that retention passes it. */
function bytesBelow(
  slice: RecordSlice,
  offset: number,
  plainBytes: number,
  checksum: number,
): number {
  if (offset === slice.baseOffset) return 0;
  return crc32(slice.bytes.subarray(slice.start, slice.end)) === checksum
    ? plainBytesBelow(slice, offset)
    : Math.floor((plainBytes * (offset - slice.baseOffset)) / slice.count);
}
