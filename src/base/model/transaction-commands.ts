// The keyed values of Kafka's transactions in the log. Keys are big-endian, so that
// state files have them in order. A range whose transaction has no value is aborted: lost state hides records.
//
//   transaction        key: number u64            value: start ms u64 | log id 8 | is committed u16 | id as UTF-8
//                      key: number u64 | 1 u8     only removed, together with a committed transaction
//                      no key                     value: the highest number so far, u64
//   transactionRange   key: first offset u64      value: next offset u64 | number u64
//   positionPending    key: number u64 | group    value: next offset + 1 u64 | order u64 | leader epoch i32 | metadata

import { ByteWriter, decodeText, encodeText, getU64, viewOf } from "../lib/codecs/bytes.ts";
import type { GroupNote } from "./group-commands.ts";
import {
  KEYED_NO_TOPIC,
  KEYED_TABLE,
  type KeyedAddress,
  type KeyedCommand,
  NO_KEY,
} from "./keyed-commands.ts";

/** A partition by the id of its topic. */
export type PartitionAddress = Pick<KeyedAddress, "topicId" | "partition">;

/** A transaction that is open, or committed and still has ranges. */
export interface TransactionHead {
  /** Never used again, because that would bring aborted records back. */
  readonly number: number;
  readonly id: string;
  readonly startMs: number;
  /** `logTagOf` the log in which it began. A restored log may lack its later batches. */
  readonly logTag: string;
  readonly isCommitted: boolean;
}

/** Offsets that one transaction has written. */
export interface TransactionRange {
  readonly first: number;
  readonly next: number;
  readonly number: number;
}

/** The number of a range that a repair may have aborted after it was packed, so that the pack has no hole. No transaction has it. */
export const ABORTED_LATE = 0;

/** Where a group continues if a transaction commits. */
export interface PendingPosition extends PartitionAddress, GroupNote {
  readonly group: string;
  /** Negative: the group has no position then. */
  readonly nextOffset: number;
  /** Of two pending positions, the one that was added later has the higher order. */
  readonly order: number;
}

const TWO_32 = 2 ** 32;
const NUMBER_BYTES = 8;
const ID_AT = 18;

function keyOf(number: number, rest: Uint8Array = NO_KEY): Uint8Array {
  const key = new Uint8Array(NUMBER_BYTES + rest.length);
  const view = viewOf(key);
  view.setUint32(0, Math.floor(number / TWO_32));
  view.setUint32(4, number % TWO_32);
  key.set(rest, NUMBER_BYTES);
  return key;
}

/** The number or offset at the start of a key. */
export function numberIn(key: Uint8Array): number {
  const view = viewOf(key);
  return view.getUint32(0) * TWO_32 + view.getUint32(4);
}

const commandOf = (place: KeyedAddress, value: Uint8Array | undefined): KeyedCommand =>
  value === undefined ? { kind: "keyedRemoved", ...place } : { kind: "keyedSet", ...place, value };

const transactionAddress = (key: Uint8Array): KeyedAddress => ({
  table: KEYED_TABLE.transaction,
  topicId: KEYED_NO_TOPIC,
  partition: 0,
  key,
});

/** The part of a cluster id that a transaction stores. */
export const logTagOf = (clusterId: string): string => clusterId.slice(0, 16);

/** A tag that no log has. */
export const NO_LOG_TAG = logTagOf("0".repeat(32));

/** The command that states the highest number of a transaction. */
export const numberTaken = (number: number): KeyedCommand =>
  commandOf(transactionAddress(NO_KEY), new ByteWriter(8).u64(number).written());

/** The command that opens or commits a transaction. */
export const transactionSet = (head: TransactionHead): KeyedCommand =>
  commandOf(
    transactionAddress(keyOf(head.number)),
    new ByteWriter(ID_AT)
      .u64(head.startMs)
      .raw(Uint8Array.fromHex(head.logTag))
      .u16(Number(head.isCommitted))
      .raw(encodeText(head.id))
      .written(),
  );

/** The command that aborts an open transaction, or forgets a committed one that has no ranges left. */
export const transactionRemoved = (number: number): KeyedCommand =>
  commandOf(transactionAddress(keyOf(number)), undefined);

/**
 * The command that goes with the removal of a committed transaction, and changes no state. A delta keeps only the last command of
 * a key, and so could not tell that removal from an abort.
 */
export const commitNoted = (number: number): KeyedCommand =>
  commandOf(transactionAddress(keyOf(number, Uint8Array.of(1))), undefined);

/** Whether a key of the table `transaction` is that of `commitNoted`. */
export const isCommitNote = (key: Uint8Array): boolean => key.length > NUMBER_BYTES;

/** Decodes the command of `transactionSet`. */
export const decodeTransaction = (key: Uint8Array, value: Uint8Array): TransactionHead => ({
  number: numberIn(key),
  id: decodeText(value.subarray(ID_AT)),
  startMs: getU64(viewOf(value), 0),
  logTag: value.subarray(8, 16).toHex(),
  isCommitted: value[16] === 1,
});

const rangeAddress = ({ topicId, partition }: PartitionAddress, first: number): KeyedAddress => ({
  table: KEYED_TABLE.transactionRange,
  topicId,
  partition,
  key: keyOf(first),
});

/** The command that adds a range, or makes one longer. */
export const rangeSet = (place: PartitionAddress, range: TransactionRange): KeyedCommand =>
  commandOf(
    rangeAddress(place, range.first),
    new ByteWriter(16).u64(range.next).u64(range.number).written(),
  );

/** The command that removes a range. Its records are ordinary ones from then on. */
export const rangeRemoved = (place: PartitionAddress, first: number): KeyedCommand =>
  commandOf(rangeAddress(place, first), undefined);

/** Decodes the command of `rangeSet`. */
export function decodeRange(key: Uint8Array, value: Uint8Array): TransactionRange {
  const view = viewOf(value);
  return { first: numberIn(key), next: getU64(view, 0), number: getU64(view, 8) };
}

const positionAddress = (number: number, position: PendingPosition): KeyedAddress => ({
  table: KEYED_TABLE.positionPending,
  topicId: position.topicId,
  partition: position.partition,
  key: keyOf(number, encodeText(position.group)),
});

/** The command that adds a position to a transaction. */
export const positionSet = (number: number, position: PendingPosition): KeyedCommand =>
  commandOf(
    positionAddress(number, position),
    new ByteWriter(20)
      .u64(Math.min(Math.max(-1, position.nextOffset) + 1, Number.MAX_SAFE_INTEGER))
      .u64(position.order)
      .u32(position.leaderEpoch >>> 0)
      .raw(position.metadata)
      .written(),
  );

/** The command that takes a position from its transaction. */
export const positionRemoved = (number: number, position: PendingPosition): KeyedCommand =>
  commandOf(positionAddress(number, position), undefined);

/** The group in the key of a pending position. */
export const groupIn = (key: Uint8Array): string => decodeText(key.subarray(NUMBER_BYTES));

/** Decodes the command of `positionSet`. */
export function decodePosition(place: KeyedAddress, value: Uint8Array): PendingPosition {
  const view = viewOf(value);
  return {
    topicId: place.topicId,
    partition: place.partition,
    group: groupIn(place.key),
    nextOffset: getU64(view, 0) - 1,
    order: getU64(view, 8),
    leaderEpoch: view.getInt32(16, true),
    metadata: new Uint8Array(value.subarray(20)),
  };
}
