// The keyed value that cancels a job which its queue does not track: the queue skips the record.
//
//   key: see `job-key.ts`        value: hash of the record's key u32

import { ByteWriter, viewOf } from "../lib/codecs/bytes.ts";
import { type JobLocation, jobKeyOf, type QueueIds } from "./job-key.ts";
import { KEYED_TABLE, type KeyedCommand } from "./keyed-commands.ts";

/** The most that a command about a mark takes. */
export const CANCEL_MARK_BYTES = 48;

/** The command that cancels the job at a place. The hash only tells for how long the mark is needed. */
export const cancelMarkSet = (
  queue: QueueIds,
  place: JobLocation,
  keyHash: number,
): KeyedCommand => ({
  kind: "keyedSet",
  ...jobKeyOf(KEYED_TABLE.cancelMark, queue, place),
  value: new ByteWriter(4).u32(keyHash).written(),
});

/** The command that removes a mark. */
export const cancelMarkRemoved = (queue: QueueIds, place: JobLocation): KeyedCommand => ({
  kind: "keyedRemoved",
  ...jobKeyOf(KEYED_TABLE.cancelMark, queue, place),
});

/** Decodes the value of a mark. */
export const keyHashOfMark = (value: Uint8Array): number => viewOf(value).getUint32(0, true);
