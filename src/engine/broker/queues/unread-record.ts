// Takes from a record what a work queue needs to know before it hands the job out: its key and its delay.

import { hash32 } from "../../../base/lib/codecs/checksum.ts";
import { dueTimeOf } from "../../../base/model/due-time.ts";
import { newJob, type TrackedJob } from "../../../base/model/queue.ts";
import type { RecordCursor } from "../../../base/model/record.ts";
import type { Queue } from "../../topics/mod.ts";
import type { RecordBatch } from "../record-batch.ts";
import { groupOfCopy } from "./letter-headers.ts";
import { type RecordRange, rangeOf } from "./record-range.ts";

/** The properties of a record that decide when a work queue may deliver it. */
export interface UnreadRecord {
  /** Hash of the record's key; 0 if the record has no key, or the work queue is not ordered by key. */
  readonly keyHash: number;
  /** The earliest time at which a work queue may deliver the record; 0: no delay. */
  readonly notBeforeMs: number;
  /** Set if a redrive has appended the record for another queue. */
  readonly isForeign?: true;
  /** Set if the offset has no record: the offset after the hole. */
  readonly holeEnd?: number;
}

/** The due time of a job whose delay cannot be read. No other job has it, because a time that is over is stored as 0. */
const UNREADABLE = 1;

/** Whether a job must be given up instead of run, because its delay cannot be read. */
export const hasUnreadableDelay = ({ readyMs, attempts }: TrackedJob): boolean =>
  readyMs === UNREADABLE && attempts === 0;

/** A record without a key and a delay. */
export const PLAIN: UnreadRecord = { keyHash: 0, notBeforeMs: 0 };

/** The job of a record. A delay that is over does not count, so a time in the past cannot jump the line. */
export const jobOf = (
  partition: number,
  offset: number,
  { keyHash, notBeforeMs }: UnreadRecord,
  nowMs: number,
): TrackedJob =>
  newJob(
    partition,
    offset,
    keyHash,
    notBeforeMs > nowMs || notBeforeMs === UNREADABLE ? notBeforeMs : 0,
  );

/** The delivery properties of the records of a read, from the offset `from` on. */
export const describeAll = (
  queue: Queue,
  partition: number,
  from: number,
  batch: RecordBatch,
): RecordRange<UnreadRecord> =>
  rangeOf(batch, from, Infinity, (cursor) => describe(cursor, queue, partition));

/** The hash by which a queue orders the records of a key; 0 for a record without a key, and in a queue that is not ordered. */
export const keyHashOf = ({ settings }: Queue, key: Uint8Array | undefined): number =>
  settings.isOrderedByKey && key !== undefined ? hash32(key) || 1 : 0;

/** The delivery properties of the record at a cursor. */
export function describe(cursor: RecordCursor, queue: Queue, partition: number): UnreadRecord {
  const { bytes, offset, keyStart, keyEnd, headersStart, headersEnd, flags } = cursor;
  const isKeyed = queue.settings.isOrderedByKey && keyStart >= 0;
  if (!isKeyed && headersStart < 0) return PLAIN;
  const keyHash = isKeyed ? keyHashOf(queue, bytes.subarray(keyStart, keyEnd)) : 0;
  const copiedFor = groupOfCopy(cursor, queue, partition, offset);
  // A redriven job has waited for its delay before.
  if (copiedFor !== undefined)
    return copiedFor === queue.group ? { keyHash, notBeforeMs: 0 } : { ...PLAIN, isForeign: true };
  const due = dueTimeOf(bytes, headersStart, headersEnd, flags, cursor.timestampMs);
  const notBeforeMs = typeof due !== "number" ? UNREADABLE : due > UNREADABLE ? due : 0;
  return { keyHash, notBeforeMs };
}
