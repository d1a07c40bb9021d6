// A reader that retention has passed is refused with the lost range, and the operator is told.

import { afterAll, beforeAll, expect, test } from "bun:test";
import { ContractClient, freshName } from "../../suites/http/client.ts";
import { temporaryDirectory } from "../../support/disk/real-disk.ts";
import { type RunningNode, startNode, waitUntil } from "../../support/process/node.ts";
import { call } from "../../support/process/node-client.ts";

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

const offsetsOf = async (path) => (await client.get(path)).json.messages.map((one) => one.offset);
const problemsOf = async (topic) =>
  (await client.get("/admin/problems")).json.problems.filter((one) => one.topic === topic);

/** A topic whose offsets 0 to 4 retention has deleted. `slow` has committed 1, and `quick` 4. */
async function expired() {
  const topic = await client.topic();
  await client.produce(topic, ..."01234");
  for (const [group, offset] of Object.entries({ slow: 1, quick: 4 }))
    await client.post("/broker/commit", { topic, group, partition: 0, offset });
  await client.post("/broker/retention", { topic, ttl_ms: 1 });
  await waitUntil(
    "retention has emptied the topic",
    async () => (await offsetsOf(`/broker/consume/${topic}/look?offset=0`)).length === 0,
  );
  await client.post("/broker/retention", { topic, ttl_ms: 0 });
  return topic;
}

test("every read from a commit or an offset before the loss is refused, and no other", async () => {
  const topic = await expired();
  await client.produce(topic, "5");
  const [consume, tail] = [`/broker/consume/${topic}`, `/broker/tail/${topic}`];

  for (const path of [
    `${consume}/slow`,
    `${consume}/slow/0?wait_ms=1000`,
    `${consume}/slow?member=m`,
    `${consume}/new/0?offset=2`,
    `${consume}/quick?offsets=0:2`,
    `${tail}/0?offset=2`,
    `${tail}?offsets=0:2&until=end`,
  ]) {
    const refusal = await client.refused(client.get(path), "offset_out_of_range");
    expect(refusal).toMatchObject({ partition: 0, lost_from: 2, lost_to: 4, first_offset: 5 });
    expect(refusal.message).toContain("strict=0");
  }
  for (const query of ["quick", "new", "slow?strict=0", "slow?offset=0", "slow?since=1h"])
    expect([query, await offsetsOf(`${consume}/${query}`)]).toEqual([query, [5]]);
  const lines = await call(node.url, `${tail}/0?offset=2&until=end&strict=0`);
  expect(JSON.parse(await lines.text()).offset).toBe(5);
});

test("the problem of a group lasts until it goes on, also if nothing is left to read", async () => {
  const topic = await expired();
  const path = `/broker/consume/${topic}/slow`;
  await client.refused(client.get(path), "offset_out_of_range");

  const problem = await waitUntil("the problem shows", async () => (await problemsOf(topic))[0]);
  expect(problem).toMatchObject({ code: "reader_lost_records", group: "slow" });
  expect((await client.get("/metrics")).text).toMatch(/^ayder_readers_lost_records [1-9]/m);

  const { commit: offsets } = (await client.get(`${path}?strict=0`)).json;
  expect(offsets).toEqual({ 0: 4 });
  await client.post("/broker/commit", { topic, group: "slow", offsets });
  expect(await offsetsOf(path)).toEqual([]);
  await waitUntil("the problem is gone", async () => (await problemsOf(topic)).length === 0);
});

test("a reset of the named partition ends the refusal", async () => {
  const topic = await expired();
  await client.produce(topic, "5");
  await client.post(`/broker/groups/${topic}/slow/reset`, { to: "earliest", partition: 0 });

  expect(await offsetsOf(`/broker/consume/${topic}/slow`)).toEqual([5]);
});

test("a long poll for more records is refused when retention takes those that it waits with", async () => {
  const topic = await client.topic();
  await client.produce(topic, "0", "1");
  const poll = client.get(`/broker/consume/${topic}/g/0?offset=1&min_count=5&wait_ms=4000`);
  await client.longPolls(1);
  await client.post("/broker/retention", { topic, ttl_ms: 1 });

  await client.refused(poll, "offset_out_of_range");
});

test("the records of a rocket topic go without a refusal", async () => {
  const topic = freshName();
  await client.post("/broker/topics", { name: topic, partitions: 1, mode: "rocket" });
  await client.produce(topic, "0", "1", "2");
  await client.post("/broker/delete-before", { topic, partition: 0, before_offset: 2 });

  expect(await offsetsOf(`/broker/consume/${topic}/g/0?offset=1`)).toEqual([2]);
});

test("SQL is refused from offsets before the loss, and goes on with strict=0", async () => {
  const topic = await expired();
  await client.produce(topic, "5");
  const sql = (offset, search = "") =>
    client.post(`/broker/sql${search}`, {
      sql: `select offset from "${topic}"`,
      from_offsets: { [topic]: [offset, 0] },
    });

  expect(await sql(2)).toMatchObject({
    status: 410,
    json: { error: "offset_out_of_range", lost_from: 2, lost_to: 4, first_offset: 5 },
  });
  for (const { json } of [await sql(2, "?strict=0"), await sql(0), await sql(5)])
    expect(json.rows).toEqual([[5]]);
});

/** Lets retention delete all records of a topic. */
async function empty(topic) {
  await client.post("/broker/retention", { topic, ttl_ms: 1 });
  await waitUntil(
    "retention has emptied the topic",
    async () => (await offsetsOf(`/broker/consume/${topic}/look?offset=0`)).length === 0,
  );
  await client.post("/broker/retention", { topic, ttl_ms: 0 });
}

const write = (topic, partition, count) =>
  client.post("/broker/txn", {
    produce: Array.from({ length: count }, () => ({ topic, partition, value: { n: 1 } })),
  });

const FIRST_MOVES = {
  commit: (place) => client.post("/broker/commit", place),
  transaction: (place) => client.post("/broker/txn", { commit: [place] }),
  reset: ({ topic, group, partition }) =>
    client.post(`/broker/groups/${topic}/${group}/reset`, { to: "latest", partition }),
};

test.each(Object.keys(FIRST_MOVES))(
  "after its first %s, a group is told of a loss in a partition without a commit",
  async (move) => {
    const topic = await client.topic();
    await write(topic, 1, 2);
    await empty(topic);
    await write(topic, 0, 2);
    await FIRST_MOVES[move]({ topic, group: "g", partition: 0, offset: 0 });
    const path = `/broker/consume/${topic}/g`;
    expect((await client.get(path)).status).toBe(200);

    await write(topic, 1, 3);
    await empty(topic);
    // A later commit must not hide the loss.
    await client.post("/broker/commit", { topic, group: "g", partition: 0, offset: 1 });

    for (const reply of [
      () => client.get(path),
      () => client.get(`${path}/1`),
      () => client.post("/broker/query", { source: { topic, group: "g" } }),
      () => client.get(`${path}?member=m`),
    ])
      expect(await reply()).toMatchObject({
        status: 410,
        json: { partition: 1, lost_from: 2, lost_to: 4, first_offset: 5 },
      });
    expect((await client.get(`/broker/consume/${topic}/new`)).status).toBe(200);
  },
);

test.each([
  ["a commit", (topic, offsets) => client.post("/broker/commit", { topic, group: "g", offsets })],
  ["a reset", (topic) => client.post(`/broker/groups/${topic}/g/reset`, { to: "earliest" })],
  ["a deletion", (topic) => call(node.url, `/broker/groups/${topic}/g`, { method: "DELETE" })],
])("a loss in an added partition is a problem until %s", async (_, goOn) => {
  const topic = await client.topic();
  await write(topic, 0, 1);
  await client.post("/broker/commit", { topic, group: "g", partition: 0, offset: 0 });
  await client.post("/broker/topics", { name: topic, partitions: 5 });
  await write(topic, 4, 3);
  await empty(topic);
  const path = `/broker/consume/${topic}/g`;

  const refusal = await client.refused(client.get(path), "offset_out_of_range");
  expect(refusal).toMatchObject({ partition: 4, lost_from: 0, lost_to: 2 });
  const problem = await waitUntil("the problem shows", async () => (await problemsOf(topic))[0]);
  expect(problem).toMatchObject({ code: "reader_lost_records", group: "g" });

  const { commit } = (await client.get(`${path}?strict=0`)).json;
  expect(commit).toEqual({ 4: 2 });
  await goOn(topic, commit);
  expect(await offsetsOf(path)).toEqual([]);
  await waitUntil("the problem is gone", async () => (await problemsOf(topic)).length === 0);
});

test("SQL goes on at its own next_offsets after partitions were added", async () => {
  const topic = await client.topic();
  await write(topic, 0, 2);
  const sql = `select "partition", "offset" from "${topic}" order by 1`;
  const { stats } = (await client.post("/broker/sql", { sql })).json;
  await client.post("/broker/topics", { name: topic, partitions: 4 });
  for (const partition of [0, 3]) await write(topic, partition, 1);
  const from = (offsets) => client.post("/broker/sql", { sql, from_offsets: { [topic]: offsets } });

  expect((await from(stats.tables[topic].next_offsets)).json.rows).toEqual([
    [0, 2],
    [3, 0],
  ]);
  await client.refused(from([0, 0, 0, 0, 0]), "invalid_parameter");
});
