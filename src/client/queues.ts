// Creates, describes and administers work queues.

import type * as Wire from "../server/http/schemas/reply-types.ts";
import type { CallOptions, Cluster } from "./cluster.ts";
import { AyderError } from "./errors.ts";
import { type JobListOptions, type ListedJob, listJobs, readJob } from "./listed-jobs.ts";
import { contentOf, memberOf } from "./messages.ts";
import { checkCall, optionCheck } from "./options.ts";
import { groupPathOf, queryOf } from "./paths.ts";
import { pausedKeyOf, Queue, type QueueSettings } from "./queue.ts";

/** The settings of a queue, and how many jobs are in which state. */
export interface QueueStatus {
  readonly topic: string;
  readonly group: string;
  readonly settings: Omit<QueueSettings, "from">;
  readonly isPaused: boolean;
  readonly pausedKeys: readonly Uint8Array[];
  readonly ready: number;
  readonly leased: number;
  readonly delayed: number;
  readonly dead: number;
  /** The dead jobs that the queue itself keeps, without a dead-letter topic. */
  readonly deadKept: number;
  readonly lost: number;
  readonly waitingWorkers: number;
  /** Why the queue cannot hand out or give up jobs. */
  readonly trouble: string | undefined;
  /** Estimated bytes that `retain` keeps on the disk beyond the retention. */
  readonly retainedBytes?: number | undefined;
  /** The job that keeps most of them. */
  readonly retainingJob?: RetainingJob | undefined;
}

/** The oldest unsettled job of a partition, at which retention stops. */
export interface RetainingJob {
  readonly partition: number;
  readonly offset: number;
  readonly bytes: number;
  readonly state: "leased" | "paused" | "delayed" | "ready" | "unread";
  /** When its lease, delay or backoff ends. */
  readonly untilMs: number | undefined;
}

/** Limits a call to the jobs of one key. */
export interface KeyOptions extends CallOptions {
  readonly key?: Uint8Array | string | undefined;
}

/** Which jobs to discard: those of a `key`, or the one at `partition` and `offset`. */
export interface DiscardOptions extends KeyOptions {
  /** Default: `waiting`. */
  readonly state?: "waiting" | "dead" | undefined;
  readonly partition?: number | undefined;
  readonly offset?: number | undefined;
  /** Default: 1,000. */
  readonly limit?: number | undefined;
}

/** Which jobs to cancel: those of a `key`, or the one at `partition` and `offset`. */
export type CancelOptions = Omit<DiscardOptions, "state">;

/** Which jobs to drop from a queue. */
export interface EmptyOptions extends CallOptions {
  /** `leased` cancels the running jobs, and `unsettled` is `waiting` and `leased`. Default: `waiting`. */
  readonly state?: "waiting" | "dead" | "leased" | "unsettled" | undefined;
}

/** Which queues to list. */
export interface QueueListOptions extends CallOptions {
  /** Default: all topics that the token may read. */
  readonly topic?: string | undefined;
}

/** Which dead jobs to give back: those of a `key`, or the one written at `partition` and `offset`. Default: all, up to `limit`. */
export interface RedriveOptions extends KeyOptions {
  readonly partition?: number | undefined;
  readonly offset?: number | undefined;
  /** Default: 1,000. */
  readonly limit?: number | undefined;
}

const KEY = { key: 1, signal: 1, timeoutMs: 1 } as const;
const PLACE = { ...KEY, partition: 1, offset: 1, limit: 1 } as const;
/** The most jobs that one request discards. */
const DISCARD_MAX = 10_000;
const checkList = optionCheck<QueueListOptions>("queues.list", {
  topic: 1,
  signal: 1,
  timeoutMs: 1,
});
const CHECKS = {
  cancel: optionCheck<CancelOptions>("queues.cancel", PLACE),
  empty: optionCheck<EmptyOptions>("queues.empty", { state: 1, signal: 1, timeoutMs: 1 }),
  pause: optionCheck<KeyOptions>("queues.pause", KEY),
  resume: optionCheck<KeyOptions>("queues.resume", KEY),
  redrive: optionCheck<RedriveOptions>("queues.redrive", PLACE),
  discard: optionCheck<DiscardOptions>("queues.discard", { ...PLACE, state: 1 }),
};

/** The work queues of a cluster. */
export class Queues {
  readonly #cluster: Cluster;

  constructor(cluster: Cluster) {
    this.#cluster = cluster;
  }

  /** Creates a queue and its topic, or changes the given settings. */
  async put(
    topic: string,
    group: string,
    settings: QueueSettings = {},
    options?: CallOptions,
  ): Promise<void> {
    checkCall(options);
    await new Queue(this.#cluster, topic, group).open(settings, options);
  }

  /** Describes a queue. Rejects with `not_found` if there is none. */
  async get(topic: string, group: string, options?: CallOptions): Promise<QueueStatus> {
    checkCall(options);
    return statusOf(topic, group, await this.#read(topic, group, options));
  }

  /** Yields the queues, sorted by topic and group. The deadline is that of each page. */
  async *list(options: QueueListOptions = {}): AsyncGenerator<QueueStatus, void> {
    checkList(options);
    const { topic, ...call } = options;
    let after: string | undefined;
    do {
      const page = await this.#cluster.json<Wire.QueuePage>({
        ...call,
        path: `/broker/queues${queryOf({ topic, after })}`,
      });
      for (const wire of page.queues) yield statusOf(wire.topic, wire.group, wire);
      after = page.next_after ?? undefined;
    } while (after !== undefined);
  }

  /** Yields the jobs in one state, by partition and offset. The deadline is that of each page. */
  jobs(topic: string, group: string, options?: JobListOptions): AsyncGenerator<ListedJob, void> {
    return listJobs(this.#cluster, topic, group, options);
  }

  /** Describes the job at the place that `produce` has returned. Rejects with `not_found` beyond the end of the partition. */
  async job(
    topic: string,
    group: string,
    partition: number,
    offset: number,
    options?: CallOptions,
  ): Promise<ListedJob> {
    checkCall(options);
    return readJob(this.#cluster, groupPathOf(topic, group), partition, offset, options);
  }

  /** Stops the handing out of jobs, or of those of one key. Workers keep the jobs that they have. */
  async pause(topic: string, group: string, options?: KeyOptions): Promise<void> {
    await this.#administer("pause", `${groupPathOf(topic, group)}/pause`, options);
  }

  /** Ends a pause of the queue, or of one key. */
  async resume(topic: string, group: string, options?: KeyOptions): Promise<void> {
    await this.#administer("resume", `${groupPathOf(topic, group)}/resume`, options);
  }

  /** Drops jobs. `leased` counts those that stay because a worker has them, and `more` says that `limit` was reached. */
  async discard(
    topic: string,
    group: string,
    options: DiscardOptions,
  ): Promise<{ readonly discarded: number; readonly leased: number; readonly more: boolean }> {
    const path = `${groupPathOf(topic, group)}/discard`;
    const { discarded, leased, more } = await this.#administer<Wire.Discarded>(
      "discard",
      path,
      options,
    );
    return { discarded, leased, more };
  }

  /** Drops the jobs that wait, and cancels those that run. Their workers learn of it when they next extend the lease. */
  async cancel(
    topic: string,
    group: string,
    options: CancelOptions,
  ): Promise<{ readonly discarded: number; readonly cancelled: number; readonly more: boolean }> {
    const path = `${groupPathOf(topic, group)}/discard`;
    const { discarded, cancelled, more } = await this.#administer<Wire.Discarded>(
      "cancel",
      path,
      options,
      { state: "unsettled" },
    );
    return { discarded, cancelled, more };
  }

  /** Drops all jobs in one state. It begins no further request after `timeoutMs`; `more` then says that jobs are left. */
  async empty(
    topic: string,
    group: string,
    options: EmptyOptions = {},
  ): Promise<{ readonly discarded: number; readonly cancelled: number; readonly more: boolean }> {
    const path = `${groupPathOf(topic, group)}/discard`;
    const endMs = performance.now() + (options.timeoutMs ?? this.#cluster.timeoutMs);
    const sum = { discarded: 0, cancelled: 0, more: false };
    do {
      const reply = await this.#administer<Wire.Discarded>("empty", path, options, {
        all: true,
        limit: DISCARD_MAX,
      });
      sum.discarded += reply.discarded;
      sum.cancelled += reply.cancelled;
      sum.more = reply.more;
    } while (sum.more && performance.now() < endMs);
    return sum;
  }

  /** Gives dead jobs back to their queue, also from its dead-letter topic. `more` says that `limit` was reached. After a lost reply, `redriven` lacks the jobs of that reply. */
  async redrive(
    topic: string,
    group: string,
    options?: RedriveOptions,
  ): Promise<{ readonly redriven: number; readonly skipped: number; readonly more: boolean }> {
    const path = `${groupPathOf(topic, group)}/redrive`;
    const { redriven, skipped, more } = await this.#administer<Wire.Redriven>(
      "redrive",
      path,
      options,
    );
    return { redriven, skipped, more };
  }

  async #read(topic: string, group: string, options?: CallOptions): Promise<Wire.QueueInfo> {
    // With `members`, the leader answers: a follower may not know a new queue yet.
    const path = `${groupPathOf(topic, group)}?members=1`;
    const wire = await this.#cluster.json<Wire.GroupOrQueue>({ ...options, path });
    if (wire.mode === "queue") return wire;
    throw new AyderError("wrong_group_mode", `Group ${group} is no work queue: use groups.get`);
  }

  #administer<Reply>(
    verb: keyof typeof CHECKS,
    path: string,
    options: KeyOptions = {},
    fields = {},
  ): Promise<Reply> {
    CHECKS[verb](options);
    const { key, signal, timeoutMs, ...others } = options;
    if ((key === undefined || key === null) && "key" in options && verb !== "redrive")
      throw new TypeError(`The key of queues.${verb} is ${key}: leave it out to mean all keys`);
    const body = JSON.stringify({
      ...others,
      ...fields,
      ...(key !== undefined && memberOf("key", contentOf(key))),
    });
    // A second discard could drop jobs that were written after the first.
    return this.#cluster.json({
      path,
      body,
      signal,
      timeoutMs,
      isRepeatable: !path.endsWith("/discard"),
    });
  }
}

function statusOf(topic: string, group: string, wire: Wire.QueueInfo): QueueStatus {
  const job = wire.retaining_job;
  const { ready, leased, delayed, dead, lost, order, retain, rate, coalesce } = wire;
  return {
    topic,
    group,
    settings: {
      leaseMs: wire.lease_ms,
      maxAttempts: wire.max_attempts,
      backoffMs: wire.backoff_ms,
      order,
      deadLetter: wire.dead_letter,
      retain,
      timeoutMs: wire.timeout_ms,
      rate: rate && { max: rate.max, perMs: rate.per_ms },
      coalesce,
      maxLeased: wire.max_leased,
    },
    isPaused: wire.paused,
    pausedKeys: wire.paused_keys.map(pausedKeyOf),
    ready,
    leased,
    delayed,
    dead,
    deadKept: wire.dead_kept,
    lost,
    waitingWorkers: wire.waiting_workers,
    trouble: wire.trouble ?? undefined,
    retainedBytes: wire.retained_bytes,
    retainingJob: job && {
      partition: job.partition,
      offset: job.offset,
      bytes: job.bytes,
      state: job.state,
      untilMs: job.until_ms,
    },
  };
}
