// The keyed value that gives a group a position in the partitions of a topic where it has no commit. It needs
// `FEATURE.groupStarts`. It is written once: a later commit that moved it would hide a loss.
//
//   groupStarts   key: group name   value: (partition u16 | start offset u64) for each start offset above 0

import { ByteWriter, getU64, viewOf } from "../lib/codecs/bytes.ts";
import { KEYED_TABLE, type KeyedAddress } from "./keyed-commands.ts";

const PAIR_BYTES = 10;

/** Where the starts of a group are stored. */
export const groupStartsAddress = (topicId: number, group: Uint8Array): KeyedAddress => ({
  table: KEYED_TABLE.groupStarts,
  topicId,
  partition: 0,
  key: group,
});

/** Encodes the start offsets of a topic's partitions. */
export function encodeGroupStarts(startOffsets: Float64Array): Uint8Array {
  const writer = new ByteWriter(PAIR_BYTES);
  for (const [partition, offset] of startOffsets.entries())
    if (offset > 0) writer.u16(partition).u64(offset);
  return writer.written();
}

/** The position in a partition. It is 0 in one that was added later. */
export function groupStartIn(value: Uint8Array, partition: number): number {
  const view = viewOf(value);
  for (let at = 0; at < value.length; at += PAIR_BYTES)
    if (view.getUint16(at, true) === partition) return getU64(view, at + 2);
  return 0;
}
