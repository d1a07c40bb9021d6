// Judges that no job of a work queue starves, and that a backlog stays unread. It reads the committed log, not the leader's turns.
// When a job could first run, the jobs before it fix how many lease requests may pass it over.

import type { TrackedJob } from "../../../src/base/model/queue.ts";
import { BROKER_TUNING, type BrokerTuning } from "../../../src/engine/broker/tuning.ts";
import type { EntryHeader } from "../../../src/engine/log/mod.ts";
import type { Ledger } from "../cluster/ledger.ts";
import type { LedgerQueue } from "../cluster/queue-ledger.ts";
import { claim } from "../shadow.ts";
import { keyHashIn, type WaitingJob, waitingJobs } from "./waiting-jobs.ts";

/** What the log does not tell. */
interface Workload {
  /** Most lease requests at one time, and the largest limit of one. */
  readonly workers: number;
  readonly limitMax: number;
  readonly tuning: Partial<BrokerTuning> | undefined;
  /** Whether a fault may delay the reads of a partition. */
  readonly mayStall?: (topicId: number, partition: number) => boolean;
}

/** A job's wait, with the queue as it was when the job could first run. */
interface Wait {
  readonly job: WaitingJob;
  readonly dueCount: number;
  readonly unreadCount: number;
  readonly index: number;
  readonly leaders: number;
  passedBy: number;
  /** The longest due line since then. */
  dueMax: number;
}

/** Judges all queues of one simulation. */
export class FairnessJudge {
  readonly #ledger: Ledger;
  readonly #workload: Workload;
  readonly #tuning: BrokerTuning;
  readonly #waits = new Map<LedgerQueue, Map<string, Wait>>();
  /** The leases of the current entry. */
  readonly #leases = new Map<LedgerQueue, TrackedJob[]>();
  /** By queue and partition: the highest offset that has had a time, and the jobs that were tracked although they could run. */
  readonly #ahead = new Map<string, { timed: number; offsets: number[]; window: number }>();
  /** The terms in which jobs were leased. */
  readonly #terms = new Set<number>();
  /** No request has got more jobs. */
  #limit = 1;

  constructor(ledger: Ledger, workload: Workload) {
    this.#ledger = ledger;
    this.#workload = workload;
    this.#tuning = { ...BROKER_TUNING, ...workload.tuning };
  }

  /** Judges every entry from now on. */
  watch(): void {
    this.#ledger.queues.onTracked.push((queue, before, job) => {
      if (job.attempts > (before?.attempts ?? 0)) this.#leases.getOrInsert(queue, []).push(job);
      this.#checkTracking(queue, job);
    });
    this.#ledger.onEntry.push((_index, _state, header) => {
      for (const [queue, leases] of this.#leases) this.#passOver(queue, leases, header);
      this.#leases.clear();
    });
  }

  /** Counts an entry's leases against every job that could run before it and still can. */
  #passOver(
    queue: LedgerQueue,
    leases: TrackedJob[],
    { index, term, timestampMs }: EntryHeader,
  ): void {
    this.#limit = Math.max(this.#limit, Math.min(leases.length, this.#workload.limitMax));
    const leaders = this.#terms.add(term).size;
    const dueCount = [...queue.held.values()].filter(
      ({ readyMs, leasedUntilMs }) => readyMs > 0 && (leasedUntilMs || readyMs) <= timestampMs,
    ).length;
    const unreadCount = queue.topic.partitions.reduce(
      (sum, { records }, partition) => sum + records.length - (queue.next[partition] ?? 0),
      0,
    );
    const waits = new Map<string, Wait>();
    for (const partition of queue.topic.partitions.keys())
      for (const job of waitingJobs(queue, partition, timestampMs)) {
        const place = `${partition}/${job.offset}`;
        const wait = this.#waits.get(queue)?.get(place);
        waits.set(
          place,
          wait ?? { job, dueCount, unreadCount, index, leaders, passedBy: 0, dueMax: dueCount },
        );
        if (wait === undefined || this.#isExcused(queue, job)) continue;
        wait.dueMax = Math.max(wait.dueMax, dueCount + leases.length);
        wait.passedBy += leases.length;
        const bound = this.#limit * this.#requestsMax(queue, wait);
        if (wait.passedBy > bound)
          claim(
            false,
            `The ${job.state} job ${queue.id} ${place} is passed over by more than ${bound} leases in entries ${wait.index} to ${index}`,
          );
      }
    this.#waits.set(queue, waits);
  }

  #requestsMax(
    { topic }: LedgerQueue,
    { job, dueCount, dueMax, unreadCount, leaders }: Wait,
  ): number {
    const elections = this.#terms.size - leaders;
    // A new leader begins another round, and repeats the reads.
    const fresh = job.turns > 0 ? (job.turns + elections) * topic.partitions.length : 0;
    const due = job.mayBeDue ? dueCount + elections : 0;
    const isOpening = job.state !== "unread";
    const reads = isOpening ? job.reads * (1 + elections) : job.reads + elections;
    // If reads are small, records count as scattered: the leader hands out what it has read, in the order of the log,
    // before it reads for the partition whose turn it is (`ReadAhead.countScattered`).
    const mayBeScattered = this.#workload.tuning?.queueReadAheadBytes !== undefined;
    const older = mayBeScattered && job.state === "unread" ? unreadCount : 0;
    const duePerFresh = Math.max(1, dueMax / this.#tuning.queueFreshPerRound);
    // Each line also waits for the share of the other. All workers may be served during a read, and before the leader
    // has applied the entry that frees the job and the one that tracks it.
    return (
      Math.ceil((1 + duePerFresh) * (fresh + older)) +
      2 * due +
      this.#workload.workers * (reads + 2)
    );
  }

  /** Whether the leader may be unable to read a job, or have no room to track it. */
  #isExcused({ topic, held, settings }: LedgerQueue, job: WaitingJob): boolean {
    const { workers, mayStall } = this.#workload;
    const tracked = this.#ledger.state.queues.trackedCount + held.size + 2 * workers * this.#limit;
    if (job.state === "unread" && tracked >= this.#tuning.queueMessagesMax) return true;
    const needsRead = job.reads > 0 || settings.at(-1)!.isCoalescing === true;
    return needsRead && mayStall?.(topic.id, job.partition) === true;
  }

  /** An unread job that could run is tracked without a lease only for a merge or a discard. */
  #checkTracking(queue: LedgerQueue, job: TrackedJob): void {
    const { partition, offset } = job;
    const ahead = this.#ahead.getOrInsert(`${queue.id} ${partition}`, {
      timed: 0,
      offsets: [],
      window: 1.25 * Math.ceil(this.#tuning.queueMergeWindow / queue.topic.partitions.length),
    });
    if (job.readyMs > 0) ahead.timed = Math.max(ahead.timed, offset);
    if (job.readyMs > 0 || offset < (queue.next[partition] ?? 0)) return;
    if (mayWaitForKey(queue, job) || this.#mayTrackToDiscard(queue)) return;
    ahead.offsets.push(offset);
    // The window begins at the job whose turn it is: a due one, or the oldest fresh one.
    const oldest = ahead.offsets.find((at) => queue.held.get(`${partition}/${at}`)?.readyMs === 0);
    const end = Math.max(ahead.timed, oldest ?? offset) + ahead.window;
    claim(
      queue.settings.some(({ isCoalescing }) => isCoalescing) && offset < end,
      `Job ${queue.id} ${partition}/${offset} is tracked before its turn`,
    );
  }

  #mayTrackToDiscard({ topic, group }: LedgerQueue): boolean {
    const { tuning } = this.#workload;
    const mayLackMarks = tuning?.cancelMarksMax !== undefined;
    const prefix = `${topic.name} ${group} ${mayLackMarks ? "" : "*"}`;
    return this.#ledger.queues.unwanted.values().some((name) => name.startsWith(prefix));
  }
}

/** Any earlier job or pause counts, because the leader may not have applied its end. */
function mayWaitForKey(queue: LedgerQueue, { partition, offset, keyHash }: TrackedJob): boolean {
  if (keyHash === 0) return false;
  const { records } = queue.topic.partitions[partition]!;
  return (
    queue.settings.some(({ pausedKeys }) => pausedKeys !== undefined) ||
    records.findIndex((record) => keyHashIn(queue, record) === keyHash) < offset
  );
}
