// Finds where the backup in a leader's folder ends.

import {
  type CheckpointName,
  type LogName,
  logFolder,
  logKeysFrom,
  parseLogKey,
} from "../layout.ts";
import { listAll } from "../port.ts";
import { type Done, type IndexRange, listCheckpoints, readDone } from "./catalog.ts";
import { claimsOf } from "./claims.ts";
import type { Loops } from "./loops.ts";

/** What a new leader finds in its folder. */
export interface Found {
  /** The newest complete checkpoint. */
  readonly done: Done | undefined;
  /** The log object with the highest entry. */
  readonly newest: LogName | undefined;
  /** The entries up to this index need no upload; undefined without a checkpoint. */
  readonly shipped: number | undefined;
  /** Entries after the checkpoint that the log objects lack. */
  readonly gap: IndexRange | undefined;
  /** Stored bytes of the log objects after the checkpoint. */
  readonly bytes: number;
  /** Later log objects sort after this key. */
  readonly lastKey: string;
}

/** Reads the description of a complete checkpoint. One that arrived late from a discarded backup does not count. */
export async function readOwnDone(lead: Loops, name: CheckpointName): Promise<Done | undefined> {
  const done = await readDone(lead.bucket, lead.clusterId, name);
  const isOwn = typeof done !== "string" && done.lineage === claimsOf(lead.parts.replica).lineage;
  return isOwn ? done : undefined;
}

/** Lists the newest checkpoint and the log objects after it. */
export async function findEnd(lead: Loops): Promise<Found> {
  const { bucket, clusterId } = lead;
  const names = await listCheckpoints(bucket, clusterId);
  let done: Done | undefined;
  for (const name of names.toReversed()) done ??= await readOwnDone(lead, name);
  let lastKey = logKeysFrom(clusterId, done?.logFrom ?? 0);
  let newest: LogName | undefined;
  let reach = done?.applied.index ?? 0;
  let gap: IndexRange | undefined;
  let bytes = 0;
  for await (const listed of listAll(bucket, logFolder(clusterId), lastKey)) {
    const name = parseLogKey(listed.key);
    if (name === undefined) continue;
    if (name.first > reach + 1) gap = { first: gap?.first ?? reach + 1, last: name.first - 1 };
    reach = Math.max(reach, name.last);
    if (name.last > (newest?.last ?? 0)) newest = name;
    bytes += listed.bytes;
    lastKey = listed.key;
  }
  // The log objects before the oldest checkpoint may be deleted.
  const shipped = Math.max(newest?.last ?? 0, done?.shipped ?? 0, names[0]?.index ?? 0);
  return { done, newest, shipped: done === undefined ? undefined : shipped, gap, bytes, lastKey };
}
