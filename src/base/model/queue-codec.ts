// Encodes and decodes the log commands that lease and settle jobs of work queues. `command-codec.ts` has all other commands.
//
// messageHeld:    queue u32 | partition u16, flags u3, attempts u13 | offset u64 | ready u64 | backoff u32 | tag u32 | key u32 | how u2, span u30
// messageSettled: queue u32 | partition u16, how u16      | offset u64 | tag u32 | 0 u32
//
// The head of a key's backlog has all 16 bits of flags and attempts set, and its number of followers in place of the tag.

import { type ByteWriter, getU64 } from "../lib/codecs/bytes.ts";
import type { Fingerprint } from "../lib/codecs/checksum.ts";
import {
  COMMAND,
  COMMAND_HEADER_BYTES,
  type CommandCursor,
  finishCommand,
} from "./command-codec.ts";
import type { TrackedJob } from "./queue.ts";

/** Value of the `backoff` field (milliseconds from the end of a lease to the next attempt) for a job without a lease. */
const NOT_LEASED = 0xff_ff_ff_ff;
/** The longest backoff between two delivery attempts of a job that the format can express, about 49 days. */
export const BACKOFF_MS_MAX = NOT_LEASED - 1;
/** The field `how` of the `messageHeld` command: what the work queue knew of the job before. */
export const HELD = {
  /** The queue tracks the job already. */
  again: 0,
  /** The queue reads the job for the first time. */
  first: 1,
  /** The queue has passed the job, and does not track it. */
  back: 2,
} as const;

const EXPIRED = 0x20_00;
const REDRIVEN = 0x40_00;
const CANCELLED = 0x80_00;
const BACKLOG_HEAD = 0xff_ff;
const HOW_BITS = 2;
const HELD_BODY_BYTES = 40;
const SETTLED_BODY_BYTES = 24;
/** Sizes of the `messageHeld` and `messageSettled` commands, headers included. */
export const MESSAGE_HELD_BYTES = COMMAND_HEADER_BYTES + HELD_BODY_BYTES;
export const MESSAGE_SETTLED_BYTES = COMMAND_HEADER_BYTES + SETTLED_BODY_BYTES;
export const QUEUE_ADVANCED_BYTES = COMMAND_HEADER_BYTES + 40;

/** The reasons for which a work queue has finished with (settled) a job. */
export const SETTLED = {
  /** A worker acknowledged the job. */
  done: 0,
  /** The job failed for good: it was dead-lettered or dropped. */
  dead: 1,
  /** The job's record was deleted from its topic. */
  lost: 2,
  /** An operator has discarded it. */
  discarded: 3,
  /** A newer job of its key is leased in its place, by the same entry. */
  merged: 4,
} as const;

/** A job as the log and the table in memory store it. Only this file interprets the packed fields. */
type PackedJob = Pick<TrackedJob, "partition" | "offset" | "readyMs" | "spanMs" | "keyHash"> & {
  readonly packedAttempts: number;
  readonly packedBackoff: number;
  readonly packedTag: number;
};

const flagsOf = ({ hasExpired, isRedriven, isCancelled }: TrackedJob): number =>
  (hasExpired ? EXPIRED : 0) | (isRedriven ? REDRIVEN : 0) | (isCancelled ? CANCELLED : 0);

/** The 16 bits that store a job's attempts and flags. */
export const packedAttemptsOf = (job: TrackedJob): number =>
  job.followers === undefined ? job.attempts | flagsOf(job) : BACKLOG_HEAD;

/** The 32 bits that store the end of a job's lease. */
export const packedBackoffOf = ({ readyMs, leasedUntilMs }: TrackedJob): number =>
  leasedUntilMs === 0 ? NOT_LEASED : readyMs - leasedUntilMs;

/** The 32 bits that store a job's tag or followers. */
export const packedTagOf = ({ followers, tag }: TrackedJob): number => followers ?? tag;

/** Decodes the packed fields of a job. */
export function unpackJob(packed: PackedJob): TrackedJob {
  const { readyMs, packedAttempts, packedBackoff, packedTag } = packed;
  const isHead = packedAttempts === BACKLOG_HEAD;
  const bits = isHead ? 0 : packedAttempts;
  return {
    partition: packed.partition,
    offset: packed.offset,
    attempts: bits & (EXPIRED - 1),
    readyMs,
    leasedUntilMs: packedBackoff === NOT_LEASED ? 0 : readyMs - packedBackoff,
    spanMs: packed.spanMs,
    tag: isHead ? 0 : packedTag,
    keyHash: packed.keyHash,
    followers: isHead ? packedTag : undefined,
    hasExpired: (bits & EXPIRED) !== 0,
    isRedriven: (bits & REDRIVEN) !== 0,
    isCancelled: (bits & CANCELLED) !== 0,
  };
}

/** Adds a job to a fingerprint of the state hash, which nodes of different releases compare. */
export function printJob(print: Fingerprint, queueId: number, job: TrackedJob): Fingerprint {
  for (const value of [job.offset, job.readyMs, job.leasedUntilMs])
    print.number(value).number(Math.floor(value / 2 ** 32));
  const flags = flagsOf(job);
  print
    .number(queueId)
    .number(job.partition)
    .number(packedAttemptsOf(job) - flags);
  print.number(packedTagOf(job)).number(job.keyHash);
  if (job.spanMs > 0) print.number(job.spanMs);
  if (flags > 0) print.number(flags);
  return print;
}

/** Encodes the log command with the new state of a job. @param how One of `HELD`. */
export function putMessageHeld(
  writer: ByteWriter,
  queueId: number,
  job: TrackedJob,
  how: number,
): void {
  const at = writer.reserve(COMMAND_HEADER_BYTES);
  writer.u32(queueId).u16(job.partition).u16(packedAttemptsOf(job));
  writer.u64(job.offset).u64(job.readyMs).u32(packedBackoffOf(job));
  writer.u32(packedTagOf(job)).u32(job.keyHash);
  writer.u32(((job.spanMs << HOW_BITS) | how) >>> 0);
  finishCommand(writer, at, COMMAND.messageHeld);
}

/** Encodes the log command that settles a job (`messageSettled`). @param how The reason: one of `SETTLED`. */
export function putMessageSettled(
  writer: ByteWriter,
  queueId: number,
  job: Pick<TrackedJob, "partition" | "offset" | "tag">,
  how: number,
): void {
  const at = writer.reserve(COMMAND_HEADER_BYTES);
  const { partition, offset, tag } = job;
  writer.u32(queueId).u16(partition).u16(how).u64(offset).u32(tag).u32(0);
  finishCommand(writer, at, COMMAND.messageSettled);
}

/** Decodes the state of a tracked job from a `messageHeld` command. */
export function trackedJobOf(command: CommandCursor): TrackedJob {
  const { view, bodyStart: at } = command;
  return unpackJob({
    partition: command.partition,
    packedAttempts: view.getUint16(at + 6, true),
    offset: messageOffsetOf(command),
    readyMs: getU64(view, at + 16),
    packedBackoff: view.getUint32(at + 24, true),
    packedTag: view.getUint32(at + 28, true),
    keyHash: view.getUint32(at + 32, true),
    spanMs: view.getUint32(at + 36, true) >>> HOW_BITS,
  });
}

/** One of `HELD`, of a `messageHeld` command. */
export const heldHowOf = ({ view, bodyStart }: CommandCursor): number =>
  view.getUint32(bodyStart + 36, true) & ((1 << HOW_BITS) - 1);

/** The offset of the job in a `messageHeld` or `messageSettled` command. */
export const messageOffsetOf = ({ view, bodyStart }: CommandCursor): number =>
  getU64(view, bodyStart + 8);

/** The tag (id) of the lease in a `messageSettled` command. */
export const settledTagOf = ({ view, bodyStart }: CommandCursor): number =>
  view.getUint32(bodyStart + 16, true);

/** One of `SETTLED`, of a `messageSettled` command. */
export const settledHowOf = ({ view, bodyStart }: CommandCursor): number =>
  view.getUint16(bodyStart + 6, true);
