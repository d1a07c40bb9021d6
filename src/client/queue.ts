// The calls that a worker makes to its work queue.

import type * as Wire from "../server/http/schemas/reply-types.ts";
import type { CallOptions, Cluster } from "./cluster.ts";
import { AyderError, unless } from "./errors.ts";
import type { Hold, Verdict } from "./job.ts";
import { bytesOf, fromBase64 } from "./messages.ts";
import { groupPathOf } from "./paths.ts";

/** The settings of a work queue. One that is left out keeps its value, or gets the node's default. */
export interface QueueSettings {
  readonly leaseMs?: number | undefined;
  readonly maxAttempts?: number | undefined;
  /** The pause after each failed attempt. The last one holds for all further attempts. */
  readonly backoffMs?: readonly number[] | undefined;
  /** `key`: jobs with the same key run one after the other. */
  readonly order?: "none" | "key" | undefined;
  /** The topic for jobs that are given up. Without one the queue itself keeps them. */
  readonly deadLetter?: string | null | undefined;
  /** Whether retention keeps the jobs that are not settled. */
  readonly retain?: boolean | undefined;
  /** Where a new queue begins. */
  readonly from?: "earliest" | "latest" | undefined;
  /** An attempt ends after this time, in every worker. `null`: no limit. */
  readonly timeoutMs?: number | null | undefined;
  /** All workers together get at most `max` jobs in any `perMs`. `null`: no limit. */
  readonly rate?: { readonly max: number; readonly perMs: number } | null | undefined;
  /** With `order: "key"`: of the due jobs of a key only the newest runs, and the older ones are settled as merged. */
  readonly coalesce?: boolean | undefined;
  /** Only jobs whose key begins with this header's value and a slash are merged. `null`: all. */
  readonly coalesceHeader?: string | null | undefined;
  /** All workers together hold at most so many jobs. `null`: no limit. */
  readonly maxLeased?: number | null | undefined;
}

/** What the node has made of a settlement. `expired`: the lease was over, and nothing was changed. */
export type JobOutcome = "acked" | "retried" | "released" | "rejected" | "expired" | "cancelled";

/** The settings that a worker must know. @internal */
export type Terms = Pick<Wire.QueueSet, "lease_ms" | "max_attempts">;

/** One work queue. Each call may be repeated: the node answers a second settlement like the first. @internal */
export class Queue {
  readonly cluster: Cluster;
  readonly topic: string;
  readonly group: string;

  constructor(cluster: Cluster, topic: string, group: string) {
    this.cluster = cluster;
    this.topic = topic;
    this.group = group;
  }

  /** Reads the queue's terms. Creates the queue and its topic if they are missing, unless `settings` is false. */
  async open(settings: QueueSettings | false | undefined, given?: CallOptions): Promise<Terms> {
    const options = this.cluster.limits(given);
    const path = groupPathOf(this.topic, this.group);
    if (settings === undefined || settings === false) {
      const found = await this.cluster
        .json<Partial<Terms>>({ ...options, path })
        .catch(unless("not_found", "topic_not_found"));
      if (found?.lease_ms !== undefined) return found as Terms;
    }
    if (settings === false) {
      // A follower may not know a new queue yet. This route goes to the leader, which names what is missing.
      await this.cluster.text({ ...options, path: `${path}/leases?limit=1` });
      return this.cluster.json({ ...options, path });
    }
    const {
      leaseMs,
      maxAttempts,
      backoffMs,
      deadLetter,
      timeoutMs,
      rate,
      maxLeased,
      coalesceHeader,
      ...others
    } = settings ?? {};
    const body = JSON.stringify({
      mode: "queue",
      lease_ms: leaseMs,
      max_attempts: maxAttempts,
      backoff_ms: backoffMs,
      dead_letter: deadLetter,
      timeout_ms: timeoutMs,
      rate: rate && { max: rate.max, per_ms: rate.perMs },
      max_leased: maxLeased,
      coalesce_header: coalesceHeader,
      // The node refuses those that it does not know.
      ...others,
    });
    const set = (): Promise<Terms> =>
      this.cluster.heeding<Terms>({ ...options, method: "PUT", path, body, isRepeatable: true });
    let terms: Terms | undefined;
    try {
      terms = await set().catch(unless("topic_not_found"));
    } catch (error) {
      unless("forbidden")(error);
      // A worker that may not set the queue up uses the one that exists.
      terms = await this.open(false, options).catch(unless("not_found", "topic_not_found"));
      if (terms === undefined) throw error;
      if (settings !== undefined) this.#warnOfOthers(JSON.parse(body), terms);
    }
    if (terms !== undefined) return terms;
    await this.#post("topics", { name: this.topic }, options).catch(unless("topic_exists"));
    return set();
  }

  #warnOfOthers(wanted: Readonly<Record<string, unknown>>, terms: object): void {
    const others = Object.entries(terms).filter(
      ([name, value]) => name in wanted && JSON.stringify(wanted[name]) !== JSON.stringify(value),
    );
    if (others.length === 0) return;
    const kept = others.map(([name, value]) => `${name} ${JSON.stringify(value)}`).join(", ");
    this.cluster.warn(
      `This worker may not change the queue ${this.group} of ${this.topic}, which keeps ${kept}`,
    );
  }

  /** Whether the queue has jobs that only its rate, or the lack of a worker, holds back. */
  async hasReady(signal: AbortSignal): Promise<boolean> {
    const path = groupPathOf(this.topic, this.group);
    const status = await this.cluster.json<Wire.QueueInfo>({ path, signal });
    if (status.ready === 0 || status.paused === true) return false;
    const paused = (status.paused_keys ?? []).map(pausedKeyOf);
    if (paused.length === 0) return true;
    // The first job of a paused key counts as ready, so only the list of jobs tells whether there are others.
    const list = `${path}/jobs?state=ready&encoding=b64&limit=${paused.length + 1}`;
    for (let after: string | null = ""; after !== null; ) {
      const page: Wire.JobPage = await this.cluster.json({
        path: `${list}&after=${after}`,
        signal,
      });
      if (page.jobs.some((job) => !paused.some((key) => hasKey(job, key)))) return true;
      after = page.next_after;
    }
    return false;
  }

  /** Settles jobs by their verdicts, and extends the leases of others. */
  async settle(
    ended: readonly Hold[],
    due: readonly Hold[],
    leaseMs: number,
    signal: AbortSignal,
    hasTraces = true,
  ): Promise<readonly Wire.LeaseResult[]> {
    const of = (kind: Verdict["kind"]) => ended.filter(({ verdict }) => verdict?.kind === kind);
    const named = ({ job }: Hold) => job.lease;
    const explained = ({ job: { lease }, verdict }: Hold) => ({
      lease,
      reason: verdict?.reason,
      stack_trace: hasTraces ? verdict?.trace : undefined,
      delay_ms: verdict?.delayMs,
    });
    const reply = this.#post<Wire.Settled>(
      "settle",
      {
        topic: this.topic,
        group: this.group,
        ack: of("ack").map(named),
        retry: of("retry").map(explained),
        release: of("release").map((hold) =>
          hold.verdict?.delayMs
            ? { lease: named(hold), delay_ms: hold.verdict.delayMs }
            : named(hold),
        ),
        reject: of("reject").map(explained),
        extend: due.map(({ job: { lease } }) => ({ lease, lease_ms: leaseMs })),
      },
      { signal },
    );
    try {
      return (await reply).results;
    } catch (error) {
      // A trace must not cost a settlement: a node may refuse its size.
      const isRefused =
        error instanceof AyderError && (error.status === 400 || error.status === 413);
      if (isRefused && hasTraces && ended.some(({ verdict }) => verdict?.trace))
        return this.settle(ended, due, leaseMs, signal, false);
      throw error;
    }
  }

  #post<T>(route: string, body: object, options = {}): Promise<T> {
    const call = { path: `/broker/${route}`, body: JSON.stringify(body), isRepeatable: true };
    return this.cluster.json({ ...call, ...options });
  }
}

/** The bytes of a paused key. @internal */
export const pausedKeyOf = ({
  key,
  key_b64: base64 = "",
}: Wire.Pauses["paused_keys"][number]): Uint8Array =>
  key === undefined ? fromBase64(base64) : bytesOf(key);

/** A list of jobs has only the beginning of a long key. */
const hasKey = ({ key_b64: start, key_bytes: length }: Wire.Job, key: Uint8Array): boolean =>
  typeof start === "string" &&
  length === key.length &&
  fromBase64(start).every((byte, i) => byte === key[i]);
