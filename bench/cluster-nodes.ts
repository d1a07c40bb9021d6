// Starts clusters for benchmarks. The nodes run the compiled binary on loopback, with their data in `benchDirectory`.

import { rmSync } from "node:fs";
import { join } from "node:path";
import { type Cluster, type ClusterNode, startCluster } from "../test/support/process/cluster.ts";
import { createTopic, scratchDirectory } from "./load/servers.ts";

/** The topic and partition that the cluster benchmarks write to. */
export const TARGET = { topic: "bench", partition: 0, token: "dev" };

/** Number of nodes in a benchmarked cluster. */
export const NODES = 3;

/** A running benchmark cluster in which the topic of `TARGET` exists. */
export interface MeasuredCluster extends AsyncDisposable {
  readonly cluster: Cluster;
  readonly leader: ClusterNode;
}

/** Starts a cluster, waits until it has elected a leader, and creates the benchmark's topic. */
export async function startMeasured(options: {
  readonly nodes: number;
  readonly env?: Readonly<Record<string, string>>;
}): Promise<MeasuredCluster> {
  const { nodes, env = {} } = options;
  await using stack = new AsyncDisposableStack();
  const directory = scratchDirectory("cluster");
  stack.defer(() => rmSync(directory, { recursive: true, force: true }));
  const cluster = stack.use(
    await startCluster({
      hasFullSegments: true,
      nodes,
      env: { RF_LOG_LEVEL: "warn", ...env },
      dataDirOf: (node) => join(directory, `node${node + 1}`),
    }),
  );
  const leader = await cluster.leader();
  await createTopic(leader.url, TARGET);
  const owned = stack.move();
  return { cluster, leader, [Symbol.asyncDispose]: () => owned.disposeAsync() };
}
