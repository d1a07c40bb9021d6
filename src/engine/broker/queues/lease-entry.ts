// Collects what one lease request changes in a work queue, and writes it into one log entry. It chooses nothing.

import { assert } from "../../../base/lib/assert.ts";
import {
  hasEndedByExpiry,
  type LeasedMessage,
  type QueueSettings,
  type TrackedJob,
} from "../../../base/model/queue.ts";
import {
  BACKOFF_MS_MAX,
  HELD,
  MESSAGE_HELD_BYTES,
  QUEUE_ADVANCED_BYTES,
  SETTLED,
} from "../../../base/model/queue-codec.ts";
import type { Replica } from "../../replica/mod.ts";
import type { Queue, Topic } from "../../topics/mod.ts";
import { leaseText, tagAt } from "./lease-id.ts";
import type { QueueChanges } from "./queue-changes.ts";

/** A job that the entry stores. A lease gets its times when the entry is written. */
export interface JobChange {
  job: TrackedJob;
  /** Whether the job was unread. */
  readonly isNew: boolean;
  readonly isLeased: boolean;
}

/** The backoff in milliseconds between a delivery attempt and the next one. */
export function backoffAfter({ attemptsMax, backoffMs }: QueueSettings, attempt: number): number {
  if (attempt >= attemptsMax) return 0;
  return Math.min(backoffMs[attempt - 1] ?? backoffMs.at(-1) ?? 0, BACKOFF_MS_MAX);
}

/** The lease of a job that is extended to `wantedMs`, as far as the queue's time limit allows. It ends at `nowMs` at the earliest. */
export function leaseUntil(
  { timeoutMs = Infinity }: QueueSettings,
  job: TrackedJob,
  wantedMs: number,
  nowMs: number,
): Pick<TrackedJob, "leasedUntilMs" | "spanMs"> {
  // An attempt that began without a time limit counts from its first extension under one.
  const startMs = job.spanMs ? job.leasedUntilMs - job.spanMs : nowMs;
  const leasedUntilMs = Math.max(nowMs, Math.min(wantedMs, startMs + timeoutMs));
  const spanMs = timeoutMs === Infinity ? 0 : Math.min(leasedUntilMs - startMs, timeoutMs);
  return { leasedUntilMs, spanMs };
}

/** The planned commands of one log entry. It must be written in the same turn of the event loop. */
export class LeaseEntry {
  readonly queue: Queue;
  readonly topic: Topic;
  /** Number of jobs that it leases, and of unread jobs that it tracks, with or without a lease. */
  leasedCount = 0;
  newCount = 0;
  /** The queue's new position in each partition in which it moves. */
  readonly positions = new Map<number, number>();
  /** The partitions in which it tracks a job that could run, without leasing it. */
  readonly trackedAhead = new Set<number>();
  readonly #jobs: JobChange[] = [];
  readonly #settled: { readonly job: TrackedJob; readonly how: number }[] = [];
  /** The keys of the merged jobs that had used an attempt. */
  #failedKeys: Set<number> | undefined;
  readonly #replica: Replica;
  readonly #changes: QueueChanges;

  constructor(
    deps: { readonly replica: Replica; readonly changes: QueueChanges },
    queue: Queue,
    topic: Topic,
  ) {
    this.#replica = deps.replica;
    this.#changes = deps.changes;
    this.queue = queue;
    this.topic = topic;
  }

  get isEmpty(): boolean {
    return this.#bytes === 0;
  }

  /** An entry must fit into a segment, with one more merge and the headers. */
  get isFull(): boolean {
    return this.#bytes > 0.75 * this.#replica.log.writeBytesMax;
  }

  get #bytes(): number {
    const settled = this.#settled.length;
    return (
      (this.#jobs.length + settled) * MESSAGE_HELD_BYTES +
      (settled + this.positions.size) * QUEUE_ADVANCED_BYTES
    );
  }

  add(change: JobChange): void {
    this.#jobs.push(change);
    if (change.isNew) this.newCount += 1;
    if (change.isLeased) this.leasedCount += 1;
  }

  /** @param how One of `SETTLED`. */
  settle(job: TrackedJob, how: number): void {
    this.#settled.push({ job, how });
    if (how === SETTLED.merged && job.attempts > 0)
      this.#failedKeys = (this.#failedKeys ?? new Set()).add(job.keyHash);
  }

  /** Adds the commands to the log. Returns the leases, which hold once their entry is committed. */
  write(leaseMs: number): LeasedMessage[] {
    if (this.isEmpty) return [];
    const { queue, topic } = this;
    const { batcher, writes } = this.#replica;
    const changes = this.#changes;
    batcher.open(this.#bytes);
    const tag = tagAt(this.#replica, writes.openIndex);
    const leases: LeasedMessage[] = [];
    for (const { job, how } of this.#settled) changes.settle(queue, job, how);
    for (const { job, isNew, isLeased } of this.#jobs) {
      if (isNew) this.#assertUnread(job);
      if (isLeased) this.#assertLeasable(job, isNew);
      const how = isNew ? HELD.first : HELD.again;
      if (isLeased) leases.push(this.#writeLease(job, how, leaseMs, tag));
      else changes.track(queue, job, how);
    }
    changes.added(this.newCount);
    for (const partition of this.trackedAhead) changes.tracksAhead(queue, partition);
    if (leases.length > 0) changes.totals.leased(tag, leases.length, batcher.timestampMs);
    for (const [partition, nextOffset] of this.positions)
      changes.advance(queue, partition, nextOffset, topic);
    batcher.close();
    writes.wantSubmit();
    return leases;
  }

  /** A record becomes a job once: in the entry that moves the queue's position past it. */
  #assertUnread({ partition, offset }: TrackedJob): void {
    assert(offset >= this.queue.nextOf(partition), "Job %s is read twice", offset);
    assert(offset < (this.positions.get(partition) ?? 0), "Job %s stays unread", offset);
  }

  #assertLeasable(job: TrackedJob, isNew: boolean): void {
    const { queue } = this;
    const { partition, offset, keyHash } = job;
    assert(!job.isCancelled, "Job %s is leased after its cancellation", offset);
    assert(job.followers === undefined, "Job %s is leased with its key's backlog", offset);
    if (isNew) {
      // One running job per key: an unread one runs only if its key has no other.
      assert(
        !this.#changes.isKeyTracked(queue, partition, keyHash),
        "Job %s overtakes one of its key",
        offset,
      );
    } else {
      // One lease per job: the state that has shown it as free must be its newest.
      assert(!this.#changes.isBusy(queue, job), "Job %s is leased during a change", offset);
      assert(job.attempts < queue.settings.attemptsMax, "Job %s has no attempt left", offset);
    }
  }

  #writeLease(job: TrackedJob, how: number, leaseMs: number, tag: number): LeasedMessage {
    const { queue } = this;
    const changes = this.#changes;
    const { timeoutMs } = queue.settings;
    const grantedMs = Math.min(leaseMs, timeoutMs ?? Infinity);
    const leasedUntilMs = this.#replica.batcher.timestampMs + grantedMs;
    const attempt = job.attempts + 1;
    const hasExpired = hasEndedByExpiry(job);
    if (job.leasedUntilMs > 0) {
      changes.totals.of(queue).retried += 1;
      changes.totals.ended(queue, job.tag);
    }
    const leased = {
      ...job,
      attempts: attempt,
      // The lease states the time of the next attempt, so its expiry needs no entry.
      readyMs: leasedUntilMs + backoffAfter(queue.settings, attempt),
      leasedUntilMs,
      spanMs: timeoutMs === undefined ? 0 : grantedMs,
      tag,
      hasExpired,
    };
    changes.track(queue, leased, how);
    const { partition, offset, isRedriven } = job;
    const lease = leaseText(leased);
    const replacesFailed = this.#failedKeys?.has(job.keyHash);
    return {
      partition,
      offset,
      attempt,
      lease,
      leasedUntilMs,
      timeoutMs,
      hasExpired,
      isRedriven,
      replacesFailed,
    };
  }
}
