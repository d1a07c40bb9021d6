// Finds where the backup in a leader's folder ends, and how far a restore from it would get.

import { viewOf } from "../../../base/lib/codecs/bytes.ts";
import { type EntryHeader, newEntryHeader, readEntryHeader } from "../../log/mod.ts";
import {
  type CheckpointName,
  type LogName,
  logFolder,
  logKeysFrom,
  parseLogKey,
} from "../layout.ts";
import { listAll } from "../port.ts";
import { type BackupTerm, NotNow } from "./backup-term.ts";
import { type Done, type IndexRange, listCheckpoints, readWholeDone } from "./catalog.ts";
import { claimsOf } from "./claims.ts";

/** What a leader finds in its folder. */
export interface Found {
  /** The newest complete checkpoint. */
  readonly done: Done | undefined;
  /** The log object with the highest entry. */
  readonly newest: LogName | undefined;
  /** The entries up to this index need no upload; undefined without a checkpoint. */
  readonly shipped: number | undefined;
  /** Entries after the checkpoint that the log objects lack. */
  readonly gap: IndexRange | undefined;
  /** The last entry that a restore would have; 0 without a checkpoint. */
  readonly restorable: number;
  /** The time of the entry after that one, or an earlier time if it is reclaimed; undefined if there is none. */
  readonly lackingMs: number | undefined;
  /** The time of the first log object after the checkpoint. */
  readonly changedMs: number | undefined;
  /** Number and stored bytes of the log objects after the checkpoint. */
  readonly count: number;
  readonly bytes: number;
  /** Later log objects sort after this key. */
  readonly lastKey: string;
}

/** Reads the description of a whole checkpoint. One that arrived late from a discarded backup does not count. */
export async function readOwnDone(
  term: BackupTerm,
  name: CheckpointName,
): Promise<Done | undefined> {
  const done = await readWholeDone(term.bucket, term.clusterId, name);
  return done?.lineage === claimsOf(term.deps.replica).lineage ? done : undefined;
}

/** Lists the newest checkpoint and the log objects after it. */
export async function findEnd(term: BackupTerm): Promise<Found> {
  const { bucket, clusterId } = term;
  const names = await listCheckpoints(bucket, clusterId);
  let done: Done | undefined;
  for (const name of names.toReversed()) done ??= await readOwnDone(term, name);
  let lastKey = logKeysFrom(clusterId, done?.logFrom ?? 0);
  let newest: LogName | undefined;
  let reach = done?.applied.index ?? 0;
  let gap: IndexRange | undefined;
  let end = done && { index: done.applied.index, timeMs: done.applied.timestampMs };
  let changedMs: number | undefined;
  let [count, bytes] = [0, 0];
  for await (const listed of listAll(bucket, logFolder(clusterId), lastKey)) {
    const name = parseLogKey(listed.key);
    if (name === undefined || listed.archive !== undefined) continue;
    if (name.first > reach + 1) gap = { first: gap?.first ?? reach + 1, last: name.first - 1 };
    if (name.last > reach) changedMs ??= name.timeMs;
    if (name.last > reach && end && !gap) end = { index: name.last, timeMs: name.timeMs };
    reach = Math.max(reach, name.last);
    if (name.last > (newest?.last ?? 0)) newest = name;
    count += 1;
    bytes += listed.bytes;
    lastKey = listed.key;
  }
  // The log objects before the oldest checkpoint may be deleted.
  const shipped = Math.max(newest?.last ?? 0, done?.shipped ?? 0, names[0]?.index ?? 0);
  return {
    done,
    newest,
    shipped: done && shipped,
    gap: done && gap,
    restorable: end?.index ?? 0,
    lackingMs: await timeAfter(term, end),
    changedMs,
    count,
    bytes,
    lastKey,
  };
}

/** The time of the entry after a point, or of the log's first. The point's own time would make a cluster that was idle look late. */
async function timeAfter(
  term: BackupTerm,
  point: { readonly index: number; readonly timeMs: number } | undefined,
): Promise<number | undefined> {
  const { appliedIndex, log } = term.deps.replica;
  const index = point === undefined ? log.firstIndex : point.index + 1;
  if (index > appliedIndex) return undefined;
  return index < log.firstIndex ? point?.timeMs : (await readHeader(term, index)).timestampMs;
}

/** Reads the header of an entry that the log has. */
export async function readHeader(term: BackupTerm, index: number): Promise<EntryHeader> {
  term.check();
  const { entries } = term.deps.replica.log;
  const span = await entries.read(index, index, 1);
  const [slice] = span.slices;
  const header = newEntryHeader();
  const isRead = slice !== undefined && readEntryHeader(viewOf(slice.bytes), slice.start, header);
  entries.release(span);
  term.check();
  if (!isRead || header.index !== index)
    throw new NotNow(`Entry ${index} was moved while it was read`);
  return header;
}
