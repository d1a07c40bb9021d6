// Finds the job of each work queue that has not moved for the longest time: a worker keeps it, it fails again and again, or no
// worker takes it. Only the monitor's rounds drive this, and it changes nothing in a queue.

import { ColdFailure } from "../../../base/model/cold-reads.ts";
import type { TrackedJob } from "../../../base/model/queue.ts";
import type { Replica } from "../../replica/mod.ts";
import type { Queue, Topic } from "../../topics/mod.ts";
import type { PartitionOffset } from "../groups/group-changes.ts";
import type { BrokerTuning } from "../tuning.ts";
import type { JobSearch } from "./job-search.ts";
import { tagAt } from "./lease-id.ts";
import { isKeyPaused, pausedHashesOf } from "./pauses.ts";
import type { JobCounts, QueueCounts } from "./queue-counts.ts";
import { keyHashOf } from "./unread-record.ts";
import type { WaitingWorkers } from "./waiting-workers.ts";

/** A job that does not move. Its key is cut, and undefined if it has none or was not read yet. */
export interface StalledJob extends PartitionOffset {
  readonly attempts: number;
  readonly key?: Uint8Array | undefined;
}

/** Why and for how long a queue's job has not moved. An untaken job is undefined until it is found. */
export interface Stall {
  readonly cause: "kept" | "failing" | "untaken";
  readonly ms: number;
  readonly job: StalledJob | undefined;
}

/** What the checks of one queue have seen so far. */
interface Watch {
  /** The oldest lease, and where the search for an older one continues. */
  kept?: { readonly job: TrackedJob; readonly sinceMs: number } | undefined;
  leasePlace: number;
  /** By partition, the oldest job, if it was handed out. */
  readonly tried: ({ readonly offset: number; readonly sinceMs: number } | undefined)[];
  /** Set while jobs are free and none is taken. `from` is where the search for the first continues. */
  idle?: { position: number; sinceMs: number; from: PartitionOffset; job?: StalledJob } | undefined;
  /** The last job whose key was read. */
  named?: Omit<StalledJob, "attempts">;
  isReading: boolean;
  stall?: Stall | undefined;
}

interface Dependencies {
  readonly replica: Replica;
  readonly counts: QueueCounts;
  readonly workers: WaitingWorkers;
  readonly search: JobSearch;
}

const START = { partition: 0, offset: 0 };

/** Watches the work queues for jobs that do not move. */
export class Stalls {
  readonly #deps: Dependencies;
  readonly #tuning: BrokerTuning;
  readonly #marks: { readonly tag: number; readonly atMs: number }[] = [];
  #watches = new WeakMap<Queue, Watch>();

  constructor(deps: Dependencies, tuning: BrokerTuning) {
    this.#tuning = tuning;
    this.#deps = deps;
    deps.replica.leadership.onEnd(() => {
      this.#watches = new WeakMap();
    });
  }

  get #nowMs(): number {
    return this.#deps.replica.clock.monotonicMs();
  }

  /** Notes how far the log is. A lease names the index of its entry, so the marks tell its age, also to a new leader. */
  mark(): void {
    if (this.#nowMs - (this.#marks.at(-1)?.atMs ?? -Infinity) < this.#tuning.stallMarkMs) return;
    const { replica } = this.#deps;
    this.#marks.push({ tag: tagAt(replica, replica.appliedIndex), atMs: this.#nowMs });
    if (this.#marks.length > this.#tuning.stallMarksMax) this.#marks.shift();
  }

  /** The result of the last check of a queue. */
  of(queue: Queue): Stall | undefined {
    return this.#watches.get(queue)?.stall;
  }

  /**
   * Checks a queue on the leader. `free` counts the ready jobs that neither a pause nor the rate stops.
   * @param position Changes whenever a job is taken for the first time or is settled.
   */
  check(
    queue: Queue,
    topic: Topic,
    { ready, leased }: JobCounts,
    position: number,
  ): { readonly free: number; readonly stall: Stall | undefined; readonly cost: number } {
    const watch = this.#watches.get(queue) ?? { leasePlace: 0, tried: [], isReading: false };
    this.#watches.set(queue, watch);
    const isStopped = ready === 0 || this.#deps.workers.allowed(queue) === 0;
    const free = isStopped ? 0 : Math.max(0, ready - this.#pausedCount(queue, topic));
    if (free === 0 || leased > 0) watch.idle = undefined;
    else if (watch.idle?.position !== position)
      watch.idle = { position, sinceMs: this.#nowMs, from: START };
    const { idle } = watch;
    const [longest] = [
      ...this.#kept(queue, watch),
      ...this.#failing(queue, topic, watch),
      ...(idle ? [this.#stall("untaken", idle.sinceMs, idle.job)] : []),
    ].sort((one, other) => other.ms - one.ms);
    watch.stall = longest && this.#named(queue, topic, watch, longest);
    const keys = isStopped ? 0 : pausedHashesOf(queue).size * topic.partitions;
    return {
      free,
      stall: watch.stall,
      cost: (Math.min(leased, this.#tuning.stallStepJobsMax) + keys) >> 2,
    };
  }

  #stall(cause: Stall["cause"], sinceMs: number, job: StalledJob | undefined): Stall {
    return { cause, ms: this.#nowMs - sinceMs, job };
  }

  /** The jobs that count as ready although their key is paused: the first one of each. */
  #pausedCount(queue: Queue, { partitions }: Topic): number {
    const nowMs = this.#deps.replica.writes.entryMs;
    let count = 0;
    for (const keyHash of pausedHashesOf(queue))
      for (let partition = 0; partition < partitions; partition++) {
        const first =
          queue.tracked.firstOfKey(partition, keyHash) ??
          this.#deps.counts.indexOf(queue).jobs.firstOfKey(partition, keyHash);
        if (first !== undefined && first.readyMs <= nowMs) count += 1;
      }
    return count;
  }

  /** The oldest attempt, once it has outlasted the queue's lease. A time limit ends an attempt by itself. */
  *#kept({ tracked, settings }: Queue, watch: Watch): Iterable<Stall> {
    const nowMs = this.#deps.replica.writes.entryMs;
    const known = watch.kept?.job;
    const present = known && tracked.find(known.partition, known.offset);
    if (present === undefined || present.tag !== known?.tag || present.leasedUntilMs <= nowMs)
      watch.kept = undefined;
    const some = tracked.leases(watch.leasePlace, this.#tuning.stallStepJobsMax);
    watch.leasePlace =
      some.length < this.#tuning.stallStepJobsMax
        ? 0
        : watch.leasePlace + this.#tuning.stallStepJobsMax;
    let oldest = watch.kept?.job;
    for (const one of some)
      if (one.leasedUntilMs > nowMs && (oldest === undefined || isBefore(one.tag, oldest.tag)))
        oldest = one;
    if (oldest === undefined) return;
    if (oldest !== watch.kept?.job) {
      const mark = this.#marks.find(({ tag }) => !isBefore(tag, oldest.tag));
      watch.kept = { job: oldest, sinceMs: mark?.atMs ?? this.#nowMs };
    }
    const stall = this.#stall("kept", watch.kept.sinceMs, oldest);
    if (settings.timeoutMs === undefined && stall.ms > settings.leaseMs) yield stall;
  }

  /** The oldest job of each partition, if it has had many attempts. */
  *#failing(queue: Queue, { partitions }: Topic, { tried }: Watch): Iterable<Stall> {
    const budget = { left: this.#tuning.stallStepJobsMax };
    for (let partition = 0; partition < partitions; partition++) {
      const offset = queue.tracked.size && queue.tracked.offsetsOf(partition).oldest(budget);
      const job = Number.isFinite(offset) ? queue.tracked.find(partition, offset) : undefined;
      const isTried = job !== undefined && job.attempts > 0;
      if (!isTried || queue.settings.isPaused === true || isKeyPaused(queue, job.keyHash)) {
        tried[partition] = undefined;
        continue;
      }
      const known = tried[partition];
      const sinceMs = known?.offset === offset ? known.sinceMs : this.#nowMs;
      tried[partition] = { offset, sinceMs };
      if (job.attempts >= this.#tuning.stallAttemptsMin) yield this.#stall("failing", sinceMs, job);
    }
  }

  /** Adds the job's key if it is known, and otherwise begins to read it for a later check. */
  #named(queue: Queue, topic: Topic, watch: Watch, stall: Stall): Stall {
    const { job } = stall;
    const { named } = watch;
    if (job !== undefined && named?.partition === job.partition && named.offset === job.offset)
      return { ...stall, job: { ...job, key: named.key } };
    if (stall.ms < this.#tuning.stallNamedMs || watch.isReading) return stall;
    watch.isReading = true;
    const reading = job ? this.#readKey(topic, watch, job) : this.#findFree(queue, topic, watch);
    void reading
      .catch((error: unknown) => {
        if (!(error instanceof ColdFailure)) throw error;
      })
      .finally(() => {
        watch.isReading = false;
      });
    return stall;
  }

  #readKey(topic: Topic, watch: Watch, { partition, offset }: PartitionOffset): Promise<void> {
    return this.#deps.search.record(topic, { partition, offset }).then((record) => {
      watch.named = {
        partition,
        offset,
        key: record?.key?.slice(0, this.#tuning.stallKeyBytesMax),
      };
    });
  }

  /** Does one step of the search for a ready job whose key is not paused. */
  #findFree(queue: Queue, topic: Topic, { idle }: Watch): Promise<void> {
    const { search, counts } = this.#deps;
    const request = { state: "ready", from: idle?.from ?? START } as const;
    const step = search.unsettled(queue, topic, counts.indexOf(queue), request);
    return step.then(({ jobs: [job], next }) => {
      if (idle === undefined) return;
      idle.from = next ?? START;
      if (job !== undefined && !isKeyPaused(queue, keyHashOf(queue, job.record?.key)))
        idle.job = { partition: job.partition, offset: job.offset, attempts: job.attempts };
    });
  }
}

/** Compares the low 32 bits of two indexes of the log, which are less than 2^31 apart. */
const isBefore = (tag: number, other: number): boolean => ((tag - other) | 0) < 0;
