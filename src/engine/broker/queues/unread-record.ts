// Takes from a record what a work queue needs to know before it hands the job out: its key and its delay.

import { encodeText } from "../../../base/lib/codecs/bytes.ts";
import { hash32 } from "../../../base/lib/codecs/checksum.ts";
import {
  DELAY_HEADER,
  NOT_BEFORE_HEADER,
  newJob,
  type TrackedJob,
} from "../../../base/model/queue.ts";
import { numberHeader, type RecordCursor } from "../../../base/model/record.ts";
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

const DELAY = encodeText(DELAY_HEADER);
const NOT_BEFORE = encodeText(NOT_BEFORE_HEADER);

/** A record without a key and a delay. */
export const PLAIN: UnreadRecord = { keyHash: 0, notBeforeMs: 0 };

/** The job of a record. A delay that is over does not count, so a time in the past cannot jump the line. */
export const jobOf = (
  partition: number,
  offset: number,
  { keyHash, notBeforeMs }: UnreadRecord,
  nowMs: number,
): TrackedJob => newJob(partition, offset, keyHash, notBeforeMs > nowMs ? notBeforeMs : 0);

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
  const delayMs = numberHeader(bytes, headersStart, headersEnd, DELAY, flags);
  // A producer can write any delay into the header, and the log cannot hold a time beyond the safe integers.
  const notBeforeMs =
    delayMs === undefined
      ? (numberHeader(bytes, headersStart, headersEnd, NOT_BEFORE, flags) ?? 0)
      : Math.min(cursor.timestampMs + delayMs, Number.MAX_SAFE_INTEGER);
  return { keyHash, notBeforeMs };
}
