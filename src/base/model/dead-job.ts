// The keyed value of a dead job that its queue keeps, because it has no dead-letter topic.
//
//   key: see `job-key.ts`        value: time u64 | attempts u16 | reason as UTF-8 [| 0xff | stack trace as UTF-8]

import { ByteWriter, decodeText, encodeText, getU64, viewOf } from "../lib/codecs/bytes.ts";
import { type JobLocation, jobKeyOf, offsetOfJobKey, type QueueIds } from "./job-key.ts";
import { KEYED_TABLE, type KeyedAddress, type KeyedCommand } from "./keyed-commands.ts";
import type { JobFailure } from "./queue.ts";

/** A job that was given up. Its record is still in its topic. */
export interface DeadJob extends JobFailure {
  readonly partition: number;
  readonly offset: number;
  readonly timeMs: number;
  readonly attempts: number;
}

/** The most that a command about a dead job takes besides its texts. */
export const DEAD_JOB_BYTES = 49;
/** No UTF-8 has this byte. */
const SEPARATOR = 0xff;

/** The characters that a dead job keeps. */
export const charsOf = ({ reason, stackTrace = "" }: JobFailure): number =>
  reason.length + stackTrace.length;

/** The command that keeps a dead job. */
export function deadJobKept(queue: QueueIds, job: DeadJob): KeyedCommand {
  const value = new ByteWriter(64).u64(job.timeMs).u16(job.attempts).raw(encodeText(job.reason));
  if (job.stackTrace) value.u8(SEPARATOR).raw(encodeText(job.stackTrace));
  return { kind: "keyedSet", ...jobKeyOf(KEYED_TABLE.deadJob, queue, job), value: value.written() };
}

/** The command that removes a dead job. */
export const deadJobRemoved = (queue: QueueIds, place: JobLocation): KeyedCommand => ({
  kind: "keyedRemoved",
  ...jobKeyOf(KEYED_TABLE.deadJob, queue, place),
});

/** Decodes a dead job. */
export function decodeDeadJob(place: KeyedAddress, value: Uint8Array): DeadJob {
  const at = value.indexOf(SEPARATOR, 10);
  return {
    partition: place.partition,
    offset: offsetOfJobKey(place),
    timeMs: getU64(viewOf(value), 0),
    attempts: viewOf(value).getUint16(8, true),
    reason: decodeText(value.subarray(10, at < 0 ? undefined : at)),
    stackTrace: at < 0 ? undefined : decodeText(value.subarray(at + 1)),
  };
}
