// Creates, describes and steers work queues.

import type { CallOptions, Cluster } from "./cluster.ts";
import { AyderError } from "./errors.ts";
import { contentOf, memberOf } from "./messages.ts";
import { optionCheck, refuse } from "./options.ts";
import { groupPathOf } from "./paths.ts";
import { pausedKeyOf, Queue, type QueueSettings, type WirePausedKey } from "./queue.ts";

/** The settings of a queue, and how many jobs are in which state. */
export interface QueueStatus {
  readonly settings: Omit<QueueSettings, "from">;
  readonly isPaused: boolean;
  readonly pausedKeys: readonly Uint8Array[];
  readonly ready: number;
  readonly leased: number;
  readonly delayed: number;
  readonly dead: number;
  readonly lost: number;
  readonly waitingWorkers: number;
  /** Why the queue cannot hand out or give up jobs. */
  readonly trouble: string | undefined;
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

/** Which dead jobs to give back. Default: all, up to `limit`. */
export interface RedriveOptions extends KeyOptions {
  /** Default: 1,000. */
  readonly limit?: number | undefined;
}

interface WireQueue
  extends Pick<QueueStatus, "ready" | "leased" | "delayed" | "dead" | "lost">,
    Pick<QueueSettings, "order" | "retain"> {
  readonly mode?: "queue";
  readonly lease_ms: number;
  readonly max_attempts: number;
  readonly backoff_ms: readonly number[];
  readonly dead_letter: string | null;
  readonly timeout_ms: number | null;
  readonly rate: { readonly max: number; readonly per_ms: number } | null;
  readonly paused: boolean;
  readonly paused_keys: readonly WirePausedKey[];
  readonly waiting_workers: number;
  readonly trouble: string | null;
}

const KEY = { key: 1, signal: 1, timeoutMs: 1 } as const;
const CHECKS = {
  pause: optionCheck<KeyOptions>("queues.pause", KEY),
  resume: optionCheck<KeyOptions>("queues.resume", KEY),
  redrive: optionCheck<RedriveOptions>("queues.redrive", { ...KEY, limit: 1 }),
  discard: optionCheck<DiscardOptions>("queues.discard", {
    ...KEY,
    state: 1,
    partition: 1,
    offset: 1,
    limit: 1,
  }),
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
    await new Queue(this.#cluster, topic, group).open(settings, options);
  }

  /** Describes a queue. Rejects with `not_found` if there is none. */
  async get(topic: string, group: string, options?: CallOptions): Promise<QueueStatus> {
    // With `members`, the leader answers: a follower may not know a new queue yet.
    const path = `${groupPathOf(topic, group)}?members=1`;
    const wire = await this.#cluster.json<WireQueue>({ ...options, path });
    if (wire.mode !== "queue")
      throw new AyderError("wrong_group_mode", `Group ${group} is no work queue: use groups.get`);
    const { ready, leased, delayed, dead, lost, order, retain, rate } = wire;
    return {
      settings: {
        leaseMs: wire.lease_ms,
        maxAttempts: wire.max_attempts,
        backoffMs: wire.backoff_ms,
        order,
        deadLetter: wire.dead_letter,
        retain,
        timeoutMs: wire.timeout_ms,
        rate: rate && { max: rate.max, perMs: rate.per_ms },
      },
      isPaused: wire.paused,
      pausedKeys: wire.paused_keys.map(pausedKeyOf),
      ready,
      leased,
      delayed,
      dead,
      lost,
      waitingWorkers: wire.waiting_workers,
      trouble: wire.trouble ?? undefined,
    };
  }

  /** Stops the handing out of jobs, or of those of one key. Workers keep the jobs that they have. */
  async pause(topic: string, group: string, options?: KeyOptions): Promise<void> {
    await this.#steer("pause", `${groupPathOf(topic, group)}/pause`, options);
  }

  /** Ends a pause of the queue, or of one key. */
  async resume(topic: string, group: string, options?: KeyOptions): Promise<void> {
    await this.#steer("resume", `${groupPathOf(topic, group)}/resume`, options);
  }

  /** Drops jobs. `leased` counts those that stay because a worker has them, and `more` says that `limit` was reached. */
  async discard(
    topic: string,
    group: string,
    options: DiscardOptions,
  ): Promise<{ readonly discarded: number; readonly leased: number; readonly more: boolean }> {
    const path = `${groupPathOf(topic, group)}/discard`;
    const { discarded, leased, more } = await this.#steer<"discarded" | "leased">(
      "discard",
      path,
      options,
    );
    return { discarded, leased, more };
  }

  /** Gives dead jobs back to their queue, from its dead-letter topic. `more` says that `limit` was reached. */
  async redrive(
    topic: string,
    group: string,
    options: RedriveOptions = {},
  ): Promise<{ readonly redriven: number; readonly skipped: number; readonly more: boolean }> {
    const { signal, timeoutMs } = options;
    const from = (await this.get(topic, group, { signal, timeoutMs })).settings.deadLetter;
    if (from === null)
      throw new AyderError("invalid_parameter", `Queue ${group} has no dead-letter topic`);
    const { redriven, skipped, more } = await this.#steer<"redriven" | "skipped">(
      "redrive",
      "/broker/redrive",
      options,
      { from, topic, group },
    );
    return { redriven, skipped, more };
  }

  #steer<Count extends string>(
    verb: keyof typeof CHECKS,
    path: string,
    options: KeyOptions = {},
    fields = {},
  ): Promise<Record<Count, number> & { more: boolean }> {
    CHECKS[verb](options, refuse);
    const { key, signal, timeoutMs, ...others } = options;
    if ((key === undefined || key === null) && "key" in options && verb !== "redrive")
      throw new TypeError(`The key of queues.${verb} is ${key}: leave it out to mean all keys`);
    const body = JSON.stringify({
      ...others,
      ...fields,
      ...(key !== undefined && memberOf("key", contentOf(key))),
    });
    // A second discard could drop jobs that were written after the first.
    return this.#cluster.json({ path, body, signal, timeoutMs, isRepeatable: verb !== "discard" });
  }
}
