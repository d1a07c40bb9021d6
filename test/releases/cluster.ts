// A cluster of three nodes for the data of a release.

import { kafkaPort } from "../support/kafka.ts";
import type { Cluster, ClusterNode } from "../support/process/cluster.ts";
import { kafkaCluster } from "../support/process/kafka-cluster.ts";
import { SETTINGS, Session } from "./session.ts";

/** Creates it without starting it. Its addresses are new each time. */
export const clusterWith = async (env: Readonly<Record<string, string>>): Promise<Cluster> =>
  (await kafkaCluster({ ...SETTINGS, ...env }))[0];

/** Starts all nodes together, and returns the leader once all have the same state. */
export async function startTogether(cluster: Cluster): Promise<ClusterNode> {
  for (const node of cluster.nodes) node.start();
  await cluster.ready();
  await cluster.same();
  return await cluster.leader();
}

export const sessionWith = async ({ url, process }: ClusterNode, version: string) =>
  new Session({ url, kafkaPort: await kafkaPort(process) }, version);
