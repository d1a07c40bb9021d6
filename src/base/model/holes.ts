// Takes records out of slices: those outside some bounds, and those of aborted transactions, which leave holes. A whole batch
// stays whole unless it loses a part. Invalid bytes never become a hole: the functions throw `DamagedRecords`.

import { opened } from "./batches/open.ts";
import { isBatch } from "./batches/whole.ts";
import { holeSize, putHole, RECORD_HOLE, RecordCursor, type RecordSlice } from "./record.ts";

/** Offsets of one partition that no reader may get. */
export interface AbortedOffsets {
  /** Those from `from` up to `to`, as pairs of a first offset and the one after the last, in order. */
  aborted(from: number, to: number): Iterable<readonly [first: number, next: number]>;
}

/** Aborted offsets that cannot change, in memory that a disk job shares. */
export class AbortedRuns implements AbortedOffsets {
  readonly #bounds: Float64Array;

  /** @param bounds The result of `boundsOf`. */
  constructor(bounds: Float64Array) {
    this.#bounds = bounds;
  }

  /** Joins pairs that are in order and do not overlap. */
  static boundsOf(runs: Iterable<readonly [first: number, next: number]>): Float64Array {
    const all = [...runs].flat();
    const bounds = new Float64Array(new SharedArrayBuffer(8 * all.length));
    bounds.set(all);
    return bounds;
  }

  has(offset: number): boolean {
    return this.#passed(offset) % 2 === 1;
  }

  *aborted(from: number, to: number): Generator<readonly [first: number, next: number]> {
    const bounds = this.#bounds;
    for (let at = this.#passed(from) & ~1; (bounds[at] ?? to) < to; at += 2)
      yield [Math.max(from, bounds[at] ?? 0), Math.min(to, bounds[at + 1] ?? 0)];
  }

  /** The number of bounds at or below an offset. */
  #passed(offset: number): number {
    let low = 0;
    for (let high = this.#bounds.length; low < high; ) {
      const middle = (low + high) >>> 1;
      if ((this.#bounds[middle] ?? 0) <= offset) low = middle + 1;
      else high = middle;
    }
    return low;
  }
}

/** A slice that is one hole. */
export function holeSlice(baseOffset: number, count: number, timestampMs: number): RecordSlice {
  const bytes = new Uint8Array(holeSize(count));
  return { bytes, start: 0, end: putHole(bytes, 0, count), baseOffset, count, timestampMs };
}

/** How many records a slice has from an offset on. Unlike its `count`, this leaves out the holes. */
export function recordsIn(slice: RecordSlice, from = 0): number {
  if (isBatch(slice)) return Math.max(0, slice.count - Math.max(0, from - slice.baseOffset));
  const cursor = new RecordCursor().open(slice).skipTo(from);
  let records = 0;
  while (cursor.next()) records += 1;
  return records;
}

/**
 * The part of a slice that spans exactly its offsets from `from` up to, not including, `to`. A hole that crosses a bound
 * is shortened. A slice that lies within the bounds is returned as it is, any other is copied.
 */
export function clipSlice(slice: RecordSlice, from: number, to: number): RecordSlice {
  const sliceEnd = slice.baseOffset + slice.count;
  const baseOffset = Math.max(from, slice.baseOffset);
  const end = Math.max(baseOffset, Math.min(to, sliceEnd));
  if (baseOffset === slice.baseOffset && end === sliceEnd) return slice;
  if (isBatch(slice)) return clipSlice(opened(slice), from, to);
  const cursor = new RecordCursor().open(slice).skipTo(baseOffset);
  const leading = Math.max(0, Math.min(cursor.offset + 1, end) - baseOffset);
  const keptStart = cursor.position;
  let keptEnd = keptStart;
  let behind = baseOffset + leading;
  while (cursor.next() && cursor.offset < end) {
    keptEnd = cursor.position;
    behind = cursor.offset + 1;
  }
  const bytes = new Uint8Array(keptEnd - keptStart + 2 * holeSize(slice.count));
  let at = leading > 0 ? putHole(bytes, 0, leading) : 0;
  bytes.set(slice.bytes.subarray(keptStart, keptEnd), at);
  at += keptEnd - keptStart;
  if (behind < end) at = putHole(bytes, at, end - behind);
  const { timestampMs } = slice;
  return { bytes, start: 0, end: at, baseOffset, count: end - baseOffset, timestampMs };
}

/** A slice without its aborted records, and without those from the stable end on. It is a copy if that changes anything. */
export function hideAborted(
  slice: RecordSlice,
  ranges: AbortedOffsets,
  stableEnd = Infinity,
): RecordSlice {
  const { baseOffset, timestampMs } = slice;
  const end = Math.min(stableEnd, baseOffset + slice.count);
  const hidden = [...ranges.aborted(baseOffset, end)];
  if (hidden.length === 0 && end === baseOffset + slice.count) return slice;
  if (isBatch(slice)) {
    const [first, next] = hidden[0] ?? [end, end];
    return first <= baseOffset && next >= end && end > baseOffset
      ? holeSlice(baseOffset, end - baseOffset, timestampMs)
      : hideAborted(opened(slice), ranges, stableEnd);
  }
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
  if (next < end) at = putHole(bytes, at, end - next);
  return { bytes, start: 0, end: at, baseOffset, count: end - baseOffset, timestampMs };
}
