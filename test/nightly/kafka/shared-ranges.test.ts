// Readers of the same records share their conversion, and none of them can tell.

import { afterAll, beforeAll, expect, test } from "bun:test";
import { CODEC } from "../../../src/base/model/record.ts";
import { DELETE_RECORDS } from "../../../src/server/kafka/admin/records.ts";
import { CREATE_TOPICS, DELETE_TOPICS } from "../../../src/server/kafka/admin/topics.ts";
import { CODE } from "../../../src/server/kafka/codes.ts";
import { FETCH } from "../../../src/server/kafka/fetch.ts";
import { temporaryDirectory } from "../../support/disk/real-disk.ts";
import { KAFKA_ENV, KafkaClient, kafkaPort, only } from "../../support/kafka.ts";
import { batchesIn, decodeBatches } from "../../support/kafka-batch.ts";
import { type RunningNode, startNode } from "../../support/process/node.ts";
import { metrics } from "../../support/process/node-client.ts";

const MIB = 1 << 20;
const directory = temporaryDirectory();
let node: RunningNode;
let readers: KafkaClient[];
let client: KafkaClient;

beforeAll(async () => {
  node = await startNode({ dataDir: directory.path, env: KAFKA_ENV });
  const port = await kafkaPort(node);
  readers = await Promise.all([1, 2, 3, 4].map(() => KafkaClient.connect(port)));
  client = readers[0];
});

afterAll(async () => {
  for (const reader of readers) reader[Symbol.dispose]();
  await node.kill("SIGKILL");
  directory.clean();
});

async function create(name: string, given: Record<string, string> = {}): Promise<void> {
  const settings = Object.entries(given).map(([key, value]) => ({ name: key, value }));
  const topics = [{ name, partitions: 1, replicas: 1, settings }];
  const reply = await client.ask(CREATE_TOPICS, { topics, timeoutMs: 30_000 });
  expect(only(reply.topics).error).toBe(CODE.none);
}

/** Writes 100 records of 1,000 bytes, and returns their values. */
async function write(name: string, word: string): Promise<string[]> {
  const values = Array.from({ length: 100 }, (_, i) => `${word} ${i} `.padEnd(1000, word));
  const records = values.map((value, i) => ({ key: `${word} ${i}`, value }));
  expect((await client.produce(name, 0, records)).error).toBe(CODE.none);
  return values;
}

async function fetch(
  from: KafkaClient,
  name: string,
  { offset = 0, maxBytes = MIB, version = 12 },
) {
  const partitions = [{ index: 0, offset, maxBytes }];
  const request = { replicaId: -1, maxBytes, topics: [{ name, partitions }] };
  return only(only((await from.ask(FETCH, request, version)).topics).partitions);
}

const valuesOf = async (from: KafkaClient, name: string, options = {}) =>
  decodeBatches((await fetch(from, name, options)).records).map(({ value }) => `${value}`);

const sharedBytes = async () =>
  only(await metrics(node.url, ["ayder_kafka_shared_fetch_bytes_total"]));

/** Lets all readers fetch from the start, until one of them has got the batches of another. */
async function share(name: string): Promise<void> {
  const before = await sharedBytes();
  for (let round = 0; round < 20 && (await sharedBytes()) === before; round++)
    await Promise.all(readers.map((reader) => fetch(reader, name, {})));
  expect(await sharedBytes()).toBeGreaterThan(before);
}

test("readers at different speeds each get every record, while buffers are reused", async () => {
  await create("long");
  const all: string[] = [];
  for (let i = 0; i < 300; i++) all.push(...(await write("long", `w${i}`)));
  const before = await sharedBytes();

  await Promise.all(
    readers.map(async (reader, number) => {
      const maxBytes = number === 3 ? 300_000 : MIB;
      for (let offset = 0; offset < all.length; await Bun.sleep(number)) {
        const values = await valuesOf(reader, "long", { offset, maxBytes });
        expect(values.length).toBeWithin(1, maxBytes / 1000);
        expect(values).toEqual(all.slice(offset, offset + values.length));
        offset += values.length;
      }
    }),
  );

  expect(await sharedBytes()).toBeGreaterThan(before);
  const [kept] = await metrics(node.url, ['ayder_memory_bytes{owner="kafka_buffers"}']);
  expect(kept).toBeLessThanOrEqual(24 * MIB);
}, 300_000);

test("a shared range hides no new record, and exceeds no limit", async () => {
  await create("growing");
  const first = await write("growing", "a");
  await share("growing");
  expect((await fetch(client, "growing", { maxBytes: 50_000 })).records?.length).toBeWithin(
    25_000,
    50_001,
  );

  const second = await write("growing", "b");
  expect(await valuesOf(client, "growing")).toEqual([...first, ...second]);
});

test("a shared range outlives neither its records nor its topic", async () => {
  await create("brief");
  await write("brief", "old");
  await share("brief");
  const topics = [{ name: "brief", partitions: [{ index: 0, offset: 50 }] }];
  await client.ask(DELETE_RECORDS, { topics, timeoutMs: 30_000 });
  expect((await fetch(client, "brief", {})).error).toBe(CODE.offsetOutOfRange);

  await client.ask(DELETE_TOPICS, { names: ["brief"], timeoutMs: 30_000 }, 5);
  await create("brief");
  const values = await write("brief", "new");
  expect(await valuesOf(client, "brief")).toEqual(values);
});

test("a client that cannot read zstd does not get the batches of one that can", async () => {
  await create("packed", { "compression.type": "zstd" });
  await write("packed", "z");
  await share("packed");

  const codecsOf = async (version: number) =>
    batchesIn((await fetch(client, "packed", { version })).records).map(({ codec }) => codec);
  expect([await codecsOf(9), await codecsOf(12)]).toEqual([[CODEC.uncompressed], [CODEC.zstd]]);
});

test("readers of a compacted topic share nothing", async () => {
  await create("state", { "cleanup.policy": "compact" });
  const values = await write("state", "s");
  const before = await sharedBytes();

  for (const reader of [...readers, ...readers])
    expect(await valuesOf(reader, "state")).toEqual(values);

  expect(await sharedBytes()).toBe(before);
});
