// Encodes the log commands that set a consumer group's committed offset, and the hour of the group's last commit.

import type { ByteWriter } from "../lib/codecs/bytes.ts";
import {
  COMMAND,
  COMMAND_HEADER_BYTES,
  type CommandCursor,
  finishCommand,
  POSITIONED_FIXED_BYTES,
} from "./command-codec.ts";

/**
 * Encodes the log command that commits a consumer group's offset. The group's name is UTF-8.
 * @param hour Time of the commit, from `hourOf`. Version 0.1.0 wrote 0.
 */
export function putGroupCommitted(
  writer: ByteWriter,
  topicId: number,
  partition: number,
  committedOffset: number,
  group: Uint8Array,
  hour = 0,
): void {
  const at = writer.reserve(COMMAND_HEADER_BYTES);
  writer.u32(topicId).u16(partition).u16(hour).u64(committedOffset).raw(group);
  finishCommand(writer, at, COMMAND.groupCommitted);
}

/**
 * Encodes the log command that resets a consumer group's offset.
 * @param committedOffset The new committed offset; -1 for none, so that the group reads from the first record.
 * @param hour As for `putGroupCommitted`.
 */
export function putGroupReset(
  writer: ByteWriter,
  topicId: number,
  partition: number,
  committedOffset: number,
  group: Uint8Array,
  hour: number,
): void {
  const at = writer.reserve(COMMAND_HEADER_BYTES);
  putOffset(writer.u32(topicId).u16(partition).u16(hour), committedOffset).raw(group);
  finishCommand(writer, at, COMMAND.groupReset);
}

/** What a Kafka client commits beside an offset. The node only stores it. */
export interface GroupNote {
  readonly leaderEpoch: number;
  readonly metadata: Uint8Array;
}

/** The note of an offset that was committed without one. */
export const NO_NOTE: GroupNote = { leaderEpoch: -1, metadata: new Uint8Array(0) };

/** Maximum size of the metadata of a committed offset: the default of Kafka's `offset.metadata.max.bytes`. */
export const METADATA_BYTES_MAX = 4096;

/**
 * Encodes the log command that stores a position exactly as a Kafka client has committed it.
 * @param committedOffset The offset before the next one to read, so -1 at the first record. May lie past the partition's end.
 */
export function putGroupPositioned(
  writer: ByteWriter,
  topicId: number,
  partition: number,
  committedOffset: number,
  group: Uint8Array,
  hour: number,
  { leaderEpoch, metadata }: GroupNote = NO_NOTE,
): void {
  const at = writer.reserve(COMMAND_HEADER_BYTES);
  putOffset(writer.u32(topicId).u16(partition).u16(hour), committedOffset);
  writer
    .u32(leaderEpoch >>> 0)
    .u16(metadata.length)
    .raw(metadata)
    .raw(group);
  finishCommand(writer, at, COMMAND.groupPositioned);
}

/** The note of a command about a group's offset. It is valid until the cursor's bytes change. */
export function noteOf(command: CommandCursor): GroupNote {
  if (command.kind !== COMMAND.groupPositioned) return NO_NOTE;
  const { bytes, view, bodyStart, groupStart } = command;
  return {
    leaderEpoch: view.getInt32(bodyStart + 16, true),
    metadata: bytes.subarray(bodyStart + POSITIONED_FIXED_BYTES, groupStart),
  };
}

const putOffset = (writer: ByteWriter, offset: number): ByteWriter =>
  offset < 0 ? writer.u32(NO_OFFSET_HALF).u32(NO_OFFSET_HALF) : writer.u64(offset);

/** Written to both 32-bit halves of an offset to mean "no offset". `getU64` reads the result as -1. */
const NO_OFFSET_HALF = 0xff_ff_ff_ff;

/** Encodes the log command that deletes a consumer group's committed offset in one partition. */
export function putGroupDeleted(
  writer: ByteWriter,
  topicId: number,
  partition: number,
  group: Uint8Array,
): void {
  const at = writer.reserve(COMMAND_HEADER_BYTES);
  writer.u32(topicId).u16(partition).u16(0).u64(0).raw(group);
  finishCommand(writer, at, COMMAND.groupDeleted);
}

/** Whether a kind of log command concerns a consumer group's offset in a partition. Their bodies begin alike and end with the group. */
export const isOfGroup = (kind: number): boolean =>
  kind === COMMAND.groupCommitted ||
  kind === COMMAND.groupDeleted ||
  kind === COMMAND.groupReset ||
  kind === COMMAND.groupPositioned;

/** The time of a consumer group's last commit is stored with this precision: one hour. */
export const GROUP_HOUR_MS = 3_600_000;
/** The hour counter of a consumer group's last commit wraps around after this many hours, about seven years. 0 stands for none. */
const HOURS = 65_535;

/** Converts a timestamp to the hour number that is stored with a consumer group's commit. Hour numbers begin at 1. */
export const hourOf = (timeMs: number): number => 1 + (Math.floor(timeMs / GROUP_HOUR_MS) % HOURS);

/** Hours elapsed between two stored hour numbers (see `hourOf`), allowing for wraparound. */
export const hoursBetween = (earlier: number, later: number): number =>
  (later - earlier + HOURS) % HOURS;
