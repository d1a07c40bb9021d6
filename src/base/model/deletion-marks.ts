// The keyed value that tells what the deletions in one partition mean for a reader below its start offset. It needs
// `FEATURE.deletionMarks`, and shares an entry with each `floorRaised` that changes it.
//
//   deletionMarks   no key   value: known from u64 | expired to u64

import { ByteWriter, getU64, viewOf } from "../lib/codecs/bytes.ts";
import { KEYED_TABLE, type KeyedAddress, type KeyedCommand, NO_KEY } from "./keyed-commands.ts";

/** The marks of one partition. */
export interface DeletionMarks {
  /** The start offset before the first deletion with marks. Nobody knows why the offsets below it are gone. */
  readonly knownFrom: number;
  /** The offset after the last record that retention has deleted, or 0. A reader below it has lost that record. */
  readonly expiredTo: number;
}

/** Where the marks of a partition are stored. */
export const deletionMarksAddress = (topicId: number, partition: number): KeyedAddress => ({
  table: KEYED_TABLE.deletionMarks,
  topicId,
  partition,
  key: NO_KEY,
});

/** The command that replaces the marks of a partition. */
export const deletionMarksSet = (
  topicId: number,
  partition: number,
  { knownFrom, expiredTo }: DeletionMarks,
): KeyedCommand => ({
  kind: "keyedSet",
  ...deletionMarksAddress(topicId, partition),
  value: new ByteWriter(16).u64(knownFrom).u64(expiredTo).written(),
});

/** Decodes the value of `deletionMarksSet`. */
export function decodeDeletionMarks(value: Uint8Array): DeletionMarks {
  const view = viewOf(value);
  return { knownFrom: getU64(view, 0), expiredTo: getU64(view, 8) };
}
