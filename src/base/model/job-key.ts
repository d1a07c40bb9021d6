// The key under which the keyed tables of work queues store a value about one job. Such a value is deleted with its queue.
//
//   queue id u32 | offset u64

import { ByteWriter, getU64, viewOf } from "../lib/codecs/bytes.ts";
import { KEYED_TABLE, type KeyedAddress } from "./keyed-commands.ts";

/** Identifies a work queue. */
export interface QueueIds {
  readonly id: number;
  readonly topicId: number;
}

/** Where the record of a job is. */
export interface JobLocation {
  readonly partition: number;
  readonly offset: number;
}

/** Whether a keyed table has such keys. */
export const isJobTable = (table: number): boolean =>
  table === KEYED_TABLE.deadJob || table === KEYED_TABLE.cancelMark;

/** The place of a job's value in a keyed table. */
export const jobKeyOf = (
  table: number,
  { id, topicId }: QueueIds,
  { partition, offset }: JobLocation,
): KeyedAddress => ({
  table,
  topicId,
  partition,
  key: new ByteWriter(12).u32(id).u64(offset).written(),
});

/** The id of the queue in such a key. */
export const queueOfJobKey = ({ key }: KeyedAddress): number => viewOf(key).getUint32(0, true);

/** The offset in such a key. */
export const offsetOfJobKey = ({ key }: KeyedAddress): number => getU64(viewOf(key), 4);
