// The commit of a page's `next_offset` is refused where the group has certainly not got that record, and only there.

import { afterAll, beforeAll, expect, test } from "bun:test";
import { ContractClient } from "../../suites/http/client.ts";
import { temporaryDirectory } from "../../support/disk/real-disk.ts";
import { type RunningNode, startNode } from "../../support/process/node.ts";

const directory = temporaryDirectory();
let node: RunningNode;
let client: ContractClient;

beforeAll(async () => {
  node = await startNode({ dataDir: directory.path });
  client = await ContractClient.connect(node.url);
});
afterAll(async () => {
  await node[Symbol.asyncDispose]();
  directory.clean();
});

/** A topic with ten records, and the requests of its group. */
async function backlog() {
  const topic = await client.topic();
  await client.produce(topic, ...Array.from({ length: 10 }, (_, id) => JSON.stringify({ id })));
  return {
    topic,
    read: async (rest) => (await client.get(`/broker/consume/${topic}/g${rest}`)).json,
    commit: (offset, more = {}) =>
      client.post("/broker/commit", { topic, group: "g", partition: 0, offset, ...more }),
  };
}

test("a commit and a transaction are refused, and the group loses no record", async () => {
  const { topic, read, commit } = await backlog();
  const { next_offsets: offsets } = await read("?limit=3");

  for (const reply of [
    commit(3),
    client.post("/broker/txn", { commit: [{ topic, group: "g", offsets }] }),
  ])
    expect((await client.refused(reply, "invalid_parameter")).message).toMatch(
      /next_offset.*commit/,
    );

  expect((await commit(2)).status).toBe(200);
  expect((await read("/0?limit=3")).messages[0].offset).toBe(3);
  await client.refused(commit(6), "invalid_parameter");
});

test("another group's page, and a read of earlier records, are no doubt", async () => {
  const { topic, read, commit } = await backlog();
  await read("?limit=3");
  await client.get(`/broker/consume/${topic}/other`);
  await client.get(`/broker/topics/${topic}/messages/0/2`);

  await client.refused(commit(3), "invalid_parameter");
});

test("a member is refused too", async () => {
  const { read, commit } = await backlog();
  const { generation } = await read("?limit=3&member=m");

  await client.refused(commit(3, { member: "m", generation }), "invalid_parameter");
});

test.each([
  ["a later page has the record", ({ read }) => read("/0?offset=3&limit=1")],
  ["a tail has read it", ({ topic }) => client.get(`/broker/tail/${topic}/0?offset=0&until=end`)],
  ["SQL has read it", ({ topic }) => client.post("/broker/sql", { sql: `from "${topic}"` })],
  ["it was looked up", ({ topic }) => client.get(`/broker/topics/${topic}/messages/0/3`)],
  [
    "it was read by its offset under another name",
    ({ topic }) => client.get(`/broker/consume/${topic}/other/0?offset=2&limit=2`),
  ],
  ["the page is committed", ({ commit }) => commit(2)],
  [
    "a query of the group has read the record",
    ({ topic }) => client.post("/broker/query", { source: { topic, group: "g" } }),
  ],
  [
    "a join has read the topic",
    ({ topic }) =>
      client.post("/broker/join", {
        left: { topic, limit: 3 },
        right: { topic },
        on: { left_key: "id", right_key: "id" },
      }),
  ],
])("the offset is accepted if %s", async (_, between) => {
  const group = await backlog();
  await group.read("?limit=3");
  expect((await between(group)).error).toBeUndefined();
  await group.read("?limit=3&offset=0");

  expect((await group.commit(3)).json).toEqual({ ok: true, committed_offset: 3 });
});

test("the end of a page that was not truncated is accepted, and so is any other offset", async () => {
  const { topic, read, commit } = await backlog();
  await read("?limit=3");
  expect((await commit(4)).json.committed_offset).toBe(4);

  await read("");
  await client.produce(topic, "late");
  expect((await commit(10)).json.committed_offset).toBe(10);
});
