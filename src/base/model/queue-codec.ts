// Encodes and decodes the log commands that lease and settle messages of work queues. `command-codec.ts` has all other commands.
//
// messageHeld:    queue u32 | partition u16, marks u3, attempts u13 | offset u64 | ready u64 | pause u32 | tag u32 | key u32 | flags u2, span u30
// messageSettled: queue u32 | partition u16, how u16      | offset u64 | tag u32 | 0 u32

import { type ByteWriter, getU64 } from "../lib/bytes.ts";
import {
  COMMAND,
  COMMAND_HEADER_BYTES,
  type CommandCursor,
  finishCommand,
} from "./command-codec.ts";
import { type HeldMessage, marksIn } from "./queue.ts";

/** Value of the `pause` field (milliseconds from the end of a lease to the next attempt) for a message without a lease. */
export const NOT_LEASED = 0xff_ff_ff_ff;
/** The longest backoff between two delivery attempts of a queue message that the format can express, about 49 days. */
export const PAUSE_MS_MAX = NOT_LEASED - 1;
/** The flags of the `messageHeld` command: what the work queue knew of the message before. */
export const HELD = {
  /** The queue holds the message already. */
  again: 0,
  /** The queue sees the message for the first time. */
  first: 1,
  /** The queue has passed the message, and does not hold it. Needs feature level 3. */
  back: 2,
} as const;

const FLAG_BITS = 2;
const HELD_BODY_BYTES = 40;
const SETTLED_BODY_BYTES = 24;
/** Sizes of the `messageHeld` and `messageSettled` commands, headers included. */
export const MESSAGE_HELD_BYTES = COMMAND_HEADER_BYTES + HELD_BODY_BYTES;
export const MESSAGE_SETTLED_BYTES = COMMAND_HEADER_BYTES + SETTLED_BODY_BYTES;
export const QUEUE_ADVANCED_BYTES = COMMAND_HEADER_BYTES + 40;

/** The reasons for which a work queue has finished with (settled) a message. */
export const SETTLED = {
  /** A worker acknowledged the queue message. */
  done: 0,
  /** The queue message failed for good: it was dead-lettered or dropped. */
  dead: 1,
  /** The queue message's record was deleted from its topic. */
  lost: 2,
  /** An operator has discarded it. Needs `FEATURE.queueSteering`. */
  discarded: 3,
  /** A newer message of its key is leased in its place, by the same entry. Needs `FEATURE.queueVerbs`. */
  merged: 4,
} as const;

/** Encodes the log command with the new state of a queue message. @param how One of `HELD`. */
export function putMessageHeld(
  writer: ByteWriter,
  queueId: number,
  message: HeldMessage,
  how: number,
): void {
  const at = writer.reserve(COMMAND_HEADER_BYTES);
  const { partition, offset, attempts, readyMs, leasedUntilMs, tag, keyHash, marks = 0 } = message;
  const pauseMs = leasedUntilMs === 0 ? NOT_LEASED : readyMs - leasedUntilMs;
  writer
    .u32(queueId)
    .u16(partition)
    .u16(attempts | marks)
    .u64(offset)
    .u64(readyMs);
  writer
    .u32(pauseMs)
    .u32(tag)
    .u32(keyHash)
    .u32((((message.spanMs ?? 0) << FLAG_BITS) | how) >>> 0);
  finishCommand(writer, at, COMMAND.messageHeld);
}

/** Encodes the log command that settles a queue message (`messageSettled`). @param how The reason: one of `SETTLED`. */
export function putMessageSettled(
  writer: ByteWriter,
  queueId: number,
  message: Pick<HeldMessage, "partition" | "offset" | "tag">,
  how: number,
): void {
  const at = writer.reserve(COMMAND_HEADER_BYTES);
  const { partition, offset, tag } = message;
  writer.u32(queueId).u16(partition).u16(how).u64(offset).u32(tag).u32(0);
  finishCommand(writer, at, COMMAND.messageSettled);
}

/** Decodes the state of a leased or deferred queue message from a `messageHeld` command. */
export function heldMessageOf(command: CommandCursor): HeldMessage {
  const { view, bodyStart: at } = command;
  const readyMs = getU64(view, at + 16);
  const pauseMs = view.getUint32(at + 24, true);
  const stored = view.getUint16(at + 6, true);
  return {
    partition: command.partition,
    offset: messageOffsetOf(command),
    attempts: stored - marksIn(stored),
    marks: marksIn(stored),
    readyMs,
    leasedUntilMs: pauseMs === NOT_LEASED ? 0 : readyMs - pauseMs,
    spanMs: view.getUint32(at + 36, true) >>> FLAG_BITS,
    tag: view.getUint32(at + 28, true),
    keyHash: view.getUint32(at + 32, true),
  };
}

/** The flags of a `messageHeld` command: one of `HELD`. */
export const heldHowOf = ({ view, bodyStart }: CommandCursor): number =>
  view.getUint32(bodyStart + 36, true) & ((1 << FLAG_BITS) - 1);

/** The offset of the queue message in a `messageHeld` or `messageSettled` command. */
export const messageOffsetOf = ({ view, bodyStart }: CommandCursor): number =>
  getU64(view, bodyStart + 8);

/** The tag (id) of the lease in a `messageSettled` command. */
export const settledTagOf = ({ view, bodyStart }: CommandCursor): number =>
  view.getUint32(bodyStart + 16, true);

/** One of `SETTLED`, of a `messageSettled` command. */
export const settledHowOf = ({ view, bodyStart }: CommandCursor): number =>
  view.getUint16(bodyStart + 6, true);
