// The index of a sealed segment or archive. Its file is a cache, which may be damaged or gone at any time, and no answer may
// depend on that. So the index has two parts:
//
// - The directory says which offsets of which partitions the file has, and where each partition begins. Every deletion rests on
//   it. It is taken once from bytes with a valid checksum, and stays in memory.
// - The further points only shorten a search. They are read in pages, and each page is compared with a checksum that was taken
//   together with the directory. A search that cannot have a page answers with an earlier point: slower, and still right.
//
// `offset-index.ts` has the layout of the file.

import { free, getU64, putU64, viewOf } from "../../../base/lib/codecs/bytes.ts";
import { crc32 } from "../../../base/lib/codecs/checksum.ts";
import { FileError, type Files, type ReadableFiles } from "../disk.ts";
import { DiskBytes } from "../disk-bytes.ts";
import { FORMAT_VERSION, fileName } from "./files.ts";
import { readWhole } from "./metadata.ts";
import {
  DIRECTORY_BYTES,
  type GrowingIndex,
  HEADER_BYTES,
  type IndexPoint,
  type IndexSummary,
  MAGIC_HIGH,
  MAGIC_LOW,
  type PartitionRange,
  POINT_BYTES,
  partitionKey,
  type SegmentIndex,
} from "./offset-index.ts";
import { type PackedRows, packRows, RowReader } from "./packed-rows.ts";

/** The unit in which points are read and verified. Pages count from the first point, so no point lies in two. */
export const INDEX_PAGE_BYTES = 4096;

/** The columns of the directory in memory. Differences are smaller than the values in the file. */
const COLUMN = {
  key: 0,
  firstOffset: 1,
  offsets: 2,
  bytes: 3,
  savedBytes: 4,
  chunks: 5,
  firstMs: 6,
  durationMs: 7,
  firstPoint: 8,
  points: 9,
  position: 10,
} as const;
const COLUMNS = Object.keys(COLUMN).length;

/** Where the fields of a point are. */
const POINT = { baseOffset: 0, position: 8, timestampMs: 16, bytesBefore: 24 } as const;

/** Returns a verified page of an index, valid until the next call; undefined if it cannot be read. */
export type PageSource = (page: number) => DataView | undefined;

/** Verifies the content of an index file; undefined if it is damaged or belongs to another segment. */
export function summarize(
  bytes: Uint8Array,
  sequence: number,
  clusterId: string,
): IndexSummary | undefined {
  if (bytes.length < HEADER_BYTES + 4) return undefined;
  const view = viewOf(bytes);
  const entries = view.getUint32(12, true);
  const [points, sizes] = [view.getUint32(24, true), view.getUint32(28, true)];
  const pagesStart = HEADER_BYTES + entries * DIRECTORY_BYTES;
  const pagesEnd = pagesStart + points * POINT_BYTES + 8 * sizes;
  const isWhole =
    view.getUint32(0, true) === MAGIC_LOW &&
    view.getUint32(4, true) === MAGIC_HIGH &&
    view.getUint32(8, true) === FORMAT_VERSION &&
    (sizes === 0 || sizes === entries + points) &&
    bytes.length === pagesEnd + 4 &&
    view.getUint32(pagesEnd, true) === crc32(bytes.subarray(0, pagesEnd)) &&
    getU64(view, 16) === sequence &&
    bytes.subarray(32, 48).toHex() === clusterId;
  if (!isWhole) return undefined;
  const paged = bytes.subarray(pagesStart, pagesEnd);
  const pageChecksums = new Uint32Array(Math.ceil(paged.length / INDEX_PAGE_BYTES)).map((_, page) =>
    crc32(paged.subarray(page * INDEX_PAGE_BYTES, (page + 1) * INDEX_PAGE_BYTES)),
  );
  return {
    sequence,
    checksum: view.getUint32(pagesEnd, true),
    directory: directoryOf(view, entries, sizes === 0 ? 0 : pagesStart + points * POINT_BYTES),
    pagesStart,
    pagesEnd,
    pageChecksums,
    sizesAt: sizes === 0 ? 0 : points * POINT_BYTES + 8 * entries,
  };
}

/** @param sizesStart Where the stored sizes begin in the file; 0 if it has none. */
function directoryOf(view: DataView, entries: number, sizesStart: number): PackedRows {
  const pointsStart = HEADER_BYTES + entries * DIRECTORY_BYTES;
  const values = new Float64Array(entries * COLUMNS);
  for (let entry = 0; entry < entries; entry++) {
    const at = HEADER_BYTES + entry * DIRECTORY_BYTES;
    const row = entry * COLUMNS;
    const firstOffset = getU64(view, at + 8);
    const bytes = getU64(view, at + 24);
    const firstMs = getU64(view, at + 32);
    const firstPoint = view.getUint32(at + 48, true);
    values[row + COLUMN.key] = partitionKey(view.getUint32(at, true), view.getUint16(at + 4, true));
    values[row + COLUMN.firstOffset] = firstOffset;
    values[row + COLUMN.offsets] = getU64(view, at + 16) - firstOffset;
    values[row + COLUMN.bytes] = bytes;
    if (sizesStart > 0)
      values[row + COLUMN.savedBytes] = bytes - getU64(view, sizesStart + 8 * entry);
    values[row + COLUMN.chunks] = view.getUint32(at + 56, true);
    values[row + COLUMN.firstMs] = firstMs;
    values[row + COLUMN.durationMs] = getU64(view, at + 40) - firstMs;
    values[row + COLUMN.firstPoint] = firstPoint;
    values[row + COLUMN.points] = view.getUint32(at + 52, true);
    values[row + COLUMN.position] = getU64(
      view,
      pointsStart + firstPoint * POINT_BYTES + POINT.position,
    );
  }
  const rows = packRows(values, COLUMNS);
  free(new Uint8Array(values.buffer));
  return rows;
}

/** The content of an index file. Empty if it is missing or cannot be read, for whatever reason. */
function contentOf(files: ReadableFiles, sequence: number): Uint8Array {
  try {
    return readWhole(files, fileName(sequence, "index")) ?? new Uint8Array(0);
  } catch (error) {
    if (error instanceof FileError) return new Uint8Array(0);
    throw error;
  }
}

/** Reads and verifies an index file; undefined if it cannot be used. */
export function readSummary(
  files: ReadableFiles,
  sequence: number,
  clusterId: string,
): IndexSummary | undefined {
  const bytes = contentOf(files, sequence);
  const summary = summarize(bytes, sequence, clusterId);
  // A start reads all indexes in a row.
  free(bytes);
  return summary;
}

/** The same for a command, which keeps all of the index in memory. */
export const readIndex = (
  files: ReadableFiles,
  sequence: number,
  clusterId: string,
): IndexFile | undefined => IndexFile.open(contentOf(files, sequence), sequence, clusterId);

/** Writes and syncs an index file, in place of any other. The caller syncs the directory. Throws `FileError`. */
export function writeIndex(
  files: Files,
  index: GrowingIndex,
  { sequence, clusterId }: { readonly sequence: number; readonly clusterId: string },
): IndexSummary {
  const [name, bytes] = [fileName(sequence, "index"), index.encode(sequence, clusterId)];
  files.remove(name);
  files.create(name);
  files.write(name, 0, bytes);
  files.sync(name);
  return summarize(bytes, sequence, clusterId) as IndexSummary;
}

/** The index of a sealed segment or an archive. No method throws. */
export class IndexFile implements SegmentIndex {
  /** Identifies the content of its file. */
  readonly checksum: number;
  readonly memoryBytes: number;
  readonly #rows: RowReader;
  readonly #sizesAt: number;
  readonly #page: PageSource;

  constructor({ checksum, directory, pageChecksums, sizesAt }: IndexSummary, page: PageSource) {
    this.checksum = checksum;
    this.memoryBytes = directory.bytes.length + pageChecksums.byteLength;
    this.#rows = new RowReader(directory);
    this.#sizesAt = sizesAt;
    this.#page = page;
  }

  /** Opens the content of an index file, which must not change; undefined if it is damaged or belongs to another segment. */
  static open(bytes: Uint8Array, sequence: number, clusterId: string): IndexFile | undefined {
    const summary = summarize(bytes, sequence, clusterId);
    if (summary === undefined) return undefined;
    const { pagesStart } = summary;
    return new IndexFile(summary, (page) =>
      viewOf(bytes.subarray(pagesStart + page * INDEX_PAGE_BYTES)),
    );
  }

  *ranges(): Iterable<PartitionRange> {
    for (let row = 0; row < this.#rows.count; row++) yield this.#rangeAt(row);
  }

  eachStart(visit: (key: number, firstOffset: number) => void): void {
    const rows = this.#rows;
    for (let row = 0; row < rows.count; row++)
      visit(rows.get(row, COLUMN.key), rows.get(row, COLUMN.firstOffset));
  }

  range(key: number): PartitionRange | undefined {
    const row = this.#rowOf(key);
    return row < 0 ? undefined : this.#rangeAt(row);
  }

  find(key: number, offset: number): IndexPoint | undefined {
    return this.#lastPoint(key, POINT.baseOffset, offset);
  }

  findAfter(key: number, offset: number): IndexPoint | undefined {
    const row = this.#rowOf(key);
    if (row < 0) return undefined;
    if (offset < this.#rows.get(row, COLUMN.firstOffset)) return this.#firstPoint(row);
    const number = this.#behind(row, POINT.baseOffset, offset);
    return number < this.#rows.get(row, COLUMN.points) ? this.#pointAt(row, number) : undefined;
  }

  findTime(key: number, timestampMs: number): IndexPoint | undefined {
    return this.#lastPoint(key, POINT.timestampMs, timestampMs);
  }

  findBytes(key: number, bytes: number): IndexPoint | undefined {
    return this.#lastPoint(key, POINT.bytesBefore, bytes);
  }

  #rangeAt(row: number): PartitionRange {
    const rows = this.#rows;
    const firstOffset = rows.get(row, COLUMN.firstOffset);
    const bytes = rows.get(row, COLUMN.bytes);
    const firstTimestampMs = rows.get(row, COLUMN.firstMs);
    return {
      key: rows.get(row, COLUMN.key),
      firstOffset,
      nextOffset: firstOffset + rows.get(row, COLUMN.offsets),
      bytes,
      stored: new DiskBytes(bytes - rows.get(row, COLUMN.savedBytes)),
      chunks: rows.get(row, COLUMN.chunks),
      firstTimestampMs,
      lastTimestampMs: firstTimestampMs + rows.get(row, COLUMN.durationMs),
    };
  }

  #rowOf(key: number): number {
    const rows = this.#rows;
    let low = 0;
    for (let high = rows.count; low < high; ) {
      const middle = (low + high) >>> 1;
      if (rows.get(middle, COLUMN.key) < key) low = middle + 1;
      else high = middle;
    }
    return low < rows.count && rows.get(low, COLUMN.key) === key ? low : -1;
  }

  /** A partition's last readable point whose `field` is at most `wanted`, or else its first point. */
  #lastPoint(key: number, field: number, wanted: number): IndexPoint | undefined {
    const row = this.#rowOf(key);
    if (row < 0) return undefined;
    // A read that enters a file needs no page.
    const isFirst = field === POINT.baseOffset && wanted <= this.#rows.get(row, COLUMN.firstOffset);
    const number = isFirst ? 0 : this.#behind(row, field, wanted) - 1;
    return (number > 0 ? this.#pointAt(row, number) : undefined) ?? this.#firstPoint(row);
  }

  /** The number of the first point after a partition's first whose `field` is above `wanted`. An unreadable point counts as above. */
  #behind(row: number, field: number, wanted: number): number {
    const first = this.#rows.get(row, COLUMN.firstPoint);
    let low = 1;
    for (let high = this.#rows.get(row, COLUMN.points); low < high; ) {
      const middle = (low + high) >>> 1;
      const value = this.#numberAt((first + middle) * POINT_BYTES + field);
      if (value !== undefined && value <= wanted) low = middle + 1;
      else high = middle;
    }
    return low;
  }

  #firstPoint(row: number): IndexPoint {
    const rows = this.#rows;
    return {
      baseOffset: rows.get(row, COLUMN.firstOffset),
      position: rows.get(row, COLUMN.position),
      timestampMs: rows.get(row, COLUMN.firstMs),
      bytesBefore: 0,
      storedBefore: DiskBytes.NONE,
    };
  }

  #pointAt(row: number, number: number): IndexPoint | undefined {
    const point = this.#rows.get(row, COLUMN.firstPoint) + number;
    // Stored sizes only estimate how much of a file is deleted, and 0 errs towards keeping it.
    const stored =
      this.#sizesAt === 0 ? undefined : (this.#numberAt(this.#sizesAt + 8 * point) ?? 0);
    const view = this.#page(Math.floor((point * POINT_BYTES) / INDEX_PAGE_BYTES));
    if (view === undefined) return undefined;
    const at = (point * POINT_BYTES) % INDEX_PAGE_BYTES;
    const bytesBefore = getU64(view, at + POINT.bytesBefore);
    return {
      baseOffset: getU64(view, at + POINT.baseOffset),
      position: getU64(view, at + POINT.position),
      timestampMs: getU64(view, at + POINT.timestampMs),
      bytesBefore,
      storedBefore: new DiskBytes(stored ?? bytesBefore),
    };
  }

  #numberAt(at: number): number | undefined {
    const view = this.#page(Math.floor(at / INDEX_PAGE_BYTES));
    return view && getU64(view, at % INDEX_PAGE_BYTES);
  }
}

/** Rewrites the index of a segment or archive that was copied into another cluster's data directory; undefined if the index is damaged. */
export function renamedIndex(
  index: Uint8Array,
  oldSequence: number,
  oldClusterId: string,
  sequence: number,
  clusterId: string,
): Uint8Array | undefined {
  if (summarize(index, oldSequence, oldClusterId) === undefined) return undefined;
  const bytes = index.slice();
  const view = viewOf(bytes);
  putU64(view, 16, sequence);
  bytes.set(Uint8Array.fromHex(clusterId), 32);
  const end = bytes.length - 4;
  view.setUint32(end, crc32(bytes.subarray(0, end)), true);
  return bytes;
}
