// Merges a state snapshot (base) and the state deltas after it into a new snapshot.

import { ByteWriter } from "../../../base/lib/codecs/bytes.ts";
import {
  COMMAND,
  type CommandCursor,
  type ControlCommand,
  newRemembered,
  putCommand,
  RETENTION_ALL_TOPICS,
} from "../../../base/model/command-codec.ts";
import { decodeMarks, forgettableEndOf } from "../../../base/model/compaction-marks.ts";
import { isJobTable, queueOfJobKey } from "../../../base/model/job-key.ts";
import {
  KEYED_NO_TOPIC,
  KEYED_TABLE,
  keyedAddressOf,
  keyedTableOf,
  keyedValueOf,
} from "../../../base/model/keyed-commands.ts";
import { kvCasOf } from "../../../base/model/kv-codec.ts";
import { decodeRange } from "../../../base/model/transaction-commands.ts";
import { damaged, type Files } from "../disk.ts";
import { fileName } from "../format/files.ts";
import type { CleanOffsets } from "../format/manifest.ts";
import { partitionKey } from "../format/offset-index.ts";
import type { MergeJob } from "../jobs.ts";
import {
  compareItems,
  openState,
  replaces,
  type StateFileReader,
  StateFileWriter,
} from "./state-file.ts";

/** The floor of a removed namespace during a merge: nothing of it is kept. */
const REMOVED = Number.POSITIVE_INFINITY;

/** Runs the job that merges incremental state snapshots into a new full one. Returns the new snapshot's size and last log index. */
export function mergeBase(
  files: Files,
  job: MergeJob,
): { readonly bytes: number; readonly lastIndex: number } {
  const name = fileName(job.sequence, "base");
  files.remove(name);
  const sources = [
    ...(job.baseSequence === undefined ? [] : [fileName(job.baseSequence, "base")]),
    ...job.deltaSequences.map((sequence) => fileName(sequence, "delta")),
  ].map((source) => openState(files, source, job.clusterId));
  for (const [i, lastIndex] of (job.deltaEnds ?? []).entries()) {
    const delta = sources.at(i - job.deltaSequences.length) as StateFileReader;
    if (delta.header.chain.index !== lastIndex)
      throw damaged(`Cannot use ${delta.name}: it belongs to another segment`);
  }
  const writer = new StateFileWriter(files, name);
  mergeKeyed(sources, writer, job.clean ?? {});
  writer.beginWindow();
  mergeWindow(sources, writer);
  const newest = sources.at(-1)?.header.chain;
  if (newest === undefined) throw damaged("Cannot merge a base without any source");
  const topicIdMax = Math.max(...sources.map((source) => source.header.topicIdMax));
  const bytes = writer.finish({
    sequence: job.sequence,
    clusterId: job.clusterId,
    chain: newest,
    topicIdMax,
  });
  files.syncDirectory();
  return { bytes, lastIndex: newest.index };
}

/** Merges the sorted sections of state files: keeps the newest item of each object, sums partition sizes, and omits deleted topics. */
function mergeKeyed(
  sources: readonly StateFileReader[],
  writer: StateFileWriter,
  clean: CleanOffsets,
): void {
  const isForgotten = forgottenRanges(clean);
  const liveTopics = new Set<number>();
  /** By namespace id, the key version (`cas`) up to which tombstones have expired. The merge reads these values before it reads any key. */
  const floors = new Map<number, number>();
  const liveQueues = new Set<number>();
  const scratch = new ByteWriter();
  let open = sources.filter((source) => source.next());
  while (open.length > 0) {
    let least = open[0] as StateFileReader;
    for (const source of open) if (compareItems(source.item, least.item) < 0) least = source;
    // The state files to merge are ordered from oldest to newest, so the versions of one object are in that order too.
    const equal = open.filter((source) => compareItems(source.item, least.item) === 0);
    const newest = equal
      .map((source) => source.item)
      .reduce((earlier, later) => (replaces(later, earlier) ? later : earlier));
    const command = newest.control();
    if (newest.kind === COMMAND.topicCreated) liveTopics.add(newest.topicId);
    if (command?.kind === "namespaceRemoved") floors.set(command.namespaceId, REMOVED);
    if (command?.kind === "namespaceFloor" && !floors.has(command.namespaceId))
      floors.set(command.namespaceId, command.floor);
    if (command?.kind === "queueSet" && liveTopics.has(command.topicId))
      liveQueues.add(command.queueId);
    const isAlive = isKept(newest, liveTopics, liveQueues, floors) && !isForgotten(newest);
    if (isAlive && command?.kind === "progressed") {
      const bytesAdded = equal.reduce((sum, source) => {
        const part = source.item.control();
        return sum + (part?.kind === "progressed" ? part.bytesAdded : 0);
      }, 0);
      putCommand(scratch.clear(), { ...command, bytesAdded });
      writer.item(scratch.bytes, 0, scratch.length);
    } else if (isAlive) {
      writer.item(newest.bytes, newest.start, newest.bodyEnd);
    }
    const ended = equal.filter((source) => !source.next());
    if (ended.length > 0) open = open.filter((source) => !ended.includes(source));
  }
}

/** Returns a test for the ranges that these files do not need. It must see all items in order: marks come before their ranges. */
function forgottenRanges(clean: CleanOffsets): (item: CommandCursor) => boolean {
  const ends = new Map<number, number>();
  return (item) => {
    const table = item.kind === COMMAND.keyedSet ? keyedTableOf(item) : undefined;
    if (table !== KEYED_TABLE.compactionMarks && table !== KEYED_TABLE.transactionRange)
      return false;
    const { topicId, partition, key } = keyedAddressOf(item);
    const [place, value] = [partitionKey(topicId, partition), keyedValueOf(item)];
    if (table === KEYED_TABLE.transactionRange)
      return decodeRange(key, value).next <= (ends.get(place) ?? 0);
    ends.set(place, forgettableEndOf(decodeMarks(value), clean[place] ?? 0));
    return false;
  };
}

/** Whether a state change must be kept when incremental snapshots are merged into a full one, which has no older state to override. */
function isKept(
  item: CommandCursor,
  liveTopics: ReadonlySet<number>,
  liveQueues: ReadonlySet<number>,
  floors: ReadonlyMap<number, number>,
): boolean {
  switch (item.kind) {
    case COMMAND.topicCreated:
    case COMMAND.configured:
    case COMMAND.featureLevel:
    case COMMAND.namespaceCreated:
      return true;
    case COMMAND.namespaceFloor:
    case COMMAND.kvPut:
      return floors.get(item.topicId) !== REMOVED;
    case COMMAND.namespaceRemoved:
    case COMMAND.topicDeleted:
    case COMMAND.groupDeleted:
    case COMMAND.queueDeleted:
    case COMMAND.messageSettled:
    case COMMAND.keyedRemoved:
      return false;
    case COMMAND.queueSet:
    case COMMAND.queueAdvanced:
    case COMMAND.messageHeld:
      return liveQueues.has(item.topicId);
    case COMMAND.kvDeleted:
      return kvCasOf(item) > (floors.get(item.topicId) ?? 0);
    case COMMAND.keyedSet:
      if (isJobTable(keyedTableOf(item)))
        return liveQueues.has(queueOfJobKey(keyedAddressOf(item)));
      return item.topicId === KEYED_NO_TOPIC || liveTopics.has(item.topicId);
    case COMMAND.retentionSet:
      return item.topicId === RETENTION_ALL_TOPICS || liveTopics.has(item.topicId);
    default:
      return liveTopics.has(item.topicId);
  }
}

/** Settings under which no idempotency key is dropped. */
const KEEP_ALL = {
  kind: "settings",
  idempotencyTtlMs: Number.MAX_SAFE_INTEGER,
  idempotencyKeysMax: Number.MAX_SAFE_INTEGER,
} as const;

/**
 * Merges the idempotency keys of all state snapshots in log order. Omits the keys that were evicted, by replaying the eviction
 * limits that were in effect at each point of the log. Eviction is oldest first, so the remaining keys are the end of the
 * list. The output is: limits that evict nothing, then the remaining keys, then the current limits.
 */
function mergeWindow(sources: readonly StateFileReader[], writer: StateFileWriter): void {
  const scratch = new ByteWriter();
  const put = (settings: ControlCommand): void => {
    putCommand(scratch.clear(), settings);
    writer.item(scratch.bytes, 0, scratch.length);
  };
  const { left, settings } = walkWindow(sources);
  if (settings === undefined) return;
  let surplus = left;
  put(KEEP_ALL);
  for (const source of sources) {
    source.beginWindow();
    while (source.next()) {
      if (source.item.kind !== COMMAND.remembered) continue;
      if (surplus > 0) surplus -= 1;
      else writer.item(source.item.bytes, source.item.start, source.item.bodyEnd);
    }
  }
  put(settings);
}

/** Replays the idempotency keys of all state files to merge. Returns how many were evicted, and the settings in effect at the end. */
function walkWindow(sources: readonly StateFileReader[]): {
  readonly left: number;
  readonly settings: Extract<ControlCommand, { kind: "settings" }> | undefined;
} {
  const outcome = newRemembered();
  let settings: Extract<ControlCommand, { kind: "settings" }> | undefined;
  // Timestamps of the idempotency keys, oldest first; the first `left` keys were dropped. A million keys take 8 MB.
  const times: number[] = [];
  let left = 0;
  for (const source of sources) {
    source.beginWindow();
    while (source.next()) {
      const command = source.item.control();
      if (command?.kind === "settings") settings = command;
      if (source.item.kind !== COMMAND.remembered || settings === undefined) continue;
      source.item.remembered(outcome);
      times.push(outcome.timestampMs);
      const expiredMs = outcome.timestampMs - settings.idempotencyTtlMs;
      while (left < times.length && (times[left] ?? 0) <= expiredMs) left += 1;
      left = Math.max(left, times.length - settings.idempotencyKeysMax);
    }
  }
  return { left, settings };
}
