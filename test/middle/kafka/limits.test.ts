// Requests as large as Kafka's clients assume, and the settings of topics that limit and stamp records.

import { afterAll, beforeAll, expect, setDefaultTimeout, test } from "bun:test";
import { gzipSync } from "node:zlib";
import {
  DESCRIBE_CONFIGS,
  INCREMENTAL_ALTER_CONFIGS,
} from "../../../src/server/kafka/admin/settings.ts";
import { CREATE_TOPICS } from "../../../src/server/kafka/admin/topics.ts";
import { CODE } from "../../../src/server/kafka/codes.ts";
import { LIST_OFFSETS } from "../../../src/server/kafka/list-offsets.ts";
import { PRODUCE } from "../../../src/server/kafka/produce.ts";
import { temporaryDirectory } from "../../support/disk/real-disk.ts";
import { testDirectory } from "../../support/disk/test-directory.ts";
import { KAFKA_ENV, KafkaClient, kafkaPort, only, requestFrame } from "../../support/kafka.ts";
import { encodeBatch } from "../../support/kafka-batch.ts";
import { type RunningNode, startNode } from "../../support/process/node.ts";
import { call, metrics, produce } from "../../support/process/node-client.ts";
import { releaseOf } from "../../support/process/releases.ts";
import { resident } from "../../support/process/resources.ts";

const OLD = releaseOf("0.3.0");
setDefaultTimeout(300_000);
const MIB = 1 << 20;
const DAY_MS = 86_400_000;
const AHEAD = "message.timestamp.after.max.ms";
const BEHIND = "message.timestamp.before.max.ms";
const GZIP = { attributes: 1, pack: (plain: Buffer) => gzipSync(plain) };
/** The memory for requests of a node with 2 GiB. */
const ENV = { ...KAFKA_ENV, RF_INFLIGHT_BYTES: `${128 * MIB}` };

type Settings = Record<string, string>;
const directory = temporaryDirectory();
let node: RunningNode;
let client: KafkaClient;

const connectTo = async (to: RunningNode) => KafkaClient.connect(await kafkaPort(to));
beforeAll(async () => {
  node = await startNode({ dataDir: directory.path, env: ENV });
  client = await connectTo(node);
});
afterAll(async () => {
  client[Symbol.dispose]();
  await node.kill("SIGKILL");
  directory.clean();
});

const listed = (settings: Settings) =>
  Object.entries(settings).map(([name, value]) => ({ name, value }));

async function create(name: string, settings: Settings = {}, partitions = 1, by = client) {
  const topics = [{ name, partitions, replicas: 1, settings: listed(settings) }];
  expect(only((await by.ask(CREATE_TOPICS, { topics })).topics).error).toBe(CODE.none);
}

async function alter(name: string, settings: Settings, by = client) {
  const resources = [{ type: 2, name, settings: listed(settings) }];
  return only((await by.ask(INCREMENTAL_ALTER_CONFIGS, { resources })).resources).error;
}

async function shown(name: string, by = client, type = 2): Promise<Settings> {
  const { resources } = await by.ask(DESCRIBE_CONFIGS, { resources: [{ type, name }] });
  return Object.fromEntries(only(resources).settings.map((one) => [one.name, one.value ?? ""]));
}

const requestOf = (name: string, batches: readonly Uint8Array[]) => ({
  acks: -1,
  timeoutMs: 120_000,
  topics: [{ name, partitions: batches.map((records, index) => ({ index, records })) }],
});
const errorsOf = async (name: string, batches: readonly Uint8Array[]) =>
  only((await client.ask(PRODUCE, requestOf(name, batches))).topics).partitions.map(
    ({ error }) => error,
  );
const errorAt = async (name: string, timesMs: readonly number[], by = client) =>
  (
    await by.produce(
      name,
      0,
      timesMs.map((timeMs) => ({ timeMs })),
    )
  ).error;

async function offsetAt(name: string, timeMs: number) {
  const reply = await client.ask(LIST_OFFSETS, { topics: [{ name, partitions: [{ timeMs }] }] });
  return only(only(reply.topics).partitions).offset;
}

test("requests of 100 MiB at once are stored within the memory for requests, and small writes go on", async () => {
  const [producers, partitions] = [Number(process.env["PRODUCERS"] ?? 4), 100];
  await create("bulk", {}, partitions);
  await create("small");
  const batch = encodeBatch(Array(100).fill({ value: Buffer.alloc(10_470, 7) }));
  const frame = requestFrame(PRODUCE, requestOf("bulk", Array(partitions).fill(batch)));
  expect(frame.length).toBeGreaterThan(99.9 * MIB);
  const clients = await Array.fromAsync({ length: producers }, () => connectTo(node));
  let isDone = false;
  const all = Promise.all(clients.map((one) => one.exchange(frame))).finally(() => {
    isDone = true;
  });
  const medium = encodeBatch([{ value: Buffer.alloc(100_000) }]);
  let rounds = 0;
  for (; !isDone; rounds++) {
    expect((await client.produce("small", 0, medium)).error).toBe(CODE.none);
    expect((await produce(node.url, { topic: "small" }, "by HTTP")).status).toBe(200);
  }
  await all;
  for (const one of clients) one[Symbol.dispose]();
  const topic = (await (await call(node.url, "/broker/topics/bulk")).json()) as {
    partition_details: { next_offset: number }[];
  };
  expect(topic.partition_details.map((one) => one.next_offset)).toEqual(
    Array(partitions).fill(100 * producers),
  );
  expect(rounds).toBeGreaterThan(producers);
  expect(resident(node.pid, "VmHWM")).toBeLessThan(1024);
  expect(await metrics(node.url, ["ayder_http_inflight_bytes"])).toEqual([0]);
});

test("a batch is refused for its own size only", async () => {
  await create("neighbours", {}, 8);
  const packed = (bytes: number) => encodeBatch([{ value: Buffer.alloc(bytes) }], GZIP);
  const good = packed(5 * MIB);
  expect(await errorsOf("neighbours", [good, packed(17 * MIB), ...Array(6).fill(good)])).toEqual([
    CODE.none,
    CODE.messageTooLarge,
    ...Array(6).fill(CODE.none),
  ]);
});

test("a node that is too small for a request names the setting in its log", async () => {
  const env = { ...KAFKA_ENV, RF_INFLIGHT_BYTES: `${16 * MIB}` };
  await using small = await startNode({ dataDir: testDirectory(), env });
  using own = await connectTo(small);
  const sent = own.produce("t", 0, Buffer.alloc(17 * MIB));
  await expect(sent).rejects.toThrow("Connection closed");
  expect(await small.line("kafka_connection_closed")).toMatchObject({
    why: expect.stringContaining("RF_INFLIGHT_BYTES is 16777216"),
  });
});

test("max.message.bytes limits the compressed batch, and max.decompressed.message.bytes its records", async () => {
  await create("sized", { "max.message.bytes": "100000" });
  const records = [{ value: Buffer.alloc(3 * MIB) }];
  const batches = [encodeBatch(records, GZIP), encodeBatch([{ value: Buffer.alloc(100_000) }])];
  const errors = () =>
    Array.fromAsync(batches, async (one) => only(await errorsOf("sized", [one])));
  expect(await errors()).toEqual([CODE.none, CODE.messageTooLarge]);
  await alter("sized", { "max.message.bytes": "200000", "max.decompressed.message.bytes": "9" });
  expect(await errors()).toEqual([CODE.messageTooLarge, CODE.none]);
});

test("the operator's limit caps max.message.bytes, and is shown", async () => {
  const env = { ...KAFKA_ENV, RF_RECORD_BYTES_MAX: "50000" };
  await using capped = await startNode({ dataDir: testDirectory(), env });
  using own = await connectTo(capped);
  await create("t", { "max.message.bytes": "1000000" }, 1, own);
  expect((await shown("t", own))["max.message.bytes"]).toBe("50000");
  expect(await own.produce("t", 0, [{ value: Buffer.alloc(50_001) }])).toMatchObject({
    error: CODE.messageTooLarge,
    message: expect.stringContaining("RF_RECORD_BYTES_MAX is 50000"),
  });
  expect((await produce(capped.url, { topic: "t" }, "x".repeat(50_001))).status).toBe(413);
});

test("the bounds of timestamps hold, and a search finds a record that is a year ahead", async () => {
  const nowMs = Date.now();
  await create("timed", { [AHEAD]: `${400 * DAY_MS}`, [BEHIND]: `${DAY_MS}` });
  expect(await errorAt("timed", [nowMs, nowMs + 365 * DAY_MS, nowMs])).toBe(CODE.none);
  expect(await errorAt("timed", [nowMs + 401 * DAY_MS])).toBe(CODE.invalidTimestamp);
  expect(await errorAt("timed", [nowMs, nowMs - 2 * DAY_MS])).toBe(CODE.invalidTimestamp);
  expect(await offsetAt("timed", nowMs + 300 * DAY_MS)).toBe(1);
  const old = await call(node.url, "/broker/topics/timed/produce?event_time_ms=5", {
    method: "POST",
    body: "old",
  });
  expect(await old.json()).toMatchObject({ error: "event_time_behind" });
  await alter("timed", { [AHEAD]: "60000" });
  expect(await errorAt("timed", [nowMs + 1_800_000])).toBe(CODE.invalidTimestamp);
});

test.if(OLD.isBuilt)(
  "a bound that was stored without effect refuses nothing until it is set again",
  async () => {
    const dataDir = testDirectory();
    const bounds = { [AHEAD]: "0", [BEHIND]: "0" };
    {
      await using old = await startNode({ dataDir, env: ENV, program: OLD.program });
      using own = await connectTo(old);
      await create("t", bounds, 1, own);
    }
    await using upgraded = await startNode({ dataDir, env: ENV });
    using own = await connectTo(upgraded);
    const errors = async () => [
      await errorAt("t", [1000], own),
      await errorAt("t", [Date.now() + 600_000], own),
    ];
    await alter("t", { "segment.ms": "5" }, own);
    expect(await shown("t", own)).toMatchObject(bounds);
    expect(await errors()).toEqual([CODE.none, CODE.none]);
    await alter("t", { [BEHIND]: "0" }, own);
    expect(await errors()).toEqual([CODE.invalidTimestamp, CODE.none]);
  },
);

test("stored records keep their times, also those before 1970, when the type changes", async () => {
  await create("history");
  const timesMs = [-DAY_MS, -2, 2000, 6000];
  await errorAt("history", timesMs);
  await alter("history", { "message.timestamp.type": "LogAppendTime" });
  const { appendMs } = await client.produce("history", 0, [{ timeMs: 7000 }]);
  const { records } = await client.fetch("history", 0, 0);
  expect(records.map(({ timeMs }) => timeMs)).toEqual([...timesMs, appendMs]);
  expect(await offsetAt("history", 5000)).toBe(3);
});

test("settings read back as they were given, until the retention rule changes", async () => {
  const given = {
    "retention.ms": "9223372036854775807",
    "retention.bytes": "0",
    "cleanup.policy": "",
    "min.cleanable.dirty.ratio": "1.0E-4",
    "remote.copy.lag.ms": "0",
    "remote.copy.lag.bytes": "-1",
    "errors.deadletterqueue.group.enable": "false",
  };
  await create("exact", given);
  await alter("exact", { "segment.ms": "5" });
  expect(await shown("exact")).toMatchObject(given);
  const body = JSON.stringify({ topic: "exact", ttl_ms: 5000 });
  await call(node.url, "/broker/retention", { method: "POST", body });
  expect(await shown("exact")).toMatchObject({ ...given, "retention.ms": "5000" });
  await create("copy", await shown("exact"));
  expect(await shown("copy")).toEqual(await shown("exact"));
});

test("a dry run and DescribeConfigs tell where each value comes from", async () => {
  const setting = { name: "cleanup.policy", value: "compact" };
  const topics = [{ name: "told", partitions: 1, replicas: 1, settings: [setting] }];
  const dry = await client.ask(CREATE_TOPICS, { topics, isDryRun: true });
  const real = await client.ask(CREATE_TOPICS, { topics });
  expect(only(dry.topics).settings).toEqual(only(real.topics).settings);
  const resources = [{ type: 2, name: "told", only: [setting.name] }];
  const described = await client.ask(DESCRIBE_CONFIGS, { resources, wantsSynonyms: true });
  expect(only(only(described.resources).settings).synonyms).toEqual([
    { ...setting, source: 1 },
    { name: "log.cleanup.policy", value: "delete", source: 5 },
  ]);
  const unset = [{ type: 2, name: "told", only: ["segment.ms"] }];
  const bare = await client.ask(DESCRIBE_CONFIGS, { resources: unset, wantsSynonyms: true });
  expect(only(only(bare.resources).settings)).toMatchObject({ value: "604800000", synonyms: [] });
  expect(await shown("0", client, 4)).toMatchObject({
    "min.insync.replicas": "1",
    "message.max.bytes": `${16 * MIB}`,
    "socket.request.max.bytes": `${100 * MIB}`,
  });
});
