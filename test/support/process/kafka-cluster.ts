// A cluster whose Kafka listeners keep their addresses across restarts, as the bootstrap list of a client needs.

import { type Cluster, type ClusterOptions, makeCluster } from "./cluster.ts";
import { freePorts } from "./network.ts";

/** Creates a cluster whose nodes have Kafka listeners, and returns the listeners' addresses with it. */
export async function kafkaCluster(
  env: Readonly<Record<string, string>> = {},
  options: Pick<ClusterOptions, "isTls"> = {},
): Promise<[Cluster, string[]]> {
  const addresses: string[] = [];
  const envOf = (number: number) => ({ RF_KAFKA_ADDR: addresses[number] ?? "" });
  const cluster = await makeCluster({ ...options, env, envOf });
  for (const { raftHost, raftPort, url } of cluster.nodes) {
    const taken = [raftPort, Number(new URL(url).port)];
    addresses.push(`${raftHost}:${freePorts(raftHost, 3).find((port) => !taken.includes(port))}`);
  }
  return [cluster, addresses];
}
