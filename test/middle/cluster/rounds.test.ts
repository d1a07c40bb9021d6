// Injects faults into a cluster of processes, round after round, while clients write and read: nodes are killed, paused,
// wiped and isolated, and other nodes create backups. After each round, the cluster must recover without intervention. No
// acknowledged record may be lost, duplicated or moved, reads must be as current as requested, and all nodes must have the
// same state. `ROUNDS=100` runs longer; `NODES=5` and `TLS=1` change the cluster.

import { expect, setDefaultTimeout, test } from "bun:test";
import { join } from "node:path";
import { temporaryDirectory } from "../../support/disk/real-disk.ts";
import { ClusterLoad } from "../../support/load/cluster.ts";
import { Prng } from "../../support/prng.ts";
import {
  type Cluster,
  type ClusterNode,
  canCut,
  startCluster,
} from "../../support/process/cluster.ts";
import { runCommand, SMALL_SEGMENTS } from "../../support/process/node.ts";
import { metrics, tokenOf } from "../../support/process/node-client.ts";

const { ROUNDS: ROUNDS_TEXT = "5", SEED = "1", NODES: NODES_TEXT = "3" } = process.env;
const { STOP_MS: STOP_MS_TEXT = "5000" } = process.env;
const ROUNDS = Number(ROUNDS_TEXT);
const NODES = Number(NODES_TEXT);
/** How long an injected fault pauses a node or isolates it from the network. */
const STOP_MS = Number(STOP_MS_TEXT);
const CUT_MS = Math.min(STOP_MS, 2000);
const ROUND_MS_MAX = 90_000;
setDefaultTimeout(ROUND_MS_MAX * (ROUNDS + 1));
/** Every this many rounds, the test reads all records on every node, instead of only the new records on one node. */
const WHOLE_ROUNDS = 10;
const WRITES = 60;
/** Every this many rounds, the test backs up a node while clients write. */
const BACKUP_ROUNDS = 4;

/** A fault to inject into the cluster. The fault ends by itself, but the cluster may still have to recover. */
interface Fault {
  readonly name: string;
  readonly isPossible: boolean;
  readonly strike: (round: Round) => Promise<void>;
}

/** What injecting a fault needs in one round, such as the cluster and its client load. */
interface Round {
  readonly cluster: Cluster;
  readonly load: ClusterLoad;
  readonly leader: ClusterNode;
  readonly follower: ClusterNode;
  readonly random: Prng;
  /** Called with the time at which an injected fault killed the leader. */
  readonly died: (atMs: number) => void;
}

/** Waits for some milliseconds while the clients keep the cluster under load. */
const pass = (milliseconds: number): Promise<void> => Bun.sleep(milliseconds);

const FAULTS: readonly Fault[] = [
  {
    name: "SIGKILL leader",
    isPossible: true,
    strike: async ({ load, leader, died }) => {
      died(performance.now());
      await leader.kill("SIGKILL");
      await load.more(WRITES);
      leader.start();
    },
  },
  {
    name: "SIGKILL leader and another",
    isPossible: NODES >= 5,
    strike: async ({ load, leader, follower, died }) => {
      died(performance.now());
      await Promise.all([leader.kill("SIGKILL"), follower.kill("SIGKILL")]);
      await load.more(WRITES);
      leader.start();
      follower.start();
    },
  },
  {
    name: "SIGKILL follower",
    isPossible: true,
    strike: async ({ load, follower }) => {
      await follower.kill("SIGKILL");
      await load.more(WRITES);
      follower.start();
    },
  },
  {
    name: "SIGKILL all",
    isPossible: true,
    strike: async ({ cluster }) => {
      await Promise.all(cluster.nodes.map((node) => node.kill("SIGKILL")));
      for (const node of cluster.nodes) node.start();
    },
  },
  {
    name: "SIGSTOP of a node",
    isPossible: true,
    strike: async ({ leader, follower, random }) => {
      const node = random.chance(0.5) ? leader : follower;
      node.pause();
      await pass(STOP_MS);
      node.resume();
    },
  },
  {
    name: "one way cut",
    isPossible: canCut,
    strike: async ({ cluster, leader, follower, random }) => {
      const node = random.chance(0.6) ? leader : follower;
      cluster.isolate(node, random.chance(0.5) ? "sends" : "receives");
      await pass(CUT_MS);
      cluster.heal();
    },
  },
  {
    name: "one way cut between two",
    isPossible: canCut,
    strike: async ({ cluster, leader, follower, random }) => {
      if (random.chance(0.5)) cluster.cut(leader, follower);
      else cluster.cut(follower, leader);
      await pass(CUT_MS);
      cluster.heal();
    },
  },
  {
    name: "two way cut",
    isPossible: canCut,
    strike: async ({ cluster, leader, follower, random }) => {
      cluster.isolate(random.chance(0.6) ? leader : follower, "both");
      await pass(CUT_MS);
      cluster.heal();
    },
  },
  {
    name: "wiped follower",
    isPossible: true,
    strike: async ({ load, follower }) => {
      await follower.kill("SIGKILL");
      await load.more(WRITES);
      follower.wipe();
      follower.start();
    },
  },
];

/** Number of files that each node has reclaimed since its start. */
const reclaimed = (cluster: Cluster): Promise<readonly (number | undefined)[]> =>
  Promise.all(
    cluster.running.map(
      async ({ url }) => (await metrics(url, ["ayder_reclaimed_files_total"]))[0],
    ),
  );

/** Waits until every node is ready and votes. */
async function healthy(cluster: Cluster): Promise<void> {
  await cluster.ready(cluster.nodes);
  await cluster.until("every node votes", async () => {
    const leader = await cluster.leader();
    const members = await cluster.members(leader);
    return members.length === NODES && members.every((member) => member.is_voter);
  });
}

const milliseconds = (times: readonly number[]): string => {
  const sorted = [...times].sort((left, right) => left - right);
  const [middle, worst] = [sorted[sorted.length >> 1], sorted.at(-1)];
  return times.length === 0 ? "none" : `${middle?.toFixed(0)} median, ${worst?.toFixed(0)} worst`;
};

/** Creates a backup of a node under load and restores it, which verifies all data. */
async function backUp(node: ClusterNode): Promise<"verified" | "not finished"> {
  const { path, clean } = temporaryDirectory();
  try {
    const file = join(path, "backup");
    const taken = await runCommand([
      "backup",
      node.url,
      file,
      "--token",
      tokenOf(node.url),
      "--json",
    ]);
    // An injected fault may interrupt the backup, but a backup that completes must be valid.
    if (taken.code !== 0) return "not finished";
    const restored = await runCommand(["restore", file, join(path, "restored"), "--json"]);
    expect({ ...restored, of: node.id }).toMatchObject({ code: 0 });
    return "verified";
  } finally {
    clean();
  }
}

/** Draws the faults to inject in random order. Every fault is drawn once before any fault repeats. */
class Bag {
  readonly #random: Prng;
  #left: Fault[] = [];

  constructor(random: Prng) {
    this.#random = random;
  }

  draw(): Fault {
    if (this.#left.length === 0) this.#left = FAULTS.filter(({ isPossible }) => isPossible);
    return this.#left.splice(this.#random.below(this.#left.length), 1)[0] as Fault;
  }
}

test(`${NODES} nodes recover from ${ROUNDS} rounds of kills, pauses, partitions and lost disks without losing data`, async () => {
  const random = new Prng(Number(SEED));
  const bag = new Bag(new Prng(Number(SEED) + 1));
  await using cluster = await startCluster({
    nodes: NODES,
    network: canCut ? "namespaces" : "loopback",
    // Small segments fill quickly, so a lagging node is re-synced by file transfer. Enough segments are kept for the client that
    // watches the key-value store and resumes once per round.
    env: { ...SMALL_SEGMENTS, RF_HA_CATCH_UP_BYTES: "1048576", RF_SEGMENTS_KEPT: "20" },
  });
  await using load = new ClusterLoad(cluster, {
    topic: "rounds",
    partitions: 3,
    clients: 12,
    random,
    flowBytes: 1 << 20,
  });
  await load.createTopic();
  const failoverMs: number[] = [];
  const healthMs: number[] = [];
  const backups = new Map<string, number>();
  const begun = performance.now();

  for (let round = 0; round < ROUNDS; round++) {
    const fault = bag.draw();
    const roundMs = performance.now();
    load.start();
    await load.more(WRITES);
    const leader = await cluster.leader();
    const others = cluster.nodes.filter((node) => node !== leader);
    const follower = others[random.below(others.length)] as ClusterNode;
    let diedMs = Number.NaN;
    const died = (atMs: number): void => {
      diedMs = atMs;
    };

    await fault.strike({ cluster, load, leader, follower, random, died });
    const healedMs = performance.now();
    await healthy(cluster);
    const tookMs = performance.now() - healedMs;
    healthMs.push(tookMs);
    if (round % BACKUP_ROUNDS === 1) {
      const source = cluster.nodes[random.below(NODES)] as ClusterNode;
      const worth = await backUp(source);
      backups.set(worth, (backups.get(worth) ?? 0) + 1);
    }
    await load.more(WRITES);
    await load.stop();
    const faults = await load.check(round % WHOLE_ROUNDS === WHOLE_ROUNDS - 1);

    if (faults.length > 0) console.error(cluster.report());
    expect(faults.slice(0, 10), `round ${round}, ${fault.name}, seed ${SEED}`).toEqual([]);
    if (!Number.isNaN(diedMs)) failoverMs.push(load.firstAfter(diedMs));
    console.log(
      `round ${round}: ${fault.name}: healthy after ${tookMs.toFixed(0)} ms, ` +
        `${load.accepted()} writes, ${(performance.now() - roundMs).toFixed(0)} ms`,
    );
  }

  console.log(
    `${ROUNDS} rounds in ${((performance.now() - begun) / 1000).toFixed(0)} s, seed ${SEED}: ` +
      `${load.oracle.acknowledged} acknowledged of ${load.oracle.seen} records, ${load.reads} reads, ` +
      `keys ${JSON.stringify(load.keys.counts)}, ${load.rocket.given} records in memory only, ` +
      `backups ${JSON.stringify(Object.fromEntries(backups))}, files given back ${JSON.stringify(await reclaimed(cluster))}, ` +
      `${load.unanswered} attempts unanswered, ${load.duplicates} repeats were there already; ` +
      `ms from a leader's death to the next write: ${milliseconds(failoverMs)}; ` +
      `ms to full health: ${milliseconds(healthMs)}; ${JSON.stringify([...load.refusals])}`,
  );
});
