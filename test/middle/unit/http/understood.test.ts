// A condition, a parameter, a record of a batch or a delay that the node cannot honour is refused, and never passed over.

import { afterAll, beforeAll, expect, spyOn, test } from "bun:test";
import { encodeHeaders, putRecord, recordSize } from "../../../../src/base/model/record.ts";
import { ContractClient, freshName } from "../../../suites/http/client.ts";
import { waitUntil } from "../../../support/process/node.ts";
import { startHttpNode } from "../../../support/sim/http-node.ts";

let server: Awaited<ReturnType<typeof startHttpNode>>;
let client: ContractClient;
beforeAll(async () => {
  server = await startHttpNode();
  client = await ContractClient.connect(server.url);
});
afterAll(() => server[Symbol.asyncDispose]());

const write = (topic, query = "", options = {}) =>
  client.post(`/broker/topics/${topic}/produce?${query}`, "v", options);
const stored = async (topic) => (await client.get(`/broker/consume/${topic}/g`)).json.count;
const refusal = (reply, code = "invalid_parameter") => client.refused(reply, code);
const batch = (topic, records, headers = {}) =>
  client.post(`/broker/topics/${topic}/produce-batch`, { records }, { headers });
const lease = async (topic) =>
  (await client.post("/broker/lease", { topic, group: "q", limit: 10 })).json.messages;

async function queued(settings = {}) {
  const topic = await client.topic(2);
  await client.call("PUT", `/broker/groups/${topic}/q`, { body: { mode: "queue", ...settings } });
  return topic;
}

test.each([
  ["/broker/consume/t/g?partition=7", "partition"],
  ["/broker/consume/t/g?limt=1", "limt"],
  ["/broker/tail/t?ofset=1", "ofset"],
  ["/kv/n/k?cas=1", "cas"],
])("the read %s is refused", async (path, parameter) => {
  expect(await refusal(client.get(path))).toMatchObject({ parameter });
});

test("a read ignores a cache buster, an empty parameter and one that no route knows", async () => {
  const { json } = await client.get(
    "/broker/consume/t/g?t=1&cb=2&_=3&nocache=4&partition=&colour=red",
  );

  expect([json.count, json.warnings]).toEqual([0, undefined]);
  expect((await client.get("/health?key=probe")).status).toBe(200);
  await refusal(client.post("/broker/sql?since=1s", "select 1"));
});

test("every read takes consistency, and a refusal shows no token", async () => {
  using barrier = spyOn(server.broker, "readBarrier");

  expect((await client.get("/broker/topics?consistency=local")).status).toBe(200);
  expect(barrier).not.toHaveBeenCalled();
  expect((await client.get("/broker/topics?consistency=linearizable")).status).toBe(200);
  expect(barrier).toHaveBeenCalledTimes(1);
  expect((await refusal(client.get("/kv/n/k?access_token=hush"))).message).not.toContain("hush");
});

test.each(["if-match", "if-none-match"])("a change with %s changes nothing", async (name) => {
  const [topic, headers] = [await client.topic(1), { [name]: "*" }];

  for (const [method, path, body] of [
    ["PUT", `/kv/${topic}/k`, "v"],
    ["POST", `/broker/topics/${topic}/produce`, "v"],
    ["POST", `/broker/topics/${topic}/ingest`, "v"],
    ["POST", "/broker/txn", { produce: [{ topic, value: "v" }] }],
    ["DELETE", `/broker/topics/${topic}`],
  ])
    expect((await refusal(client.call(method, path, { body, headers }))).message).toContain("cas");

  expect(await stored(topic)).toBe(0);
  expect((await client.get(`/broker/topics/${topic}`, { headers })).status).toBe(200);
});

test("an expected offset needs a request that determines its partition", async () => {
  const [missing, wide, narrow] = [freshName(), await client.topic(2), await client.topic(1)];

  for (const topic of [missing, wide])
    expect((await refusal(write(topic, "expected_offset=0"))).parameter).toBe("partition");

  expect((await client.get(`/broker/topics/${missing}`)).status).toBe(404);
  for (const [topic, more] of [
    [wide, "&key=k"],
    [narrow, ""],
    [missing, "&partition=0"],
  ])
    expect((await write(topic, `expected_offset=0${more}`)).status).toBe(200);
});

test.each([
  [{ key: "k" }, 400],
  [{ value: "x".repeat(1_100_000) }, 413],
  [{ value: "v", partition: 5 }, 400],
  [{ value: "v", headers: { "delay-ms": "10m" } }, 400],
  [{ value: "other", idempotency_key: "known" }, 400],
  [{ value: "other", idempotency_key: "new" }, 400],
])(
  "a batch with a bad record %# stores nothing, unless it asks for each result",
  async (bad, status) => {
    const topic = await client.topic(1);
    await write(topic, "idempotency_key=known");
    const records = [{ value: "v", idempotency_key: "new" }, bad, { value: "v" }];

    const whole = await batch(topic, records);

    expect([whole.status, whole.json.failed_record, await stored(topic)]).toEqual([status, 1, 1]);
    expect((await batch(topic, records, { "ayder-results": "each" })).status).toBe(200);
    expect(await stored(topic)).toBe(3);
  },
);

test("a whole batch takes repeats, and a lone record keeps its error", async () => {
  const topic = await client.topic(1);
  const record = { value: "v", idempotency_key: "k" };

  expect((await batch(topic, [record, record])).json.results[1].duplicate).toBe(true);
  expect((await batch(topic, [record])).json.results[0].duplicate).toBe(true);
  const reused = await refusal(batch(topic, [{ ...record, value: "w" }]), "idempotency_key_reused");
  expect(reused).toMatchObject({ partition: 0, offset: 0 });
  await refusal(batch(topic, [record], { "ayder-results": "all" }));
});

test("a batch for a topic in memory is whole too", async () => {
  const name = freshName();
  await client.post("/broker/topics", { name, partitions: 1, mode: "rocket" });

  await refusal(batch(name, [{ value: "v" }, { value: "v", partition: 5 }]));

  expect(await stored(name)).toBe(0);
});

test.each(["ordered", "compacted"])(
  "an %s topic with records grows only by force",
  async (kind) => {
    const name = kind === "ordered" ? await queued({ order: "key" }) : freshName();
    const settings = kind === "ordered" ? undefined : { "cleanup.policy": "compact" };
    const grow = (partitions, query = "") =>
      client.post(`/broker/topics${query}`, { name, partitions, settings });
    expect((await grow(3)).json.partitions).toBe(3);
    await write(name, "key=k");

    expect((await grow(4)).json).toMatchObject({
      ok: true,
      partitions: 3,
      differs: ["partitions"],
    });
    expect((await refusal(grow(4, "?existing=1"))).message).toContain("--force");
    const asKafka = { name, partitions: 4, expects: "smaller", movesKeys: "ifCompacted" };
    expect((await server.broker.createTopic(asKafka)).ok).toBe(kind === "compacted");
    expect((await grow(5, "?force=1")).json).toEqual({ ok: true, topic: name, partitions: 5 });
  },
);

const UNREADABLE = [
  ["delay-ms", "600000.0"],
  ["delay-ms", "10m"],
  ["delay-ms", "9".repeat(20)],
  ["not-before-ms", "1900000000"],
  ["not-before-ms", "2030-01-01T00:00:00Z"],
];

test.each(UNREADABLE)("HTTP refuses the header %s: %s", async (name, value) => {
  const topic = await client.topic(1);
  const [options, headers] = [{ headers: { [`record-${name}`]: value } }, { [name]: value }];

  for (const reply of [
    write(topic, "", options),
    write(topic, "", { headers }),
    client.post(`/broker/topics/${topic}/ingest`, "v", options),
    client.post("/broker/txn", { produce: [{ topic, value: "v", headers }] }),
    client.call("PUT", `/broker/topics/${topic}/schedules/s`, { body: { every_ms: 1e9, headers } }),
  ])
    expect((await refusal(reply)).parameter).toBe(name);
});

test("of two delays the later counts, and one that is over is none", async () => {
  const topic = await queued();
  const later = Date.now() + 3_600_000;

  await write(topic, `delay_ms=0&not_before_ms=${later}`);
  await write(topic, "delay_ms=3600000&not_before_ms=0");
  await write(topic, "delay_ms=0", { headers: { "record-delay-ms": "3600000" } });
  await write(topic, "key=due", { headers: { "record-delay-ms": "-5" } });

  expect((await lease(topic)).map(({ key }) => key)).toEqual(["due"]);
});

test.each([{}, { order: "key" }, { order: "key", coalesce: true }])(
  "a queue %j gives up a stored job whose delay it cannot read",
  async (settings) => {
    const topic = await queued(settings);
    const headers = encodeHeaders([["delay-ms", "10m"]]);
    const [key, value] = [Buffer.from("k"), Buffer.from("bad")];
    const body = new Uint8Array(recordSize(key.length, headers.length, value.length));
    putRecord(body, 0, key, headers, value, 0, value.length);
    expect((await client.post(`/broker/topics/${topic}/produce-encoded`, body)).status).toBe(200);
    const leased = [];

    await waitUntil("the job is dead", async () => {
      leased.push(...(await lease(topic)));
      return (await stored(`${topic}.dead`)) === 1;
    });

    expect(leased).toEqual([]);
    const [letter] = (await client.get(`/broker/consume/${topic}.dead/g`)).json.messages;
    expect(letter.headers.reason).toBe("unreadable_delay");
    await client.post("/broker/redrive", { from: `${topic}.dead` });
    expect((await lease(topic)).map(({ value }) => value)).toEqual(["bad"]);
  },
);
