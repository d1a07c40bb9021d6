// The state of one read of a partition, and where it continues after damage.

import { crc32 } from "../../lib/checksum.ts";
import type { RecordSlice } from "../../model/record.ts";
import type { LiveSegment } from "../live-segment.ts";

/** Records as they are stored, with index and term of their entry. */
export interface StoredSlice extends RecordSlice {
  readonly raftIndex: number;
  readonly term: number;
}

/** Receives records of other partitions of the topic that a read passes, so that they need not be read again. */
export interface PassedRecords {
  /** Whether the receiver needs the records of this chunk. */
  wants(partition: number, baseOffset: number, count: number): boolean;
  /** Takes the records of a chunk. Their bytes are valid only during the call. */
  take(partition: number, slice: RecordSlice): void;
}

/** Offers another partition's record batch to the receiver `passed`. @param checksum Undefined: skip verification. */
export function passOn(
  passed: PassedRecords | undefined,
  partition: number,
  slice: RecordSlice,
  checksum: number | undefined,
): void {
  if (passed?.wants(partition, slice.baseOffset, slice.count) !== true) return;
  // A damaged chunk is skipped here. A read of the chunk's own partition reports the damage.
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
  /** Whether the read may return part of a record batch. Set for consumers, so that they get no more than they asked for. */
  readonly mayCutChunks?: boolean;
  readonly passed?: PassedRecords | undefined;
}

/** The state of a read in progress: its position, and what it has found. */
export interface Walk {
  readonly key: number;
  readonly topicId: number;
  readonly partition: number;
  /** The read ends before this offset; earlier if it reaches records that are gone. */
  endOffset: number;
  /**
   * Generation of the segments when the read began. If it has changed, records have moved, and the read's position is not
   * remembered.
   */
  readonly generation: number;
  segment: LiveSegment;
  position: number;
  /** The next offset to read. */
  offset: number;
  records: number;
  bytes: number;
  /** Location of the log entry with the last records read. The next read continues there if this one ended inside it. */
  lastSegment: LiveSegment;
  lastPosition: number;
  lastOffset: number;
  readonly slices: StoredSlice[];
  readonly mayCutChunks: boolean;
  readonly passed: PassedRecords | undefined;
  /** The read ended inside a chunk: `position` is that of the chunk's entry. */
  isCut: boolean;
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
 * The next offset after damage at which the partition can be read again. The index knows only some positions, so this may
 * skip whole records too.
 */
export function behind({ segment, key, offset }: Walk): number {
  const next = segment.index.findAfter(key, offset)?.baseOffset;
  return next ?? segment.index.range(key)?.nextOffset ?? offset + 1;
}

/**
 * The position after damage at which the wanted record may still be found, because the damage may be in another partition's
 * records. Undefined: the record itself is damaged, or its position is not known.
 */
export function around({ segment, key, offset, position }: Walk): number | undefined {
  const isOver = (segment.index.range(key)?.nextOffset ?? 0) <= offset;
  const next = segment.index.find(key, offset);
  const there = isOver ? segment.position : next?.baseOffset === offset ? next.position : 0;
  return there > position ? there : undefined;
}
