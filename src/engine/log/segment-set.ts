// The segments of a log in order, and which of them contain which partition. For each partition it keeps only a list of
// segments; positions inside a segment are in the segment's own index.

import { assert } from "../../base/lib/assert.ts";
import type { Files } from "./disk.ts";
import { DiskBytes } from "./disk-bytes.ts";
import { GrowingIndex, type IndexPoint } from "./format/offset-index.ts";
import { CHAIN_START, type ChainEnd, SEGMENT_DATA_START } from "./format/segment.ts";
import { diskBytesOf, type LiveSegment, shortenSegment, tailOf } from "./live-segment.ts";
import { LOG_TUNING } from "./tuning.ts";

/** The segments that contain one partition, oldest first. */
interface PartitionSegments {
  readonly segments: LiveSegment[];
  readonly firstOffsets: number[];
}

interface Sums {
  readonly bytes: number;
  /** What the files occupy, the unused part of that, and what compression has saved. */
  readonly disk: DiskBytes;
  readonly tails: DiskBytes;
  readonly saved: DiskBytes;
  readonly archives: number;
}

/** All files of a log that hold records (archives, sealed segments and the active segment), in log order. */
export class SegmentSet {
  readonly #segments: LiveSegment[] = [];
  readonly #partitions = new Map<number, PartitionSegments>();
  /** The last compacted log entry. The log has every later entry. Of the compacted entries, only records remain. */
  compacted: ChainEnd = CHAIN_START;
  /** A counter that changes whenever records move to another file of the log. */
  generation = 0;
  /** Cached size and archive count of all segments but the newest, which still grows. Undefined after the list changes. */
  #sums: Sums | undefined;
  /** The spacing of index points in segments that still grow. */
  readonly pointSpacingBytes: number;

  readonly #isDeleted: (key: number) => boolean;
  /** Goes round the partitions, in search of deleted ones. */
  #sweep = this.#partitions.keys();

  /** @param isDeleted Whether a partition's topic is deleted. Its list may then go, although files still have its records. */
  constructor(
    pointSpacingBytes = LOG_TUNING.pointSpacingBytes,
    isDeleted: (key: number) => boolean = () => false,
  ) {
    this.pointSpacingBytes = pointSpacingBytes;
    this.#isDeleted = isDeleted;
  }

  /** Total size of all segments and archives except the newest, and the number of archives among them. Cached, because it is read often. */
  get sums(): Sums {
    if (this.#sums === undefined) {
      const sealed = this.#segments.slice(0, -1);
      const compressed = sealed.filter(({ isCompressed }) => isCompressed);
      this.#sums = {
        bytes: sealed.reduce((sum, { position }) => sum + position, 0),
        disk: DiskBytes.sum(sealed.map(diskBytesOf)),
        tails: DiskBytes.sum(sealed.map(tailOf)),
        saved: DiskBytes.sum(
          compressed.map((file) => new DiskBytes(file.position).minus(diskBytesOf(file))),
        ),
        archives: sealed.filter(({ kind }) => kind === "archive").length,
      };
    }
    return this.#sums;
  }

  /** Notes what a file occupies now. */
  noteStored(segment: LiveSegment, stored: DiskBytes, isCompressed = false): void {
    segment.stored = stored;
    segment.isCompressed = isCompressed;
    this.#sums = undefined;
  }

  /** Total size in bytes of the segments after the one that contains the log entry at `index`. */
  bytesAfter(index: number): number {
    let bytes = 0;
    for (let i = this.#segments.length - 1; i >= 0; i--) {
      const segment = this.#segments[i];
      if (segment === undefined || segment.firstIndex <= index) break;
      bytes += segment.position;
    }
    return bytes;
  }

  /** Size in bytes of the log after the entry at `index`. Approximate, because only the positions of some entries are known. */
  bytesBehind(index: number): number {
    const next = Math.max(index, this.compacted.index) + 1;
    if (next > (this.#segments.at(-1)?.chain.index ?? 0)) return 0;
    const segment = this.withEntry(next);
    const point = segment.entryPoints.findLast((known) => known.index <= next);
    return this.bytesAfter(next) + segment.position - (point?.position ?? SEGMENT_DATA_START);
  }

  /** Appends a segment to the log's segment list. Partitions that get their first record in it later are registered as they appear. */
  add(segment: LiveSegment): void {
    const last = this.#segments.at(-1);
    const isNext =
      segment.firstIndex <= this.compacted.index
        ? (last?.chain.index ?? 0) < segment.firstIndex
        : segment.previous.index === Math.max(last?.chain.index ?? 0, this.compacted.index);
    assert(isNext, "Segments must be added in log order");
    this.#segments.push(segment);
    this.#sums = undefined;
    segment.index.eachStart((key, firstOffset) => this.#hold(segment, key, firstOffset));
    if (segment.index instanceof GrowingIndex) {
      segment.index.spacingBytes = this.pointSpacingBytes;
      segment.index.onFirst = (key, firstOffset) => this.#hold(segment, key, firstOffset);
    }
  }

  #hold(segment: LiveSegment, key: number, firstOffset: number): void {
    const held = this.#partitions.get(key);
    if (held !== undefined) {
      held.segments.push(segment);
      held.firstOffsets.push(firstOffset);
    } else if (!this.#isDeleted(key)) {
      this.#partitions.set(key, { segments: [segment], firstOffsets: [firstOffset] });
      this.#forgetSome();
    }
  }

  /** Looks at more lists than are added, so topics that come and go leave only about as many lists as there are live ones. */
  #forgetSome(): void {
    for (let left = LOG_TUNING.listsSweptPerList; left > 0; left--) {
      const { done, value: key } = this.#sweep.next();
      if (done === true) this.#sweep = this.#partitions.keys();
      else if (this.#isDeleted(key)) this.#partitions.delete(key);
    }
  }

  /** Removes the newest segment, because none of its entries are left in the log. */
  dropNewest(): LiveSegment {
    const dropped = this.#segments.pop();
    this.#sums = undefined;
    assert(dropped !== undefined, "There must be a segment to drop");
    this.#release(dropped, () => true);
    return dropped;
  }

  /** Truncates the active segment after the entry `end`. */
  shorten(files: Files, end: ChainEnd): void {
    const { active } = this;
    shortenSegment(files, active, end);
    this.#release(active, (key) => active.index.range(key) === undefined);
  }

  /** Takes the newest segment out of the lists of the partitions that it no longer contains. */
  #release(newest: LiveSegment, isGone: (key: number) => boolean): void {
    for (const [key, held] of this.#partitions) {
      if (held.segments.at(-1) !== newest || !isGone(key)) continue;
      held.segments.pop();
      held.firstOffsets.pop();
      if (held.segments.length === 0) this.#partitions.delete(key);
    }
  }

  /**
   * Replaces adjacent segments and archives by the archive to which compaction moved their live records. Of the log
   * entries up to `compacted`, only records remain.
   */
  reclaim(
    olds: readonly LiveSegment[],
    archive: LiveSegment | undefined,
    compacted: ChainEnd,
  ): void {
    this.generation += 1;
    this.#sums = undefined;
    this.compacted = compacted;
    const at = this.#segments.indexOf(olds[0] as LiveSegment);
    assert(at >= 0, "A reclaimed segment must be part of the log");
    for (const [i, old] of olds.entries())
      assert(this.#segments[at + i] === old, "Reclaimed segments must be adjacent");
    this.#segments.splice(at, olds.length, ...(archive === undefined ? [] : [archive]));
    // The archive joins first, so that the lists of partitions with live records are not dropped and made again.
    archive?.index.eachStart((key, firstOffset) => this.#insert(archive, key, firstOffset, olds));
    for (const old of olds)
      old.index.eachStart((key) => {
        const held = this.#partitions.get(key);
        const place = held?.segments.indexOf(old) ?? -1;
        if (held === undefined || place < 0) return;
        if (held.segments.length === 1) this.#partitions.delete(key);
        else {
          held.segments.splice(place, 1);
          held.firstOffsets.splice(place, 1);
        }
      });
  }

  /** Puts an archive into a partition's list, in the place of one of the files that it replaces if the list has one. */
  #insert(
    segment: LiveSegment,
    key: number,
    firstOffset: number,
    olds: readonly LiveSegment[],
  ): void {
    const held = this.#partitions.get(key);
    const replaced = held?.segments.findIndex((file) => olds.includes(file)) ?? -1;
    if (held !== undefined && replaced >= 0) {
      held.segments[replaced] = segment;
      held.firstOffsets[replaced] = firstOffset;
      return;
    }
    const place = held?.firstOffsets.findIndex((offset) => offset > firstOffset) ?? -1;
    if (held === undefined || place < 0) {
      this.#hold(segment, key, firstOffset);
      return;
    }
    held.segments.splice(place, 0, segment);
    held.firstOffsets.splice(place, 0, firstOffset);
  }

  /** Whether a segment is still part of the log. */
  has(segment: LiveSegment): boolean {
    return this.#segments.includes(segment);
  }

  /** Replaces a segment of the log by a copy that has the same entries. */
  replace(old: LiveSegment, fresh: LiveSegment): void {
    const at = this.#segments.indexOf(old);
    assert(at >= 0, `Segment ${old.sequence} must be part of the log`);
    this.#segments[at] = fresh;
    this.#sums = undefined;
    this.generation += 1;
    for (const { segments } of this.#partitions.values()) {
      const held = segments.indexOf(old);
      if (held >= 0) segments[held] = fresh;
    }
  }

  /** Returns the segment that contains the log entry at `index`. The entry must be newer than the last compacted entry. */
  withEntry(index: number): LiveSegment {
    let low = 0;
    let high = this.#segments.length - 1;
    while (low < high) {
      const middle = (low + high + 1) >>> 1;
      if ((this.#segments[middle] as LiveSegment).firstIndex <= index) low = middle;
      else high = middle - 1;
    }
    const found = this.#segments[low];
    assert(
      index > this.compacted.index &&
        found !== undefined &&
        found.firstIndex <= index &&
        index <= found.chain.index,
      `The log must have entry ${index}`,
    );
    return found;
  }

  /** Number of segment and archive files in the log. */
  get size(): number {
    return this.#segments.length;
  }

  /** All segments and archives of the log, oldest first. */
  all(): readonly LiveSegment[] {
    return this.#segments;
  }

  /** Whether the log has a segment that takes writes. That is its newest file, unless compaction has already processed or produced that file. */
  get hasActive(): boolean {
    const newest = this.#segments.at(-1);
    return newest?.kind === "log" && newest.firstIndex > this.compacted.index;
  }

  /** The active segment, to which the log appends new entries. */
  get active(): LiveSegment {
    const active = this.#segments.at(-1);
    assert(active !== undefined, "The log must have an active segment");
    return active;
  }

  /**
   * The segment in which to look for `offset` of a partition: the last one that begins at or before it. Undefined if there
   * is none.
   */
  holding(key: number, offset: number): LiveSegment | undefined {
    const held = this.#partitions.get(key);
    if (held === undefined) return undefined;
    let low = 0;
    let high = held.firstOffsets.length;
    while (low < high) {
      const middle = (low + high) >>> 1;
      if ((held.firstOffsets[middle] as number) <= offset) low = middle + 1;
      else high = middle;
    }
    return held.segments[low - 1];
  }

  /** The segments and archives that contain records of a partition, oldest first. */
  of(key: number): readonly LiveSegment[] {
    return this.#partitions.get(key)?.segments ?? [];
  }

  /** The next segment after `segment` that contains the partition. If compaction has removed `segment`, the file that has `offset` now. */
  afterOf(key: number, segment: LiveSegment, offset: number): LiveSegment | undefined {
    const segments = this.#partitions.get(key)?.segments ?? [];
    const at = segments.indexOf(segment);
    return at < 0 ? this.holding(key, offset) : segments[at + 1];
  }

  /** The segment after `segment` in the log. */
  after(segment: LiveSegment): LiveSegment | undefined {
    return this.#segments[this.#segments.indexOf(segment) + 1];
  }

  /** Returns the segment and the byte position from which to scan for `offset` of a partition. */
  find(
    key: number,
    offset: number,
  ): { readonly segment: LiveSegment; readonly point: IndexPoint } | undefined {
    const segment = this.holding(key, offset);
    const point = segment?.index.find(key, offset);
    return segment === undefined || point === undefined ? undefined : { segment, point };
  }
}
