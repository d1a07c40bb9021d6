// Keys and headers count towards the limits of replies, a record has at most 10,000 headers, and long lists keep their answers.

import { afterAll, beforeAll, expect, setDefaultTimeout, test } from "bun:test";
import { join } from "node:path";
import { limits } from "../../../src/base/config/mod.ts";
import { putRecord, recordSize } from "../../../src/base/model/record.ts";
import { CREATE_TOPICS } from "../../../src/server/kafka/admin/topics.ts";
import { DESCRIBE_PRODUCERS } from "../../../src/server/kafka/admin/transactions.ts";
import { CODE } from "../../../src/server/kafka/codes.ts";
import { OFFSET_COMMIT, OFFSET_FETCH } from "../../../src/server/kafka/groups/offsets.ts";
import { PRODUCE } from "../../../src/server/kafka/produce.ts";
import { temporaryDirectory } from "../../support/disk/real-disk.ts";
import { KAFKA_ENV, KafkaClient, kafkaPort, only } from "../../support/kafka.ts";
import { encodeBatch } from "../../support/kafka-batch.ts";
import { type RunningNode, runCommand, startNode, waitUntil } from "../../support/process/node.ts";

setDefaultTimeout(300_000);
const directory = temporaryDirectory();
const [ADMIN, WRITER, TEAM] = ["dev", "writer", "team"];
const TOKENS = `${ADMIN},${WRITER}@write,${TEAM}@admin=team.*`;
const range = <T>(length: number, make: (i: number) => T): T[] =>
  Array.from({ length }, (_, i) => make(i));

let node: RunningNode;
let kafka: KafkaClient;

async function ask(path: string, body?: object, method = "POST", token = ADMIN) {
  const sent = body instanceof Uint8Array ? body : JSON.stringify(body);
  const headers = { authorization: `Bearer ${token}` };
  const reply = await fetch(node.url + path, { headers, ...(body && { method, body: sent }) });
  return JSON.parse(await reply.text());
}

async function topicWithQueue(name: string, queue: object = {}): Promise<void> {
  await ask("/broker/topics", { name, partitions: 1 });
  expect(await ask(`/broker/groups/${name}/q`, { mode: "queue", ...queue }, "PUT")).toMatchObject({
    ok: true,
  });
}

/** A record with so many empty headers, as it is stored. */
function encoded(count: number): Uint8Array {
  const record = new Uint8Array(recordSize(-1, 2 * count, 1));
  putRecord(record, 0, undefined, new Uint8Array(2 * count), Uint8Array.of(118), 0, 1);
  return record;
}

beforeAll(async () => {
  const env = { ...KAFKA_ENV, RF_BEARER_TOKENS: TOKENS };
  node = await startNode({ dataDir: join(directory.path, "data"), env });
  kafka = await KafkaClient.connect(await kafkaPort(node), { token: ADMIN });
});
afterAll(async () => {
  kafka[Symbol.dispose]();
  await node[Symbol.asyncDispose]();
  directory.clean();
});

const LARGE = "x".repeat(1_000_000);

test.each([
  ["key", { key: LARGE }],
  ["header", { headers: [["h", LARGE]] }],
  ["count", { headers: range(10_000, () => ["", "x".repeat(36)] as const) }],
] as const)(
  "a large %s counts towards the limit of a page and of a lease",
  async (name, record) => {
    await topicWithQueue(name);
    expect(
      (
        await kafka.produce(
          name,
          0,
          range(10, () => record),
        )
      ).error,
    ).toBe(CODE.none);
    const countOf = async (query: string) =>
      (await ask(`/broker/consume/${name}/g/0?offset=0${query}`)).count;
    expect(await countOf("&max_bytes=65536")).toBe(1);
    expect(await countOf("")).toBe(4);
    const lease = () => ask("/broker/lease", { topic: name, group: "q", limit: 100 });
    expect((await lease()).count).toBe(5);
    const rest: { offset: number; attempt: number }[] = (await lease()).messages;
    expect(rest.map(({ offset, attempt }) => [offset, attempt]).sort()).toEqual(
      range(5, (i) => [5 + i, 1]),
    );
  },
);

test("Kafka refuses only the batch whose record has more than 10,000 headers", async () => {
  await ask("/broker/topics", { name: "door", partitions: 2 });
  const partitions = [10_001, 10_000].map((count, index) => ({
    index,
    records: encodeBatch([{}, { headers: range(count, () => ["", null] as const) }]),
  }));
  const { topics } = await kafka.ask(PRODUCE, { acks: -1, topics: [{ name: "door", partitions }] });
  const message = "Record has 10001 headers: the limit is 10000";
  expect(only(topics).partitions).toMatchObject([
    { error: CODE.invalidRecord, message, culprits: [{ index: 1 }] },
    { error: CODE.none, offset: 0 },
  ]);
});

test("over HTTP only an administrator of all topics stores more than 10,000 headers, and not in a transaction", async () => {
  await ask("/broker/topics", { name: "team.t", partitions: 1 });
  const store = (count: number, token = ADMIN) =>
    ask("/broker/topics/team.t/produce-encoded", encoded(count), "POST", token);
  const transact = (count: number) =>
    ask("/broker/txn?wide_headers=1", {
      produce: [
        { topic: "team.t", value: "v", header_list: range(count, () => ({ name: "", value: "" })) },
      ],
    });
  const refused = { error: "limit_exceeded", message: expect.stringContaining("10001 headers") };
  expect(await store(10_001, WRITER)).toMatchObject(refused);
  expect(await store(10_001, TEAM)).toMatchObject(refused);
  expect(await transact(10_001)).toMatchObject({ error: "payload_too_large", max_items: 10_000 });
  const headers = Object.fromEntries(range(10_001, (i) => [`h${i}`, ""]));
  const produce = [{ topic: "team.t", value: "v", headers }];
  expect(await ask("/broker/txn?wide_headers=1", { produce })).toMatchObject({ ok: false });
  expect(await store(10_000, WRITER)).toMatchObject({ offset: 0 });
  expect(await store(10_001)).toMatchObject({ offset: 1 });
  expect(await transact(9000)).toMatchObject({ ok: true });
});

test("a stored record with more headers keeps them in a dead letter, a redrive and a restore", async () => {
  const count = 30_000;
  await ask("/broker/topics", { name: "dead", partitions: 1 });
  await topicWithQueue("jobs", { dead_letter: "dead" });
  await ask("/broker/topics/jobs/produce-encoded", encoded(count));
  const headersAt = async (topic: string, offset: number): Promise<number | undefined> =>
    (await ask(`/broker/consume/${topic}/g/0?offset=${offset}`)).messages?.[0]?.header_list.length;
  const queue = { topic: "jobs", group: "q" };
  const [{ lease, header_list: list }] = (await ask("/broker/lease", queue)).messages;
  expect(list).toHaveLength(count);
  await ask("/broker/settle", { ...queue, reject: [{ lease, reason: "no" }] });
  expect(await waitUntil("the letter", () => headersAt("dead", 0))).toBe(count + 7);
  await ask("/broker/delete-before", { topic: "jobs", partition: 0, before_offset: 1 });
  expect(await ask("/broker/redrive", { from: "dead" })).toMatchObject({ copied: 1 });
  expect(await headersAt("jobs", 1)).toBe(count + 3);
  expect(only((await kafka.fetch("jobs", 0, 1)).records).headers).toHaveLength(count + 3);

  const backup = join(directory.path, "backup");
  const target = ["--token", ADMIN];
  for (const args of [
    ["backup", node.url, backup],
    ["restore", backup, node.url, "--topic", "dead", "--as", "copy"],
  ])
    expect(await runCommand([...args, ...target])).toMatchObject({ code: 0 });
  expect(await headersAt("copy", 0)).toBe(count + 7);
});

test("a commit of more positions than one step takes stores the last, and answers for each", async () => {
  await ask("/broker/topics", { name: "long", partitions: 2 });
  const partitions = range(25_000, (i) => ({ partition: i % 3, nextOffset: i }));
  const { topics } = await kafka.ask(OFFSET_COMMIT, {
    group: "g",
    topics: [{ name: "long", partitions }],
  });
  expect(only(topics).partitions.map(({ error }) => error)).toEqual(
    partitions.map(({ partition }) => (partition < 2 ? CODE.none : CODE.unknownTopicOrPartition)),
  );
  const asked = [{ group: "g", topics: [{ name: "long", partitions: [0, 1] }] }];
  const { groups } = await kafka.ask(OFFSET_FETCH, { groups: asked });
  expect(only(only(groups).topics).partitions).toMatchObject([
    { nextOffset: 24_999 },
    { nextOffset: 24_997 },
  ]);
});

test("the steps of a dry run count towards the limit of partitions together", async () => {
  const fitting = Math.floor(limits.PARTITIONS_MAX / 64);
  const wanted = range(fitting + 1000, (i) => ({ name: `dry${i}`, partitions: 64, replicas: 1 }));
  const { topics } = await kafka.ask(CREATE_TOPICS, { topics: wanted, isDryRun: true }, 4);
  expect(topics.map(({ name }) => name)).toEqual(wanted.map(({ name }) => name));
  const accepted = topics.filter(({ error }) => error === CODE.none).length;
  // The other tests' topics count too.
  expect(accepted).toBeGreaterThan(fitting - 500);
  expect(accepted).toBeLessThanOrEqual(fitting);
});

test("DescribeProducers joins the mentions of a topic, however many there are", async () => {
  const asked = range(45_000, (i) => ({ name: "unknown", partitions: [i] }));
  const { topics } = await kafka.ask(DESCRIBE_PRODUCERS, { topics: asked });
  expect(only(topics).partitions).toHaveLength(45_000);
});

test("a reply to Produce names at most 10,000 records, and has the error of every batch", async () => {
  await ask("/broker/topics", {
    name: "table",
    partitions: 1,
    settings: { "cleanup.policy": "compact" },
  });
  const records = encodeBatch(range(1000, () => ({})));
  const partitions = range(30, () => ({ index: 0, records }));
  const { topics } = await kafka.ask(PRODUCE, {
    acks: -1,
    topics: [{ name: "table", partitions }],
  });
  expect(only(topics).partitions.map(({ error, culprits }) => [error, culprits.length])).toEqual(
    range(30, (i) => [CODE.invalidRecord, i < 10 ? 1000 : 0]),
  );
});

test("batches that are read in several steps at the same time keep their own records", async () => {
  const valuesOf = (topic: string): string[] => range(300, (i) => `${topic} ${i}`.padEnd(10_000));
  const store = async (topic: string): Promise<void> => {
    const records = valuesOf(topic).map((value) => ({ value, partition: 0 }));
    await ask(`/broker/topics/${topic}/produce-batch`, { records });
    const { messages } = await ask(`/broker/consume/${topic}/g/0?offset=0&limit=1000`);
    expect(messages).toMatchObject(records);
  };
  await Promise.all(["left", "right"].map(store));
});

test("a request looks at 20,000 topics, and refuses the others", async () => {
  const wanted = range(20_001, (i) => ({ name: `bad name ${i}`, partitions: 1, replicas: 1 }));
  const { topics } = await kafka.ask(CREATE_TOPICS, { topics: wanted }, 4);
  expect(topics.slice(19_999)).toMatchObject([
    { error: CODE.invalidTopic },
    { error: CODE.policyViolation, message: "One request changes at most 20000 topics" },
  ]);
});
