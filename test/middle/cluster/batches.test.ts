// Batches and counters in a cluster: a repeat gets the first answer from any later leader, also through a follower.

import { expect, setDefaultTimeout, test } from "bun:test";
import { type ClusterNode, startCluster } from "../../support/process/cluster.ts";
import { send } from "../../support/process/cluster-client.ts";

setDefaultTimeout(300_000);

const records = Array.from({ length: 1000 }, (_, i) =>
  i % 100 === 7
    ? { value: 7, idempotency_key: "seven" }
    : { value: i, ...(i % 3 > 0 && { key: `k${i}` }) },
);

async function write(node: ClusterNode): Promise<unknown[]> {
  const kv = [{ op: "add", key: "usage/n", by: 2 }];
  const batch = await send(node, "POST", "/broker/topics/t/produce-batch?idempotency_key=b", {
    records,
  });
  const added = await send(node, "POST", "/kv/usage/n?add=5&idempotency_key=a", undefined);
  const transacted = await send(node, "POST", "/broker/txn", { kv, idempotency_key: "t" });
  return [
    Reflect.get(batch.fields, "results"),
    Reflect.get(added.fields, "value"),
    Reflect.get(transacted.fields, "kv"),
  ];
}

test("a repeated batch or addition gets its first answer after the leader is killed", async () => {
  await using cluster = await startCluster({ env: { RF_HA_WRITES: "forward" } });
  await cluster.same();
  const first = await write(await cluster.follower());
  expect(first[0]).toHaveLength(records.length);
  expect(first.slice(1)).toEqual([5, [{ key: "usage/n", cas: 2, value: 7 }]]);

  await (await cluster.leader()).kill();
  const leader = await cluster.leader(cluster.running);
  await cluster.same();
  for (const node of cluster.running) expect(await write(node)).toEqual(first);
  const read = await send(leader, "GET", "/kv/usage/n?encoding=text", undefined);
  expect<unknown>(read.fields).toEqual({ value: "7", cas: 2 });
});
