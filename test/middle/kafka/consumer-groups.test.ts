// Kafka's consumer protocol request by request, on the binary.

import { afterAll, beforeAll, expect, setDefaultTimeout, test } from "bun:test";
import { CODE } from "../../../src/server/kafka/codes.ts";
import {
  CONSUMER_GROUP_DESCRIBE,
  CONSUMER_GROUP_HEARTBEAT,
} from "../../../src/server/kafka/groups/consumers.ts";
import {
  DELETE_GROUPS,
  DESCRIBE_GROUPS,
  LIST_GROUPS,
} from "../../../src/server/kafka/groups/directory.ts";
import { JOIN_GROUP } from "../../../src/server/kafka/groups/membership.ts";
import {
  OFFSET_COMMIT,
  OFFSET_DELETE,
  OFFSET_FETCH,
} from "../../../src/server/kafka/groups/offsets.ts";
import { ALL_APIS } from "../../../src/server/kafka/protocol.ts";
import { INIT_PRODUCER_ID, TXN_OFFSET_COMMIT } from "../../../src/server/kafka/transactions.ts";
import type { Given, ValueOf } from "../../../src/server/kafka/wire/fields.ts";
import { temporaryDirectory } from "../../support/disk/real-disk.ts";
import { testDirectory } from "../../support/disk/test-directory.ts";
import { KAFKA_ENV, KafkaClient, kafkaPort, only } from "../../support/kafka.ts";
import { type RunningNode, startNode, waitUntil } from "../../support/process/node.ts";
import { call, createTopic } from "../../support/process/node-client.ts";

setDefaultTimeout(300_000);
const TOKEN = "a-token-for-shop-topics";
const directory = temporaryDirectory();
let node: RunningNode;
let client: KafkaClient;

async function start(): Promise<void> {
  const env = { ...KAFKA_ENV, RF_BEARER_TOKENS: `dev,${TOKEN}@write=shop.*` };
  node = await startNode({ dataDir: directory.path, env });
  client = await KafkaClient.connect(await kafkaPort(node));
}

beforeAll(async () => {
  await start();
  for (const name of ["t", "shop.a", "other.a"]) await createTopic(node.url, name, 2);
});

afterAll(async () => {
  await node.kill("SIGKILL");
  directory.clean();
});

type Fields = Given<ValueOf<typeof CONSUMER_GROUP_HEARTBEAT.request>>;
const JOINING = { epoch: 0, rebalanceMs: 60_000, names: ["t"], owned: [] };

const join = (group: string, memberId: string, fields: Fields = {}, through = client) =>
  through.ask(CONSUMER_GROUP_HEARTBEAT, { group, memberId, ...JOINING, ...fields });
const beat = (
  group: string,
  memberId: string,
  epoch: number,
  fields: Fields = {},
  through = client,
) => through.ask(CONSUMER_GROUP_HEARTBEAT, { group, memberId, epoch, ...fields });
const partitionsOf = ({ assignment }: Awaited<ReturnType<typeof join>>) =>
  assignment?.topics.flatMap(({ partitions }) => partitions);
const described = async (group: string) =>
  only((await client.ask(CONSUMER_GROUP_DESCRIBE, { groups: [group] })).groups);
const at = (...all: number[]) => [
  { name: "t", partitions: all.map((partition) => ({ partition, nextOffset: 1 })) },
];
const POSITION = at(0);

async function commit(
  group: string,
  memberId: string,
  generation: number,
  partition = 0,
  version?: number,
) {
  const request = { group, memberId, generation, topics: at(partition) };
  return only(only((await client.ask(OFFSET_COMMIT, request, version)).topics).partitions).error;
}

test("a partition moves once its owner has given it up, also across a kill, and old epochs are fenced", async () => {
  const first = await join("g", "a");
  expect(partitionsOf(first)).toEqual([0, 1]);
  const second = await join("g", "b");
  expect(partitionsOf(second)).toEqual([]);
  const revoking = await beat("g", "a", first.epoch);
  expect([revoking.epoch, partitionsOf(revoking)]).toEqual([first.epoch, [0]]);

  await node.kill("SIGKILL");
  await start();
  expect(partitionsOf(await beat("g", "b", second.epoch))).toEqual([]);
  expect(await described("g")).toMatchObject({ state: "Reconciling", epoch: second.epoch });
  expect(await commit("g", "a", first.epoch)).toBe(CODE.none);
  const owned = revoking.assignment!.topics;
  // The second request is that of a client that has missed the answer.
  for (const _ of [1, 2])
    expect((await beat("g", "a", first.epoch, { owned })).epoch).toBe(second.epoch);
  expect(partitionsOf(await beat("g", "b", second.epoch))).toEqual([1]);
  expect(await described("g")).toMatchObject({ state: "Stable", assignor: "uniform" });

  expect(await commit("g", "a", first.epoch)).toBe(CODE.none);
  expect(await commit("g", "a", first.epoch, 1)).toBe(CODE.staleMemberEpoch);
  expect(await commit("g", "a", first.epoch, 1, 8)).toBe(CODE.illegalGeneration);
  expect(await commit("g", "", -1)).toBe(CODE.unknownMemberId);
  const old = { group: "g", memberId: "a", generation: first.epoch };
  expect(only((await client.ask(OFFSET_FETCH, { groups: [old] })).groups).error).toBe(
    CODE.staleMemberEpoch,
  );
  const { producerId, epoch } = await client.ask(INIT_PRODUCER_ID, { id: "x", timeoutMs: 60_000 });
  const stage = async (...partitions: number[]) => {
    const request = { ...old, id: "x", producerId, epoch, topics: at(...partitions) };
    const { topics } = await client.ask(TXN_OFFSET_COMMIT, request);
    return only(topics).partitions.map(({ error }) => error);
  };
  expect(await stage(0, 1)).toEqual([CODE.illegalGeneration, CODE.illegalGeneration]);
  expect(await stage(0)).toEqual([CODE.none]);
  expect((await beat("g", "a", second.epoch + 1)).error).toBe(CODE.fencedMemberEpoch);
  expect((await beat("g", "c", 1)).error).toBe(CODE.unknownMemberId);
});

test("a report that may be older than the member's assignment frees no partition", async () => {
  const { epoch } = await join("late-report", "a");
  const other = await join("late-report", "b");
  // This acknowledges an earlier state, and the client takes up both partitions while it is on its way.
  const revoking = await beat("late-report", "a", epoch, { owned: [] });
  expect([revoking.epoch, partitionsOf(revoking)]).toEqual([epoch, [0]]);
  await beat("late-report", "a", epoch);
  await beat("late-report", "a", epoch, { ...JOINING, epoch });
  expect(partitionsOf(await beat("late-report", "b", other.epoch)) ?? []).toEqual([]);
  await beat("late-report", "a", epoch, { owned: revoking.assignment!.topics });
  expect(partitionsOf(await beat("late-report", "b", other.epoch))).toEqual([1]);
});

test("such a report stands if the member sends no other", async () => {
  const { epoch } = await join("only-report", "a", { rebalanceMs: 6000 });
  const other = await join("only-report", "b");
  await beat("only-report", "a", epoch, { owned: [] });
  await waitUntil(
    "the member has the new epoch",
    async () => (await beat("only-report", "a", epoch)).epoch === other.epoch,
  );
  expect(partitionsOf(await beat("only-report", "b", other.epoch))).toEqual([1]);
});

test("a full heartbeat frees a partition at once only if the member has reported it before", async () => {
  for (const hasReported of [false, true]) {
    const group = `full-${hasReported}`;
    const { epoch, assignment } = await join(group, "a");
    if (hasReported) await beat(group, "a", epoch, { owned: assignment!.topics });
    const other = await join(group, "b");
    expect(partitionsOf(await beat(group, "a", epoch))).toEqual([0]);
    // librdkafka sends this after an error, also while its application is still taking up both partitions.
    await beat(group, "a", epoch, { ...JOINING, epoch });
    expect(partitionsOf(await beat(group, "b", other.epoch)) ?? []).toEqual(hasReported ? [1] : []);
  }
});

test("a member is not removed while its report is in doubt", async () => {
  const { epoch } = await join("doubted", "a", { rebalanceMs: 0 });
  await join("doubted", "b");
  await beat("doubted", "a", epoch, { owned: [] });
  expect((await described("doubted")).members).toHaveLength(2);
});

test.each([
  ["apache-kafka-java", 250],
  ["librdkafka", 3000],
  ["confluent-kafka-python", 3000],
])("a member of %s that waits for partitions gets an interval of %d ms", async (software, ms) => {
  using own = await KafkaClient.connect(await kafkaPort(node));
  await own.ask(ALL_APIS.find(({ name }) => name === "ApiVersions")!, { software });
  expect((await join(software, "a", {}, own)).intervalMs).toBe(3000);
  expect((await join(software, "b", {}, own)).intervalMs).toBe(ms);
});

test("a member that does not give a partition up in time is removed", async () => {
  const slow = await join("slow", "a", { rebalanceMs: 0 });
  const { epoch } = await join("slow", "b");
  await beat("slow", "a", slow.epoch);
  expect((await described("slow")).members).toMatchObject([{ memberId: "b" }]);
  expect(partitionsOf(await beat("slow", "b", epoch))).toEqual([0, 1]);
});

test("a static member keeps its partitions while it restarts, and its former self is fenced", async () => {
  const fields = { instanceId: "i" };
  const { epoch } = await join("static", "a", fields);
  expect((await join("static", "b", fields)).error).toBe(CODE.unreleasedInstanceId);
  expect((await beat("static", "a", -2, fields)).epoch).toBe(-2);
  const back = await join("static", "b", fields);
  expect([back.epoch, partitionsOf(back)]).toEqual([epoch, [0, 1]]);
  expect((await beat("static", "a", epoch, fields)).error).toBe(CODE.fencedInstanceId);
});

test("a static member that has left during a revocation cannot commit with its epoch from before", async () => {
  const fields = { instanceId: "i" };
  const { epoch } = await join("away", "a", fields);
  const other = await join("away", "b");
  expect(partitionsOf(await beat("away", "a", epoch, fields))).toEqual([0]);
  await beat("away", "a", -2, fields);
  expect(partitionsOf(await beat("away", "b", other.epoch))).toEqual([1]);
  const back = await join("away", "a", fields);
  expect(await commit("away", "a", epoch, 1)).toBe(CODE.staleMemberEpoch);
  expect(await commit("away", "a", back.epoch)).toBe(CODE.none);
});

test("a pattern gets a topic once the group is no longer a work queue there", async () => {
  await createTopic(node.url, "jobs", 1);
  const path = "/broker/groups/jobs/freed";
  await call(node.url, path, { method: "PUT", body: '{"mode":"queue"}' });
  const joined = await join("freed", "a", { names: [], pattern: "job." });
  expect(partitionsOf(joined)).toEqual([]);
  expect((await beat("freed", "a", joined.epoch)).epoch).toBe(joined.epoch);
  await call(node.url, path, { method: "DELETE" });
  expect(partitionsOf(await beat("freed", "a", joined.epoch))).toEqual([0]);
});

test("a pattern matches the topics that the token covers, as they come and go", async () => {
  using shop = await KafkaClient.connect(await kafkaPort(node), { token: TOKEN });
  let { epoch } = await join("shop", "a", { names: [], pattern: ".*\\.[ab]" }, shop);
  const targets = async () => {
    ({ epoch } = await beat("shop", "a", epoch, { owned: [] }, shop));
    return only((await described("shop")).members).target.topics.map(({ name }) => name);
  };
  expect(await targets()).toEqual(["shop.a"]);
  await createTopic(node.url, "shop.b", 1);
  expect(await targets()).toEqual(["shop.a", "shop.b"]);
  await call(node.url, "/broker/topics/shop.a", { method: "DELETE" });
  expect(await targets()).toEqual(["shop.b"]);

  expect((await join("shop", "b", {}, shop)).error).toBe(CODE.topicAuthorizationFailed);
  await join("closed", "a");
  // The name belongs to another scope, so the token gets a group of its own.
  expect((await join("closed", "b", { names: ["shop.b"] }, shop)).error).toBe(0);
  expect((await described("closed")).members).toMatchObject([{ memberId: "a" }]);
  const { groups } = await shop.ask(CONSUMER_GROUP_DESCRIBE, { groups: ["closed"] });
  expect(only(groups).members).toMatchObject([{ memberId: "b" }]);
});

test("a pattern follows the member's rights as they widen and narrow", async () => {
  using shop = await KafkaClient.connect(await kafkaPort(node), { token: TOKEN });
  for (const name of ["shop.x", "other.x"]) await createTopic(node.url, name, 1);
  let { epoch } = await join("rights", "a", { names: [], pattern: ".*x" }, shop);
  const targets = async (through: KafkaClient) => {
    ({ epoch } = await beat("rights", "a", epoch, { owned: [] }, through));
    const { groups } = await client.ask(CONSUMER_GROUP_DESCRIBE, { groups: ["rights"] });
    return only(only(groups).members).target.topics.map(({ name }) => name);
  };
  for (const _ of [1, 2]) {
    expect(await targets(shop)).toEqual(["shop.x"]);
    expect(await targets(client)).toEqual(["shop.x", "other.x"]);
  }
});

test("a new topic is shared at once among the members whose pattern and token cover it", async () => {
  using shop = await KafkaClient.connect(await kafkaPort(node), { token: TOKEN });
  const fields = { names: [], pattern: "late" };
  await join("late", "scoped", fields, shop);
  await join("late", "a", fields);
  const { epoch } = await join("late", "b", fields);
  await createTopic(node.url, "late", 6);
  expect(partitionsOf(await beat("late", "b", epoch))).toHaveLength(3);
});

test("tools and HTTP see the group, which can be deleted once it is empty", async () => {
  const { epoch } = await join("seen", "a", { assignor: "range" });
  await commit("seen", "a", epoch);
  const listed = async (kind: string) =>
    (await client.ask(LIST_GROUPS, { kinds: [kind] })).groups.find(({ group }) => group === "seen");
  expect(await listed("Consumer")).toMatchObject({ kind: "consumer", state: "Stable" });
  expect(await listed("classic")).toBeUndefined();
  const { groups } = await client.ask(DESCRIBE_GROUPS, { groups: ["seen"] });
  expect(only(groups)).toMatchObject({ protocol: "range", members: [{ memberId: "a" }] });
  expect(await (await call(node.url, "/broker/groups/t/seen/members")).json()).toMatchObject({
    members: [{ member: "a", partitions: [0, 1] }],
  });
  expect((await call(node.url, "/broker/consume/t/seen?member=w")).status).toBe(409);
  const removed = await client.ask(OFFSET_DELETE, { group: "seen", topics: POSITION });
  expect(only(only(removed.topics).partitions).error).toBe(CODE.groupSubscribedToTopic);
  const remove = async () =>
    only((await client.ask(DELETE_GROUPS, { groups: ["seen"] })).groups).error;
  expect(await remove()).toBe(CODE.nonEmptyGroup);
  await beat("seen", "a", -1);
  expect(await described("seen")).toMatchObject({ epoch: epoch + 1, targetEpoch: epoch + 1 });
  expect(await remove()).toBe(CODE.none);
  expect((await described("seen")).error).toBe(CODE.groupIdNotFound);
});

test.each<[Fields, number]>([
  [{ memberId: "" }, CODE.invalidRequest],
  [{ memberId: "m".repeat(256) }, CODE.invalidRequest],
  [{ names: null }, CODE.invalidRequest],
  [{ rebalanceMs: -1, owned: null }, CODE.unknownMemberId],
  [{ epoch: -2 }, CODE.invalidRequest],
  [{ assignor: "toString" }, CODE.unsupportedAssignor],
  [{ pattern: "(" }, CODE.invalidRegularExpression],
  [
    { names: Array.from({ length: 6000 }, (_, i) => `${i}`.padEnd(200, "x")) },
    CODE.messageTooLarge,
  ],
])("bad heartbeat %# is refused with a message", async (fields, error) => {
  expect(await join("bad", "a", fields)).toMatchObject({ error, message: expect.any(String) });
  expect((await described("bad")).error).toBe(CODE.groupIdNotFound);
});

test("a classic group that is not one of consumers keeps its protocol", async () => {
  const request = { group: "workers", sessionMs: 60_000, rebalanceMs: 1, protocolType: "connect" };
  await client.ask(JOIN_GROUP, { ...request, protocols: [{ name: "p" }] }, 3);
  expect((await join("workers", "a")).error).toBe(CODE.groupIdNotFound);
});

test("a member without heartbeats is removed after the node's session, and metrics count it until then", async () => {
  const env = { ...KAFKA_ENV, RF_KAFKA_CONSUMER_SESSION_MS: "6000" };
  await using hasty = await startNode({ dataDir: testDirectory(), env });
  using through = await KafkaClient.connect(await kafkaPort(hasty));
  const { epoch, intervalMs } = await join("g", "a", {}, through);
  expect(intervalMs).toBe(2000);
  const counts = async (members: number) =>
    (await (await call(hasty.url, "/metrics")).text()).includes(
      `\nayder_kafka_consumer_protocol_members ${members}\n`,
    );
  expect(await counts(1)).toBe(true);
  await waitUntil("the session has ended", () => counts(0), 30_000);
  expect((await beat("g", "a", epoch, {}, through)).error).toBe(CODE.unknownMemberId);
});
