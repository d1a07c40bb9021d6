// Topics that are created with their first record, are closed, and expire.

import { afterAll, beforeAll, expect, setDefaultTimeout, test } from "bun:test";
import { ContractClient, freshName } from "../../suites/http/client.ts";
import { temporaryDirectory } from "../../support/disk/real-disk.ts";
import { testDirectory } from "../../support/disk/test-directory.ts";
import { type RunningNode, runCommand, startNode, waitUntil } from "../../support/process/node.ts";
import { lastSyncedBatchId, metrics } from "../../support/process/node-client.ts";

setDefaultTimeout(120_000);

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

const write = (topic, query, value = "v", options = {}) =>
  client.post(`/broker/topics/${topic}/produce?${query}`, value, options);
const close = (topic) => client.post(`/broker/topics/${topic}/close`, undefined);
const show = async (topic) => (await client.get(`/broker/topics/${topic}`)).json;
const tail = (path, id?) =>
  client.get(`/broker/tail/${path}`, {
    headers: { accept: "text/event-stream", ...(id && { "last-event-id": id }) },
  });
const idsOf = (text) => [...text.matchAll(/^id: (.*)/gm)].map(([, id]) => id);
const valuesOf = (text) => [...text.matchAll(/"value":"(.*?)"/g)].map(([, value]) => value);
const CLOSED = /event: end\ndata: {"reason":"closed"}\n\n$/;
const expiry = (topic) =>
  waitUntil(`${topic} has expired`, async () => (await show(topic)).error === "topic_not_found");

test("one request creates a topic with one partition and an expiry, and stores its record", async () => {
  const topic = freshName();

  const { json } = await write(topic, "expire_after_ms=3600000");

  expect(json).toMatchObject({ created: true, partition: 0, offset: 0 });
  const shown = await show(topic);
  expect(shown).toMatchObject({ partitions: 1, expire_after_ms: 3_600_000 });
  const [{ timestamp_ms: writtenMs }] = (await client.get(`/broker/consume/${topic}/g`)).json
    .messages;
  expect(shown.expires_ms).toBe(writtenMs + 3_600_000);
  expect((await write(topic, "expire_after_ms=3600000")).json.offset).toBe(1);
  for (const query of ["expire_after_ms=5000", "partitions=2"])
    await client.refused(write(topic, query), "topic_exists");
});

test("creations and deletions share entries, and each topic gets an id of its own", async () => {
  const topics = Array.from({ length: 200 }, () => freshName());
  const before = await lastSyncedBatchId(node.url);

  await Promise.all([...topics, ...topics].map((topic) => write(topic, "partitions=1")));

  const shown = await Promise.all(topics.map(show));
  expect(new Set(shown.map((one) => one.topic_id)).size).toBe(200);
  expect(shown.map((one) => one.partition_details[0].next_offset)).toEqual(topics.map(() => 2));
  const deleted = await Promise.all(
    topics.map((topic) => client.call("DELETE", `/broker/topics/${topic}`)),
  );
  expect(deleted.map(({ json }) => json.deleted_count)).toEqual(topics.map(() => 2));
  expect((await lastSyncedBatchId(node.url)) - before).toBeLessThan(400);
});

test("a closed topic refuses every new record, and answers a repeat", async () => {
  const topic = await client.topic(1);
  const batch = (value) =>
    client.post(`/broker/topics/${topic}/produce-batch`, {
      records: [{ value, idempotency_key: value }],
    });
  await batch("first");

  await write(topic, "close=1&idempotency_key=last");

  expect((await write(topic, "close=1&idempotency_key=last")).json).toMatchObject({
    offset: 1,
    duplicate: true,
  });
  expect((await batch("first")).json.results).toMatchObject([{ offset: 0, duplicate: true }]);
  for (const reply of [
    write(topic, ""),
    write(topic, "close=1"),
    batch("second"),
    client.post(`/broker/topics/${topic}/produce-ndjson`, "a\nb"),
    client.post(`/broker/topics/${topic}/ingest`, { a: 1 }),
    client.post("/broker/txn", { produce: [{ topic, value: "v" }] }),
    client.call("PUT", `/broker/topics/${topic}/schedules/s`, { body: { every_ms: 60_000 } }),
    client.call("PUT", `/broker/groups/${topic}/q`, { body: { mode: "queue" } }),
    client.call("PUT", `/broker/groups/${await client.topic()}/q`, {
      body: { mode: "queue", dead_letter: topic },
    }),
  ])
    await client.refused(reply, "topic_closed");
  expect((await close(topic)).json).toEqual({ ok: true, closed: true });
  expect(await show(topic)).toMatchObject({
    closed: true,
    partition_details: [{ next_offset: 2 }],
  });
});

test("a transaction closes a topic after its records, or does nothing", async () => {
  const topic = await client.topic(1);
  const body = { produce: [{ topic, value: "last" }], close: [topic] };

  await client.refused(
    client.post("/broker/txn", { ...body, expect: [{ kv: "n/k", cas: 7 }] }),
    "cas_mismatch",
  );
  expect((await show(topic)).closed).toBeUndefined();
  expect((await client.post("/broker/txn", body)).status).toBe(200);

  expect((await client.get(`/broker/consume/${topic}/g`)).json).toMatchObject({
    messages: [{ value: "last" }],
    closed: true,
  });
});

test("closing needs the right write", async () => {
  const topic = await client.topic(1);
  const { token } = (await client.post("/auth/token", { access: "produce", topics: topic })).json;
  const options = { token };
  expect((await write(topic, "", "v", options)).status).toBe(200);

  for (const reply of [
    write(topic, "close=1", "v", options),
    client.post(`/broker/topics/${topic}/close`, undefined, options),
    client.post("/broker/txn", { close: [topic] }, options),
  ])
    await client.refused(reply, "forbidden");
});

test("closing is refused where it would strand something, with its record", async () => {
  const [jobs, timed] = [await client.topic(1), await client.topic(1)];
  await client.call("PUT", `/broker/groups/${jobs}/q`, { body: { mode: "queue" } });
  await client.call("PUT", `/broker/topics/${timed}/schedules/s`, { body: { every_ms: 1e9 } });
  await write(jobs, "");
  const { messages } = (await client.post("/broker/lease", { topic: jobs, group: "q" })).json;
  const reject = [{ lease: messages[0].lease }];
  await client.post("/broker/settle", { topic: jobs, group: "q", reject });
  const why = async (topic) =>
    (await client.refused(write(topic, "close=1"), "topic_in_use")).message;

  expect(await why(jobs)).toMatch(/has the work queue q/);
  expect(await why(`${jobs}.dead`)).toMatch(/takes the dead letters of the work queue q/);
  expect(await why(timed)).toMatch(/has schedules/);
  expect((await show(timed)).partition_details[0].next_offset).toBe(0);
  await client.call("DELETE", `/broker/groups/${jobs}/q`);
  expect(await why(jobs)).toMatch(/has dead letters/);
  await client.call("DELETE", `/broker/topics/${jobs}.dead`);
  expect((await close(jobs)).status).toBe(200);
});

test("a letter that was retried strands nothing", async () => {
  const jobs = await client.topic(1);
  await client.call("PUT", `/broker/groups/${jobs}/q`, { body: { mode: "queue" } });
  await write(jobs, "");
  const { messages } = (await client.post("/broker/lease", { topic: jobs, group: "q" })).json;
  const reject = [{ lease: messages[0].lease }];
  await client.post("/broker/settle", { topic: jobs, group: "q", reject });

  expect((await client.post("/broker/redrive", { from: `${jobs}.dead` })).status).toBe(200);
  await client.call("DELETE", `/broker/groups/${jobs}/q`);

  expect((await close(jobs)).status).toBe(200);
});

test("a closing with an expected offset closes only a topic that ends there", async () => {
  const topic = await client.topic(1);
  await write(topic, "");
  const closeAt = (offset) =>
    client.post(`/broker/topics/${topic}/close?expected_offset=${offset}`, undefined);

  await client.refused(closeAt(0), "offset_mismatch");
  expect((await write(topic, "")).status).toBe(200);
  expect([(await closeAt(2)).status, (await closeAt(2)).status]).toEqual([200, 200]);
  await client.refused(closeAt(1), "offset_mismatch");
});

test("lines of a topic that must exist are cut off at any end but its closing", async () => {
  const topic = await client.topic(1);
  await write(topic, "");
  const headers = { authorization: "Bearer dev", accept: "application/x-ndjson" };
  const open = async (query) => {
    const reply = await fetch(`${node.url}/broker/tail/${topic}?offset=0${query}`, { headers });
    return {
      ending: reply.text().then(
        () => "whole",
        () => "cut",
      ),
    };
  };
  const readers = [await open("&existing=1"), await open("")];

  await client.call("DELETE", `/broker/topics/${topic}`);

  expect(await Promise.all(readers.map(({ ending }) => ending))).toEqual(["cut", "whole"]);
});

test.each(["existing=1", "expire_after_ms=5", "partitions=1", "close=1"])(
  "ingest refuses %s",
  async (query) => {
    const reply = client.post(`/broker/topics/${freshName()}/ingest?${query}`, { a: 1 });

    expect((await client.refused(reply, "invalid_parameter")).message).toMatch(/not offered/);
  },
);

test("a topic in memory can neither be closed nor expire", async () => {
  const name = freshName();
  const body = { name, mode: "rocket" };

  await client.refused(
    client.post("/broker/topics", { ...body, expire_after_ms: 1000 }),
    "invalid_parameter",
  );
  await client.post("/broker/topics", body);
  for (const reply of [close(name), write(name, "close=1")])
    await client.refused(reply, "invalid_parameter");
});

test.each([
  [1, "/0"],
  [1, ""],
  [40, ""],
])("a tail of %d partitions%s ends after the last record, and stops", async (partitions, part) => {
  const topic = await client.topic(partitions);
  await client.produce(topic, "a");
  const path = `${topic}${part}?offset=0`;
  const live = [tail(path), tail(path)];
  await client.produce(topic, "b");

  await close(topic);

  for (const { text } of await Promise.all([...live, tail(path)])) {
    expect([valuesOf(text), text]).toEqual([["a", "b"], expect.stringMatching(CLOSED)]);
    const id = idsOf(text).at(-1);
    expect((await tail(path, id)).status).toBe(204);
    // A client that was cut off before the end, and a reloaded page, are still told.
    expect((await tail(path, id.replace(".closed", ""))).text).toMatch(CLOSED);
    expect((await tail(`${path}&last_event_id=${id}`)).text).toMatch(CLOSED);
  }
});

test("a reader of a closed topic stops when it is gone, but is told of a new one", async () => {
  const topic = await client.topic(1);
  await write(topic, "close=1");
  const id = idsOf((await tail(`${topic}?offset=0`)).text).at(-1);

  await client.call("DELETE", `/broker/topics/${topic}`);
  expect((await tail(topic, id)).status).toBe(204);
  await write(topic, "partitions=1");
  expect((await tail(topic, id)).text).toContain("topic_deleted");
});

test("a consume says that it has reached the end, and does not wait", async () => {
  const topic = await client.topic(1);
  const read = async (rest) => (await client.get(`/broker/consume/${topic}/g${rest}`)).json;
  await client.produce(topic, "a", "b");
  const waiting = ["/0?offset=2", "?offsets=0:2", "?min_count=9"].map((rest) =>
    read(`${rest}&wait_ms=50000`),
  );
  await client.longPolls(3);

  await close(topic);

  expect(await Promise.all(waiting)).toMatchObject(
    [0, 0, 2].map((count) => ({ count, closed: true })),
  );
  expect((await read("?limit=1")).closed).toBeUndefined();
  expect((await read("/0?offset=2&wait_ms=50000")).closed).toBe(true);
});

test("a member is at the end only when its group has no records left elsewhere", async () => {
  const topic = await client.topic(2);
  await write(topic, "partition=1&close=1");
  const read = async (rest) =>
    (await client.get(`/broker/consume/${topic}/g?member=m${rest}`)).json;

  expect((await read("&paused=1")).closed).toBeUndefined();
  expect(await read("")).toMatchObject({ count: 1, closed: true });
});

test("a topic expires as a whole, and a late writer or reader that says so finds none", async () => {
  const [topic, kept] = [freshName(), await client.topic(1)];
  await write(topic, "expire_after_ms=1500");
  const live = tail(`${topic}?offset=0&existing=1`);

  await expiry(topic);

  expect((await live).text).toContain("topic_deleted");
  for (const reply of [
    write(topic, "existing=1"),
    client.post(`/broker/topics/${topic}/produce-batch?existing=1`, { records: [{ value: "v" }] }),
    tail(`${topic}?existing=1`),
    client.get(`/broker/consume/${topic}/g?existing=1&wait_ms=50000`),
  ])
    await client.refused(reply, "topic_not_found");
  expect((await show(kept)).ok).toBe(true);
  expect((await metrics(node.url, ["ayder_topics_expired_total"]))[0]).toBeGreaterThan(0);
});

test("a queue and a schedule keep a topic from expiring", async () => {
  const [jobs, timed, other] = [await client.topic(1), await client.topic(1), freshName()];
  await client.call("PUT", `/broker/groups/${jobs}/q`, { body: { mode: "queue" } });
  await client.call("PUT", `/broker/topics/${timed}/schedules/s`, { body: { every_ms: 1e9 } });
  const held = [jobs, `${jobs}.dead`, timed];
  for (const topic of held)
    await client.post(`/broker/topics/${topic}/settings`, { settings: { "expire.after.ms": 1 } });

  await write(other, "expire_after_ms=1000");
  await expiry(other);

  expect((await Promise.all(held.map(show))).map(({ ok }) => ok)).toEqual([true, true, true]);
  await client.call("DELETE", `/broker/topics/${timed}/schedules/s`);
  await expiry(timed);
});

test("the retention for all topics leaves a topic that expires whole", async () => {
  await using own = await startNode({ dataDir: testDirectory() });
  const other = await ContractClient.connect(own.url);
  await other.post("/broker/topics/chat/produce?expire_after_ms=3600000", "first word");
  await other.post("/broker/topics/plain/produce?partitions=1", "v");
  const countOf = async (topic) => (await other.get(`/broker/consume/${topic}/g`)).json.count;

  await other.post("/broker/retention", { topic: "*", ttl_ms: 1 });

  await waitUntil("retention has run", async () => (await countOf("plain")) === 0);
  expect(await countOf("chat")).toBe(1);

  const { token } = (await other.post("/auth/token", { access: "write", topics: "w" })).json;
  const create = (query) => other.post(`/broker/topics/w/produce?${query}`, "v", { token });
  for (const query of ["expire_after_ms=1", "partitions=9"])
    await other.refused(create(query), "forbidden");
  await other.post("/broker/retention", { topic: "*", ttl_ms: 0 });
  expect((await create("expire_after_ms=60000&partitions=8")).json.created).toBe(true);
});

test("a topic restore brings back the closing and the expiry", async () => {
  const [topic, as, file] = [freshName(), freshName(), `${testDirectory()}/backup`];
  await write(topic, "expire_after_ms=3600000&close=1");
  await runCommand(["backup", node.url, file]);

  const { code } = await runCommand(["restore", file, node.url, "--topic", topic, "--as", as]);

  expect([code, await show(as)]).toMatchObject([0, { closed: true, expire_after_ms: 3_600_000 }]);
});
