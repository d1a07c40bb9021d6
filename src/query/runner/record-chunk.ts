// Encodes the records that the node sends to a query process: slices of the log, each of one partition.

import { type ByteWriter, viewOf } from "../../base/lib/codecs/bytes.ts";
import type { RecordSlice } from "../../base/model/record.ts";

/**
 * Header bytes before each run of records sent to a query process: first offset f64, time f64, count u32, length u32,
 * partition u32, and four unused bytes.
 */
const SLICE_HEADER_BYTES = 32;

/** Consecutive encoded records from the log, with their partition number. */
export interface PartitionSlice extends RecordSlice {
  readonly partition: number;
}

/** Appends consecutive records of one partition to the body of a message for a query process. */
export function putSlice(into: ByteWriter, partition: number, slice: RecordSlice): void {
  const { bytes, start, end, baseOffset, count, timestampMs } = slice;
  const at = into.reserve(SLICE_HEADER_BYTES);
  const view = viewOf(into.bytes);
  view.setFloat64(at, baseOffset);
  view.setFloat64(at + 8, timestampMs);
  view.setUint32(at + 16, count);
  view.setUint32(at + 20, end - start);
  view.setUint32(at + 24, partition);
  into.raw(bytes.subarray(start, end));
}

/** Splits the records that a query process has fetched into slices: consecutive records of one partition. Does not copy them. */
export function* slicesOf(chunk: Uint8Array): Iterable<PartitionSlice> {
  const view = viewOf(chunk);
  for (let at = 0; at < chunk.length; ) {
    const start = at + SLICE_HEADER_BYTES;
    const end = start + view.getUint32(at + 20);
    yield {
      bytes: chunk,
      start,
      end,
      baseOffset: view.getFloat64(at),
      timestampMs: view.getFloat64(at + 8),
      count: view.getUint32(at + 16),
      partition: view.getUint32(at + 24),
    };
    at = end;
  }
}
