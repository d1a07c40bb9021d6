// Slices with holes, as compaction by key leaves them.

import fc from "fast-check";
import {
  holeSize,
  putHole,
  putRecord,
  RecordCursor,
  type RecordSlice,
} from "../../src/base/model/record.ts";

/** The parts of a slice: 0 is a record, any other number a hole of so many offsets. */
export const holeyParts = fc.array(fc.constantFrom(0, 0, 0, 1, 2, 200, 3_000_000), {
  minLength: 1,
  maxLength: 60,
  size: "max",
});

/** Encodes parts, and tells the offsets of the records. Each value is the record's offset as text. */
export function holeySlice(
  parts: readonly number[],
  baseOffset = 0,
): RecordSlice & { readonly offsets: readonly number[] } {
  const bytes = new Uint8Array(parts.reduce((sum, hole) => sum + (hole ? holeSize(hole) : 20), 3));
  const offsets: number[] = [];
  let [end, count] = [3, 0];
  for (const hole of parts) {
    const value = Buffer.from(`${baseOffset + count}`);
    if (hole === 0) offsets.push(baseOffset + count);
    end = hole
      ? putHole(bytes, end, hole)
      : putRecord(bytes, end, undefined, undefined, value, 0, value.length);
    count += hole || 1;
  }
  return { bytes, start: 3, end, baseOffset, count, timestampMs: 1, offsets };
}

/** The offsets of a slice's records. Throws unless each has its own value, and the bytes span exactly the slice's count. */
export function offsetsIn(slice: RecordSlice, from = 0): number[] {
  const cursor = new RecordCursor().open(slice).skipTo(from);
  const offsets: number[] = [];
  while (cursor.next()) {
    const value = Buffer.from(slice.bytes.subarray(cursor.valueStart, cursor.valueEnd));
    if (`${value}` !== `${cursor.offset}`) throw new Error(`Record ${value} at ${cursor.offset}`);
    offsets.push(cursor.offset);
  }
  if (cursor.offset + 1 !== slice.baseOffset + slice.count)
    throw new Error(`The slice ends at ${cursor.offset}`);
  return offsets;
}
