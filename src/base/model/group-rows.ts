// The keyed values in which the log keeps the members of groups: a head for each group, and rows for each member. A group of Kafka belongs to the cluster, and a group of HTTP members to its topic.
//
//   key    name length u16 | group name | part u8 | member id
//   head   kind u8 | log id 8 | sum of the checksums of the other rows u32 | state of the group

import { ByteWriter, decodeText, encodeText, viewOf } from "../lib/codecs/bytes.ts";
import { KEYED_TABLE, type KeyedAddress } from "./keyed-commands.ts";

/** The protocols of groups. Each has its own encoding of states. The numbers are part of the file format. */
export const GROUP_KIND = { classic: 1, http: 2, consumer: 3 } as const;

/** The rows of a group. An assignment has its own, because it changes at other times than its member. */
export const GROUP_PART = { head: 0, member: 1, assignment: 2 } as const;

/** Names a group. `KEYED_NO_TOPIC` stands for a group of Kafka. */
export interface GroupAddress {
  readonly topicId: number;
  readonly group: string;
}

/** Names a row within its group. The head has an empty member id. */
export interface RowName {
  readonly part: number;
  readonly member: string;
}

/** The head of a group. */
export interface GroupHead {
  readonly kind: number;
  /** `logTagOf` the log in which it was written. */
  readonly logTag: string;
  /** A large change takes several entries. If only the first ones are committed, the rows have another sum. */
  readonly rowsSum: number;
  readonly state: Uint8Array;
}

const STATE_AT = 13;

/** Where a row is stored. */
export function placeOfRow(
  { topicId, group }: GroupAddress,
  { part, member }: RowName,
): KeyedAddress {
  const name = encodeText(group);
  const key = new ByteWriter().u16(name.length).raw(name).u8(part).raw(encodeText(member));
  return { table: KEYED_TABLE.groupRow, topicId, partition: 0, key: key.written() };
}

/** The reverse of `placeOfRow`. */
export function rowAt({ topicId, key }: KeyedAddress): GroupAddress & RowName {
  const partAt = 2 + viewOf(key).getUint16(0, true);
  return {
    topicId,
    group: decodeText(key.subarray(2, partAt)),
    part: key[partAt] ?? 0,
    member: decodeText(key.subarray(partAt + 1)),
  };
}

/** The value of a group's head. */
export const encodeHead = ({ kind, logTag, rowsSum, state }: GroupHead): Uint8Array =>
  new ByteWriter(STATE_AT + state.length)
    .u8(kind)
    .raw(Uint8Array.fromHex(logTag))
    .u32(rowsSum)
    .raw(state)
    .written();

/** The reverse of `encodeHead`. The state is not a copy. */
export const decodeHead = (value: Uint8Array): GroupHead => ({
  kind: value[0] ?? 0,
  logTag: value.subarray(1, 9).toHex(),
  rowsSum: viewOf(value).getUint32(9, true),
  state: value.subarray(STATE_AT),
});
