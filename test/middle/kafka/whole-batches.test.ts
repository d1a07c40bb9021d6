// Whole batches on the binary: their room on the disk, their other readers, and damage in them.

import { expect, setDefaultTimeout, test } from "bun:test";
import { readFileSync, writeFileSync } from "node:fs";
import { CODEC } from "../../../src/base/model/record.ts";
import { CODE } from "../../../src/server/kafka/codes.ts";
import { FETCH } from "../../../src/server/kafka/fetch.ts";
import { testDirectory } from "../../support/disk/test-directory.ts";
import { KAFKA_ENV, KafkaClient, kafkaPort, only } from "../../support/kafka.ts";
import { batchesIn, decodeBatches, encodeBatch } from "../../support/kafka-batch.ts";
import { portablePack } from "../../support/kafka-codecs.ts";
import { Prng } from "../../support/prng.ts";
import { entriesWithRecords } from "../../support/process/data-directory.ts";
import { refusedStart, runCommand, SMALL_SEGMENTS, startNode } from "../../support/process/node.ts";
import { call, createTopic, metrics, produce, readAll } from "../../support/process/node-client.ts";

setDefaultTimeout(300_000);
const ENV = { ...KAFKA_ENV, ...SMALL_SEGMENTS, RF_KAFKA_COMPRESSION: "producer" };
const COUNT = 200;
const random = new Prng(1);
const VALUES = Array.from({ length: COUNT }, () => `${random.u32()}`.padEnd(200, " an event"));
const BATCH = encodeBatch(
  VALUES.map((value) => ({ value, timeMs: 1000 })),
  { attributes: CODEC.zstd, pack: (records) => portablePack(CODEC.zstd, records) },
);

async function ask(url: string, path: string, body?: object, method = "POST") {
  const reply = await call(url, path, body && { method, body: JSON.stringify(body) });
  return JSON.parse(await reply.text());
}

async function fetched(client: KafkaClient, offset: number) {
  const maxBytes = 1 << 20;
  const topics = [{ name: "t", partitions: [{ index: 0, offset, maxBytes }] }];
  const reply = await client.ask(FETCH, { replicaId: -1, maxBytes, topics });
  const { error, records } = only(only(reply.topics).partitions);
  return { error, bodies: batchesIn(records).map(({ bytes }) => bytes.subarray(61)) };
}

/** Starts a node whose topic `t` has the batch so many times. */
async function written(dataDir: string, batches: number) {
  const node = await startNode({ dataDir, env: ENV });
  using client = await KafkaClient.connect(await kafkaPort(node));
  await createTopic(node.url, "t", 1);
  for (let i = 0; i < batches; i++) await client.produce("t", 0, BATCH);
  return node;
}

/** Flips a bit in the compressed records of the second batch. Returns whether a later file has records. */
function flipBit(dataDir: string): boolean {
  const entries = entriesWithRecords(dataDir);
  const { path = "", position = 0 } = entries[1] ?? {};
  const bytes = readFileSync(path);
  const at = bytes.indexOf(BATCH.subarray(61), position) + (BATCH.length >> 1);
  expect(at).toBeGreaterThan(position);
  bytes.writeUInt8(bytes.readUInt8(at) ^ 1, at);
  writeFileSync(path, bytes);
  return entries.at(-1)?.path !== path;
}

test("a zstd batch takes its own size on the disk, and every reader gets its records", async () => {
  const dataDir = testDirectory();
  await using node = await written(dataDir, 1);
  using client = await KafkaClient.connect(await kafkaPort(node));
  const { url } = node;

  expect(await fetched(client, 0)).toEqual({ error: CODE.none, bodies: [BATCH.subarray(61)] });
  expect((await readAll(url, "t", 0)).map(({ value }) => value)).toEqual(VALUES);
  const sql = "select cast(value as text) from t order by offset";
  expect((await ask(url, "/broker/sql", { sql })).rows.flat()).toEqual(VALUES);
  await ask(url, "/broker/groups/t/q", { mode: "queue" }, "PUT");
  for (const value of VALUES.slice(0, 3)) {
    const lease = { topic: "t", group: "q", limit: 1 };
    expect((await ask(url, "/broker/lease", lease)).messages).toMatchObject([{ value }]);
  }
  // Each record has flags, a codec, a time and a length of two bytes.
  expect(JSON.stringify(await ask(url, "/broker/topics/t"))).toContain(`"bytes":${COUNT * 210}`);
  await createTopic(url, "single", 1);
  await client.produce("single", 0, [{ value: "alone", timeMs: 1 }]);
  const lines = (await (await call(url, "/metrics")).text()).split("\n");
  expect(lines.filter((line) => line.startsWith("ayder_kafka_produced_records_total"))).toEqual([
    `ayder_kafka_produced_records_total{form="whole"} ${COUNT}`,
    'ayder_kafka_produced_records_total{form="converted"} 1',
  ]);

  await node.kill("SIGTERM");
  expect(BATCH.length).toBeLessThan(COUNT * 30);
  expect(entriesWithRecords(dataDir)[0]?.bytes).toBeWithin(BATCH.length, BATCH.length + 128);
  const { code, out } = await runCommand(["export", "--data", dataDir]);
  const exported = out
    .trim()
    .split("\n")
    .map((line) => JSON.parse(line).value);
  expect([code, exported.sort()]).toEqual([0, [...VALUES, "alone"].sort()]);
});

test("no reader gets a batch with a flipped bit from a sealed segment, and the node reports it", async () => {
  const dataDir = testDirectory();
  {
    await using first = await written(dataDir, 3);
    await createTopic(first.url, "filler", 1);
    for (let i = 0; i < 24; i++) await produce(first.url, { topic: "filler" }, "x".repeat(200_000));
    await first.kill("SIGTERM");
  }
  expect(flipBit(dataDir)).toBe(true);

  await using node = await startNode({ dataDir, env: ENV });
  using client = await KafkaClient.connect(await kafkaPort(node));
  expect((await fetched(client, 0)).bodies).toEqual([BATCH.subarray(61)]);
  for (const offset of [COUNT, COUNT + 5]) {
    expect(await fetched(client, offset)).toEqual({ error: CODE.storageError, bodies: [] });
    expect(await ask(node.url, `/broker/consume/t/g/0?offset=${offset}`)).toMatchObject({
      error: "records_damaged",
    });
  }
  await node.line("segment_damaged");
  expect(await metrics(node.url, ["ayder_damaged_segments"])).toEqual([1]);
});

test("a flipped bit in a batch of the open segment prevents the start, and inspect finds it", async () => {
  const dataDir = testDirectory();
  {
    await using first = await written(dataDir, 5);
    await first.kill("SIGKILL");
  }
  expect(flipBit(dataDir)).toBe(false);

  expect((await refusedStart({ dataDir, env: ENV })).fatal?.reason).toBe("log_corrupt");
  expect((await runCommand(["inspect", dataDir])).code).toBe(3);
});

test("a compacted topic keeps only uncompressed batches whole, so compaction needs no more room", async () => {
  await using node = await startNode({ dataDir: testDirectory(), env: ENV });
  using client = await KafkaClient.connect(await kafkaPort(node));
  const settings = { "cleanup.policy": "compact" };
  await ask(node.url, "/broker/topics", { name: "t", partitions: 1, settings });
  const records = VALUES.map((value) => ({ key: "k", value, timeMs: 1000 }));
  const pack = (bytes: Buffer) => portablePack(CODEC.zstd, bytes);

  await client.produce("t", 0, encodeBatch(records, { attributes: CODEC.zstd, pack }));
  await client.produce("t", 0, encodeBatch(records.slice(0, 100)));

  const text = await (await call(node.url, "/metrics")).text();
  expect(text).toContain(`ayder_kafka_produced_records_total{form="converted"} ${COUNT}\n`);
  expect(text).toContain('ayder_kafka_produced_records_total{form="whole"} 100\n');
});

test("what was read ahead is served in order, but not after it was deleted or its topic replaced", async () => {
  await using node = await startNode({ dataDir: testDirectory(), env: ENV });
  using client = await KafkaClient.connect(await kafkaPort(node));
  const fill = async (text: string): Promise<void> => {
    await createTopic(node.url, "t", 1);
    const batch = encodeBatch(Array(100).fill({ value: text.repeat(3000), timeMs: 1 }));
    for (let i = 0; i < 12; i++) await client.produce("t", 0, batch);
  };
  const read = async (offset: number) => {
    const topics = [{ name: "t", partitions: [{ index: 0, offset, maxBytes: 700_000 }] }];
    const reply = await client.ask(FETCH, { replicaId: -1, maxBytes: 1 << 24, topics });
    const { error, records } = only(only(reply.topics).partitions);
    const found = decodeBatches(records ?? new Uint8Array(0));
    return [error, found[0]?.offset, found.length, found[0]?.value?.toString("utf8", 0, 1)];
  };
  await fill("a");

  for (const offset of [0, 200, 400]) expect(await read(offset)).toEqual([0, offset, 200, "a"]);
  await ask(node.url, "/broker/delete-before", { topic: "t", partition: 0, before_offset: 650 });
  expect((await read(600))[0]).toBe(CODE.offsetOutOfRange);
  expect(await read(650)).toEqual([0, 650, 150, "a"]);
  await ask(node.url, "/broker/topics/t", {}, "DELETE");
  await fill("b");
  expect(await read(800)).toEqual([0, 800, 200, "b"]);
});
