// A watch of keys resumes although compaction has rewritten the log meanwhile.

import { expect, test } from "bun:test";
import { waitUntil } from "../../../support/process/node.ts";
import { call } from "../../../support/process/node-client.ts";
import { type HttpNode, startHttpNode } from "../../../support/sim/http-node.ts";
import { SimNode, simDisk } from "../../../support/sim/node.ts";
import { runFor } from "../../../support/sim/tiered-node.ts";

async function send({ url }: HttpNode, method: string, path: string, body: string) {
  const reply = await call(url, path, { method, body });
  expect(reply.ok, await reply.text()).toBe(true);
}

test("a position before the log's start is good if the namespace has not changed since", async () => {
  await using node = await startHttpNode();
  await send(node, "PUT", "/kv/quiet/mode", "old");
  const lastId = node.broker.appliedBatchId;
  await send(node, "PUT", "/kv/busy/mode", "old");
  const table = { name: "table", partitions: 1, settings: { "cleanup.policy": "compact" } };
  await send(node, "POST", "/broker/topics", JSON.stringify(table));
  const { log } = node.broker.replica;
  await waitUntil("a pass", async () => {
    await send(node, "POST", "/broker/topics/table/produce?key=k", "v");
    node.broker.compact();
    return log.firstIndex > lastId + 2;
  });
  const resume = (namespace: string) =>
    call(node.url, `/kv/${namespace}?watch=1&from=${lastId + 1}`);

  expect((await resume("busy")).status).toBe(410);
  const reply = await resume("quiet");
  expect(reply.status).toBe(200);
  await send(node, "PUT", "/kv/quiet/mode", "new");
  let text = "";
  for await (const piece of reply.body!) {
    text += Buffer.from(piece).toString();
    if (text.includes("event: put")) break;
  }
  expect(text).toContain(`"value":"${btoa("new")}"`);
});

test.each([
  ["changed", [["k", "new"]], ["put"]],
  ["emptied", [["k"]], ["deleted"]],
] as const)(
  "the log keeps a namespace that was %s for a watch that was there lately",
  (_, steps, kinds) => {
    const node = SimNode.ready(simDisk(), { limits: { segmentBytes: 1 << 16, segmentsKept: 0 } });
    const { broker, replica } = node;
    const topic = node.topic("t");
    node.transactKeys(["k", "old"]);
    const { nextIndex } = node.wait(broker.keyChanges.read("n", replica.appliedIndex + 1));
    node.transactKeys(...steps);
    for (let i = 0; i < 20; i++) node.produce(topic, "x".repeat(10_000));
    node.good(broker.deletions.deleteTopic(broker.topic("t")!));
    broker.compact();

    runFor(node, 15_000);
    expect([...replica.log.holds.all()]).toMatchObject([{ holder: "watch" }]);
    const { changes } = node.wait(broker.keyChanges.read("n", nextIndex));
    expect(changes.map(({ kind }) => kind)).toEqual([...kinds]);

    runFor(node, 45_000);
    expect(replica.log.firstIndex).toBeGreaterThan(nextIndex);
  },
);
