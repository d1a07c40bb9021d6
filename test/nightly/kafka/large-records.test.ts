// A record of nearly 16 MiB on a cluster with HTTP threads: through every writer, every reader, a backup and a bucket.

import { afterAll, beforeAll, expect, setDefaultTimeout, test } from "bun:test";
import { randomBytes } from "node:crypto";
import { join } from "node:path";
import { CREATE_TOPICS } from "../../../src/server/kafka/admin/topics.ts";
import { CODE } from "../../../src/server/kafka/codes.ts";
import { METADATA } from "../../../src/server/kafka/metadata.ts";
import { testDirectory } from "../../support/disk/test-directory.ts";
import { KAFKA_ENV, KafkaClient, kafkaPort, only } from "../../support/kafka.ts";
import type { KafkaRecord } from "../../support/kafka-batch.ts";
import { type Cluster, type ClusterNode, startCluster } from "../../support/process/cluster.ts";
import { hasMinio, startMinio } from "../../support/process/minio.ts";
import { runCommand, startNode, waitUntil } from "../../support/process/node.ts";
import { call, createTopic, metrics, tokenOf } from "../../support/process/node-client.ts";

setDefaultTimeout(300_000);
const MIB = 1 << 20;
/** With the header of its batch, it just fits the default of `max.message.bytes`. */
const VALUE = randomBytes(8 * MIB - 50).toHex();
const hashOf = (value: unknown): unknown => (value ? Bun.hash(value as string) : value);
const HASH = hashOf(VALUE);

let cluster: Cluster;
let leader: ClusterNode;
let kafka: KafkaClient;

async function ask(url: string, path: string, body?: object | string, method = "POST") {
  const text = typeof body === "string" ? body : JSON.stringify(body);
  const reply = await call(url, path, body === undefined ? {} : { method, body: text });
  return JSON.parse(await reply.text());
}
const firstOf = async (url: string, topic: string): Promise<unknown> =>
  hashOf((await ask(url, `/broker/consume/${topic}/g/0?offset=0&limit=1`)).messages?.[0]?.value);

beforeAll(async () => {
  const env = { ...KAFKA_ENV, RF_HTTP_THREADS: "2", RF_HTTP_THREADS_FROM: "0" };
  cluster = await startCluster({ env });
  leader = await cluster.leader();
  kafka = await KafkaClient.connect(await kafkaPort(leader.process));
  await createTopic(leader.url, "t", 1);
  expect((await kafka.produce("t", 0, [{ value: VALUE }])).error).toBe(CODE.none);
  await cluster.same();
});
afterAll(async () => {
  kafka[Symbol.dispose]();
  await cluster[Symbol.asyncDispose]();
});

test("Kafka, HTTP, SQL and queries read it, also from a follower", async () => {
  const { url } = await cluster.follower();
  expect(hashOf(only((await kafka.fetch("t", 0, 0)).records).value)).toBe(HASH);
  expect(await firstOf(url, "t")).toBe(HASH);
  const sql = "select length(value), substr(value, -9) from t";
  expect(await ask(url, "/broker/sql", { sql })).toMatchObject({
    rows: [[VALUE.length, VALUE.slice(-9)]],
  });
});

test("a queue hands it out, and makes it a dead letter", async () => {
  const [{ url }, queue] = [leader, { topic: "t", group: "q" }];
  await ask(url, "/broker/groups/t/q", { mode: "queue", dead_letter: "dead" }, "PUT");
  const { value, lease } = (await ask(url, "/broker/lease", queue)).messages[0];
  expect(hashOf(value)).toBe(HASH);
  await ask(url, "/broker/settle", { ...queue, reject: [{ lease, reason: "no" }] });
  const sql = "select length(value) from dead";
  expect(await ask(url, "/broker/sql", { sql })).toMatchObject({ rows: [[VALUE.length]] });
});

test("HTTP writes large values once max.message.bytes allows them", async () => {
  const { url } = leader;
  const value = VALUE.slice(0, 3 * MIB);
  await createTopic(url, "h", 1);
  const errors = async () =>
    [
      await ask(url, "/broker/topics/h/produce", value),
      await ask(url, "/broker/topics/h/produce-ndjson", `"${value}"\n`),
      await ask(url, "/broker/txn", { produce: [{ topic: "h", value }] }),
    ].map(({ error }) => error);
  // The threads learn the topic from small writes.
  for (let i = 0; i < 8; i++) await ask(url, "/broker/topics/h/produce", "small");
  expect(await errors()).toEqual(Array(3).fill("payload_too_large"));
  await ask(url, "/broker/topics/h/settings", { settings: { "max.message.bytes": `${4 * MIB}` } });
  for (let i = 0; i < 4; i++) expect(await errors()).toEqual(Array(3).fill(undefined));
});

test("a topic is restored from a backup with it, and with its own settings", async () => {
  const file = join(testDirectory(), "backup");
  const settings = { "message.timestamp.before.max.ms": "5" };
  await ask(leader.url, "/broker/topics/t/settings", { settings });
  const access = ["--token", tokenOf(leader.url)];
  expect(await runCommand(["backup", leader.url, file, ...access])).toMatchObject({ code: 0 });
  const restore = ["restore", file, leader.url, "--topic", "t", "--as", "back"];
  // The letter of the queue's dead job names `t`, so it cannot return to `back`.
  expect(await runCommand([...restore, ...access])).toMatchObject({
    code: 3,
    err: expect.stringMatching(/^Left out 1 dead jobs of the queue q[^\n]*\n$/),
  });
  expect(await firstOf(leader.url, "back")).toBe(HASH);
  expect((await ask(leader.url, "/broker/topics/back")).settings).toEqual(settings);
});

test("a restore keeps the replication factor, and large records that no JSON body can carry", async () => {
  const file = join(testDirectory(), "backup");
  const settings = [{ name: "max.message.bytes", value: `${16 * MIB}` }];
  const topics = [{ name: "wide", partitions: 1, replicas: 2, settings }];
  await kafka.ask(CREATE_TOPICS, { topics });
  const large = VALUE.slice(0, 13 * MIB);
  const sent: KafkaRecord[] = [
    {
      value: large,
      timeMs: -5,
      headers: [
        ["b", null],
        ["a", "1"],
      ],
    },
    { key: large, value: null, timeMs: 5 },
    { value: "v", timeMs: 6, headers: Array(10_000).fill(["a", null]) },
  ];
  for (const record of sent)
    expect((await kafka.produce("wide", 0, [record])).error).toBe(CODE.none);
  const access = ["--token", tokenOf(leader.url)];
  await runCommand(["backup", leader.url, file, ...access]);

  const { url } = await cluster.follower();
  const restore = ["restore", file, url, "--topic", "wide", "--as", "wide2", ...access];
  expect(await runCommand(restore)).toMatchObject({ code: 0 });

  const printOf = async (topic: string, offset: number) => {
    const path = `/broker/consume/${topic}/g/0?offset=${offset}&limit=1`;
    const { timestamp_ms: _, ...record } = only<Record<string, unknown>>(
      (await ask(leader.url, path)).messages,
    );
    return hashOf(JSON.stringify(record));
  };
  for (const offset of sent.keys())
    expect(await printOf("wide2", offset)).toBe(await printOf("wide", offset));
  const shown = only((await kafka.ask(METADATA, { topics: [{ name: "wide2" }] })).topics);
  expect(only(shown.partitions).replicas).toHaveLength(2);
  expect((await ask(leader.url, "/broker/topics/wide2")).settings).toEqual({
    "max.message.bytes": `${16 * MIB}`,
  });
});

test("a topic shows as many replicas as it was given, with the leader among them", async () => {
  const topics = [1, 2, 5, -1].map((replicas) => ({
    name: `r${replicas}`,
    partitions: 1,
    replicas,
  }));
  const made = await kafka.ask(CREATE_TOPICS, { topics });
  expect(made.topics.map(({ replicas }) => replicas)).toEqual([1, 2, 3, 3]);
  await ask(leader.url, "/broker/topics/r2/settings", { settings: { "segment.ms": "5" } });
  const shown = (await kafka.ask(METADATA, { topics })).topics.map((one) => only(one.partitions));
  expect(shown.map(({ replicas }) => replicas.length)).toEqual([1, 2, 3, 3]);
  for (const { replicas, leaderId } of shown) expect(replicas).toContain(leaderId);
});

test.skipIf(!hasMinio())("it moves to a pack, and is read from there", async () => {
  await using minio = await startMinio();
  const small = { RF_LOCAL_BYTES: "1", RF_SEGMENT_BYTES: `${17 * MIB}`, RF_SEGMENTS_KEPT: "0" };
  const env = { ...minio.env, ...KAFKA_ENV, ...small };
  await using node = await startNode({ dataDir: testDirectory(), env });
  await createTopic(node.url, "t", 1);
  using own = await KafkaClient.connect(await kafkaPort(node));
  for (let i = 0; i < 4; i++) await own.produce("t", 0, [{ value: VALUE }]);
  await waitUntil(
    "the record is read from the bucket",
    async () => {
      expect(await firstOf(node.url, "t")).toBe(HASH);
      return (
        ((await metrics(node.url, ["ayder_bucket_read_seconds_count"]))[0] ?? 0) > 0 || undefined
      );
    },
    120_000,
  );
  expect(hashOf((await own.fetch("t", 0, 0)).records[0]?.value)).toBe(HASH);
});
