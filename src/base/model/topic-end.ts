// The keyed value that says whether a topic is closed, and since when it is quiet. It needs `FEATURE.topicEnds`.
//
//   topicEnd   value: is closed u8 | sum of the partitions' end offsets u64 | log time u64
//
// Saved state has no time of a topic's last record. This value gives a bound for it, as long as the sum is still right.

import { ByteWriter, getU64, viewOf } from "../lib/codecs/bytes.ts";
import { KEYED_TABLE, type KeyedCommand, NO_KEY } from "./keyed-commands.ts";

/** How far a topic is towards its end. */
export interface TopicEnd {
  readonly isClosed: boolean;
  readonly offsetSum: number;
  /** No record below `offsetSum` is younger. The time until the topic's expiry counts from here at the earliest. */
  readonly quietMs: number;
}

const VALUE_BYTES = 17;
/** Bytes of the command in a log entry. */
export const TOPIC_END_BYTES = 14 + VALUE_BYTES;

/** The command that stores the value. */
export const topicEndSet = (topicId: number, end: TopicEnd): KeyedCommand => ({
  kind: "keyedSet",
  table: KEYED_TABLE.topicEnd,
  topicId,
  partition: 0,
  key: NO_KEY,
  value: new ByteWriter(VALUE_BYTES)
    .u8(Number(end.isClosed))
    .u64(end.offsetSum)
    .u64(end.quietMs)
    .written(),
});

/** Decodes the value. */
export function decodeTopicEnd(value: Uint8Array): TopicEnd {
  const view = viewOf(value);
  return { isClosed: value[0] === 1, offsetSum: getU64(view, 1), quietMs: getU64(view, 9) };
}
