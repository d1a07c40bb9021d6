// A topic and its partitions, as the log defines them.

import type { ControlCommand } from "../../base/model/command-codec.ts";
import type { CompactionMarks } from "../../base/model/compaction-marks.ts";
import type { TopicEnd } from "../../base/model/topic-end.ts";
import type { Ranges } from "./ranges.ts";
import { NO_RULE, type RetentionRule } from "./retention.ts";
import { NO_SETTINGS, type TopicSettings } from "./settings.ts";

/** The write modes, which define how a topic's records are stored. A mode's position in this list is its number in the log. */
const WRITE_MODES = ["sealed", "rocket"] as const;

/** A topic's write mode. `sealed`: records are written to the log. `rocket`: the leader keeps them in memory only. */
export type WriteMode = (typeof WRITE_MODES)[number];

/** The stored size of a partition's live records. With compaction by key, that is their size on the leader. */
export const storedBytesOf = (topic: Topic, partition: number): number =>
  Math.max(
    0,
    (topic.bytesTotal[partition] ?? 0) -
      (topic.bytesBelow[partition] ?? 0) -
      removedBytesOf(topic, partition),
  );

/** By how much a partition's files have less than was written. The figure of a compaction includes what a repair has lost. */
export const removedBytesOf = (topic: Topic, partition: number): number =>
  topic.marks.get(partition)?.removedBytes ?? topic.lostBytes.get(partition) ?? 0;

/** The number that encodes a topic's write mode in the log. */
export const modeNumber = (mode: WriteMode): number => WRITE_MODES.indexOf(mode);

/**
 * A topic and its partitions; the arrays have one element per partition. In an in-memory ("rocket") topic both `startOffset` and
 * `nextOffset` are the end of the reserved offsets, because its records are only in the leader's memory and not in the log.
 *
 * The read-only arrays and maps stay empty in most topics, which therefore share them. `withNumber` and `withEntry` replace
 * them at the first change, so do not keep one across a wait.
 */
export interface Topic {
  readonly id: number;
  readonly name: string;
  readonly mode: WriteMode;
  readonly createdMs: number;
  /** The topic's number of partitions, which never decreases. When it grows, the per-partition arrays are replaced by longer ones. */
  partitions: number;
  startOffset: Readonly<Float64Array>;
  /** Per partition: the stable end. Readers get the records below it; an open transaction begins there, or nothing does. */
  nextOffset: Float64Array;
  /** Per partition: the offset after the last applied record, also of an open transaction. Not for readers. */
  writtenOffset: Float64Array;
  /** The offsets that belong to transactions, for the partitions that have some. Readers get holes for the aborted ones. */
  ranges: ReadonlyMap<number, Ranges>;
  /** Per partition: stored bytes of all records ever written, and of the deleted ones below the start offset. */
  bytesTotal: Float64Array;
  bytesBelow: Readonly<Float64Array>;
  /** The part of `bytesTotal` that repairs have lost, by partition. */
  lostBytes: ReadonlyMap<number, number>;
  /** Per partition: the records below this offset are in packs or deleted, and no disk keeps them. 0 without packs. */
  packedEnd: Readonly<Float64Array>;
  /** Per partition: stored bytes of all records ever written below `packedEnd`, and the append time of the last of them. */
  packedBytes: Readonly<Float64Array>;
  packedMs: Readonly<Float64Array>;
  /** Per partition, on the leader: the next offset after all records in its log, committed or not. On other nodes equal to `writtenOffset`. */
  reservedOffset: Float64Array;
  /** The marks of the partitions that are compacted by key, or once were. */
  marks: ReadonlyMap<number, CompactionMarks>;
  rule: RetentionRule;
  partitionRules: ReadonlyMap<number, RetentionRule>;
  /** The JSON text of the topic's last `topicConfigured` command; empty if there was none. */
  settingsText: string;
  settings: TopicSettings;
  /** The leader's position in its round-robin assignment of records to the topic's partitions. */
  rotation: number;
  /** Whether the leader has written a deletion of this topic to its log, and has not applied it yet. */
  isBeingDeleted: boolean;
  /** Undefined until the topic is closed, or marked as quiet. */
  end: TopicEnd | undefined;
  /** Whether the topic is closed. On the leader, a closing counts before it is applied. */
  refusesRecords: boolean;
  /** The time of the last record that this process has applied; 0 if all are from saved state. */
  writtenMs: number;
  /** On the leader: the last entry that gives the topic something which its end would strand. */
  claimedIndex: number;
}

/** The sum of an offset over all partitions. */
export function sumOf(offsets: Float64Array): number {
  let sum = 0;
  for (let partition = 0; partition < offsets.length; partition++) sum += offsets[partition] ?? 0;
  return sum;
}

/** The log time from which a topic's expiry counts; undefined if this node does not know when its last record came. */
export function quietSinceOf(topic: Topic): number | undefined {
  const { createdMs, end, writtenMs } = topic;
  const isKnown = writtenMs > 0 || sumOf(topic.writtenOffset) === (end?.offsetSum ?? 0);
  return isKnown ? Math.max(createdMs, writtenMs, end?.quietMs ?? 0) : undefined;
}

const NO_ENTRIES: ReadonlyMap<number, never> = new Map<number, never>();
const ZEROS: Readonly<Float64Array>[] = [];

function zerosOf(partitions: number): Readonly<Float64Array> {
  ZEROS[partitions] ??= new Float64Array(partitions);
  return ZEROS[partitions];
}

/** Sets a partition's number in an array of a topic. Returns the array that the topic has from now on. */
export function withNumber(
  numbers: Readonly<Float64Array>,
  partition: number,
  value: number,
): Readonly<Float64Array> {
  const own: Float64Array = numbers === ZEROS[numbers.length] ? numbers.slice() : numbers;
  own[partition] = value;
  return own;
}

/** The same for a map. Undefined removes the partition's entry. */
export function withEntry<T>(
  entries: ReadonlyMap<number, T>,
  partition: number,
  value: T | undefined,
): ReadonlyMap<number, T> {
  const own = entries === NO_ENTRIES ? new Map<number, T>() : (entries as Map<number, T>);
  if (value === undefined) own.delete(partition);
  else own.set(partition, value);
  return own.size === 0 ? NO_ENTRIES : own;
}

/** The topic that a command creates, without records. */
export const newTopic = (command: Extract<ControlCommand, { kind: "topicCreated" }>): Topic => ({
  id: command.topicId,
  name: command.name,
  partitions: command.partitions,
  mode: WRITE_MODES[command.mode] ?? "sealed",
  createdMs: command.createdMs,
  startOffset: zerosOf(command.partitions),
  nextOffset: new Float64Array(command.partitions),
  writtenOffset: new Float64Array(command.partitions),
  ranges: NO_ENTRIES,
  marks: NO_ENTRIES,
  bytesTotal: new Float64Array(command.partitions),
  bytesBelow: zerosOf(command.partitions),
  lostBytes: NO_ENTRIES,
  packedEnd: zerosOf(command.partitions),
  packedBytes: zerosOf(command.partitions),
  packedMs: zerosOf(command.partitions),
  reservedOffset: new Float64Array(command.partitions),
  rule: NO_RULE,
  partitionRules: NO_ENTRIES,
  settingsText: "",
  settings: NO_SETTINGS,
  rotation: 0,
  isBeingDeleted: false,
  end: undefined,
  refusesRecords: false,
  writtenMs: 0,
  claimedIndex: 0,
});

/** Gives a topic more partitions, all of them empty. */
export function addPartitions(topic: Topic, partitions: number): void {
  const longer = (numbers: Float64Array): Float64Array => {
    const copy = new Float64Array(partitions);
    copy.set(numbers);
    return copy;
  };
  topic.partitions = partitions;
  topic.startOffset = longer(topic.startOffset);
  topic.nextOffset = longer(topic.nextOffset);
  topic.writtenOffset = longer(topic.writtenOffset);
  topic.bytesTotal = longer(topic.bytesTotal);
  topic.bytesBelow = longer(topic.bytesBelow);
  topic.packedEnd = longer(topic.packedEnd);
  topic.packedBytes = longer(topic.packedBytes);
  topic.packedMs = longer(topic.packedMs);
  topic.reservedOffset = longer(topic.reservedOffset);
}
