// Puts holes in place of the records of aborted transactions, in what a read of the log returns.

import { holeSize, putHole, RECORD_HOLE, RecordCursor, type RecordSlice } from "../model/record.ts";
import type { Ranges } from "../topics/mod.ts";

/** A slice that is one hole. */
export function holeSlice(baseOffset: number, count: number, timestampMs: number): RecordSlice {
  const bytes = new Uint8Array(holeSize(count));
  return { bytes, start: 0, end: putHole(bytes, 0, count), baseOffset, count, timestampMs };
}

/** A slice without its aborted records, and without those from the stable end on. It is a copy if that changes anything. */
export function hideAborted(slice: RecordSlice, ranges: Ranges, stableEnd: number): RecordSlice {
  const { baseOffset, timestampMs } = slice;
  let end = Math.min(stableEnd, baseOffset + slice.count);
  const hidden = [...ranges.aborted(baseOffset, end)];
  if (hidden.length === 0 && end === baseOffset + slice.count) return slice;
  const bytes = new Uint8Array(
    slice.end - slice.start + (hidden.length + 1) * holeSize(slice.count),
  );
  const cursor = new RecordCursor().open(slice);
  let at = 0;
  let next = baseOffset;
  for (let i = 0; cursor.position < slice.end; ) {
    const start = cursor.position;
    if (slice.bytes[start] === RECORD_HOLE) cursor.skipTo(cursor.offset + 2);
    if (cursor.position > start) continue;
    if (!cursor.next() || cursor.offset >= end) break;
    while ((hidden[i]?.[1] ?? Infinity) <= cursor.offset) i++;
    if ((hidden[i]?.[0] ?? Infinity) <= cursor.offset) continue;
    if (next < cursor.offset) at = putHole(bytes, at, cursor.offset - next);
    bytes.set(slice.bytes.subarray(start, cursor.position), at);
    at += cursor.position - start;
    next = cursor.offset + 1;
  }
  // Invalid bytes must not become a hole, which would hide the loss. The slice then ends before them.
  if (cursor.isBroken) end = next;
  if (next < end) at = putHole(bytes, at, end - next);
  return { bytes, start: 0, end: at, baseOffset, count: end - baseOffset, timestampMs };
}
