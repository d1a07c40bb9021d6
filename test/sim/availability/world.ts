// A cluster with the timeouts of production on slow machines, and the judge of its availability. A client writes all the
// time and a reader waits at each node, while one fault follows the other. A majority always stays connected.

import { Prng } from "../../support/prng.ts";
import { SimCluster } from "../../support/sim/cluster.ts";
import { drawFeatures, namesOf } from "../features.ts";
import { claim } from "../shadow.ts";
import { EPISODES, PARTITIONS } from "./episodes.ts";
import { AVAILABILITY_PLANTED } from "./planted.ts";
import { Readers } from "./readers.ts";

export const AVAILABILITY_FEATURES = {
  five: 0.3,
  uneven: 0.4,
  capped: 0.4,
  snapshots: 0.5,
  priorities: 0.3,
  partitions: 0.5,
};

/** Sizes and rates are those of production, divided by this. */
const SCALE = 1024;
const WRITE_EVERY_MS = 100;
const EPISODES_PER_SEED = 3;

class World {
  lines = [];
  writes = 0;
  /** The writes that have no answer yet. */
  #open = [];
  /** When the newest committed write was sent. */
  #committedMs = 0;
  unknown = 0;
  readers = new Readers(this);

  constructor(seed, overrides) {
    this.prng = new Prng(seed);
    this.features = drawFeatures(this.prng.fork("features"), AVAILABILITY_FEATURES, overrides);
    const { five, priorities } = this.features;
    this.cluster = new SimCluster(
      {
        voters: five ? 5 : 3,
        isPaced: true,
        latencyMsMax: this.pick([1, 30]),
        priorities: priorities ? [200] : [],
        limits: { mergeBytesMin: 0, mergeDeltasMax: 0, prepareJobBytes: (1 << 20) / SCALE },
        nodeTuning: { replica: { diskBytesPerSecondMin: (4 << 20) / SCALE } },
      },
      seed,
    );
  }

  pick(choices) {
    return choices[this.prng.below(choices.length)];
  }

  run() {
    const { cluster, features } = this;
    for (const node of cluster.nodes) node.start();
    this.topic = cluster.topic("t");
    cluster.until(() => cluster.nodes.every((node) => node.hasReplica && node.replica.isReady));
    this.syncMs = this.pick([5, 50, 200, 1000]);
    for (const { pace } of cluster.nodes) {
      pace.bytesPerSecond = features.capped ? (16 << 20) / SCALE : Infinity;
      pace.scale = SCALE;
      pace.mergeMs = features.snapshots ? 120_000 : 0;
    }
    while (features.snapshots && !cluster.nodes.every(({ pace }) => pace.isMerging)) {
      cluster.produce(this.topic, new Uint8Array(12_000));
      cluster.pass(200);
    }
    for (const { pace } of cluster.nodes)
      pace.syncMs = features.uneven ? this.pick([5, this.syncMs]) : this.syncMs;
    const kinds = Array(EPISODES_PER_SEED).fill(EPISODES);
    for (const episodes of features.partitions ? [...kinds, PARTITIONS] : kinds) {
      this.#calm();
      this.episode = this.pick(Object.keys(episodes));
      this.lines.push(
        `${Math.round(cluster.nowMs)} ${this.episode}, fsyncs of ${cluster.nodes.map(({ pace }) => pace.syncMs)} ms: ${cluster.state()}`,
      );
      episodes[this.episode](this, cluster.leader());
    }
  }

  /** Waits until all nodes keep up, and have had one leader for a while. */
  #calm() {
    const { cluster } = this;
    const untilMs = cluster.nowMs + 120_000;
    for (let term = -1; term !== this.term || !cluster.nodes.every(this.#keepsUp); ) {
      this.claim(cluster.nowMs < untilMs, "Elections do not end");
      term = this.term;
      this.pass(1500 + 4 * this.syncMs + this.prng.below(WRITE_EVERY_MS));
    }
  }

  #keepsUp = ({ broker, replica }) =>
    broker.status().reason === "" &&
    replica.raft.leaderId !== undefined &&
    replica.raft.transferee === undefined &&
    replica.diskWatch.overdueMs <= this.syncMs;

  get term() {
    return Math.max(...this.cluster.live().map(({ replica }) => replica.raft.term));
  }

  /** How many hand-overs to a higher priority there have been. */
  get byPriority() {
    return this.cluster.nodes
      .flatMap(({ said }) => said)
      .filter(({ fields }) => fields.why === "priority").length;
  }

  claim(holds, what) {
    if (!holds)
      claim(
        false,
        `${what} (${this.episode}, at ${Math.round(this.cluster.nowMs)}): ${this.cluster.state()}`,
      );
  }

  /** Sends a write to each node that takes one. */
  write(body = "x") {
    const { cluster } = this;
    for (const node of cluster.live())
      if (!node.isPaused && node.broker.writeGate() === undefined)
        this.#open.push({ node, waiter: node.send(this.topic, body), atMs: cluster.nowMs });
  }

  /** Lets time pass under writes. */
  pass(elapsedMs) {
    for (let leftMs = elapsedMs; leftMs > 0; leftMs -= WRITE_EVERY_MS) {
      this.write();
      this.cluster.pass(Math.min(leftMs, WRITE_EVERY_MS));
      this.readers.step();
      this.#open = this.#open.filter(({ node, waiter, atMs }) => {
        const [outcome] = node.outcomes.get(waiter) ?? [];
        if (outcome === undefined) return node.isUp;
        if (outcome.refused?.code === "timeout") this.unknown += 1;
        if (outcome.refused === undefined) {
          this.writes += 1;
          this.#committedMs = Math.max(this.#committedMs, atMs);
        }
        return false;
      });
    }
  }

  /**
   * The bound: a write that is sent from now on commits within `waitMs`, 1 s and so many of the slowest fsyncs. A capped disk
   * gets 2 s more, because its small files are not scaled down.
   */
  expectCommit(waitMs, syncs) {
    const { cluster } = this;
    const fromMs = cluster.nowMs;
    const boundMs = waitMs + 1000 + syncs * this.syncMs + (this.features.capped ? 2000 : 0);
    while (this.#committedMs < fromMs) {
      this.claim(cluster.nowMs - fromMs <= boundMs, `No write commits within ${boundMs} ms`);
      this.pass(WRITE_EVERY_MS);
    }
    this.lines.push(`a write commits after ${Math.round(cluster.nowMs - fromMs)} of ${boundMs} ms`);
  }
}

/** Runs one seed. Never throws. */
export function runAvailabilitySeed(seed, { bug, features } = {}) {
  const world = new World(seed, features);
  const restore = AVAILABILITY_PLANTED[bug]?.plant();
  let failure: unknown;
  try {
    world.run();
  } catch (error) {
    failure = error;
  }
  restore?.();
  const { cluster, lines, writes } = world;
  for (const { id, said } of cluster.nodes)
    for (const { event, fields } of said)
      if (/leader|truncated/.test(event)) lines.push(`${id} ${event} ${JSON.stringify(fields)}`);
  const hash = Bun.hash.crc32(lines.join());
  return {
    seed,
    failure,
    hash,
    steps: lines.length,
    writes,
    starts: 0,
    lines,
    features: namesOf(world.features),
  };
}
