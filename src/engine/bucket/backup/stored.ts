// Reads the backup of one cluster in a bucket, for a restore or a verification: which points it can restore, and its verified
// objects. Damage is a `FileError` (`damaged`) that names the object.

import { viewOf } from "../../../base/lib/codecs/bytes.ts";
import { CommandCursor, type ControlCommand } from "../../../base/model/command-codec.ts";
import {
  BackupParser,
  ENTRY_HEADER_BYTES,
  type EntryHeader,
  FileError,
  newEntryHeader,
  readEntryHeader,
  verifyChunks,
  verifyEntry,
} from "../../log/mod.ts";
import {
  type CheckpointName,
  checkpointKey,
  type LogName,
  logFolder,
  logKey,
  parseLogKey,
} from "../layout.ts";
import { type Bucket, BucketError, listAll, type Zstd } from "../port.ts";
import { ahead } from "./ahead.ts";
import { type Done, listCheckpoints, readDone } from "./catalog.ts";

/** The size at which an upload ends, and then the largest entry. */
const LOG_OBJECT_BYTES_MAX = 96 << 20;
/** The downloads that run ahead of their reader, and the log objects that are unpacked at the same time. */
const DOWNLOADS = { count: 32, bytes: 64 << 20 };
const UNPACKINGS = { count: 3 };

/** Where a backup is. */
export interface BackupLocation {
  readonly bucket: Bucket;
  readonly zstd: Zstd;
  readonly clusterId: string;
}

/** A complete checkpoint. `readDone` has its packs, which may be many. */
export interface Checkpoint
  extends CheckpointName,
    Pick<Done, "applied" | "takenMs" | "parts" | "bytes" | "gap"> {}

/** A log object, and its stored size. */
export interface ListedLog extends LogName {
  readonly bytes: number;
}

/** An entry of the log. */
export interface Point {
  readonly index: number;
  readonly timeMs: number;
}

/** A restore can end at every entry from one point to another. */
export interface RestorableRange {
  readonly from: Point;
  readonly to: Point;
}

/** The objects of a backup, oldest first. */
export interface Contents {
  readonly checkpoints: readonly Checkpoint[];
  readonly log: readonly ListedLog[];
  /** One message for each description of a checkpoint that is damaged. */
  readonly problems: readonly string[];
}

/** Lists a backup. */
export async function contentsOf({ bucket, clusterId }: BackupLocation): Promise<Contents> {
  const checkpoints: Checkpoint[] = [];
  const problems: string[] = [];
  const names = await listCheckpoints(bucket, clusterId);
  for (const [name, reading] of ahead(names, DOWNLOADS, (one) =>
    readDone(bucket, clusterId, one),
  )) {
    const done = await reading;
    if (done === "damaged")
      problems.push(damage(checkpointKey(clusterId, name, "done"), "it is damaged").message);
    if (typeof done === "string") continue;
    const { applied, takenMs, parts, bytes, gap } = done;
    checkpoints.push({ ...name, applied, takenMs, parts, bytes, gap });
  }
  const log: ListedLog[] = [];
  for await (const { key, bytes } of listAll(bucket, logFolder(clusterId))) {
    const name = parseLogKey(key);
    if (name !== undefined) log.push({ ...name, bytes });
  }
  return { checkpoints, log, problems };
}

/** The last entry that the log objects reach from a checkpoint without a gap. */
export function reachOf({ applied }: Checkpoint, log: readonly LogName[]): Point {
  let to: Point = { index: applied.index, timeMs: applied.timestampMs };
  for (const { first, last, timeMs } of log) {
    if (first > to.index + 1) break;
    if (last > to.index) to = { index: last, timeMs };
  }
  return to;
}

/** All points that can be restored, oldest first. */
export function rangesOf({ checkpoints, log }: Contents): readonly RestorableRange[] {
  const ranges: RestorableRange[] = [];
  for (const checkpoint of checkpoints) {
    const { index, timestampMs: timeMs } = checkpoint.applied;
    if (index > (ranges.at(-1)?.to.index ?? -1))
      ranges.push({ from: { index, timeMs }, to: reachOf(checkpoint, log) });
  }
  return ranges;
}

/** The error for an object that cannot be used. */
export const damage = (key: string, why: string): FileError =>
  new FileError("damaged", `Cannot use ${key}: ${why}`);

/** Whether an error says that an object is damaged or missing. */
export const isDamage = (error: unknown): error is FileError =>
  error instanceof FileError && error.kind === "damaged";

/** Returns a function that turns the bucket's error for a missing, damaged or archived object into `damage`. */
export const asDamage =
  (key: string) =>
  (error: unknown): never => {
    if (!(error instanceof BucketError)) throw error;
    const { kind, message } = error;
    if (kind === "archived") throw damage(key, message.replace(/^.*? is in /, "it is in "));
    if (kind === "missing" || kind === "damaged") throw damage(key, `it is ${kind}`);
    throw error;
  };

/** Passes the backup stream of a checkpoint to a visitor. */
export async function readCheckpoint(
  { bucket, clusterId }: BackupLocation,
  checkpoint: Checkpoint,
  visitor: ConstructorParameters<typeof BackupParser>[0],
): Promise<void> {
  const parser = new BackupParser(visitor, "its checkpoint");
  const keyOf = (part: number): string => checkpointKey(clusterId, checkpoint, part);
  /** Where each part begins in the stream. */
  const starts = [0];
  const parts = Array.from({ length: checkpoint.parts }, (_, part) => part);
  const window = { ...DOWNLOADS, bytesOf: () => checkpoint.bytes / checkpoint.parts };
  for (const [part, download] of ahead(parts, window, (one) => bucket.get(keyOf(one)))) {
    const bytes = await download.catch(asDamage(keyOf(part)));
    starts.push((starts.at(-1) ?? 0) + bytes.length);
    try {
      parser.feed(bytes);
      if (part === checkpoint.parts - 1) parser.end();
    } catch (error) {
      if (!isDamage(error)) throw error;
      // A piece with one checksum can lie in several parts.
      const first = Math.min(
        part,
        starts.findLastIndex((start) => start <= parser.position),
      );
      const keys = first === part ? keyOf(part) : `${keyOf(first)} to ${keyOf(part)}`;
      throw damage(keys, error.message.replace(/^Cannot use [^:]*: /, ""));
    }
  }
}

/** An entry in a log object. */
export interface PlacedEntry extends EntryHeader {
  readonly at: number;
}

/** The verified entries of a log object. */
export interface LogObject {
  readonly bytes: Uint8Array;
  readonly entries: readonly PlacedEntry[];
}

/** Reads log objects ahead of the caller, and yields them in the given order. */
export function* readLogs(
  { bucket, zstd, clusterId }: BackupLocation,
  names: readonly ListedLog[],
): Generator<readonly [ListedLog, Promise<LogObject>], void> {
  const window = { ...DOWNLOADS, bytesOf: ({ bytes }: ListedLog) => bytes };
  const downloads = ahead(names, window, (name) => bucket.get(logKey(clusterId, name)));
  const objects = ahead(downloads, UNPACKINGS, async ([name, download]) => {
    const key = logKey(clusterId, name);
    const unpacking = download.then((stored) => zstd.decompress(stored, LOG_OBJECT_BYTES_MAX));
    return verified(key, name, await unpacking.catch(asDamage(key)));
  });
  for (const [[name], object] of objects) yield [name, object];
}

/** The commands of some kinds in a log object, each with its entry. */
export function* controlsIn(
  { bytes, entries }: LogObject,
  kinds: readonly number[],
): Generator<readonly [PlacedEntry, ControlCommand], void> {
  const view = viewOf(bytes);
  const commands = new CommandCursor();
  for (const entry of entries) {
    const start = entry.at + ENTRY_HEADER_BYTES + entry.dataBytes;
    commands.reset(bytes, view, start, start + entry.commandBytes);
    while (commands.next()) {
      const command = kinds.includes(commands.kind) ? commands.control() : undefined;
      if (command !== undefined) yield [entry, command];
    }
  }
}

/** Verifies every entry and record of a log object, their chain, and that they are what its name says. */
function verified(key: string, name: LogName, bytes: Uint8Array): LogObject {
  const view = viewOf(bytes);
  const header = newEntryHeader();
  const entries: PlacedEntry[] = [];
  for (let at = 0; at < bytes.length; at += header.bytes) {
    const index = name.first + entries.length;
    const isWhole =
      readEntryHeader(view, at, header) &&
      at + header.bytes <= bytes.length &&
      verifyEntry(bytes, at, header) &&
      verifyChunks(bytes, view, at, header);
    const follows =
      header.previousChecksum === (entries.at(-1)?.checksum ?? header.previousChecksum);
    if (!isWhole || !follows || header.index !== index)
      throw damage(key, `entry ${index} is damaged`);
    entries.push({ ...header, at });
  }
  if (header.index !== name.last || header.checksum !== name.checksum)
    throw damage(key, "it does not end with the entry in its name");
  return { bytes, entries };
}
