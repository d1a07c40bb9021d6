// Keyed commands: state that is a value under a key. The latest value of a key wins, a removal drops it, and the keys of a
// topic are deleted with the topic. Deltas, bases, the state hash and repairs treat all tables alike, and never read a value.
//
//   topic id u32 | partition u16 | table u16 | key length u16 | key | value

import { type ByteWriter, encodeText } from "../lib/codecs/bytes.ts";

/** The tables of keyed commands. The numbers are part of the file format. A new table needs a new feature level. */
export const KEYED_TABLE = {
  /** The settings of a topic, as JSON. */
  topicConfigured: 1,
  /** The most by which an event time in a partition exceeds its append time: milliseconds, u32. */
  timeLead: 2,
  /** The last batches of an idempotent producer in a partition (`producer-codec.ts`). */
  producerAdvanced: 3,
  /** The Kafka addresses of a node, as JSON, under its broker number. */
  brokerAdvertised: 4,
  /** A series of a topic's packs, under its first number (`pack-commands.ts`, like the next two). */
  packStored: 5,
  /** Where the packed records of a partition end. */
  packedUpTo: 6,
  /** The first pack of a topic that is still needed. */
  packsDropped: 7,
  /** The marks of a compacted partition (`compaction-marks.ts`). */
  compactionMarks: 8,
  /** The producer and the last transaction of a transactional id of Kafka (`transactional-id.ts`). */
  transactionState: 9,
  /** What remains of the removed namespaces of keys (`removed-namespaces.ts`). */
  namespacesRemoved: 10,
  /** A transaction of Kafka that is open or just committed (`transaction-commands.ts`, like the next two). */
  transaction: 11,
  /** Offsets that a transaction has written, under the first of them. */
  transactionRange: 12,
  /** The position of a group that a transaction will commit. */
  positionPending: 13,
  /** The head of a group that has or had members, or a row of one of them (`group-rows.ts`). */
  groupRow: 14,
  /** The highest times of the records in stretches of a partition (`broker/kafka/time-marks.ts`). */
  timeMarks: 15,
  /** The cluster's claims to its folder in the bucket, as JSON (`bucket/backup/claims.ts`). */
  bucketClaims: 16,
  /** A schedule or a timer with its progress, under its name (`schedule.ts`). */
  schedule: 17,
  /** An event that a webhook has stored in a topic, by which its repeats are known (`topics/hook-events.ts`). */
  hookEvent: 19,
  /** What repairs have left: a mark of the log, and the lost bytes of a partition (`repair-commands.ts`). */
  repaired: 20,
  /** A dead job that its queue keeps (`dead-job.ts`). */
  deadJob: 21,
  /** A cancelled job that its queue does not track (`cancel-mark.ts`). */
  cancelMark: 22,
  /** What the deletions in a partition mean for its readers (`deletion-marks.ts`). */
  deletionMarks: 23,
  /** The positions of a group in the partitions where it has no commit (`group-starts.ts`). */
  groupStarts: 24,
  /** Whether a topic is closed, and since when it is quiet (`topic-end.ts`). */
  topicEnd: 25,
} as const;

/** The time lead of every partition for which the log states none. */
export const LEAD_MS_MIN = 1000;
/** An event time may be this far ahead of the log's clock, unless its topic has another bound. */
export const LEAD_MS_DEFAULT = 3_600_000;

/** The topic id of keys that belong to the cluster, and to no topic. */
export const KEYED_NO_TOPIC = 0;
/** Size of the fields before the key in the body of a keyed command. */
export const KEYED_FIXED_BYTES = 10;
/** The key in a table that has only one value for each topic or partition. */
export const NO_KEY = new Uint8Array(0);

/** All that identifies a value. */
export interface KeyedAddress {
  readonly table: number;
  readonly topicId: number;
  readonly partition: number;
  readonly key: Uint8Array;
}

/** A command that sets or removes the value of a key. */
export type KeyedCommand =
  | ({ readonly kind: "keyedSet"; readonly value: Uint8Array } & KeyedAddress)
  | ({ readonly kind: "keyedRemoved" } & KeyedAddress);

/** An encoded command, as a `CommandCursor` shows it. */
interface EncodedCommand {
  readonly bytes: Uint8Array;
  readonly view: DataView;
  readonly bodyStart: number;
  readonly bodyEnd: number;
  readonly topicId: number;
  readonly partition: number;
}

/** The command that replaces the settings of a topic. */
export const topicConfigured = (topicId: number, settingsText: string): KeyedCommand => ({
  kind: "keyedSet",
  table: KEYED_TABLE.topicConfigured,
  topicId,
  partition: 0,
  key: NO_KEY,
  value: encodeText(settingsText),
});

/** Appends the body of a keyed command to `writer`. */
export function putKeyedBody(writer: ByteWriter, command: KeyedCommand): void {
  const { topicId, partition, table, key } = command;
  writer.u32(topicId).u16(partition).u16(table).u16(key.length).raw(key);
  if (command.kind === "keyedSet") writer.raw(command.value);
}

/** The table of the keyed command at the cursor. */
export const keyedTableOf = ({ view, bodyStart }: EncodedCommand): number =>
  view.getUint16(bodyStart + 6, true);

/** Where the key of the keyed command at the cursor ends, and its value begins. */
export const keyedValueStart = ({ view, bodyStart, bodyEnd }: EncodedCommand): number =>
  Math.min(bodyEnd, bodyStart + KEYED_FIXED_BYTES + view.getUint16(bodyStart + 8, true));

/** The bytes that identify the value of the keyed command at the cursor: its body without the value. Not a copy. */
export const keyedIdentityOf = (command: EncodedCommand): Uint8Array =>
  command.bytes.subarray(command.bodyStart, keyedValueStart(command));

/** Decodes the place of the keyed command at the cursor. The key is not a copy. */
export const keyedAddressOf = (command: EncodedCommand): KeyedAddress => ({
  table: keyedTableOf(command),
  topicId: command.topicId,
  partition: command.partition,
  key: keyedIdentityOf(command).subarray(KEYED_FIXED_BYTES),
});

/** The value of the keyed command at the cursor. Not a copy. */
export const keyedValueOf = (command: EncodedCommand): Uint8Array =>
  command.bytes.subarray(keyedValueStart(command), command.bodyEnd);
