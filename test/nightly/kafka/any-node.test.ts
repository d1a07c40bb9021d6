// Kafka's admin requests at the followers of a cluster of real processes.

import { afterAll, beforeAll, expect, setDefaultTimeout, test } from "bun:test";
import { ALTER_PARTITION_REASSIGNMENTS } from "../../../src/server/kafka/admin/placement.ts";
import { DESCRIBE_QUORUM } from "../../../src/server/kafka/admin/quorum.ts";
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
import {
  CONSUMER_GROUP_DESCRIBE,
  CONSUMER_GROUP_HEARTBEAT,
} from "../../../src/server/kafka/groups/consumers.ts";
import { LEAVE_GROUP } from "../../../src/server/kafka/groups/membership.ts";
import { OFFSET_FETCH } from "../../../src/server/kafka/groups/offsets.ts";
import { METADATA } from "../../../src/server/kafka/metadata.ts";
import { SASL_AUTHENTICATE, SASL_HANDSHAKE } from "../../../src/server/kafka/session.ts";
import {
  ADD_OFFSETS_TO_TXN,
  END_TXN,
  TXN_OFFSET_COMMIT,
} from "../../../src/server/kafka/transactions.ts";
import { KAFKA_ENV, KafkaClient, kafkaPort, only } from "../../support/kafka.ts";
import { transactor } from "../../support/kafka-transactor.ts";
import { type Cluster, type ClusterNode, startCluster } from "../../support/process/cluster.ts";
import { call, metrics } from "../../support/process/node-client.ts";

setDefaultTimeout(300_000);
const [WRITER, NARROW] = ["the-token-of-writers", "the-token-of-some"];
const timeoutMs = 60_000;

let cluster: Cluster;
const clientOf = async (node: ClusterNode, token = "dev"): Promise<KafkaClient> =>
  KafkaClient.connect(await kafkaPort(node), { token });

beforeAll(async () => {
  const RF_BEARER_TOKENS = `dev,${WRITER}@write,${NARROW}@admin=some.*+one`;
  cluster = await startCluster({ env: { ...KAFKA_ENV, RF_BEARER_TOKENS } });
  await cluster.until("all nodes are listed", async () => {
    using client = await clientOf(await cluster.follower()).catch(() => undefined);
    return (await client?.ask(METADATA, { topics: [] }))?.brokers.length === 3 || undefined;
  });
});
afterAll(() => cluster[Symbol.asyncDispose]());

const errorsOf = (items: readonly { readonly error: number }[]) => items.map(({ error }) => error);
const creation = (...names: string[]) => ({
  topics: names.map((name) => ({ name, partitions: 1, replicas: -1 })),
  timeoutMs,
});
const retention = (name: string, value: string) => ({
  resources: [{ type: 2, name, settings: [{ name: "retention.ms", value }] }],
});

test("a follower creates, configures, extends and deletes a topic", async () => {
  using client = await clientOf(await cluster.follower());
  const { error, id } = only((await client.ask(CREATE_TOPICS, creation("t"))).topics);
  expect(error).toBe(CODE.none);
  expect(errorsOf((await client.ask(CREATE_TOPICS, creation("t"), 0)).topics)).toEqual([
    CODE.topicAlreadyExists,
  ]);
  for (const [api, value] of [
    [ALTER_CONFIGS, "1000000"],
    [INCREMENTAL_ALTER_CONFIGS, "2000000"],
  ] as const) {
    const { resources } = await client.ask(api as typeof ALTER_CONFIGS, retention("t", value));
    const asked = { resources: [{ type: 2, name: "t", only: ["retention.ms"] }] };
    const { settings } = only((await client.ask(DESCRIBE_CONFIGS, asked)).resources);
    expect([errorsOf(resources), only(settings).value]).toEqual([[0], value]);
  }
  await client.ask(CREATE_PARTITIONS, { topics: [{ name: "t", partitions: 4 }], timeoutMs });
  const shown = async () => only((await client.ask(METADATA, { topics: [{ id }] })).topics);
  expect((await shown()).partitions.length).toBe(4);
  const deleted = await client.ask(DELETE_TOPICS, { topics: [{ id }], timeoutMs });
  expect([only(deleted.topics).error, (await shown()).error]).toEqual([0, CODE.unknownTopicId]);
});

test("a follower counts the requests that it passes on, and the leader does not", async () => {
  const nodes = [await cluster.follower(), await cluster.leader()];
  const series = 'ayder_kafka_relayed_requests_total{outcome="answered"}';
  const counts = () =>
    Promise.all(nodes.map(async ({ url }) => only(await metrics(url, [series]))));
  const [passed = 0, own = 0] = await counts();
  for (const node of nodes) {
    using client = await clientOf(node);
    await client.ask(CREATE_TOPICS, creation("counted"));
  }
  expect(await counts()).toEqual([passed + 1, own]);
});

test("the leader applies the scope of the token that the follower has seen", async () => {
  const refused = CODE.topicAuthorizationFailed;
  const request = creation("some.a", "one", "one.more", "other");
  for (const [token, errors] of [
    [WRITER, [refused, refused, refused, refused]],
    [NARROW, [0, 0, refused, refused]],
  ] as const) {
    using client = await clientOf(await cluster.follower(), token);
    expect(errorsOf((await client.ask(CREATE_TOPICS, request)).topics)).toEqual([...errors]);
  }
});

test("a follower describes the quorum as the leader sees it", async () => {
  using client = await clientOf(await cluster.follower());
  const topics = [{ name: "__cluster_metadata", partitions: [{ index: 0 }] }];
  const quorum = only(only((await client.ask(DESCRIBE_QUORUM, { topics })).topics).partitions);
  const { controllerId, brokers } = await client.ask(METADATA, { topics: [] });
  expect(quorum).toMatchObject({ error: 0, leaderId: controllerId, observers: [] });
  expect(quorum.voters.map(({ id }) => id).sort()).toEqual(brokers.map(({ id }) => id));
  const holders = quorum.voters.filter(({ endOffset }) => endOffset >= quorum.committedOffset);
  expect([quorum.committedOffset > 0, holders.length >= 2]).toEqual([true, true]);
});

test("a reassignment sets the replication factor, and the leader is always the first replica", async () => {
  const follower = await cluster.follower();
  using client = await clientOf(follower);
  const name = "moved";
  await client.ask(CREATE_TOPICS, { topics: [{ name, partitions: 1, replicas: 1 }], timeoutMs });
  const shown = async () =>
    only(only((await client.ask(METADATA, { topics: [{ name }] })).topics).partitions);
  const move = async (replicas: number[], mayResize = true, version = 1, through = client) => {
    const request = {
      topics: [{ name, partitions: [{ index: 0, replicas }] }],
      mayResize,
      timeoutMs,
    };
    const { topics } = await through.ask(ALTER_PARTITION_REASSIGNMENTS, request, version);
    return [only(only(topics).partitions).error, (await shown()).replicas.length];
  };
  for (const bad of [[], [1, 1], [1, 9]]) expect(await move(bad)).toEqual([39, 1]);
  using narrow = await clientOf(follower, NARROW);
  expect(await move([1, 2], true, 1, narrow)).toEqual([29, 1]);
  expect(await move([1, 2], false)).toEqual([38, 1]);
  expect(await move([2], false)).toEqual([0, 1]);
  expect(await move([3, 2])).toEqual([0, 2]);
  expect(await move([3, 2, 1], true, 0)).toEqual([0, 3]);
  const mixed = [
    [1, 2, 3],
    [1, 2],
  ].map((replicas) => ({ index: 0, replicas }));
  await client.ask(ALTER_PARTITION_REASSIGNMENTS, {
    topics: [{ name, partitions: mixed }],
    timeoutMs,
  });
  expect((await shown()).replicas).toHaveLength(3);

  const before = await shown();
  const body = JSON.stringify({ node_id: follower.id });
  await call((await cluster.leader()).url, "/ha/transfer", { method: "POST", body });
  const after = await cluster.until("another node leads", async () => {
    const now = await shown();
    return [-1, before.leaderId].includes(now.leaderId) ? undefined : now;
  });
  for (const { leaderId, replicas } of [before, after])
    expect([replicas[0], replicas.length]).toEqual([leaderId, 3]);
});

test("a follower answers OffsetFetch as the leader does", async () => {
  using own = await clientOf(await cluster.leader());
  using client = await clientOf(await cluster.follower());
  using narrow = await clientOf(await cluster.follower(), NARROW);
  await own.ask(CREATE_TOPICS, creation("read"));
  const p = await transactor(() => own, "read");
  expect([await p.move(4), await p.end(true), await p.move(5)]).toEqual([0, 0, 0]);
  const asked = { group: "read", topics: [{ name: "read", partitions: [0] }] };
  const position = async (by: KafkaClient, isStable: boolean) =>
    (await by.ask(OFFSET_FETCH, { ...asked, isStable }, 7)).topics[0]?.partitions[0];
  expect(await position(client, false)).toMatchObject({ error: 0, nextOffset: 4 });
  expect(await position(client, true)).toMatchObject({ error: CODE.unstableOffsetCommit });
  expect(await position(narrow, false)).toMatchObject({ error: CODE.topicAuthorizationFailed });
  expect(await p.end(false)).toBe(0);
});

async function transferTo(node: ClusterNode): Promise<void> {
  const body = JSON.stringify({ node_id: node.id });
  await call((await cluster.leader()).url, "/ha/transfer", { method: "POST", body });
  await cluster.until("the transfer", async () => (await cluster.leader()) === node || undefined);
  await cluster.same();
}

test("a former leader passes on the end of an old client's transaction, but a late copy ends no other", async () => {
  const [from, to] = [await cluster.leader(), await cluster.follower()];
  using own = await clientOf(from);
  using stale = await clientOf(from);
  await own.ask(CREATE_TOPICS, creation("passed"));
  const p = await transactor(() => own, "passed");
  const topics = [{ name: "passed", partitions: [{ partition: 0, nextOffset: 1 }] }];
  const move = async (by: KafkaClient) =>
    only(
      only((await by.ask(TXN_OFFSET_COMMIT, { ...p.sender, group: "g", topics }, 1)).topics)
        .partitions,
    ).error;
  const open = async (by: KafkaClient) => (await by.ask(ADD_OFFSETS_TO_TXN, p.sender, 1)).error;
  const end = (by: KafkaClient, isCommit: boolean) =>
    by.ask(END_TXN, { ...p.sender, isCommit }, 1).then(
      ({ error }) => error,
      () => "closed",
    );
  expect([await open(stale), await p.end(false), await open(own)]).toEqual([0, 0, 0]);
  await transferTo(to);
  expect([await move(stale), await move(own)]).toEqual([CODE.invalidTransactionState, 0]);
  expect([await end(stale, false), await open(own), await end(own, true)]).toEqual([
    "closed",
    0,
    0,
  ]);
});

test("a former leader passes on the end of a transaction that it took over, but a late copy ends no other", async () => {
  const [home, between] = [await cluster.leader(), await cluster.follower()];
  using own = await clientOf(home);
  let through = own;
  await own.ask(CREATE_TOPICS, creation("twice"));
  const p = await transactor(() => through, "twice");
  expect([await p.open(), await p.end(true), await p.open()]).toEqual([0, 0, 0]);
  await transferTo(between);
  await cluster.same();
  using later = await clientOf(between);
  await transferTo(home);
  const end = async (isCommit: boolean) =>
    (await later.ask(END_TXN, { ...p.sender, isCommit }, 1)).error;
  expect(await end(true)).toBe(0);
  using next = await clientOf(home);
  through = next;
  expect([await p.open(), await end(false), await p.end(true)]).toEqual([
    0,
    CODE.notCoordinator,
    0,
  ]);
});

test("a follower passes on the leave of a member of either protocol", async () => {
  using own = await clientOf(await cluster.leader());
  using other = await clientOf(await cluster.follower());
  const member = { group: "left", rebalanceMs: 60_000, names: ["t"], owned: [] };
  for (const memberId of ["a", "b"])
    await own.ask(CONSUMER_GROUP_HEARTBEAT, { ...member, memberId });
  const left = [
    await other.ask(CONSUMER_GROUP_HEARTBEAT, { group: "left", memberId: "a", epoch: -1 }),
    await other.ask(LEAVE_GROUP, { group: "left", memberId: "b" }, 1),
  ];
  expect(errorsOf(left)).toEqual([0, 0]);
  const { groups } = await own.ask(CONSUMER_GROUP_DESCRIBE, { groups: ["left"] });
  expect(only(groups).state).toBe("Empty");
});

test.each(["during", "before"])(
  "a late request to add %s the next transaction gives no right to end it",
  async (when) => {
    const leader = await cluster.leader();
    using stale = await clientOf(leader);
    await stale.ask(CREATE_TOPICS, creation(when));
    using own = await clientOf(leader);
    const p = await transactor(() => own, when);
    const add = () => stale.ask(ADD_OFFSETS_TO_TXN, p.sender, 1);
    await add();
    expect(await p.end(false)).toBe(0);
    for (const step of when === "during" ? [p.open, add] : [add, p.open]) await step();

    await expect(stale.ask(END_TXN, { ...p.sender, isCommit: false }, 1)).rejects.toThrow();
    expect(await p.end(true)).toBe(0);
  },
);

test("a leader that takes over a transaction closes only idle connections that could end it", async () => {
  const to = await cluster.follower();
  using own = await clientOf(await cluster.leader());
  await own.ask(CREATE_TOPICS, creation("taken"));
  const p = await transactor(() => own, "taken");
  expect([await p.open(), await p.end(true), await p.open()]).toEqual([0, 0, 0]);
  const port = await kafkaPort(to);
  using idle = await KafkaClient.connect(port);
  using silent = await KafkaClient.connect(port);
  using login = await KafkaClient.connect(port);
  using narrow = await KafkaClient.connect(port);
  const state = (by: KafkaClient) =>
    by.ask(METADATA, { topics: [] }, 6).then(
      () => "open",
      () => "closed",
    );
  const logIn = (by: KafkaClient, token: string) =>
    by.ask(SASL_AUTHENTICATE, { message: Buffer.from(`\0me\0${token}`) }, 1).catch(() => undefined);
  for (const by of [login, narrow]) await by.ask(SASL_HANDSHAKE, { mechanism: "PLAIN" }, 1);
  await logIn(narrow, NARROW);
  await Promise.all([idle, narrow].map(state));
  await transferTo(to);
  await logIn(login, "dev");
  expect(await Promise.all([idle, silent, login, narrow].map(state))).toEqual([
    "closed",
    "open",
    "open",
    "open",
  ]);
  await expect(silent.ask(END_TXN, p.sender, 1)).rejects.toThrow();
});

test("a request outlasts its leader, and times out without a majority", async () => {
  const [first, follower] = [await cluster.leader(), await cluster.follower()];
  using client = await clientOf(follower);
  first.pause();
  expect(errorsOf((await client.ask(CREATE_TOPICS, creation("late"))).topics)).toEqual([0]);

  await first.kill("SIGKILL");
  const third = cluster.nodes.find((node) => node !== first && node !== follower);
  await third?.kill("SIGKILL");
  const { topics } = await client.ask(CREATE_TOPICS, { ...creation("never"), timeoutMs: 300 });
  expect(errorsOf(topics)).toEqual([CODE.requestTimedOut]);
});
