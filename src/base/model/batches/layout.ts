// The header of a record batch in Kafka's format 2, and what its readers and its writer share.
//
//   base offset i64 | length i32 | leader epoch i32 | magic i8 | CRC-32C of the rest i32 | attributes i16
//   | last offset delta i32 | base time i64 | max time i64 | producer id i64 | epoch i16 | base sequence i32 | count i32
//
// Each record, with zigzag varints and -1 as the length of null:
//
//   length | attributes i8 | time delta | offset delta | key length | key | value length | value
//   | header count | [name length | name | value length | value]…

import { viewOf } from "../../lib/codecs/bytes.ts";

/** Positions of the fields of a batch's header. */
export const AT = {
  baseOffset: 0,
  length: 8,
  leaderEpoch: 12,
  magic: 16,
  checksum: 17,
  attributes: 21,
  lastOffsetDelta: 23,
  baseTime: 27,
  maxTime: 35,
  producerId: 43,
  epoch: 51,
  sequence: 53,
  count: 57,
  records: 61,
} as const;

/** The only format of batches that the node takes. */
export const MAGIC = 2;

/** Bits of a batch's attributes. */
export const ATTRIBUTE = { codec: 7, isAppendTime: 8, isTransactional: 16, isControl: 32 } as const;

/** Bytes, with a view of them. */
export interface Memory {
  readonly bytes: Uint8Array;
  readonly view: DataView;
}

/** Returns bytes with a view of them. */
export const memoryOf = (bytes: Uint8Array): Memory => ({ bytes, view: viewOf(bytes) });

/** Up to this many bytes, a loop is faster than a native call. */
const LOOP_BYTES_MAX = 64;
/** Unlike `set`, it needs no view of the source, which would cost more than copying a kilobyte. */
const copyNative = Buffer.prototype.copy;

/** Copies `from[start, end)` to `at`, and returns the position after it. */
export function copy(from: Memory, start: number, end: number, to: Memory, at: number): number {
  if (end - start > LOOP_BYTES_MAX) {
    copyNative.call(from.bytes, to.bytes, at, start, end);
    return at + end - start;
  }
  // One position that is held as a double would make the compiler give up its fast access to views.
  const shift = (at - start) | 0;
  const source = from.view;
  const target = to.view;
  let i = start | 0;
  for (; i + 16 <= end; i += 16) {
    target.setInt32(i + shift, source.getInt32(i, true), true);
    target.setInt32(i + shift + 4, source.getInt32(i + 4, true), true);
    target.setInt32(i + shift + 8, source.getInt32(i + 8, true), true);
    target.setInt32(i + shift + 12, source.getInt32(i + 12, true), true);
  }
  for (; i + 4 <= end; i += 4) target.setInt32(i + shift, source.getInt32(i, true), true);
  for (; i < end; i++) target.setUint8(i + shift, source.getUint8(i));
  return (end + shift) | 0;
}
