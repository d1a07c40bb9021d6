// Compressed replies to Fetch on the binary.

import { afterAll, beforeAll, expect, test } from "bun:test";
import { randomBytes } from "node:crypto";
import { Kafka, logLevel } from "kafkajs";
import { CODEC } from "../../../src/base/model/record.ts";
import { INCREMENTAL_ALTER_CONFIGS } from "../../../src/server/kafka/admin/settings.ts";
import { CREATE_TOPICS } from "../../../src/server/kafka/admin/topics.ts";
import { unpack } from "../../../src/server/kafka/batches/unpack.ts";
import { FETCH } from "../../../src/server/kafka/fetch.ts";
import { hasTools } from "../../support/available.ts";
import { temporaryDirectory } from "../../support/disk/real-disk.ts";
import { testDirectory } from "../../support/disk/test-directory.ts";
import { expected } from "../../support/fuzz/kafka-parsers.ts";
import { KAFKA_ENV, KafkaClient, kafkaPort, only } from "../../support/kafka.ts";
import {
  batchesIn,
  checksum,
  decodeBatches,
  type KafkaRecord,
  seal,
} from "../../support/kafka-batch.ts";
import { CODECS } from "../../support/kafka-codecs.ts";
import { Prng } from "../../support/prng.ts";
import { type RunningNode, startNode } from "../../support/process/node.ts";
import { metrics, readAll } from "../../support/process/node-client.ts";

const ENV = { ...KAFKA_ENV, RF_KAFKA_COMPRESSION: "producer" };
const MIB = 1 << 20;
const directory = temporaryDirectory();
const random = new Prng(1);
let node: RunningNode;
let client: KafkaClient;

beforeAll(async () => {
  node = await startNode({ dataDir: directory.path, env: ENV });
  client = await KafkaClient.connect(await kafkaPort(node));
});

afterAll(async () => {
  client[Symbol.dispose]();
  await node.kill("SIGKILL");
  directory.clean();
});

const events = (count: number): KafkaRecord[] =>
  Array.from({ length: count }, (_, i) => ({
    key: `key ${i % 7}`,
    value: `${random.u32()} ${"an event that repeats itself ".repeat(i % 20)}`,
    headers: i % 3 === 0 ? [["trace", null]] : [],
    timeMs: 1000 + i,
  }));

async function create(to: KafkaClient, name: string, value?: string): Promise<void> {
  const settings = value === undefined ? [] : [{ name: "compression.type", value }];
  const topics = [{ name, partitions: 1, replicas: 1, settings }];
  expect(only((await to.ask(CREATE_TOPICS, { topics, timeoutMs: 30_000 })).topics).error).toBe(0);
}

async function setType(to: KafkaClient, name: string, value: string | null): Promise<void> {
  const settings = [{ name: "compression.type", operation: Number(value === null), value }];
  const reply = await to.ask(INCREMENTAL_ALTER_CONFIGS, {
    resources: [{ type: 2, name, settings }],
  });
  expect(only(reply.resources).error).toBe(0);
}

/** Writes records in a batch of each of these codecs. */
async function write(to: KafkaClient, name: string, records: KafkaRecord[], ...codecs: number[]) {
  for (const attributes of codecs) {
    const pack = (input: Buffer) => CODECS[attributes]?.pack(input, random) ?? input;
    expect((await to.produce(name, 0, records, { attributes, pack })).error).toBe(0);
  }
}

/** One fetch: its bytes, the codec of each batch, and the records. */
async function read(from: KafkaClient, name: string, { offset = 0, maxBytes = MIB, version = 12 }) {
  const partitions = [{ index: 0, offset, maxBytes }];
  const request = { replicaId: -1, maxBytes, topics: [{ name, partitions }] };
  const part = only(only((await from.ask(FETCH, request, version)).topics).partitions);
  const batches = batchesIn(part.records);
  const plain: Buffer[] = [];
  for (const { codec, bytes } of batches) {
    expect(bytes.readInt32BE(17)).toBe(checksum(bytes.subarray(21)));
    const body = bytes.subarray(61);
    const records = codec === 0 ? body : await unpack(codec, body, 1.1 * MIB);
    bytes.writeInt16BE(0, 21);
    plain.push(seal(Buffer.concat([bytes.subarray(0, 61), records])));
  }
  return {
    bytes: part.records?.length ?? 0,
    codecs: batches.map(({ codec }) => codec),
    records: decodeBatches(Buffer.concat(plain)),
  };
}

const codecsOf = async (from: KafkaClient, name: string, version = 12) =>
  (await read(from, name, { version })).codecs;

test("each record is served in its producer's codec, and HTTP reads it as any other", async () => {
  await create(client, "mixed");
  const records = events(60);
  const codecs = [4, 0, 1, 2, 3, 0, 4];
  await write(client, "mixed", records, ...codecs);
  const all = expected(codecs.flatMap(() => records));
  expect(await read(client, "mixed", {})).toMatchObject({ codecs, records: all });
  expect((await read(client, "mixed", { offset: 70 })).records).toEqual(all.slice(70));
  expect(await readAll(node.url, "mixed", 0)).toHaveLength(all.length);
  expect(await codecsOf(client, "mixed", 9)).toEqual([0, 0, 1, 2, 3, 0, 0]);
});

test("the topic's setting overrides the node's, for records of any age", async () => {
  await create(client, "changed");
  await write(client, "changed", events(60), 0, 1);
  const cases = { zstd: [4], snappy: [2], uncompressed: [0, 0], producer: [0, 1] };
  for (const [type, codecs] of Object.entries(cases)) {
    await setType(client, "changed", type);
    expect(await codecsOf(client, "changed")).toEqual(codecs);
  }
});

test("a batch that does not shrink is served uncompressed", async () => {
  const records = [{ value: randomBytes(100_000), timeMs: 1 }];
  for (const { name, attributes } of CODECS.slice(1)) {
    await create(client, `noise-${name}`);
    await write(client, `noise-${name}`, records, attributes);
    const reply = await read(client, `noise-${name}`, {});
    expect(reply).toMatchObject({ codecs: [0], records: expected(records) });
  }
});

test("the limits of a fetch count compressed bytes, and no converted batch unpacks to much more than 1 MiB", async () => {
  await create(client, "long");
  const records = events(10_000);
  await write(client, "long", records, CODEC.gzip);
  await setType(client, "long", "zstd");
  const all = expected(records);
  for (const maxBytes of [3000, 50_000]) {
    const reply = await read(client, "long", { offset: 5, maxBytes });
    expect(reply.bytes).toBeWithin(maxBytes / 2, maxBytes + 1);
    expect(reply.records).toEqual(all.slice(5, 5 + reply.records.length));
  }
  expect((await read(client, "long", { maxBytes: 1 })).records).toEqual(all.slice(0, 1));
  expect((await read(client, "long", { maxBytes: 8 * MIB })).records).toEqual(all);
  const names = ["input", "output"].map((side) => `ayder_kafka_compression_${side}_bytes_total`);
  const [input = 0, output] = await metrics(node.url, names);
  expect(output).toBeWithin(1, input / 2);
});

test("codecs outlast a restart, and are off by default", async () => {
  const dataDir = testDirectory();
  const during = async (env: Record<string, string>, act: (to: KafkaClient) => Promise<void>) => {
    await using running = await startNode({ dataDir, env });
    using to = await KafkaClient.connect(await kafkaPort(running));
    await act(to);
  };
  await during(ENV, async (to) => {
    await create(to, "old");
    await write(to, "old", events(30), CODEC.uncompressed);
  });
  await during(ENV, async (to) => {
    await write(to, "old", events(30), CODEC.gzip);
    expect(await codecsOf(to, "old")).toEqual([0, 1]);
  });
  await during(KAFKA_ENV, async (to) => {
    await write(to, "old", events(30), CODEC.zstd);
    expect(await codecsOf(to, "old")).toEqual([0]);
    await setType(to, "old", "lz4");
    expect(await codecsOf(to, "old")).toEqual([3]);
    await setType(to, "old", "producer");
    expect(await codecsOf(to, "old")).toEqual([0, 1, 0]);
    await setType(to, "old", null);
    expect(await codecsOf(to, "old")).toEqual([0]);
  });
});

test.if(hasTools("kcat"))("librdkafka reads every codec", async () => {
  await create(client, "kcat");
  const odd = [randomBytes(150_000).toString("base64"), "a".repeat(200_000), "b"];
  const records = [...events(4000), ...odd.map((value) => ({ value, timeMs: 1 }))];
  await write(client, "kcat", records, 0);
  const text = records.map(({ value }) => `${value}\n`).join("");
  const address = `127.0.0.1:${await kafkaPort(node)}`;
  for (const { name, attributes } of CODECS.slice(1)) {
    await setType(client, "kcat", name);
    expect(await codecsOf(client, "kcat")).toContain(attributes);
    const read = await Bun.$`kcat -b ${address} -C -t kcat -e -q -X check.crcs=true`.text();
    expect(read === text).toBe(true);
  }
});

test("kafkajs reads gzip", async () => {
  await create(client, "js", "gzip");
  const records = events(500);
  await write(client, "js", records, CODEC.zstd);
  const brokers = [`127.0.0.1:${await kafkaPort(node)}`];
  const kafka = new Kafka({ brokers, logLevel: logLevel.NOTHING });
  const consumer = kafka.consumer({ groupId: "js", maxWaitTimeInMs: 100 });
  const values = Promise.withResolvers<unknown[]>();
  await consumer.subscribe({ topic: "js", fromBeginning: true });
  await consumer.run({
    eachBatch: async ({ batch }) => values.resolve(batch.messages.map(({ value }) => `${value}`)),
  });
  expect(await values.promise).toEqual(records.map(({ value }) => value));
  await consumer.disconnect();
});
