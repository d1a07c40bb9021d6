// Takes a work queue's unread records into one log entry, in the order of their offsets. Each record is leased, tracked until
// its time or its key has come, counted in its key's backlog, or skipped because it is no job of this queue.

import { isColdWait } from "../../../base/model/cold-reads.ts";
import type { TrackedJob } from "../../../base/model/queue.ts";
import type { Replica } from "../../replica/mod.ts";
import type { BrokerTuning } from "../tuning.ts";
import type { KeyBacklogs } from "./key-backlog.ts";
import type { JobChange, LeaseEntry } from "./lease-entry.ts";
import { mergeWindowEnd } from "./merging.ts";
import { isKeyPaused } from "./pauses.ts";
import type { QueueChanges } from "./queue-changes.ts";
import type { ReadAhead } from "./read-ahead.ts";
import { describeAll, jobOf, type UnreadRecord } from "./unread-record.ts";

/** What a scan depends on. */
export interface ScanDependencies {
  readonly replica: Replica;
  readonly changes: QueueChanges;
  readonly readAhead: ReadAhead;
  readonly backlogs: KeyBacklogs;
  readonly tuning: BrokerTuning;
}

/** The reads after which a request can get further. */
class AwaitedReads {
  disk: Promise<void> | undefined;
  /** A wait for the bucket keeps no other partition from being read. */
  #bucket: Promise<void> | undefined;

  get first(): Promise<void> | undefined {
    return this.disk ?? this.#bucket;
  }

  add(read: Promise<void>): void {
    // Only one of several failures reaches a worker. The others happen again.
    read.catch(() => undefined);
    if (isColdWait(read)) this.#bucket ??= read;
    else this.disk ??= read;
  }
}

/** One request's pass over unread records. Its work is bounded over all partitions together. */
export class UnreadScan {
  readonly reads = new AwaitedReads();
  /** Whether it has stopped before the end of a partition. */
  isBehind = false;
  readonly #deps: ScanDependencies;
  readonly #entry: LeaseEntry;
  /** The entry's last job of each key, by `keyIdOf`. */
  readonly #lastOfKey = new Map<number, JobChange>();
  /** Number of jobs that it has tracked without a lease, and of records for which it writes no command. */
  #unleased = 0;
  #skipped = 0;
  #isScattered: boolean | undefined;

  constructor(deps: ScanDependencies, entry: LeaseEntry) {
    this.#deps = deps;
    this.#entry = entry;
  }

  /** Leases the first jobs of a partition that can run, until the entry has `limit` leases. */
  lease(partition: number, limit: number): void {
    const { replica, changes, readAhead, tuning } = this.#deps;
    const entry = this.#entry;
    const { queue, topic } = entry;
    const end = topic.nextOffset[partition] ?? 0;
    this.#isScattered ??= readAhead.countScattered(queue, topic) > 0;
    const mayRead = !this.#isScattered || readAhead.isStraggler(queue, partition);
    const wantsMore = (): boolean =>
      entry.leasedCount < limit && this.#unleased < tuning.queueStepJobsMax;
    const capacityAhead = changes.capacityAheadFor(queue);
    let windowEnd: number | undefined;
    void this.#walk({ partition, end, mayRead, wantsMore }, (offset, record) => {
      const job = jobOf(partition, offset, record, replica.writes.entryMs);
      if (job.readyMs > 0 && this.#unleased >= capacityAhead) {
        changes.noteUnadmitted(queue, job);
        return false;
      }
      // A later record may replace this one, and only tracked jobs can be merged.
      if (queue.settings.isCoalescing && record.keyHash !== 0 && offset + 1 < end) {
        windowEnd = Math.min(end, mergeWindowEnd(topic, offset, tuning));
        return false;
      }
      this.#add(job, true);
      return true;
    });
    if (windowEnd !== undefined)
      void this.trackAhead(partition, windowEnd, Math.max(capacityAhead, this.#unleased + 1));
    this.isBehind ||= this.#positionOf(partition) < end;
  }

  /**
   * Leases a record in the entry that stores it, so that both share one sync. The queue must have no other job to give. Only
   * a job without a key or a delay qualifies, and only if nothing else is under way that could concern it.
   */
  leaseArriving(): void {
    const { replica, changes } = this.#deps;
    const { queue, topic, positions } = this.#entry;
    const lone = replica.writes.loneRecord;
    if (lone?.topicId !== topic.id || this.isBehind || changes.isFreeing(queue)) return;
    const { partition, baseOffset: offset } = lone;
    // Behind an open transaction of Kafka, the readable end is lower.
    if (offset !== topic.nextOffset[partition] || offset !== this.#positionOf(partition)) return;
    const batch = { slices: [lone], startOffset: offset, nextOffset: offset + 1 };
    const [record] = describeAll(queue, partition, offset, batch).records;
    if (
      record?.keyHash !== 0 ||
      record.notBeforeMs > 0 ||
      record.isForeign ||
      changes.capacityFor(queue) === 0
    )
      return;
    this.#add(jobOf(partition, offset, record, 0), true);
    positions.set(partition, offset + 1);
  }

  /** Tracks some of a partition's jobs below `end`, and leases none. Returns the read that it needs to go on. */
  trackAhead(partition: number, end: number, capacity = Infinity): Promise<void> | undefined {
    const wantsMore = (): boolean =>
      this.#unleased < Math.min(capacity, this.#deps.tuning.queueTrackedAheadMax);
    const nowMs = this.#deps.replica.writes.entryMs;
    return this.#walk({ partition, end, mayRead: true, wantsMore }, (offset, record) => {
      this.#add(jobOf(partition, offset, record, nowMs), false);
      return true;
    });
  }

  #positionOf(partition: number): number {
    const { positions, queue } = this.#entry;
    return positions.get(partition) ?? this.#deps.changes.positionOf(queue, partition).nextOffset;
  }

  /** Moves the queue's position. Each job that needs tracking goes to `take`, which returns false to stop before it. Returns the read at which it stopped. */
  #walk(
    { partition, end, mayRead, wantsMore }: Walk,
    take: (offset: number, record: UnreadRecord) => boolean,
  ): Promise<void> | undefined {
    const { changes, tuning } = this.#deps;
    const entry = this.#entry;
    const { queue, topic } = entry;
    const capacity = changes.capacityFor(queue);
    const position = this.#positionOf(partition);
    let offset = Math.max(position, topic.startOffset[partition] ?? 0);
    let reading: Promise<void> | undefined;
    while (offset < end && wantsMore() && !entry.isFull && this.#skipped < tuning.queueSkippedMax) {
      const record = this.#recordAt(partition, offset, mayRead);
      if (record === undefined || record instanceof Promise) {
        reading = record;
        break;
      }
      const isJob =
        record.holeEnd === undefined &&
        !record.isForeign &&
        !changes.isMarked(queue, partition, offset);
      if (!isJob || this.#countInBacklog(partition, record.keyHash)) this.#skipped += 1;
      else if (entry.newCount >= capacity || !take(offset, record)) break;
      offset = Math.min(record.holeEnd ?? offset + 1, end);
    }
    if (offset > position) entry.positions.set(partition, offset);
    if (offset === topic.nextOffset[partition]) this.#deps.readAhead.forget(queue.id, partition);
    return reading;
  }

  /** The record, or the read to wait for; undefined if it may not be read. A request starts one disk read, whatever the number of partitions. */
  #recordAt(
    partition: number,
    offset: number,
    mayRead: boolean,
  ): UnreadRecord | Promise<void> | undefined {
    const { readAhead } = this.#deps;
    const { queue, topic } = this.#entry;
    if (!mayRead || this.reads.disk !== undefined)
      return readAhead.known(queue, partition, offset) ?? this.reads.disk;
    const record = readAhead.at(queue, topic, partition, offset);
    if (record instanceof Promise) this.reads.add(record);
    return record;
  }

  /** Makes a record a follower of the head of its key's backlog. Returns false if the key has no head. */
  #countInBacklog(partition: number, keyHash: number): boolean {
    if (keyHash === 0) return false;
    let last = this.#lastOfKey.get(keyIdOf(partition, keyHash));
    if (last === undefined) {
      const job = this.#deps.changes.backlogHeadOf(this.#entry.queue, partition, keyHash);
      if (job === undefined) return false;
      last = { job, isNew: false, isLeased: false };
      this.#store(last);
    }
    if (last.job.followers === undefined) return false;
    last.job = { ...last.job, followers: last.job.followers + 1 };
    return true;
  }

  #add(job: TrackedJob, mayLease: boolean): void {
    const { changes, backlogs } = this.#deps;
    const { queue, trackedAhead } = this.#entry;
    const { partition, keyHash } = job;
    const isKeyBusy =
      keyHash !== 0 &&
      (this.#lastOfKey.has(keyIdOf(partition, keyHash)) ||
        changes.isKeyTracked(queue, partition, keyHash));
    const canRun = !isKeyBusy && job.readyMs === 0 && !isKeyPaused(queue, keyHash);
    const isLeased = canRun && mayLease;
    if (canRun && !mayLease) trackedAhead.add(partition);
    if (!isLeased) this.#unleased += 1;
    if (keyHash !== 0 && !isKeyBusy) backlogs.noteFree(queue, partition, keyHash);
    const isHead = isKeyBusy && backlogs.noteWaiting(queue, partition, keyHash);
    this.#store({ job: isHead ? { ...job, followers: 0 } : job, isNew: true, isLeased });
  }

  #store(change: JobChange): void {
    const { partition, keyHash } = change.job;
    if (keyHash !== 0) this.#lastOfKey.set(keyIdOf(partition, keyHash), change);
    this.#entry.add(change);
  }
}

/** How far a scan goes in one partition. */
interface Walk {
  readonly partition: number;
  readonly end: number;
  /** If false, it takes only the records that were read ahead. */
  readonly mayRead: boolean;
  readonly wantsMore: () => boolean;
}

const keyIdOf = (partition: number, keyHash: number): number => partition * 2 ** 32 + keyHash;
