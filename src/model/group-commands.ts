// Encodes the log commands that set a consumer group's committed offset, and the hour of the group's last commit.

import type { ByteWriter } from "../lib/bytes.ts";
import { COMMAND, COMMAND_HEADER_BYTES, finishCommand } from "./command-codec.ts";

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
  writer.u32(topicId).u16(partition).u16(hour);
  if (committedOffset < 0) writer.u32(NO_OFFSET_HALF).u32(NO_OFFSET_HALF);
  else writer.u64(committedOffset);
  writer.raw(group);
  finishCommand(writer, at, COMMAND.groupReset);
}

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

/** Whether a kind of log command concerns a consumer group's offset in a partition. These kinds share one body format. */
export const isOfGroup = (kind: number): boolean =>
  kind === COMMAND.groupCommitted || kind === COMMAND.groupDeleted || kind === COMMAND.groupReset;

/** The time of a consumer group's last commit is stored with this precision: one hour. */
export const GROUP_HOUR_MS = 3_600_000;
/** The hour counter of a consumer group's last commit wraps around after this many hours, about seven years. 0 stands for none. */
const HOURS = 65_535;

/** Converts a timestamp to the hour number that is stored with a consumer group's commit. Hour numbers begin at 1. */
export const hourOf = (timeMs: number): number => 1 + (Math.floor(timeMs / GROUP_HOUR_MS) % HOURS);

/** Hours elapsed between two stored hour numbers (see `hourOf`), allowing for wraparound. */
export const hoursBetween = (earlier: number, later: number): number =>
  (later - earlier + HOURS) % HOURS;
