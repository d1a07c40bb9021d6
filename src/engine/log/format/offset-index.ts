// The sparse index of one segment: which partitions have records in it, and from where to search for an offset. Each
// partition has an index point at its first chunk (record batch), and another one at its first chunk that lies 256 KiB
// (`pointSpacingBytes`) or more after its last point. The index is in memory while the segment grows, and then in an `.index` file.
//
// header 48 | directory, sorted by topic and partition, 64 each | points, 32 each | [stored sizes] | checksum u32
//
//  0 magic u64 | 8 version u32 | 12 directory entries u32 | 16 sequence u64 | 24 points u32 | 28 sizes u32 | 32 cluster id 16
//
// directory: topic u32 | partition u16, zero u16 | first offset u64 | next offset u64 | plain bytes u64 | first timestamp u64
//            | last timestamp u64 | first point u32 | points u32 | chunks u32 | zero u32
// point: base offset u64 | position u64 | timestamp u64 | plain bytes of the partition before it in this segment u64
// stored sizes, if the file has whole batches: the same bytes as they are stored, u64 for each directory entry and each point

import { InvariantError } from "../../../base/lib/assert.ts";
import { putU64, viewOf } from "../../../base/lib/codecs/bytes.ts";
import { crc32 } from "../../../base/lib/codecs/checksum.ts";
import { PARTITIONS_PER_TOPIC_MAX } from "../../../base/model/record.ts";
import { DiskBytes } from "../disk-bytes.ts";
import { LOG_TUNING } from "../tuning.ts";
import { type Chunk, ChunkCursor } from "./chunks.ts";
import { FORMAT_VERSION } from "./files.ts";
import type { PackedRows } from "./packed-rows.ts";
import type { EntryHeader } from "./segment.ts";

/** The two halves of an index file's magic number "AYDEINDX", and the sizes of its parts. */
export const MAGIC_LOW = 0x45_44_59_41;
export const MAGIC_HIGH = 0x58_44_4e_49;
export const HEADER_BYTES = 48;
export const DIRECTORY_BYTES = 64;
export const POINT_BYTES = 32;

/** Combines a topic id and a partition number into one number, the partition key. */
export const partitionKey = (topicId: number, partition: number): number =>
  topicId * PARTITIONS_PER_TOPIC_MAX + partition;

/** The offset range, size and timestamps of one partition's records in one segment. */
export interface PartitionRange {
  readonly key: number;
  readonly firstOffset: number;
  readonly nextOffset: number;
  /** Plain bytes of the partition's records in this segment. */
  readonly bytes: number;
  /** What they take in the segment before its compression. It differs for whole batches. */
  readonly stored: DiskBytes;
  /** Number of chunks (record batches) that the partition has in this segment. */
  readonly chunks: number;
  readonly firstTimestampMs: number;
  readonly lastTimestampMs: number;
}

/** A point of the sparse index: the log entry that contains `baseOffset`. Scans for this or later offsets start there. */
export interface IndexPoint {
  readonly baseOffset: number;
  /** Byte position in the segment of the log entry to which this entry of the sparse index refers. */
  readonly position: number;
  readonly timestampMs: number;
  /** Plain and stored bytes of the partition's records in this segment before this entry of the sparse index. */
  readonly bytesBefore: number;
  readonly storedBefore: DiskBytes;
}

/** Where the fields of a point lie among its numbers in memory. */
const AT = { baseOffset: 0, position: 1, timestampMs: 2, bytesBefore: 3, storedBefore: 4 } as const;
const POINT_NUMBERS = 5;

class GrowingRange implements PartitionRange {
  readonly key: number;
  readonly firstOffset: number;
  nextOffset: number;
  bytes = 0;
  storedBytes = 0;
  chunks = 0;
  readonly firstTimestampMs: number;
  lastTimestampMs: number;
  /** The first offset of the newest chunk, and the position of its entry. After a truncation, the offset is infinite. */
  newestOffset = Infinity;
  newestPosition = 0;
  /** The numbers of all points in a row. Among many quiet partitions each chunk has a point, so a point is no object. */
  readonly points: number[];

  constructor({ key, baseOffset, timestampMs }: Chunk, position: number) {
    this.key = key;
    this.firstOffset = baseOffset;
    this.nextOffset = baseOffset;
    this.firstTimestampMs = timestampMs;
    this.lastTimestampMs = timestampMs;
    this.points = [baseOffset, position, timestampMs, 0, 0];
  }

  get stored(): DiskBytes {
    return new DiskBytes(this.storedBytes);
  }

  /** A field of the last point; -1 if there is none. */
  last(field: number): number {
    return this.points[this.points.length - POINT_NUMBERS + field] ?? -1;
  }

  /** The number of points whose `field` is at most `wanted`. */
  countUpTo(field: number, wanted: number): number {
    let low = 0;
    for (let high = this.points.length / POINT_NUMBERS; low < high; ) {
      const middle = (low + high) >>> 1;
      if ((this.points[middle * POINT_NUMBERS + field] as number) <= wanted) low = middle + 1;
      else high = middle;
    }
    return low;
  }

  point(number: number): IndexPoint | undefined {
    const { points } = this;
    const at = number * POINT_NUMBERS;
    if (at >= points.length) return undefined;
    return {
      baseOffset: points[at + AT.baseOffset] as number,
      position: points[at + AT.position] as number,
      timestampMs: points[at + AT.timestampMs] as number,
      bytesBefore: points[at + AT.bytesBefore] as number,
      storedBefore: new DiskBytes(points[at + AT.storedBefore] as number),
    };
  }
}

/** The interface of a segment's sparse offset index, in memory or in a file. */
export interface SegmentIndex {
  /** Every partition with records in the segment, in no particular order. */
  ranges(): Iterable<PartitionRange>;
  /** Visits only the first offsets, which is all that a start needs of every file. */
  eachStart(visit: (key: number, firstOffset: number) => void): void;
  range(key: number): PartitionRange | undefined;
  /** A partition's last entry in the sparse index at or before `offset`; undefined when the partition has no record in the segment. */
  find(key: number, offset: number): IndexPoint | undefined;
  /** The position of the entry with a partition's newest chunk, if that has `offset` and the index knows it. */
  newestPosition?(key: number, offset: number): number | undefined;
  /** A partition's first entry in the segment's sparse index after `offset`; undefined if there is none. */
  findAfter(key: number, offset: number): IndexPoint | undefined;
  /** A partition's last entry in the segment's sparse index whose time is at most `timestampMs`, or else its first entry. */
  findTime(key: number, timestampMs: number): IndexPoint | undefined;
  /** The last sparse index entry of a partition that has at most `bytes` of the partition's plain bytes before it, or else its first entry. */
  findBytes(key: number, bytes: number): IndexPoint | undefined;
}

/** What a node keeps in memory of a verified index file. Plain data, which a job can return. */
export interface IndexSummary {
  readonly sequence: number;
  /** The checksum with which the file ends. */
  readonly checksum: number;
  readonly directory: PackedRows;
  /** The part of the file that is read in pages. */
  readonly pagesStart: number;
  readonly pagesEnd: number;
  readonly pageChecksums: Uint32Array;
  /** Where the stored sizes of the points begin in that part; 0 if the file has none. */
  readonly sizesAt: number;
}

/** The in-memory offset index of a segment, built while the segment is written or scanned. */
export class GrowingIndex implements SegmentIndex {
  readonly #ranges = new Map<number, GrowingRange>();
  readonly #cursor = new ChunkCursor();
  /** Called when a partition gets its first record batch in the segment. */
  onFirst: (key: number, firstOffset: number) => void = () => undefined;
  /** Bytes of the segment between two points of a partition. Readers work with any spacing, also with a mix. */
  spacingBytes: number;

  constructor(spacingBytes = LOG_TUNING.pointSpacingBytes) {
    this.spacingBytes = spacingBytes;
  }

  /** Adds the record batches of one log entry to the segment's offset index. Entries must come in log order. */
  addEntry(
    bytes: Uint8Array,
    view: DataView,
    at: number,
    header: EntryHeader,
    position: number,
  ): void {
    const chunk = this.#cursor.open(bytes, view, at, header);
    while (chunk.next()) this.#addChunk(chunk, position);
  }

  #addChunk(chunk: Chunk, position: number): void {
    const { key, baseOffset, timestampMs } = chunk;
    const range = this.#ranges.get(key) ?? this.#begin(chunk, position);
    if (range.nextOffset !== baseOffset)
      throw new InvariantError(
        `Partition ${key} continues at ${baseOffset}, not at ${range.nextOffset}`,
      );
    if (range.chunks > 0 && position - range.last(AT.position) >= this.spacingBytes)
      range.points.push(baseOffset, position, timestampMs, range.bytes, range.storedBytes);
    range.nextOffset = baseOffset + chunk.count;
    range.bytes += chunk.batchBytes || chunk.bytes;
    range.storedBytes += chunk.bytes;
    range.chunks += 1;
    range.lastTimestampMs = timestampMs;
    range.newestOffset = baseOffset;
    range.newestPosition = position;
  }

  #begin(chunk: Chunk, position: number): GrowingRange {
    const range = new GrowingRange(chunk, position);
    this.#ranges.set(range.key, range);
    this.onFirst(range.key, range.firstOffset);
    return range;
  }

  /**
   * Removes a truncated log entry from the segment's offset index. All later entries must be removed too, in any order.
   * Timestamps are not corrected: if a partition's records seem newer than they are, retention only keeps them longer.
   */
  removeEntry(bytes: Uint8Array, view: DataView, at: number, header: EntryHeader): void {
    for (const chunk = this.#cursor.open(bytes, view, at, header); chunk.next(); ) {
      const { key } = chunk;
      const range = this.#ranges.get(key);
      if (range === undefined) continue;
      range.nextOffset = Math.min(range.nextOffset, chunk.baseOffset);
      range.bytes -= chunk.batchBytes || chunk.bytes;
      range.storedBytes -= chunk.bytes;
      range.chunks -= 1;
      range.newestOffset = Infinity;
      while (range.last(AT.baseOffset) >= range.nextOffset) range.points.length -= POINT_NUMBERS;
      if (range.points.length === 0) this.#ranges.delete(key);
    }
  }

  eachStart(visit: (key: number, firstOffset: number) => void): void {
    for (const { key, firstOffset } of this.ranges()) visit(key, firstOffset);
  }

  ranges(): Iterable<PartitionRange> {
    return this.#ranges.values();
  }

  range(key: number): PartitionRange | undefined {
    return this.#ranges.get(key);
  }

  find(key: number, offset: number): IndexPoint | undefined {
    return this.#lastPoint(key, AT.baseOffset, offset);
  }

  newestPosition(key: number, offset: number): number | undefined {
    const range = this.#ranges.get(key);
    return range !== undefined && offset >= range.newestOffset ? range.newestPosition : undefined;
  }

  findAfter(key: number, offset: number): IndexPoint | undefined {
    const range = this.#ranges.get(key);
    return range?.point(range.countUpTo(AT.baseOffset, offset));
  }

  findTime(key: number, timestampMs: number): IndexPoint | undefined {
    return this.#lastPoint(key, AT.timestampMs, timestampMs);
  }

  findBytes(key: number, bytes: number): IndexPoint | undefined {
    return this.#lastPoint(key, AT.bytesBefore, bytes);
  }

  #lastPoint(key: number, field: number, wanted: number): IndexPoint | undefined {
    const range = this.#ranges.get(key);
    return range?.point(Math.max(0, range.countUpTo(field, wanted) - 1));
  }

  /** Encodes the segment's offset index as the contents of an `.index` file. */
  encode(sequence: number, clusterId: string): Uint8Array {
    const ranges = [...this.#ranges.values()].sort((left, right) => left.key - right.key);
    const points = ranges.reduce((sum, range) => sum + range.points.length / POINT_NUMBERS, 0);
    const sizes = storedSizesOf(ranges);
    const bytes = new Uint8Array(
      HEADER_BYTES + ranges.length * DIRECTORY_BYTES + points * POINT_BYTES + 8 * sizes.length + 4,
    );
    const view = viewOf(bytes);
    view.setUint32(0, MAGIC_LOW, true);
    view.setUint32(4, MAGIC_HIGH, true);
    view.setUint32(8, FORMAT_VERSION, true);
    view.setUint32(12, ranges.length, true);
    putU64(view, 16, sequence);
    view.setUint32(24, points, true);
    view.setUint32(28, sizes.length, true);
    bytes.set(Uint8Array.fromHex(clusterId), 32);
    let at = HEADER_BYTES;
    let firstPoint = 0;
    for (const range of ranges) {
      view.setUint32(at, Math.floor(range.key / PARTITIONS_PER_TOPIC_MAX), true);
      view.setUint32(at + 4, range.key % PARTITIONS_PER_TOPIC_MAX, true);
      putU64(view, at + 8, range.firstOffset);
      putU64(view, at + 16, range.nextOffset);
      putU64(view, at + 24, range.bytes);
      putU64(view, at + 32, range.firstTimestampMs);
      putU64(view, at + 40, range.lastTimestampMs);
      view.setUint32(at + 48, firstPoint, true);
      view.setUint32(at + 52, range.points.length / POINT_NUMBERS, true);
      view.setUint32(at + 56, range.chunks, true);
      firstPoint += range.points.length / POINT_NUMBERS;
      at += DIRECTORY_BYTES;
    }
    for (const { points: numbers } of ranges) {
      for (let from = 0; from < numbers.length; from += POINT_NUMBERS) {
        putU64(view, at, numbers[from + AT.baseOffset] as number);
        putU64(view, at + 8, numbers[from + AT.position] as number);
        putU64(view, at + 16, numbers[from + AT.timestampMs] as number);
        putU64(view, at + 24, numbers[from + AT.bytesBefore] as number);
        at += POINT_BYTES;
      }
    }
    for (const count of sizes) {
      putU64(view, at, count);
      at += 8;
    }
    view.setUint32(at, crc32(bytes.subarray(0, at)), true);
    return bytes;
  }
}

/** None if all equal the plain ones, so that a file without whole batches has the index that every release reads. */
function storedSizesOf(ranges: readonly GrowingRange[]): readonly number[] {
  const isStored = (at: number): boolean => at % POINT_NUMBERS === AT.storedBefore;
  const isPlain = ({ bytes, storedBytes, points }: GrowingRange): boolean =>
    bytes === storedBytes &&
    points.every((n, at) => !isStored(at) || n === points[at - AT.storedBefore + AT.bytesBefore]);
  if (ranges.every(isPlain)) return [];
  return [
    ...ranges.map(({ storedBytes }) => storedBytes),
    ...ranges.flatMap(({ points }) => points.filter((_, at) => isStored(at))),
  ];
}
