// The state of one read of a partition, and where the index lets it continue.

import { crc32 } from "../../../base/lib/checksum.ts";
import type { RecordSlice } from "../../../base/model/record.ts";
import type { LiveSegment } from "../live-segment.ts";
import type { LogTuning } from "../tuning.ts";

/** Consecutive records in their stored encoding, with the Raft index and term of their log entry. */
export interface StoredSlice extends RecordSlice {
  readonly raftIndex: number;
  readonly term: number;
}

/** Receives the records of the topic's other partitions that a partition read comes across, so that they need not be read again. */
export interface PassedRecords {
  /** Whether the receiver wants a record batch that a read of one partition has come across, and that belongs to another partition. */
  wants(partition: number, baseOffset: number, count: number): boolean;
  /** Receives a record batch of another partition, which a read has come across. Its bytes are valid only during the call. */
  take(partition: number, slice: RecordSlice): void;
}

/** Passes on a record batch that a read of another partition came across, if the receiver wants it. @param checksum Undefined: skip verification. */
export function passOn(
  passed: PassedRecords | undefined,
  partition: number,
  slice: RecordSlice,
  checksum: number | undefined,
): void {
  if (passed?.wants(partition, slice.baseOffset, slice.count) !== true) return;
  // A damaged record batch of another partition is skipped. A read of that partition reports the damage.
  const isIntact =
    checksum === undefined || crc32(slice.bytes.subarray(slice.start, slice.end)) === checksum;
  if (isIntact) passed.take(partition, slice);
}

/** The records that a read asks for: offsets `[offset, endOffset)`, up to about `maxRecords` and `maxBytes`. */
export interface ReadRange {
  readonly topicId: number;
  readonly partition: number;
  readonly offset: number;
  readonly endOffset: number;
  readonly maxRecords: number;
  readonly maxBytes: number;
  /** Whether `maxBytes` counts whole batches as they are stored, and not as their opened records. */
  readonly countsStored?: boolean;
  /** Whether the read may return part of a record batch. Set for consumers, so that they get no more than they asked for. */
  readonly mayCutChunks?: boolean;
  /** Set for a topic that is or was compacted by key. The read then counts its records, so that holes do not use up its limits. */
  readonly mayHaveHoles?: boolean | undefined;
  readonly passed?: PassedRecords | undefined;
}

/** The state of a partition read in progress: its position in the log, and the records found so far. */
export interface Walk {
  readonly key: number;
  readonly topicId: number;
  readonly partition: number;
  /** The partition read ends before this offset, or earlier if it reaches deleted records. */
  endOffset: number;
  /**
   * The value, when the read began, of the counter that changes whenever records move to another file. If it has changed since,
   * the read's end position is not cached.
   */
  readonly generation: number;
  segment: LiveSegment;
  position: number;
  /** The next offset of the partition that the read must return. */
  offset: number;
  records: number;
  bytes: number;
  /** Location of the log entry from which the last records were read. If a read ends inside that entry, the next read continues there. */
  lastSegment: LiveSegment;
  lastPosition: number;
  lastOffset: number;
  readonly slices: StoredSlice[];
  readonly countsStored: boolean;
  readonly mayCutChunks: boolean;
  readonly mayHaveHoles: boolean;
  readonly passed: PassedRecords | undefined;
  /** Whether the read ended inside the partition's records of an entry. If so, `position` is that of the entry. */
  isCut: boolean;
  /** Bytes of the log that the read looks at next, before it asks the index again; 0: it has not asked yet. */
  strideBytes: number;
  /** Log entries larger than this are read in parts: their commands, and then only the wanted records. */
  wholeBytesMax: number;
  /** Bytes of the log that the read has passed, or whose buffers it holds. */
  spentBytes: number;
}

/** Whether a read has all the records that it may return. */
export const hasEnough = (walk: Walk): boolean =>
  walk.offset >= walk.endOffset || walk.records <= 0 || walk.bytes <= 0;

/** Reports damage at a position of a segment, and throws `DamagedRecords`. */
export type Damaged = (segment: LiveSegment, position: number, what: string) => never;

/** The position in a segment before which the partition has no record at or after `offset`. */
export function nearestPosition(segment: LiveSegment, key: number, offset: number): number {
  const isOver = (segment.index.range(key)?.nextOffset ?? 0) <= offset;
  return isOver ? segment.position : (segment.index.find(key, offset)?.position ?? 0);
}

/**
 * Moves a read past the log that holds none of its records, and chooses how far it looks next. A partition with few records
 * has an index point for each of them, so the read looks only at a little of the log after a jump.
 */
export function skipAhead(walk: Walk, tuning: LogTuning): void {
  const { segment, key, offset } = walk;
  const position = nearestPosition(segment, key, offset);
  if (position <= walk.position && walk.strideBytes > 0) return;
  walk.position = Math.max(walk.position, position);
  const { readPieceBytes, sparsePieceBytes, sparseShare } = tuning;
  const range = segment.index.range(key);
  const [bytes, chunks] = [range?.stored.count ?? 0, range?.chunks ?? 0];
  // Of batches that are larger than a piece, too, the first read can use only the header of an entry.
  const isSparse = bytes * sparseShare < segment.position || bytes > chunks * readPieceBytes;
  walk.strideBytes = isSparse ? Math.min(sparsePieceBytes, readPieceBytes) : readPieceBytes;
  walk.wholeBytesMax = walk.strideBytes;
}

/** Counts bytes of the log that a read has looked at. Unless it can jump, it looks at more next time. */
export function passed(walk: Walk, bytes: number, { readPieceBytes }: LogTuning): void {
  walk.spentBytes += bytes;
  walk.strideBytes = Math.min(4 * walk.strideBytes, readPieceBytes);
}

/** The position where a read of a partition ended. */
export interface ReadEnd {
  readonly segment: LiveSegment;
  /** The segment, first offset and file position of the last record batch that the read returned. */
  readonly lastSegment: LiveSegment;
  readonly lastOffset: number;
  readonly lastPosition: number;
  /** The partition's next offset to read, and the file position from which to look for it. */
  readonly offset: number;
  readonly position: number;
}

/** The unit in which disk reads fail: one sector. Some disks have smaller sectors. */
export const SECTOR_BYTES = 4096;

/**
 * The next offset after a damaged part of a segment at which the partition can be read again. The sparse index knows only
 * some positions, so this may skip intact records too.
 */
export function behind({ segment, key, offset }: Walk): number {
  const next = segment.index.findAfter(key, offset)?.baseOffset;
  return next ?? segment.index.range(key)?.nextOffset ?? offset + 1;
}
