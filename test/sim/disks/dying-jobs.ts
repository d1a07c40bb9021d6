// The backlog of a queue fills the disks, and some of its jobs die. Nobody makes room: retention must free the disks by itself.

import type { Result } from "../../../src/base/lib/result.ts";
import type { Refusal } from "../../../src/base/model/errors.ts";
import type { Settlement } from "../../../src/base/model/queue.ts";
import type { Broker } from "../../../src/engine/broker/mod.ts";
import type { Prng } from "../../support/prng.ts";
import type { SimCluster } from "../../support/sim/cluster.ts";
import { claim, contentOf } from "../shadow.ts";
import { pick, SECOND_MS } from "./plan.ts";

const QUEUE = { topic: "backlog", group: "work" };
const LETTERS = "letters";
const PATIENCE_MS = 600 * SECOND_MS;
const WRITES_MAX = 2000;

/** A queue, its producer and its worker. */
export class DyingJobs {
  readonly #cluster: SimCluster;
  readonly #prng: Prng;
  readonly #partitions: number;
  readonly #topicId: number;
  /** The jobs that are stored and not settled, by partition and offset, each with whether it dies. */
  readonly #jobs = new Map<string, boolean>();

  constructor(cluster: SimCluster, prng: Prng) {
    this.#cluster = cluster;
    this.#prng = prng;
    this.#partitions = pick(prng, [1, 1, 3]);
    this.#topicId = cluster.topic(QUEUE.topic, this.#partitions);
    const deadLetter = pick(prng, [LETTERS, LETTERS, LETTERS, ""]);
    const settings = { leaseMs: 20 * SECOND_MS, attemptsMax: 2, backoffMs: [0], deadLetter };
    const queue = {
      ...QUEUE,
      settings: { ...settings, isRetaining: true },
      from: "earliest",
    } as const;
    const rule = { topic: QUEUE.topic, partition: undefined, ttlMs: 0, maxBytes: 1000 };
    cluster.topic(LETTERS);
    this.#insist(({ queues }) => queues.set(queue));
    this.#insist(({ controls }) => controls.setRetention(rule));
  }

  #insist(ask: (broker: Broker) => Promise<Result<unknown, Refusal>>): void {
    const cluster = this.#cluster;
    for (let left = 100; !cluster.wait(ask(cluster.leader().broker)).ok; cluster.pass(SECOND_MS))
      claim(left-- > 0, "A request is always refused");
  }

  /** Stores a job. Returns false if the disks are full. */
  #put(isDying: boolean): boolean {
    const [cluster, prng] = [this.#cluster, this.#prng];
    const leader = cluster.leader();
    const partition = prng.below(this.#partitions);
    // Letters take as much as their jobs. Those of a seed must fit into a part of one small segment, which is all that they get.
    const bytes = isDying ? 300 + prng.below(2000) : 1000 + prng.below(7000);
    const value = contentOf(this.#jobs.size, 0, bytes, 1);
    const waiter = leader.send(this.#topicId, value, { partition });
    cluster.until(() => leader.isAnswered(waiter));
    const [outcome] = leader.outcomes.get(waiter) ?? [];
    if (outcome === undefined || "refused" in outcome) return false;
    this.#jobs.set(`${partition}/${outcome.firstOffset}`, isDying);
    return true;
  }

  /** Writes jobs until the disks stay full. The first few die, and some later ones. */
  fill(): void {
    const firstDying = 1 + this.#prng.below(4);
    const dyingShare = pick(this.#prng, [0, 0.1]);
    for (let refusals = 0; refusals < 10; ) {
      claim(this.#jobs.size < WRITES_MAX, "The disks do not fill");
      const isStored = this.#put(this.#jobs.size < firstDying || this.#prng.chance(dyingShare));
      refusals = isStored ? 0 : refusals + 1;
      this.#cluster.pass(isStored ? 1 : SECOND_MS);
    }
  }

  /** Works until every job is settled, and a new one is accepted. */
  drain(): void {
    const cluster = this.#cluster;
    const endMs = cluster.nowMs + PATIENCE_MS;
    const topic = cluster.leader().broker.topic(LETTERS);
    if (topic && this.#prng.chance(0.3))
      this.#insist(({ deletions }) => deletions.deleteTopic(topic));
    const limit = pick(this.#prng, [5, 100]);
    while (!this.#isDrained() || !this.#put(false)) {
      claim(cluster.nowMs < endMs, "Dead jobs keep a disk full");
      const { queues, retentionPass } = cluster.leader().broker;
      // It runs once in what stands for a second.
      retentionPass.tick((cluster.nowMs * 1000) / SECOND_MS);
      const leased = cluster.wait(
        queues.lease({ ...QUEUE, limit, leaseMs: undefined, isWaiting: false }).leased,
      );
      const settlements = (leased.ok ? leased.value.messages : []).map(
        ({ lease, partition, offset }): Settlement =>
          this.#jobs.get(`${partition}/${offset}`)
            ? { kind: "reject", lease, reason: "no" }
            : { kind: "ack", lease },
      );
      if (settlements.length > 0) cluster.wait(queues.settle({ ...QUEUE, settlements }));
      else cluster.pass(SECOND_MS);
    }
  }

  #isDrained(): boolean {
    const { state } = this.#cluster.leader().replica;
    const [queue] = state.queues.all();
    const ends = state.byId(this.#topicId)?.nextOffset ?? [];
    return (
      state.queues.trackedCount === 0 &&
      ends.every((end, partition) => queue?.nextOf(partition) === end)
    );
  }

  /** Deletes the topics, so that the rest of the seed has the disks. */
  end(): void {
    for (const name of [QUEUE.topic, LETTERS]) {
      const topic = this.#cluster.leader().broker.topic(name);
      if (topic) this.#insist(({ deletions }) => deletions.deleteTopic(topic));
    }
  }
}
