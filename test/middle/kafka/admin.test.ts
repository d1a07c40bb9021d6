// Kafka's admin requests on the binary, and records that go from Kafka through HTTP back to Kafka.

import { afterAll, beforeAll, expect, setDefaultTimeout, test } from "bun:test";
import { join } from "node:path";
import { DELETE_RECORDS, DESCRIBE_LOG_DIRS } from "../../../src/server/kafka/admin/records.ts";
import {
  ALTER_CONFIGS,
  DESCRIBE_CONFIGS,
  INCREMENTAL_ALTER_CONFIGS,
} from "../../../src/server/kafka/admin/settings.ts";
import {
  CREATE_PARTITIONS,
  CREATE_TOPICS,
  DELETE_TOPICS,
} from "../../../src/server/kafka/admin/topics.ts";
import { CODE } from "../../../src/server/kafka/codes.ts";
import { temporaryDirectory } from "../../support/disk/real-disk.ts";
import { KAFKA_ENV, KafkaClient, kafkaPort, only } from "../../support/kafka.ts";
import { type RunningNode, startNode } from "../../support/process/node.ts";

setDefaultTimeout(300_000);
const [FULL, WRITER, NARROW] = [
  "the-token-of-everything",
  "the-token-of-writers",
  "the-token-of-some",
];
const TOPIC = 2;

const directory = temporaryDirectory();
let node: RunningNode;
let port: number;
let admin: KafkaClient;

beforeAll(async () => {
  const tokens = `${FULL},${WRITER}@write,${NARROW}@admin=some.*`;
  const env = { ...KAFKA_ENV, RF_KAFKA_PARTITIONS: "3", RF_BEARER_TOKENS: tokens };
  node = await startNode({ dataDir: join(directory.path, "data"), env });
  port = await kafkaPort(node);
  admin = await KafkaClient.connect(port, { token: FULL });
});
afterAll(async () => {
  admin[Symbol.dispose]();
  await node.kill("SIGKILL");
  directory.clean();
});

async function http(path: string, body?: object) {
  const init = body && { method: "POST", body: JSON.stringify(body) };
  const reply = await fetch(node.url + path, {
    ...init,
    headers: { authorization: `Bearer ${FULL}` },
  });
  return JSON.parse(await reply.text());
}

const listed = (settings: Record<string, string>) =>
  Object.entries(settings).map(([name, value]) => ({ name, value }));
const errorsOf = (items: readonly { readonly error: number }[]) => items.map(({ error }) => error);
const newTopic = (name: string, partitions = 1, settings: Record<string, string> = {}) => ({
  name,
  partitions,
  replicas: 3,
  settings: listed(settings),
});
const create = async (...args: Parameters<typeof newTopic>) =>
  only((await admin.ask(CREATE_TOPICS, { topics: [newTopic(...args)] })).topics);

/** The settings that are set for a topic itself. */
async function ownSettings(name: string) {
  const { resources } = await admin.ask(DESCRIBE_CONFIGS, { resources: [{ type: TOPIC, name }] });
  const own = only(resources).settings.filter(({ source }) => source === 1);
  return Object.fromEntries(own.map((one) => [one.name, one.value]));
}

test.each([2, 7])("CreateTopics %d gives each topic its own outcome", async (version) => {
  const name = (letter: string): string => `create${version}${letter}`;
  await create(name("x"));
  const places = (...indexes: number[]) => ({
    partitions: -1,
    replicas: -1,
    assignments: indexes.map((index) => ({ index, brokers: [0] })),
  });
  const cases = [
    [newTopic(name("a"), -1, { "retention.ms": "60000" }), CODE.none],
    [{ name: name("b"), ...places(1, 0) }, CODE.none],
    [newTopic(name("c").padEnd(249, "c")), CODE.none],
    [newTopic(name("x"), 9), CODE.topicAlreadyExists],
    [newTopic("a b"), CODE.invalidTopic],
    [newTopic(name("d"), 257), CODE.invalidPartitions],
    [newTopic(name("e"), 1, { nonsense: "1" }), CODE.invalidConfig],
    [{ ...newTopic(name("f")), replicas: 0 }, CODE.invalidReplicationFactor],
    [{ name: name("g"), ...places(0, 2) }, CODE.invalidReplicaAssignment],
    [newTopic(name("h")), CODE.invalidRequest],
    [newTopic(name("h")), CODE.invalidRequest],
  ] as const;
  const topics = cases.map(([topic]) => topic);

  for (const isDryRun of [true, false]) {
    const reply = await admin.ask(CREATE_TOPICS, { topics, isDryRun }, version);
    expect(errorsOf(reply.topics)).toEqual(cases.map(([, error]) => error));
  }

  expect(await http(`/broker/topics/${name("a")}`)).toMatchObject({
    partitions: 3,
    partitioner: "murmur2",
    retention: { ttl_ms: 60_000 },
  });
  expect((await http(`/broker/topics/${name("b")}`)).partitions).toBe(2);
  expect((await http(`/broker/topics/${name("x")}`)).partitions).toBe(1);
});

test("CreatePartitions only adds partitions, and only to a topic that exists", async () => {
  await create("grown", 2);
  const grow = async (name: string, partitions: number, isDryRun = false) =>
    only((await admin.ask(CREATE_PARTITIONS, { topics: [{ name, partitions }], isDryRun })).topics)
      .error;

  expect([await grow("grown", 9, true), await grow("grown", 4)]).toEqual([0, 0]);
  for (const count of [4, 3, 257]) expect(await grow("grown", count)).toBe(CODE.invalidPartitions);
  expect(await grow("absent", 4)).toBe(CODE.unknownTopicOrPartition);
  expect((await http("/broker/topics/grown")).partitions).toBe(4);
});

test("DeleteTopics deletes by name and by id, and does not see rocket topics", async () => {
  await create("named");
  const { id } = await create("numbered");
  await http("/broker/topics", { name: "rocket", mode: "rocket" });

  const byName = await admin.ask(DELETE_TOPICS, { names: ["named", "absent", "rocket"] }, 5);
  expect(errorsOf(byName.topics)).toEqual([
    0,
    CODE.unknownTopicOrPartition,
    CODE.unknownTopicOrPartition,
  ]);
  for (const error of [CODE.none, CODE.unknownTopicId])
    expect(errorsOf((await admin.ask(DELETE_TOPICS, { topics: [{ id }] })).topics)).toEqual([
      error,
    ]);
  for (const name of ["named", "numbered"])
    expect((await http(`/broker/topics/${name}`)).error).toBe("topic_not_found");
});

test("DeleteRecords raises the start offset, and DescribeLogDirs shows what is left", async () => {
  await create("cut", 2);
  await create("kept", 1, { "cleanup.policy": "compact" });
  await admin.produce("cut", 1, [{ value: "a" }, { value: "b" }, { value: "c" }]);
  const cut = async (name: string, index: number, offset: number) => {
    const reply = await admin.ask(DELETE_RECORDS, {
      topics: [{ name, partitions: [{ index, offset }] }],
    });
    const { error, startOffset } = only(only(reply.topics).partitions);
    return [error, startOffset];
  };
  const sizes = async () => {
    const reply = await admin.ask(DESCRIBE_LOG_DIRS, {
      topics: [{ name: "cut", partitions: [1, 7] }],
    });
    return only(only(reply.directories).topics).partitions.map(({ index, bytes }) => [
      index,
      bytes,
    ]);
  };

  expect([await cut("cut", 1, 2), await cut("cut", 1, 1), await sizes()]).toEqual([
    [0, 2],
    [0, 2],
    [[1, 3]],
  ]);
  expect(await cut("cut", 1, 4)).toEqual([CODE.offsetOutOfRange, -1]);
  expect(await cut("cut", 2, 0)).toEqual([CODE.unknownTopicOrPartition, -1]);
  expect(await cut("kept", 0, 0)).toEqual([CODE.policyViolation, -1]);
  expect([await cut("cut", 1, -1), await sizes()]).toEqual([[0, 3], [[1, 0]]]);
});

test("AlterConfigs replaces all settings, and IncrementalAlterConfigs changes single ones", async () => {
  const name = "tuned";
  await create(name, 1, { "retention.ms": "-1", "segment.ms": "5" });
  expect(await ownSettings(name)).toEqual({ "retention.ms": "-1", "segment.ms": "5" });
  const change = async (
    setting: string,
    operation: number,
    value: string | null,
    isDryRun = false,
  ) => {
    const resources = [{ type: TOPIC, name, settings: [{ name: setting, operation, value }] }];
    return only((await admin.ask(INCREMENTAL_ALTER_CONFIGS, { resources, isDryRun })).resources)
      .error;
  };

  await change("cleanup.policy", 2, "compact");
  expect((await ownSettings(name))["cleanup.policy"]).toBe("delete,compact");
  await change("cleanup.policy", 3, "delete");
  await change("segment.ms", 1, null);
  await change("retention.bytes", 0, "1000");
  expect(await change("flush.ms", 0, "1", true)).toBe(0);
  expect(await change("flush.ms", 2, "1")).toBe(CODE.invalidConfig);
  expect(await change("flush.ms", 0, "soon")).toBe(CODE.invalidConfig);
  expect(await ownSettings(name)).toEqual({
    "cleanup.policy": "compact",
    "retention.bytes": "1000",
    "retention.ms": "-1",
  });

  const settings = listed({ "flush.ms": "7" });
  const resources = [
    { type: TOPIC, name, settings },
    { type: TOPIC, name: "absent" },
    { type: 4, name: "0" },
  ];
  expect(errorsOf((await admin.ask(ALTER_CONFIGS, { resources })).resources)).toEqual([
    0,
    CODE.unknownTopicOrPartition,
    CODE.invalidRequest,
  ]);
  expect(await ownSettings(name)).toEqual({ "flush.ms": "7" });
  expect((await http(`/broker/topics/${name}`)).partitioner).toBe("murmur2");
});

test("DescribeConfigs shows the wanted settings of a node", async () => {
  const resources = [{ type: 4, name: "0", only: ["num.partitions"] }];

  expect(only((await admin.ask(DESCRIBE_CONFIGS, { resources })).resources).settings).toMatchObject(
    [{ name: "num.partitions", value: "3", isReadOnly: true }],
  );
});

test("DescribeConfigs shows a group without settings", async () => {
  const reply = await admin.ask(DESCRIBE_CONFIGS, { resources: [{ type: 32, name: "g" }] });

  expect(reply.resources).toMatchObject([{ error: 0, settings: [] }]);
});

test.each([WRITER, NARROW])("%s changes no topic without full access to it", async (token) => {
  const name = `guarded-${token}`;
  await create(name);
  using client = await KafkaClient.connect(port, { token });
  const resources = [{ type: TOPIC, name }];

  const replies = [
    (await client.ask(CREATE_TOPICS, { topics: [newTopic(`${name}2`)] })).topics,
    (await client.ask(CREATE_PARTITIONS, { topics: [{ name, partitions: 2 }] })).topics,
    (await client.ask(DELETE_TOPICS, { topics: [{ name }] })).topics,
    only((await client.ask(DELETE_RECORDS, { topics: [{ name, partitions: [{}] }] })).topics)
      .partitions,
    (await client.ask(ALTER_CONFIGS, { resources })).resources,
    (await client.ask(INCREMENTAL_ALTER_CONFIGS, { resources })).resources,
  ];

  expect(errorsOf(replies.flat())).toEqual(Array(6).fill(CODE.topicAuthorizationFailed));
  const described = only((await client.ask(DESCRIBE_CONFIGS, { resources })).resources);
  const { topics } = only((await client.ask(DESCRIBE_LOG_DIRS, {})).directories);
  expect([described.error === 0, topics.some((topic) => topic.name === name)]).toEqual(
    Array(2).fill(token === WRITER),
  );
  const own = await client.ask(CREATE_TOPICS, { topics: [newTopic("some.own")] });
  expect(only(own.topics).error === 0).toBe(token === NARROW);
});

test("records go from Kafka through HTTP back to Kafka unchanged", async () => {
  await create("there");
  await create("back");
  const odd = Buffer.from([255, 0]);
  await admin.produce("there", 0, [
    { key: "k", value: null, timeMs: 1000 },
    { key: "", value: "", timeMs: 0, headers: [["a", "1"]] },
    {
      key: null,
      value: odd,
      timeMs: 2 ** 40,
      headers: [
        ["a", null],
        ["a", odd],
        [odd, ""],
      ],
    },
  ]);

  const { messages } = await http("/broker/consume/there/g/0?encoding=b64");
  const records = messages.map(
    ({ offset: _, timestamp_ms: __, ...record }: Record<string, unknown>) => record,
  );
  await http("/broker/topics/back/produce-batch", { records });

  const [there, back] = [await admin.fetch("there", 0, 0), await admin.fetch("back", 0, 0)];
  expect(there.records).toHaveLength(3);
  expect(back.records).toEqual(there.records);
});
