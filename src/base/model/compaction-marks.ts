// The keyed value with which the leader controls compaction by key in one partition. A node
// removes records of a partition only once this value exists, so a partition without it has no holes.
//
//   compactionMarks   no key   value: clean to u64 | clean at ms u64 | purge to u64 | removed bytes u64
//                              and, unless both are 0: thorough from u64 | released to u64

import { ByteWriter, getU64, viewOf } from "../lib/codecs/bytes.ts";
import { KEYED_TABLE, type KeyedAddress, type KeyedCommand, NO_KEY } from "./keyed-commands.ts";

/** The marks of one partition. */
export interface CompactionMarks {
  /** Every node must remove the records that a tombstone below this offset has deleted, and the aborted ones below it. */
  readonly cleanTo: number;
  /** When the leader knew that every member had done so; 0 until then. */
  readonly cleanAtMs: number;
  /** Tombstones below this offset may be removed. At most `cleanTo`. */
  readonly purgeTo: number;
  /** By how much the partition in the leader's files is smaller than the bytes written minus the bytes below its start offset. */
  readonly removedBytes: number;
  /** The first `cleanTo` whose cycle frees aborted ranges, or 0. Files that are less clean may come from a version that left aborted records. */
  readonly thoroughFrom: number;
  /** The ranges that end at or below this offset are aborted, and every member has removed their records. */
  readonly releasedTo: number;
}

/** The first marks of a partition. */
export const NO_MARKS: CompactionMarks = {
  cleanTo: 0,
  cleanAtMs: 0,
  purgeTo: 0,
  removedBytes: 0,
  thoroughFrom: 0,
  releasedTo: 0,
};
/** Size of the encoded marks without the last two. */
const MARKS_BYTES = 32;

/** The offset up to which every member was found clean. */
export const agreedEndOf = ({ cleanAtMs, cleanTo, purgeTo }: CompactionMarks): number =>
  cleanAtMs > 0 ? cleanTo : purgeTo;

/** The offset up to which files that are clean up to `cleanTo` need no ranges. Restored files can be older than the marks. */
export const forgettableEndOf = (marks: CompactionMarks, cleanTo: number): number =>
  cleanTo < marks.thoroughFrom ? 0 : Math.min(cleanTo, marks.releasedTo);

/** Where the marks of a partition are stored. */
export const marksAddress = (topicId: number, partition: number): KeyedAddress => ({
  table: KEYED_TABLE.compactionMarks,
  topicId,
  partition,
  key: NO_KEY,
});

/** The command that replaces the marks of a partition. */
export function marksSet(topicId: number, partition: number, marks: CompactionMarks): KeyedCommand {
  const writer = new ByteWriter(MARKS_BYTES);
  writer.u64(marks.cleanTo).u64(marks.cleanAtMs).u64(marks.purgeTo).u64(marks.removedBytes);
  if (marks.thoroughFrom > 0) writer.u64(marks.thoroughFrom).u64(marks.releasedTo);
  return { kind: "keyedSet", ...marksAddress(topicId, partition), value: writer.written() };
}

/** Decodes the value of `marksSet`. */
export function decodeMarks(value: Uint8Array): CompactionMarks {
  const view = viewOf(value);
  return {
    cleanTo: getU64(view, 0),
    cleanAtMs: getU64(view, 8),
    purgeTo: getU64(view, 16),
    removedBytes: getU64(view, 24),
    thoroughFrom: value.length > MARKS_BYTES ? getU64(view, 32) : 0,
    releasedTo: value.length > MARKS_BYTES ? getU64(view, 40) : 0,
  };
}
