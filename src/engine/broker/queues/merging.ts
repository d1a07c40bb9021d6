// Decides for a queue with `coalesce` which job of a key runs, and which waiting jobs it replaces.
//
// Of the due jobs of a key, only the newest should run. But a queue can merge only the jobs that it
// tracks, and it knows only the hashes of their keys. So when a key has its turn, `choose` is
// called repeatedly, and returns the first of these steps that is still needed:
//
// 1. Track the unread jobs in a window after the job (`trackBelow`). Jobs that are written while
//    the request waits do not count, or a busy topic would never get a lease.
// 2. Track the key's later jobs that so far exist only as a count, `followers` (`reading`).
// 3. Read the records of the due jobs that share the hash, to compare whole keys (`reading`).
// 4. Name the job with the highest offset as the `survivor`, and the others as `merged`.
//
// For example, if offsets 3, 5 and 9 have one key, 9 is leased, and `job-choice.ts` settles 3 and 5
// in the same log entry. A job is never merged if it is redriven, cancelled, unreadable, out of
// attempts, excluded by `coalesceHeader`, or changed by an unapplied entry. Merging less is always
// safe, because the remaining jobs just run.

import { decodeLatin1, decodeText } from "../../../base/lib/codecs/bytes.ts";
import { DamagedRecords } from "../../../base/lib/fatal.ts";
import {
  headerTexts,
  type PackedHeaders,
  packedHeadersOf,
} from "../../../base/model/packed-headers.ts";
import type { TrackedJob } from "../../../base/model/queue.ts";
import { MESSAGE_HELD_BYTES } from "../../../base/model/queue-codec.ts";
import type { RecordCursor } from "../../../base/model/record.ts";
import { SCHEDULE_HEADER } from "../../../base/model/schedule.ts";
import type { Replica } from "../../replica/mod.ts";
import type { Queue, Topic } from "../../topics/mod.ts";
import type { BrokerTuning } from "../tuning.ts";
import type { KeyBacklogs } from "./key-backlog.ts";
import { groupOfCopy } from "./letter-headers.ts";
import type { QueueChanges } from "./queue-changes.ts";
import { type ReadRecords, rangeOf } from "./record-range.ts";
import { hasUnreadableDelay } from "./unread-record.ts";

/** What one request has found out while it waits for a merge. */
export interface MergeSearch {
  /** The ends of the partitions when it began. Later jobs are not waited for, or a busy topic would never get a lease. */
  readonly ends: number[];
  /** The retries that it has met, by partition and offset. */
  readonly retries: Set<string>;
  /** By partition and offset, the key of each job that was read; undefined if the job must not be merged. */
  readonly keys: Map<string, { readonly text: string; readonly isFiring: boolean } | undefined>;
}

/** The job that runs and those that it replaces, or what must happen before that is known. */
type MergeStep =
  | { readonly survivor: TrackedJob; readonly merged: readonly TrackedJob[] }
  | { readonly trackBelow: number }
  | { readonly reading: Promise<void> };

interface Dependencies {
  readonly replica: Replica;
  readonly changes: QueueChanges;
  readonly backlogs: KeyBacklogs;
  readonly read: ReadRecords;
}

/** Begins the search of one request. */
export const mergeSearch = (topic: Topic): MergeSearch => ({
  ends: [...topic.nextOffset],
  retries: new Set(),
  keys: new Map(),
});

const windowOf = ({ partitions }: Topic, tuning: BrokerTuning): number =>
  Math.ceil(tuning.queueMergeWindow / partitions);

/** Up to where a queue tracks jobs for the merge of one at `offset`: a little beyond its window, so that the next jobs need not wait again. */
export const mergeWindowEnd = (topic: Topic, offset: number, tuning: BrokerTuning): number =>
  offset + Math.floor(1.25 * windowOf(topic, tuning));

const nameOf = (partition: number, offset: number): string => `${partition} ${offset}`;

/** Whether the queue's `coalesce_header` lets a job be merged. */
export function fitsHeader({ settings }: Queue, headers: PackedHeaders, key: Uint8Array): boolean {
  if (settings.coalesceHeader === undefined) return true;
  const [kind] = headerTexts(headers, [settings.coalesceHeader]);
  return kind !== undefined && !kind.includes("/") && decodeText(key).startsWith(`${kind}/`);
}

/** Whether a job was written by a task's schedule. Its schedule header then equals its key. */
const isFiring = ({ settings }: Queue, cursor: RecordCursor, key: Uint8Array): boolean =>
  settings.coalesceHeader !== undefined &&
  headerTexts(packedHeadersOf(cursor), [SCHEDULE_HEADER])[0] === decodeText(key);

/** Merges the waiting jobs of a key. */
export class Merging {
  readonly #deps: Dependencies;
  readonly #tuning: BrokerTuning;

  constructor(deps: Dependencies, tuning: BrokerTuning) {
    this.#deps = deps;
    this.#tuning = tuning;
  }

  /** @param first The due job whose key has its turn. */
  choose(queue: Queue, topic: Topic, first: TrackedJob, search: MergeSearch): MergeStep {
    const { replica, changes, backlogs } = this.#deps;
    const { queueChainMax, queueStepJobsMax } = this.#tuning;
    const { partition, keyHash } = first;
    const alone = { survivor: first, merged: [] };
    if (first.isRedriven) return alone;
    // A due job beyond the first fresh one uses that one's window. Otherwise each retry could track
    // another window of jobs.
    const offset = Math.min(first.offset, queue.tracked.firstFreshOffset(partition));
    const window = windowOf(topic, this.#tuning);
    // A firing makes its schedule's retry due, perhaps after the search has begun. So each retry renews the end, once.
    if (first.attempts > 0 && !search.retries.has(nameOf(partition, first.offset))) {
      search.retries.add(nameOf(partition, first.offset));
      search.ends[partition] = topic.nextOffset[partition] ?? 0;
    }
    const end = search.ends[partition] ?? 0;
    const isBehind = queue.nextOf(partition) < Math.min(end, offset + window);
    if (isBehind && changes.capacityAheadFor(queue) > queueStepJobsMax)
      return { trackBelow: Math.min(end, mergeWindowEnd(topic, offset, this.#tuning)) };
    // All jobs of a merge must fit into one log entry.
    const max = Math.min(queueChainMax, replica.log.writeBytesMax / (8 * MESSAGE_HELD_BYTES));
    const chain = queue.tracked.ofKey(partition, keyHash, Math.max(2, max));
    const head = chain.find(({ followers }) => followers !== undefined);
    if (head && head.offset < end && chain.length < max)
      return { reading: backlogs.open(queue, head) };
    const due = chain.filter(
      (one) =>
        one.readyMs <= replica.writes.entryMs &&
        !hasUnreadableDelay(one) &&
        one.attempts < queue.settings.attemptsMax &&
        one.offset >= (topic.startOffset[partition] ?? 0) &&
        one.followers === undefined &&
        !one.isRedriven &&
        !one.isCancelled &&
        !changes.isBusy(queue, one),
    );
    if (due.length < 2) return alone;
    const keyOf = (one: TrackedJob) => search.keys.get(nameOf(partition, one.offset));
    const unknown = due
      .map((one) => one.offset)
      .filter((at) => !search.keys.has(nameOf(partition, at)));
    if (unknown.length > 0) return { reading: this.#readKeys(queue, partition, unknown, search) };
    const same = keyOf(first) ? due.filter((one) => keyOf(one)?.text === keyOf(first)?.text) : [];
    const [survivor = first, ...merged] = same.sort((one, other) => other.offset - one.offset);
    if (!keyOf(survivor)?.isFiring) return { survivor, merged };
    // A firing continues the attempts of earlier ones, or a schedule that always fails would never die.
    const attempts = Math.max(...same.map((one) => (keyOf(one)?.isFiring ? one.attempts : 0)));
    return { survivor: { ...survivor, attempts }, merged };
  }

  /**
   * Reads one batch from the lowest of the `unknown` offsets, and notes the key of each tracked job
   * in it that shares its hash with another. A job that cannot be read is not merged.
   */
  async #readKeys(
    queue: Queue,
    partition: number,
    unknown: number[],
    search: MergeSearch,
  ): Promise<void> {
    const { queueReadAheadMax: maxRecords, queueReadAheadBytes: maxBytes } = this.#tuning;
    const offset = Math.min(...unknown);
    const note = (cursor: RecordCursor): void => {
      const { bytes, keyStart, keyEnd, offset: at } = cursor;
      const job = queue.tracked.find(partition, at);
      if (job === undefined || queue.tracked.ofKey(partition, job.keyHash, 2).length < 2) return;
      const key = bytes.subarray(keyStart, keyEnd);
      const mayMerge =
        groupOfCopy(cursor, queue, partition, at) === undefined &&
        fitsHeader(queue, packedHeadersOf(cursor), key);
      const read = { text: decodeLatin1(key), isFiring: isFiring(queue, cursor, key) };
      search.keys.set(nameOf(partition, at), mayMerge ? read : undefined);
    };
    const request = { topicId: queue.topicId, partition, offset, maxRecords, maxBytes };
    const batch = this.#deps.read(request);
    try {
      rangeOf(batch instanceof Promise ? await batch : batch, offset, Infinity, note);
    } catch (error) {
      if (!(error instanceof DamagedRecords) || error.isRepairing) throw error;
    }
    search.keys.getOrInsert(nameOf(partition, offset), undefined);
  }
}
