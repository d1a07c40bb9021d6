// Restores a data directory from a bucket: the newest usable checkpoint before the target, then the entries up to the target.
// It copies no pack.

import { assert } from "../../../base/lib/assert.ts";
import { FatalError } from "../../../base/lib/fatal.ts";
import { type ChainEnd, chainOf, FileError, type Files, Restore } from "../../log/mod.ts";
import { logFolder, logKey } from "../layout.ts";
import {
  type BackupLocation,
  type Checkpoint,
  type Contents,
  damage,
  isDamage,
  type ListedLog,
  type Point,
  type RestorableRange,
  rangesOf,
  reachOf,
  readCheckpoint,
  readLogs,
} from "./stored.ts";

/** Where a restore ends: at an entry, at the last entry up to a time, or else at the newest entry. */
export interface Target {
  readonly index?: number | undefined;
  readonly timeMs?: number | undefined;
}

/** What a restore needs besides the backup. */
export interface RestoreOptions {
  /** An empty directory. */
  readonly files: Files;
  readonly nodeId: string;
  readonly randomId: () => string;
  readonly compresses?: boolean;
  readonly target: Target;
  /** Called with damage that the restore tries to do without. */
  readonly onDamage: (message: string) => void;
}

/** A restored directory. */
export interface Restored {
  readonly clusterId: string;
  readonly applied: ChainEnd;
  /** The hash that its state must have; known only at the index of a checkpoint. */
  readonly stateHash: string | null;
  /** See `Restore.fence`. */
  readonly fence: () => void;
}

/**
 * Writes a data directory. Throws `FatalError` if the target is outside the restorable ranges, and `FileError` (`damaged`)
 * with the name of a damaged or missing object.
 */
export async function restoreFrom(
  place: BackupLocation,
  contents: Contents,
  options: RestoreOptions,
): Promise<Restored> {
  const { files, onDamage } = options;
  const before = new Set(files.list());
  const { target, usable } = planRestore(place, contents, options.target);
  for (;;) {
    const checkpoint = usable.pop();
    assert(checkpoint !== undefined, "The damage of the last checkpoint must end a restore");
    const restore = new Restore(files, options);
    try {
      await readCheckpoint(place, checkpoint, restore);
    } catch (error) {
      if (!isDamage(error) || usable.length === 0) throw error;
      onDamage(error.message);
      for (const name of files.list()) if (!before.has(name)) files.remove(name);
      continue;
    }
    const applied = await replay(
      { place, restore, target, onDamage },
      checkpoint.applied,
      contents.log,
    );
    const { stateHash } = restore.finish();
    return {
      clusterId: restore.clusterId,
      applied,
      fence: () => restore.fence(),
      stateHash: applied.index === checkpoint.index ? stateHash : null,
    };
  }
}

/** The exact target, and the checkpoints from which it can be reached, oldest first. Throws like `restoreFrom` if there is none. */
export function planRestore(
  place: BackupLocation,
  contents: Contents,
  asked: Target,
): { readonly target: Target; readonly usable: Checkpoint[] } {
  const target = resolved(place, contents, asked);
  const usable = contents.checkpoints.filter(
    (checkpoint) =>
      !isAfter(pointOf(checkpoint), target) && reaches(reachOf(checkpoint, contents.log), target),
  );
  if (usable.length > 0) return { target, usable };
  const wanted =
    target.timeMs === undefined ? `index ${target.index}` : new Date(target.timeMs).toISOString();
  throw new FatalError("data_unusable", `Cannot restore to ${wanted}. ${rangesText(contents)}`);
}

/** A range for people. */
export const rangeText = ({ from, to }: RestorableRange): string =>
  [from, to]
    .map(({ index, timeMs }) => `${new Date(timeMs).toISOString()} (index ${index})`)
    .join(" to ");

function rangesText(contents: Contents): string {
  const ranges = rangesOf(contents);
  return ranges.length === 0
    ? "The bucket has no complete checkpoint"
    : `The bucket can restore ${ranges.map(rangeText).join(", and ")}`;
}

const pointOf = ({ applied }: Checkpoint): Point => ({
  index: applied.index,
  timeMs: applied.timestampMs,
});

/** Whether a point lies after a target. */
export const isAfter = (point: Point, { index = Infinity, timeMs = Infinity }: Target): boolean =>
  point.index > index || point.timeMs > timeMs;

/** Whether no entry after a point belongs to the target. Several entries can have the same time. */
const reaches = (point: Point, { index = Infinity, timeMs = Infinity }: Target): boolean =>
  point.index >= index || point.timeMs > timeMs;

/** Turns a target at or after the newest entry into that entry's index. Throws if objects before that entry are missing. */
function resolved({ clusterId }: BackupLocation, contents: Contents, target: Target): Target {
  const end = rangesOf(contents).at(-1)?.to;
  if (end === undefined)
    throw new FileError(
      "damaged",
      `Cannot restore cluster ${clusterId}: it has no complete checkpoint`,
    );
  if (reaches(end, target)) return target;
  const next = contents.log.find(({ first }) => first > end.index);
  if (next === undefined) return target.index === undefined ? { index: end.index } : target;
  throw damage(
    logFolder(clusterId),
    `the entries ${end.index + 1} to ${next.first - 1} are missing before ${logKey(clusterId, next)}. ${rangesText(contents)}`,
  );
}

/** Appends the entries after a checkpoint. Objects of different leaders overlap, so one may stand in for another. */
async function replay(
  {
    place,
    restore,
    target,
    onDamage,
  }: Pick<RestoreOptions, "target" | "onDamage"> & {
    readonly place: BackupLocation;
    readonly restore: Restore;
  },
  from: ChainEnd,
  log: readonly ListedLog[],
): Promise<ChainEnd> {
  let end = from;
  let fault: FileError | undefined;
  const later = log.filter(({ last }) => last > from.index);
  for (const [name, reading] of readLogs(place, later)) {
    if (end.index === target.index || name.first > end.index + 1) break;
    if (name.last <= end.index) continue;
    const read = await reading.catch((error: unknown) => {
      if (!isDamage(error)) throw error;
      fault = error;
    });
    if (read === undefined) continue;
    const fresh = read.entries.slice(end.index + 1 - name.first);
    const [first] = fresh;
    if (first?.previousChecksum !== end.checksum) {
      fault = damage(
        logKey(place.clusterId, name),
        `it does not follow entry ${end.index}: a copy of the cluster wrote it`,
      );
      continue;
    }
    if (fault !== undefined) onDamage(fault.message);
    fault = undefined;
    const last = fresh.findLast(
      ({ index, timestampMs }) => !isAfter({ index, timeMs: timestampMs }, target),
    );
    if (last !== undefined) {
      restore.append(read.bytes.subarray(first.at, last.at + last.bytes));
      end = chainOf(last);
    }
    if (end.index < name.last) return end;
  }
  if (end.index === target.index) return end;
  const why = fault?.message ?? `Cannot find entry ${end.index + 1}`;
  throw new FileError("damaged", `${why}. A restore can go up to index ${end.index}`);
}
