// Tells what a backup has without restoring it: whose it is, and whether a restore will name packs.

import { COMMAND } from "../../../base/model/command-codec.ts";
import { KEYED_TABLE } from "../../../base/model/keyed-commands.ts";
import { markOf } from "../../../base/model/pack-commands.ts";
import { packFolder } from "../layout.ts";
import { type Done, foldersOf, otherIdsOf, readDone } from "./catalog.ts";
import { isAfter, planRestore, type Target } from "./restore.ts";
import {
  type BackupLocation,
  type Checkpoint,
  type Contents,
  controlsIn,
  isDamage,
  readLogs,
} from "./stored.ts";

/** A summary reads at most this much of the log after the newest checkpoint. */
const SUMMARY_OBJECTS_MAX = 32;
const SUMMARY_BYTES_MAX = 16 << 20;
const SUMMARY_NAMES_MAX = 20;
const TOPIC_COMMANDS = [COMMAND.topicCreated, COMMAND.topicDeleted, COMMAND.configured];
const PACK_COMMANDS = [COMMAND.topicDeleted, COMMAND.keyedSet, COMMAND.keyedRemoved];

/** What tells one cluster from another. */
export interface Summary {
  /** The names of the oldest topics, as far as they are known. */
  readonly topics: readonly string[];
  readonly topicCount: number;
  readonly nodes: readonly string[];
  /** The time up to which changes of topics and nodes were read; null without a checkpoint. */
  readonly describedAtMs: number | null;
  /** The time of the newest entry. */
  readonly lastWriteMs: number | null;
  /** The folders in which the newest checkpoint names packs. */
  readonly packFolders: readonly string[];
}

/** Describes a cluster by its newest checkpoint and the start of the log after it. The first checkpoint has no topics yet. */
export async function summaryOf(place: BackupLocation, contents: Contents): Promise<Summary> {
  const done = await doneOf(place, contents.checkpoints.at(-1));
  const ids = done ? [...done.topics.map(({ topicId }) => topicId), ...otherIdsOf(done)] : [];
  const names = new Map<number, string | undefined>(
    ids.sort((one, other) => one - other).map((topicId) => [topicId, undefined]),
  );
  for (const { topicId, name } of done?.topicNames ?? []) names.set(topicId, name);
  let nodes = done?.nodeIds ?? [];
  let end = done && { index: done.applied.index, timeMs: done.applied.timestampMs };
  const lastWriteMs = contents.log.reduce(
    (ms, { timeMs }) => Math.max(ms, timeMs),
    end?.timeMs ?? 0,
  );
  let bytes = 0;
  const later = contents.log
    .filter(({ last }) => last > (end?.index ?? Infinity))
    .slice(0, SUMMARY_OBJECTS_MAX)
    .filter((name) => {
      bytes += name.bytes;
      return bytes <= SUMMARY_BYTES_MAX;
    });
  for (const [name, reading] of readLogs(place, later)) {
    const read = await reading.catch(unlessDamage);
    if (read === undefined || end === undefined || name.first > end.index + 1) break;
    for (const [{ index }, command] of controlsIn(read, TOPIC_COMMANDS)) {
      if (index <= end.index) continue;
      if (command.kind === "topicCreated") names.set(command.topicId, command.name);
      if (command.kind === "topicDeleted") names.delete(command.topicId);
      if (command.kind === "configured")
        nodes = command.membership.members.map(({ nodeId }) => nodeId);
    }
    if (name.last > end.index) end = { index: name.last, timeMs: name.timeMs };
  }
  return {
    topics: [...names.values()].flatMap((name) => name ?? []).slice(0, SUMMARY_NAMES_MAX),
    topicCount: names.size,
    nodes,
    describedAtMs: end?.timeMs ?? null,
    lastWriteMs: lastWriteMs || null,
    packFolders: done === undefined ? [] : [...foldersOf(done)],
  };
}

/**
 * Whether the state at a target names packs; false if damage hides that. It reads the log backwards from the target until it
 * meets a pack that no later entry has dropped, which in a cluster that writes packs is soon. Throws like `planRestore`.
 */
export async function namesPacks(
  place: BackupLocation,
  contents: Contents,
  wanted: Target,
): Promise<boolean> {
  const { target, usable } = planRestore(place, contents, wanted);
  const done = await doneOf(place, usable.at(-1));
  if (done === undefined) return false;
  if (foldersOf(done).size === 0) {
    const { objects } = await place.bucket.list(packFolder(place.clusterId), { limit: 1 });
    if (objects.length === 0) return false;
  }
  const from = done.applied.index;
  const later = contents.log.filter(({ last }) => last > from);
  const beyond = later.findIndex(({ last, timeMs }) => isAfter({ index: last, timeMs }, target));
  /** The ids of deleted topics, and `topic/first` of forgotten series. */
  const gone = new Set<number | string>();
  const isKept = (topicId: number, first: number): boolean =>
    !gone.has(topicId) && !gone.has(`${topicId}/${first}`);
  const needed = beyond < 0 ? later : later.slice(0, beyond + 1);
  for (const [, reading] of readLogs(place, needed.toReversed())) {
    const read = await reading.catch(unlessDamage);
    if (read === undefined) return false;
    for (const [{ index, timestampMs }, command] of [
      ...controlsIn(read, PACK_COMMANDS),
    ].reverse()) {
      if (index <= from || isAfter({ index, timeMs: timestampMs }, target)) continue;
      if (command.kind === "topicDeleted") gone.add(command.topicId);
      if (!("table" in command) || command.table !== KEYED_TABLE.packStored) continue;
      if (command.kind === "keyedRemoved") gone.add(`${command.topicId}/${markOf(command.key)}`);
      else if (isKept(command.topicId, markOf(command.key))) return true;
    }
  }
  return done.topics.some(({ topicId, series }) =>
    series.some(({ first }) => isKept(topicId, first)),
  );
}

async function doneOf(
  { bucket, clusterId }: BackupLocation,
  checkpoint: Checkpoint | undefined,
): Promise<Done | undefined> {
  const done = checkpoint && (await readDone(bucket, clusterId, checkpoint));
  return typeof done === "string" ? undefined : done;
}

function unlessDamage(error: unknown): undefined {
  if (!isDamage(error)) throw error;
}
