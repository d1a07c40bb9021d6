// The queues of one worker, in a strict order or with weights, and the one request that leases from all of them.

import type * as Wire from "../server/http/schemas/reply-types.ts";
import type { Cluster } from "./cluster.ts";
import { Hold } from "./job.ts";
import type { LateReplies } from "./late-replies.ts";
import { optionCheck } from "./options.ts";
import { Queue, type QueueSettings, type Terms } from "./queue.ts";

/** One of the queues of a worker. */
export interface WorkSource {
  readonly topic: string;
  /** Default: the worker's group. */
  readonly group?: string | undefined;
  /** From 1 to 1,000. If any queue has a weight, the order is drawn by the weights for each request. Default: 1. */
  readonly weight?: number | undefined;
  /** Takes the place of the worker's option `queue`. */
  readonly queue?: QueueSettings | false | undefined;
}

/** One topic, or a list with the highest priority first. */
export type WorkTopics = string | readonly (string | WorkSource)[];

/** A request for jobs. */
export interface LeaseRequest {
  readonly acks: readonly Hold[];
  readonly limit: number;
  readonly leaseMs: number;
  readonly waitMs: number;
  /** Asks only the queues before this rank. */
  readonly above?: number;
}

const QUEUES_MAX = 100;
const WEIGHT_MAX = 1000;
const checkSource = optionCheck<WorkSource>("A queue of work", {
  topic: 1,
  group: 1,
  weight: 1,
  queue: 1,
});

interface Member {
  readonly queue: Queue;
  readonly source: WorkSource;
  /** With weights, all queues have rank 0. */
  readonly rank: number;
  attemptsMax?: number;
}

type Named = Pick<Wire.LeaseResult, "topic" | "group">;

/** The queues of one worker. @internal */
export class QueueSet {
  readonly cluster: Cluster;
  readonly #members: readonly Member[];
  readonly #byName: ReadonlyMap<string, Member>;

  /** Throws `TypeError` for a list that no node would take. */
  constructor(cluster: Cluster, topics: WorkTopics, group: string) {
    const sources: WorkSource[] = Array.isArray(topics)
      ? topics.map(sourceOf)
      : [{ topic: topics as string }];
    if (sources.length === 0 || sources.length > QUEUES_MAX)
      throw new TypeError(`work takes 1 to ${QUEUES_MAX} topics, not ${sources.length}`);
    const isStrict = sources.every(({ weight }) => weight === undefined);
    this.cluster = cluster;
    this.#members = sources.map((source, at) => ({
      queue: new Queue(cluster, source.topic, source.group ?? group),
      source,
      rank: isStrict ? at : 0,
    }));
    this.#byName = new Map(this.#members.map((member) => [nameOf(member.queue), member]));
    const twice = this.#members.find((one) => this.#byName.get(nameOf(one.queue)) !== one);
    if (twice !== undefined) throw new TypeError(`work has the queue ${nameOf(twice.queue)} twice`);
  }

  /** Opens each queue. Returns the terms that are safe for all: the longest lease, and the fewest attempts. */
  async open(settings: QueueSettings | false | undefined, signal: AbortSignal): Promise<Terms> {
    const all: Terms[] = [];
    for (const member of this.#members) {
      const terms = await member.queue.open(member.source.queue ?? settings, { signal });
      member.attemptsMax = terms.max_attempts;
      all.push(terms);
    }
    return {
      lease_ms: Math.max(...all.map((terms) => terms.lease_ms)),
      max_attempts: Math.min(...all.map((terms) => terms.max_attempts)),
    };
  }

  /** Whether a queue has jobs that only its limits, or the lack of a worker, hold back. */
  async hasReady(signal: AbortSignal): Promise<boolean> {
    for (const { queue } of this.#members) if (await queue.hasReady(signal)) return true;
    return false;
  }

  /** Acknowledges jobs, and leases more. */
  lease(
    { acks, limit, leaseMs, waitMs, above }: LeaseRequest,
    signal: AbortSignal,
    late: LateReplies,
  ): Promise<Wire.Leased> {
    const members = this.#members.slice(0, above);
    const send = (fields: object): Promise<Wire.Leased> => {
      const body = JSON.stringify({
        ...fields,
        limit,
        lease_ms: leaseMs,
        wait_ms: waitMs,
        encoding: "b64",
      });
      return this.cluster.json({
        path: "/broker/lease",
        body,
        isRepeatable: true,
        waitMs,
        signal,
        late,
      });
    };
    if (members.length === 1) {
      const { topic, group } = this.#memberOf({}).queue;
      return send({ topic, group, ack: acks.map(({ job }) => job.lease) });
    }
    return send({
      queues: members.map(({ queue: { topic, group }, source: { weight } }) => ({
        topic,
        group,
        weight,
      })),
      ack: acks.map(({ job: { topic, group, lease } }) => ({ topic, group, lease })),
    });
  }

  /** What the worker knows about a job that it has leased. */
  hold(wire: Wire.LeasedJob, renewedMs: number): Hold {
    const { queue, rank } = this.#memberOf(wire);
    const hold = new Hold(queue.topic, queue.group, wire, renewedMs);
    hold.rank = rank;
    return hold;
  }

  /** Whether a job is in one of the last two attempts of its queue, but not in its first. */
  isLast({ job }: Hold): boolean {
    return job.attempt > 1 && job.attempt >= (this.#memberOf(job).attemptsMax ?? Infinity) - 1;
  }

  /** Gives back the jobs of one reply, which have not begun. */
  async release(holds: readonly Hold[], signal: AbortSignal): Promise<void> {
    for (const { queue } of this.#members) {
      const own = holds.filter(({ job }) => this.queueOf(job) === queue);
      for (const hold of own) hold.verdict ??= { kind: "release" };
      if (own.length > 0) await queue.settle(own, [], 0, signal);
    }
  }

  /** The queue of a job or a result. */
  queueOf(named: Named): Queue {
    return this.#memberOf(named).queue;
  }

  /** Returns a function that finds the result for a job. Leases of different queues can have the same id. */
  finder(results: readonly Wire.LeaseResult[]): (hold: Hold) => Wire.LeaseResult | undefined {
    const hasNames = results[0]?.topic !== undefined;
    const idOf = (named: Named & Pick<Wire.LeaseResult, "lease">): string =>
      hasNames ? `${nameOf(named)}/${named.lease}` : named.lease;
    const byId = new Map(results.map((result) => [idOf(result), result]));
    return ({ job }) => byId.get(idOf(job));
  }

  /** A reply names no queue if the request had only the first. */
  #memberOf(named: Named): Member {
    const isFirst = named.topic === undefined || this.#members.length === 1;
    return (isFirst ? this.#members[0] : this.#byName.get(nameOf(named))) as Member;
  }
}

const nameOf = ({ topic, group }: Named): string => `${topic}/${group}`;

function sourceOf(given: string | WorkSource): WorkSource {
  const source = typeof given === "string" ? { topic: given } : given;
  if (typeof source?.topic !== "string")
    throw new TypeError("Each queue of work must be a topic, or an object with a topic");
  checkSource(source);
  const { topic, weight = 1 } = source;
  if (!Number.isInteger(weight) || weight < 1 || weight > WEIGHT_MAX)
    throw new TypeError(`The weight of ${topic} must be a whole number from 1 to ${WEIGHT_MAX}`);
  return source;
}
