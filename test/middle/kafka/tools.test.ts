// The requests of Kafka's tools on the binary: what the node says about features that it has in another form, or not at all.

import { afterAll, beforeAll, expect, setDefaultTimeout, test } from "bun:test";
import { join } from "node:path";
import {
  ALTER_PARTITION_REASSIGNMENTS,
  ALTER_REPLICA_LOG_DIRS,
  ELECT_LEADERS,
  LIST_PARTITION_REASSIGNMENTS,
} from "../../../src/server/kafka/admin/placement.ts";
import { DESCRIBE_LOG_DIRS } from "../../../src/server/kafka/admin/records.ts";
import { LIST_CONFIG_RESOURCES } from "../../../src/server/kafka/admin/resources.ts";
import {
  ALTER_CLIENT_QUOTAS,
  ALTER_USER_SCRAM_CREDENTIALS,
  CREATE_ACLS,
  DELEGATION_APIS,
  DELETE_ACLS,
  DESCRIBE_ACLS,
  DESCRIBE_CLIENT_QUOTAS,
  DESCRIBE_USER_SCRAM_CREDENTIALS,
} from "../../../src/server/kafka/admin/security.ts";
import {
  DESCRIBE_CONFIGS,
  INCREMENTAL_ALTER_CONFIGS,
} from "../../../src/server/kafka/admin/settings.ts";
import { CREATE_TOPICS, DELETE_TOPICS } from "../../../src/server/kafka/admin/topics.ts";
import { CODE } from "../../../src/server/kafka/codes.ts";
import { SASL_AUTHENTICATE, SASL_HANDSHAKE } from "../../../src/server/kafka/session.ts";
import { temporaryDirectory } from "../../support/disk/real-disk.ts";
import { KAFKA_ENV, KafkaClient, kafkaPort, only } from "../../support/kafka.ts";
import { type RunningNode, startNode } from "../../support/process/node.ts";
import { createTopic, metrics } from "../../support/process/node-client.ts";

setDefaultTimeout(300_000);
const directory = temporaryDirectory();
let node: RunningNode;
let client: KafkaClient;

beforeAll(async () => {
  node = await startNode({ dataDir: join(directory.path, "data"), env: KAFKA_ENV });
  client = await KafkaClient.connect(await kafkaPort(node));
  await create("t");
});
afterAll(async () => {
  client[Symbol.dispose]();
  await node.kill("SIGKILL");
  directory.clean();
});

const errorsOf = (items: readonly { readonly error: number }[]) => items.map(({ error }) => error);
const create = async (name: string) =>
  only(
    (await client.ask(CREATE_TOPICS, { topics: [{ name, partitions: 1, replicas: 1 }] })).topics,
  );
const shown = async (name: string, mayCreate = false) =>
  only((await client.metadata({ topics: [{ name }], mayCreate })).topics);

test("DeleteTopics with the id of a deleted topic leaves its successor alone", async () => {
  const name = "again";
  const { id } = await create(name);
  await client.ask(DELETE_TOPICS, { names: [name] }, 0);
  expect((await create(name)).error).toBe(CODE.none);
  const errors = [];
  for (const topic of [{ name, id }, { id }])
    errors.push(only((await client.ask(DELETE_TOPICS, { topics: [topic] })).topics).error);
  expect(errors).toEqual([CODE.invalidRequest, CODE.unknownTopicId]);
  expect((await shown(name)).error).toBe(CODE.none);
});

test("Kafka's clients cannot create __consumer_offsets, but can use one that exists", async () => {
  const name = "__consumer_offsets";
  expect(errorsOf([await create(name), await shown(name, true)])).toEqual([
    CODE.invalidRequest,
    CODE.unknownTopicOrPartition,
  ]);
  await createTopic(node.url, name, 1);
  const produced = await client.produce(name, 0, [{ value: "v" }]);
  expect(errorsOf([await shown(name), produced])).toEqual([0, 0]);
});

test("no reassignment runs or names an unknown broker, and no election is needed", async () => {
  expect(await client.ask(LIST_PARTITION_REASSIGNMENTS, {})).toMatchObject({
    error: 0,
    topics: [],
  });
  const partitions = [{ index: 0 }, { index: 0, replicas: [7] }, { index: 1 }];
  const altered = await client.ask(ALTER_PARTITION_REASSIGNMENTS, {
    topics: [{ name: "t", partitions }],
  });
  expect(errorsOf(only(altered.topics).partitions)).toEqual([85, 39, 3]);
  const elected = await client.ask(ELECT_LEADERS, { topics: [{ name: "t", partitions: [0, 1] }] });
  expect(errorsOf(only(elected.topics).partitions)).toEqual([84, 3]);
});

test("a broker takes the throttles of a reassignment, and no other setting", async () => {
  const alter = async (...settings: { name: string; operation: number; value?: string }[]) => {
    const resources = [{ type: 4, name: "1", settings }];
    return only((await client.ask(INCREMENTAL_ALTER_CONFIGS, { resources })).resources).error;
  };
  const throttles = [
    "leader.replication.throttled.rate",
    "follower.replication.throttled.rate",
    "replica.alter.log.dirs.io.max.bytes.per.second",
  ];
  const set = throttles.map((name) => ({ name, operation: 0, value: "1000" }));
  expect(await alter(...set)).toBe(0);
  expect(await alter(...throttles.map((name) => ({ name, operation: 1 })))).toBe(0);
  expect(await alter({ ...set[0]!, value: "fast" })).toBe(CODE.invalidRequest);
  expect(await alter(...set, { name: "num.partitions", operation: 1 })).toBe(CODE.invalidRequest);
});

test("a partition can be moved to the directory that it is in", async () => {
  const { path } = only((await client.ask(DESCRIBE_LOG_DIRS, {})).directories);
  const directories = [{ path, topics: [{ name: "t", partitions: [0, 1] }] }];
  const { topics } = await client.ask(ALTER_REPLICA_LOG_DIRS, { directories });
  expect(errorsOf(only(topics).partitions)).toEqual([0, 3]);
});

test("changes of quotas, credentials and directories get an error on a connection that stays open", async () => {
  const entity = [{ entityType: "user", name: "me" }];
  const { entries } = await client.ask(ALTER_CLIENT_QUOTAS, {
    entries: [{ entity, changes: [{}] }],
  });
  expect(entries).toMatchObject([{ error: 44, entity }]);
  const me = [{ user: "me" }];
  const { users } = await client.ask(ALTER_USER_SCRAM_CREDENTIALS, { removed: me, added: me });
  expect(users).toMatchObject([{ error: 33, user: "me" }]);
  for (const api of DELEGATION_APIS) expect(await client.ask(api, {})).toMatchObject({ error: 61 });
  const directories = [{ path: "/other", topics: [{ name: "t", partitions: [0] }] }];
  const { topics } = await client.ask(ALTER_REPLICA_LOG_DIRS, { directories });
  expect(errorsOf(only(topics).partitions)).toEqual([44]);
});

test("a refused login gets its reply, and is logged and counted", async () => {
  using scram = await KafkaClient.connect(await kafkaPort(node));
  expect((await scram.ask(SASL_HANDSHAKE, { mechanism: "SCRAM-SHA-512" })).error).toBe(33);
  using wrong = await KafkaClient.connect(await kafkaPort(node));
  await wrong.ask(SASL_HANDSHAKE, { mechanism: "PLAIN" });
  expect((await wrong.ask(SASL_AUTHENTICATE, { message: Buffer.from("\0me\0no") })).error).toBe(58);
  await Promise.all([scram.closed, wrong.closed]);
  expect(await node.line("kafka_connection_closed")).toMatchObject({
    why: expect.stringContaining('not "SCRAM-SHA-512" (client id'),
  });
  const series = 'ayder_kafka_closed_connections_total{reason="unauthenticated"}';
  expect(await metrics(node.url, [series])).toEqual([2]);
});

test("ACLs are disabled, and there are no quotas and SCRAM users", async () => {
  const acls = [
    await client.ask(DESCRIBE_ACLS, {}),
    ...(await client.ask(CREATE_ACLS, { acls: [{ resource: "t" }] })).results,
    ...(await client.ask(DELETE_ACLS, { filters: [{}] })).results,
  ];
  expect(errorsOf(acls)).toEqual([54, 54, 54]);
  expect(await client.ask(DESCRIBE_CLIENT_QUOTAS, {})).toMatchObject({ error: 0, entries: [] });
  expect((await client.ask(DESCRIBE_USER_SCRAM_CREDENTIALS, {})).users).toEqual([]);
  const named = await client.ask(DESCRIBE_USER_SCRAM_CREDENTIALS, { users: [{ user: "me" }] });
  expect(errorsOf(named.users)).toEqual([91]);
});

test("DescribeLogDirs tells the size and the free space of the disk", async () => {
  const { totalBytes, usableBytes } = only((await client.ask(DESCRIBE_LOG_DIRS, {})).directories);
  expect([usableBytes > 0, totalBytes >= usableBytes]).toEqual([true, true]);
});

test("version 0 of DescribeConfigs tells which settings have their defaults", async () => {
  const settings = [{ name: "retention.ms", value: "1000000" }];
  await client.ask(
    CREATE_TOPICS,
    { topics: [{ name: "old", partitions: 1, replicas: 1, settings }] },
    1,
  );
  const { resources } = await client.ask(
    DESCRIBE_CONFIGS,
    { resources: [{ type: 2, name: "old" }] },
    0,
  );
  const changed = only(resources).settings.filter(({ isDefault }) => !isDefault);
  expect(changed).toMatchObject(settings);
});

test("ListConfigResources lists the types that are asked for", async () => {
  const listed = async (...types: number[]) =>
    (await client.ask(LIST_CONFIG_RESOURCES, { types })).resources;
  expect([await listed(4), await listed(16)]).toEqual([[{ name: "1", type: 4 }], []]);
  expect(await listed()).toContainEqual({ name: "t", type: 2 });
});
