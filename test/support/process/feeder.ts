// Writes a steady stream of numbers to a cluster whose leader changes.

import type { Cluster, ClusterNode } from "./cluster.ts";

/**
 * Returns a function that stores a number exactly once. It searches for the leader only after a failure, because a search reads
 * the metrics of every node, which costs far more than the write.
 */
export function feederOf(cluster: Cluster, topic: string, partitions: number) {
  let leader: ClusterNode | undefined;
  return (number: number): Promise<boolean> =>
    cluster.until(`${number} is stored`, async () => {
      leader ??= await cluster.leader();
      const path = `/broker/topics/${topic}/produce?partition=${number % partitions}&idempotency_key=${number}`;
      const asking = leader.ask(path, { method: "POST", body: `${number}` });
      if (!(await asking.catch(() => undefined))?.ok) leader = undefined;
      return leader !== undefined;
    });
}
