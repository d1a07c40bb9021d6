// One work queue on one or three nodes, with workers that are never free and a producer that keeps a backlog. A seed has far more
// leases than one of the cluster's simulator, so a starving job exceeds its bound. That simulator's ledger judges the rest.

import type { Broker } from "../../../src/engine/broker/mod.ts";
import type { Unwanted } from "../../../src/engine/broker/queues/discard.ts";
import { Prng } from "../../support/prng.ts";
import { SimCluster } from "../../support/sim/cluster.ts";
import { QUEUE } from "../../support/sim/jobs.ts";
import { Ledger, observeApplied } from "../cluster/ledger.ts";
import { Produce } from "../cluster/operations.ts";
import { OutageSigns } from "../cluster/outage-signs.ts";
import type { LedgerQueue } from "../cluster/queue-ledger.ts";
import { drawFeatures, namesOf, type Weights } from "../features.ts";
import type { SeedResult } from "../run-seed.ts";
import type { SeedOptions } from "../search.ts";
import { claim } from "../shadow.ts";
import { Trace } from "../trace.ts";
import { drawTuning } from "../tuning.ts";
import { BusyWorker, pick } from "./busy-worker.ts";
import { FairnessJudge } from "./judge.ts";
import { FAIRNESS_PLANTED } from "./planted.ts";

export const FAIRNESS_FEATURES = {
  keys: 0.5,
  coalescing: 0.35,
  partitions: 0.7,
  delays: 0.5,
  cancels: 0.5,
  crashes: 0.5,
  peers: 0.3,
  firings: 0.4,
};
type Feature = keyof typeof FAIRNESS_FEATURES;

const STEPS = 400;
const STEP_MS = 2;
const DRAIN_MS_MAX = 60_000;

class World {
  readonly produces: Produce[] = [];
  starts = 1;
  readonly #ledger: Ledger;
  readonly #prng: Prng;
  readonly #features: Weights<Feature>;
  readonly #trace: Trace;
  readonly #cluster: SimCluster;
  readonly #worker: BusyWorker;
  readonly #workers: number;
  /** The broker for whose reply each client waits. */
  readonly #asked = new Map<string, Broker>();
  readonly #errors: unknown[] = [];

  constructor(prng: Prng, features: Weights<Feature>, trace: Trace) {
    this.#prng = prng;
    this.#features = features;
    this.#trace = trace;
    this.#worker = new BusyWorker(prng.fork("worker"));
    this.#workers = pick(prng, [1, 2, 4]);
    const { broker = {}, topics = {} } = drawTuning(prng.fork("tuning")).tuning;
    this.#ledger = new Ledger(
      (id) => this.produces[id - 1],
      () => undefined,
      new OutageSigns(
        broker,
        () => this.#cluster.nowMs,
        () => this.#cluster.nodes.map((node) => (node.hasReplica ? node.replica : undefined)),
      ),
    );
    // With a short tail in memory, the backlog is read from the disk.
    const limits = {
      chunkBlockBytes: 4096,
      slabBytes: 8192,
      tailBytes: pick(prng, [8192, 1 << 17]),
    };
    const voters = features.peers ? 3 : 1;
    this.#cluster = new SimCluster({ voters, nodeTuning: { broker, topics }, limits }, prng.u32());
    const workload = { workers: this.#workers, limitMax: this.#worker.limitMax, tuning: broker };
    new FairnessJudge(this.#ledger, workload).watch();
    const { queues } = this.#ledger;
    queues.verbs.mayForget = broker.deadJobsMax !== undefined;
    queues.onTracked.push((_queue, _before, job) =>
      trace.event("tracked", `${this.#ledger.lastIndex} ${JSON.stringify(job)}`),
    );
    trace.event("plan", JSON.stringify({ features, limits, ...workload }));
  }

  run(): void {
    const prng = this.#prng;
    observeApplied((header, bytes, at) => this.#ledger.applied("A node", header, bytes, at));
    const queue = this.#createQueue();
    const backlog = pick(prng, [10, 40, 120]);
    for (; this.#trace.step < STEPS; this.#trace.step++) {
      const missing = backlog - this.#ledger.records + queue.settled.size;
      for (let i = 0; i < Math.min(missing, 4) || prng.chance(0.03); i++) this.#produce(queue);
      this.#work();
      if (this.#features.cancels && prng.chance(0.02)) this.#cancel(queue);
      if (prng.chance(this.#features.crashes / 2 / STEPS)) this.#crash();
      this.#pass();
    }
    this.#drain();
  }

  #createQueue(): LedgerQueue {
    const [prng, cluster, { partitions, keys, coalescing }] = [
      this.#prng,
      this.#cluster,
      this.#features,
    ];
    for (const node of cluster.nodes) node.start();
    cluster.settle();
    const topicId = cluster.topic(QUEUE.topic, partitions ? pick(prng, [2, 3, 8]) : 1);
    const settings = {
      leaseMs: 200,
      attemptsMax: pick(prng, [3, 100]),
      backoffMs: pick(prng, [[0], [5, 50]]),
      isOrderedByKey: keys + coalescing > 0,
      isCoalescing: coalescing > 0 || undefined,
      coalesceHeader: this.#hasFirings ? "task" : undefined,
    };
    cluster.good(cluster.leader().broker.queues.set({ ...QUEUE, settings, from: "earliest" }));
    return this.#ledger.queues.byName(topicId, QUEUE.group)!;
  }

  get #hasFirings(): boolean {
    return this.#features.coalescing > 0 && this.#features.firings > 0;
  }

  #pass(): void {
    this.#cluster.pass(STEP_MS);
    this.#trace.now = Math.floor(this.#cluster.nowMs);
    if (this.#errors.length > 0) throw this.#errors[0];
  }

  /** Sends a client's request, unless it still waits for this leader. */
  #ask(client: string, request: (broker: Broker) => Promise<unknown>): void {
    const { broker } = this.#cluster.leader();
    if (this.#asked.get(client) === broker) return;
    this.#asked.set(client, broker);
    request(broker).then(
      () => this.#asked.get(client) === broker && this.#asked.delete(client),
      (error: unknown) => this.#errors.push(error),
    );
  }

  #produce({ topic }: LedgerQueue): void {
    const prng = this.#prng;
    const produce = new Produce({
      id: this.produces.length + 1,
      topicId: topic.id,
      topic: topic.name,
      // The first partition gets most jobs, so it could keep the workers to itself.
      asked: prng.chance(0.5) ? 0 : prng.below(topic.partitions.length),
      sizes: Array.from({ length: pick(prng, [1, 1, 2, 4]) }, () => 8 + prng.below(100)),
      hasKey: prng.chance(0.8),
      delayMs: this.#features.delays && prng.chance(0.2) ? 1 + prng.below(300) : 0,
      ...{ idempotencyKey: undefined, rival: undefined, expectedOffset: -1, ack: "configured" },
    });
    if (this.#hasFirings) produce.task = prng.chance(0.7) ? "firing" : "send";
    this.produces.push(produce);
    const { broker } = this.#cluster.leader();
    if (broker.writeGate() === undefined) broker.produce(produce.id, produce.request());
  }

  /** Cancels a recent job by its place, and sometimes by its key at the same moment. */
  #cancel(queue: LedgerQueue): void {
    const { unwanted, discards } = this.#ledger.queues;
    const { stored, key } = this.produces.at(-1 - this.#prng.below(30)) ?? {};
    if (stored === undefined) return;
    const cancel = (name: string, target: Pick<Unwanted, "key" | "place">): void => {
      unwanted.add(`${QUEUE.topic} ${QUEUE.group} ${name}`);
      this.#trace.event("cancel", name);
      this.#ask(name, async ({ queues }) => {
        const request = { ...QUEUE, ...target, max: 100, refusalOf: () => undefined };
        const reply = await queues.admin.discard({ ...request, state: "unsettled" });
        if (reply.ok) discards.reported(queue, reply.value);
      });
    };
    const { partition, firstOffset: offset } = stored;
    cancel(`${partition}/${offset}`, { key: undefined, place: { partition, offset } });
    if (key && this.#prng.chance(0.4)) cancel(key.toBase64(), { key, place: undefined });
  }

  #crash(): void {
    const leader = this.#cluster.leader();
    this.#trace.event("crash", leader.id);
    if (this.#prng.chance(0.5)) leader.powerLoss();
    leader.restart();
    this.starts += 1;
  }

  #drain(): void {
    const { queues, state } = this.#ledger;
    const endMs = this.#cluster.nowMs + DRAIN_MS_MAX;
    this.#worker.isDraining = true;
    while (!queues.isSettled() || state.queues.cancelMarkCount > 0) {
      claim(this.#cluster.nowMs < endMs, "The queue keeps a job or a cancel mark");
      this.#work();
      this.#pass();
    }
  }

  #work(): void {
    // A single node answers in no simulated time, so more rounds would outrun the producer.
    const rounds = this.#features.peers ? 10 : 1;
    for (let i = 0; i < this.#workers; i++)
      this.#ask(`worker ${i}`, (broker) => this.#worker.work(broker, QUEUE, rounds));
  }
}

/** Runs one seed. Never throws. */
export function runFairnessSeed(
  seed: number,
  options: SeedOptions<string, string> = {},
): SeedResult {
  using stack = new DisposableStack();
  if (options.bug !== undefined) stack.defer(FAIRNESS_PLANTED[options.bug]!.plant());
  stack.defer(() => void observeApplied(undefined));
  const prng = new Prng(seed);
  const features = drawFeatures<Feature>(prng, FAIRNESS_FEATURES, options.features);
  const trace = new Trace(options.keepTrace ?? false);
  const world = new World(prng.fork("world"), features, trace);
  let failure: unknown;
  try {
    world.run();
  } catch (error) {
    failure = error;
  }
  const { hash, step: steps, lines } = trace;
  const counts = { steps, writes: world.produces.length, starts: world.starts };
  return { seed, failure, hash, lines, ...counts, features: namesOf(features) };
}
