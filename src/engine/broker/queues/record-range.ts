// Takes the records out of a read for work queues. Not every offset has one: aborted transactions leave holes.

import { DamagedRecords, orDamage } from "../../../base/lib/fatal.ts";
import { type PackedRecord, packedCopyOf } from "../../../base/model/packed-headers.ts";
import { RecordCursor } from "../../../base/model/record.ts";
import type { RecordBatch } from "../record-batch.ts";
import type { RecordRead } from "../record-reads.ts";

/** Reads records of a partition. See `RecordReads.read`. */
export type ReadRecords = (request: RecordRead) => RecordBatch | Promise<RecordBatch>;

/** What was taken of the records at the offsets `[from, to)`. The offsets that are not listed are holes. */
export interface RecordRange<T> {
  readonly from: number;
  readonly to: number;
  readonly offsets: readonly number[];
  readonly records: readonly T[];
}

/** A record with the time of its append. */
export type TimedRecord = PackedRecord & { readonly timestampMs: number };

/**
 * Takes the records of a read from `from` up to `end`. The range is empty if the first offset was deleted. It ends before
 * invalid bytes. Throws `DamagedRecords` if it would begin with them.
 */
export function rangeOf<T>(
  { slices }: RecordBatch,
  from: number,
  end: number,
  take: (cursor: RecordCursor) => T,
): RecordRange<T> {
  const offsets: number[] = [];
  const records: T[] = [];
  const cursor = new RecordCursor();
  let to = from;
  const damage = orDamage(() => {
    for (const slice of slices) {
      if (slice.baseOffset > to || to >= end) break;
      for (cursor.open(slice).skipTo(to); cursor.next() && cursor.offset < end; ) {
        offsets.push(cursor.offset);
        records.push(take(cursor));
        to = cursor.offset + 1;
      }
      to = Math.max(to, slice.baseOffset + slice.count);
    }
  });
  if (damage instanceof DamagedRecords && to === from) throw damage;
  return { from, to: Math.min(to, end), offsets, records };
}

/** Copies the records of a read, from `from` on: those of `count` offsets, or none if a longer hole begins there. */
export function copiesOf(
  batch: RecordBatch,
  from: number,
  count: number,
): RecordRange<TimedRecord> {
  // A read that begins in an aborted range is that whole hole, however few records it has asked for.
  const [first] = batch.slices;
  const isHole = first !== undefined && !new RecordCursor().open(first).skipTo(from).next();
  const end = Math.max(from + count, isHole ? first.baseOffset + first.count : 0);
  return rangeOf(batch, from, end, (cursor) => ({
    ...packedCopyOf(cursor),
    timestampMs: cursor.timestampMs,
  }));
}

/** The place in a range of the first record at or after an offset; the number of its records if there is none. */
export function indexIn({ from, offsets }: RecordRange<unknown>, offset: number): number {
  if (offsets[offset - from] === offset) return offset - from;
  let low = 0;
  for (let high = offsets.length; low < high; ) {
    const middle = (low + high) >>> 1;
    if ((offsets[middle] ?? 0) < offset) low = middle + 1;
    else high = middle;
  }
  return low;
}

/** Reads one record of a partition; undefined when it was deleted or aborted. Rejects when the record is damaged. */
export async function readRecord(
  read: ReadRecords,
  topicId: number,
  partition: number,
  offset: number,
): Promise<TimedRecord | undefined> {
  const request = { topicId, partition, offset, maxRecords: 1, maxBytes: 1 };
  const batch = read(request);
  // Copy the record at once: the bytes of a read are valid only until the next `await`.
  return copiesOf(batch instanceof Promise ? await batch : batch, offset, 1).records[0];
}
