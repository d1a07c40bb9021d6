// A member's page and a lease count only in the log and the topic that gave them.

import { afterAll, expect, test } from "bun:test";
import { ContractClient } from "../../suites/http/client.ts";
import { temporaryDirectory } from "../../support/disk/real-disk.ts";
import { runCommand, startNode } from "../../support/process/node.ts";
import { call } from "../../support/process/node-client.ts";

const directory = temporaryDirectory();
afterAll(() => directory.clean());

/** Fills the topic, and takes a member's page and a lease. */
async function take(client) {
  await client.post("/broker/topics", { name: "t", partitions: 1 });
  await client.call("PUT", "/broker/groups/t/q", { body: { mode: "queue" } });
  await client.produce("t", "a", "b");
  const { messages } = (await client.post("/broker/lease", { topic: "t", group: "q" })).json;
  const { generation, commit } = (await client.get("/broker/consume/t/g?member=m")).json;
  return { generation, offsets: commit, lease: messages[0].lease };
}

async function expectRefused(client, { generation, offsets, lease }) {
  const commit = { topic: "t", group: "g", member: "m", generation, offsets };
  await client.refused(client.post("/broker/commit", commit), "partition_reassigned");
  const { json } = await client.post("/broker/settle", { topic: "t", group: "q", ack: [lease] });
  expect(json.results).toEqual([{ lease, outcome: "expired" }]);
}

test("a log with the same terms and indexes refuses them, also after the member has joined it", async () => {
  const backup = `${directory.path}/backup`;
  {
    await using node = await startNode({ dataDir: `${directory.path}/first` });
    await runCommand(["backup", node.url, backup]);
  }
  const restored = async (name) => {
    await runCommand(["restore", backup, `${directory.path}/${name}`]);
    return startNode({ dataDir: `${directory.path}/${name}` });
  };
  await using one = await restored("one");
  await using other = await restored("other");
  const taken = await take(await ContractClient.connect(one.url));
  const client = await ContractClient.connect(other.url);
  await take(client);

  await expectRefused(client, taken);
}, 60_000);

test("a new topic of that name refuses them", async () => {
  await using node = await startNode({ dataDir: `${directory.path}/again` });
  const client = await ContractClient.connect(node.url);
  const taken = await take(client);
  await call(node.url, "/broker/topics/t", { method: "DELETE" });
  await take(client);

  await expectRefused(client, taken);
}, 60_000);
