// Kafka's transactions at feature level 3, as in a rolling upgrade, where they wait in the leader's memory: what readers see,
// fencing, repetitions, timeouts, limits and tokens.

import { afterAll, beforeAll, expect, setDefaultTimeout, test } from "bun:test";
import { randomBytes } from "node:crypto";
import { FEATURE } from "../../../src/base/model/features.ts";
import { CODE } from "../../../src/server/kafka/codes.ts";
import {
  FIND_COORDINATOR,
  JOIN_GROUP,
  SYNC_GROUP,
} from "../../../src/server/kafka/groups/membership.ts";
import { OFFSET_FETCH } from "../../../src/server/kafka/groups/offsets.ts";
import { END_TXN, INIT_PRODUCER_ID } from "../../../src/server/kafka/transactions.ts";
import { temporaryDirectory } from "../../support/disk/real-disk.ts";
import { KAFKA_ENV, KafkaClient, kafkaPort, only } from "../../support/kafka.ts";
import { subscriptionOf } from "../../support/kafka-consumer-bytes.ts";
import { transactor } from "../../support/kafka-transactor.ts";
import { type ClusterNode, startCluster } from "../../support/process/cluster.ts";
import { kafkaCluster } from "../../support/process/kafka-cluster.ts";
import { type RunningNode, startNode, waitUntil } from "../../support/process/node.ts";
import { call, createTopic, metrics, readAll } from "../../support/process/node-client.ts";
import { RELEASES } from "../../support/process/releases.ts";

setDefaultTimeout(300_000);

const TOKENS = "dev,shop@write=shop.*,bank@write=bank.*,reader@read";
const directory = temporaryDirectory();
let node: RunningNode;
let port = 0;
let client: KafkaClient;

async function start(level = "3"): Promise<void> {
  const env = {
    ...KAFKA_ENV,
    RF_BEARER_TOKENS: TOKENS,
    RF_HTTP_THREADS: "2",
    RF_FEATURE_LEVEL_MAX: level,
  };
  node = await startNode({ dataDir: directory.path, env });
  port = await kafkaPort(node);
  client = await KafkaClient.connect(port);
}

beforeAll(() => start());

afterAll(async () => {
  await node.kill("SIGKILL");
  directory.clean();
});

async function producer(id: string, timeoutMs = 600_000, own?: KafkaClient) {
  await createTopic(node.url, id, 2);
  return transactor(() => own ?? client, id, { timeoutMs });
}

const values = async (topic: string, partition = 0): Promise<string[]> =>
  (await readAll(node.url, topic, partition)).map(({ value }) => value);

async function position(name: string, isStable = false) {
  const request = { group: name, topics: [{ name, partitions: [0] }], isStable };
  return only(only((await client.ask(OFFSET_FETCH, request, 7)).topics).partitions);
}

const metric = async (series: string): Promise<number> => only(await metrics(node.url, [series]));

test("records and positions appear together at the commit, and never after an abort", async () => {
  const p = await producer("both");
  expect(await p.send(0, "early")).toBe(CODE.invalidTransactionState);
  expect([await p.open(), await p.send(0, "no"), await p.move(9), await p.end(false)]).toEqual([
    0, 0, 0, 0,
  ]);
  expect([await p.open(), await p.send(1, "a"), await p.send(0, "b", 1), await p.move(5)]).toEqual([
    0, 0, 0, 0,
  ]);
  expect(await values("both")).toEqual([]);
  expect(await position("both")).toMatchObject({ error: 0, nextOffset: -1 });
  expect((await position("both", true)).error).toBe(CODE.unstableOffsetCommit);
  expect(await metric("ayder_kafka_open_transactions")).toBe(1);
  expect(await p.end(true)).toBe(0);
  expect([await values("both"), await values("both", 1)]).toEqual([["a"], ["b"]]);
  expect(await position("both", true)).toMatchObject({ error: 0, nextOffset: 5 });
  expect(await client.fetch("both", 0, 0)).toMatchObject({ endOffset: 1, stableOffset: 1 });
  expect(await metric("ayder_kafka_open_transactions")).toBe(0);
});

test("a late copy of a commit changes nothing, unless the next transaction is open: it then commits that one", async () => {
  const p = await producer("twice");
  expect([await p.open(), await p.send(0, "a"), await p.end(true)]).toEqual([0, 0, 0]);
  expect([await p.end(true), await p.end(false)]).toEqual([0, 48]);
  expect([await p.open(), await p.send(1, "b"), await p.end(true)]).toEqual([0, 0, 0]);
  expect(await p.send(2, "c")).toBe(48);
  await producer("twice");
  expect(await p.end(true)).toBe(CODE.producerFenced);
  expect(await values("twice")).toEqual(["a", "b"]);
});

test("a repeated batch is staged once, and a late one joins no later transaction", async () => {
  const p = await producer("again");
  await p.open();
  expect([await p.send(0, "a"), await p.send(1, "b"), await p.send(0, "a")]).toEqual([0, 0, 0]);
  expect(await p.send(3, "gap")).toBe(CODE.outOfOrderSequence);
  expect([await p.end(true), await p.end(true)]).toEqual([0, 0]);
  expect(await p.end(false)).toBe(CODE.invalidTransactionState);
  await p.open();
  expect([await p.send(1, "b"), await p.send(2, "aborted")]).toEqual([CODE.outOfOrderSequence, 0]);
  expect([await p.end(false), await p.end(false)]).toEqual([0, 0]);
  expect(await p.end(true)).toBe(CODE.invalidTransactionState);
  await p.open();
  expect([await p.send(2, "aborted"), await p.send(3, "c")]).toEqual([CODE.outOfOrderSequence, 0]);
  await p.end(true);
  expect(await values("again")).toEqual(["a", "b", "c"]);
});

test("a new producer fences the old one and aborts its transaction", async () => {
  const old = await producer("fence");
  await old.open();
  await old.send(0, "zombie");
  const fresh = await producer("fence");
  const renew = (sender: typeof old.sender) =>
    client.ask(INIT_PRODUCER_ID, { ...sender, timeoutMs: 1000 });
  const errors = [await old.send(1, "x"), await old.open(), await old.move(1), await old.end(true)];
  expect([...errors, (await renew(old.sender)).error]).toEqual([47, 90, 47, 90, 90]);
  expect([await fresh.open(), await fresh.send(0, "a"), await fresh.end(true)]).toEqual([0, 0, 0]);
  expect(await values("fence")).toEqual(["a"]);
  for (const _ of ["first", "repeated"])
    expect(await renew(fresh.sender)).toMatchObject({ error: 0, epoch: fresh.sender.epoch + 1 });
});

test("a member of an earlier generation cannot add positions", async () => {
  const p = await producer("member");
  const protocols = [{ name: "range", metadata: subscriptionOf(["member"]) }];
  const joining = {
    group: "member",
    sessionMs: 120_000,
    rebalanceMs: 1,
    protocolType: "consumer",
    protocols,
  };
  const { generation, memberId } = await client.ask(JOIN_GROUP, joining, 3);
  await client.ask(SYNC_GROUP, { group: "member", generation, memberId });
  expect(await p.move(1, { generation, memberId })).toBe(0);
  expect(await p.move(2, { generation: generation - 1, memberId })).toBe(CODE.illegalGeneration);
  expect(await p.move(3, { generation, memberId: "other" })).toBe(CODE.unknownMemberId);
  await p.end(true);
  expect((await position("member")).nextOffset).toBe(1);
});

test("a transaction that times out can only be aborted", async () => {
  const p = await producer("slow", 50);
  await p.open();
  await p.send(0, "a");
  const series = 'ayder_kafka_transactions_total{outcome="timed_out"}';
  await waitUntil("it has timed out", async () => (await metric(series)) === 1);
  await p.send(1, "b");
  expect([await p.end(true), await p.end(false)]).toEqual([CODE.unknownProducerId, 0]);
  expect(await values("slow")).toEqual([]);
  const init = async (id: string, timeoutMs: number) =>
    (await client.ask(INIT_PRODUCER_ID, { id, timeoutMs })).error;
  expect([await init("x", 900_001), await init("x", 0)]).toEqual([50, 50]);
  expect([await init("", 1), await init("x".repeat(513), 1)]).toEqual([42, 42]);
});

test("a transaction with a deleted topic stores nothing", async () => {
  const p = await producer("kept");
  await createTopic(node.url, "gone", 1);
  expect(await p.open("missing")).toBe(CODE.unknownTopicOrPartition);
  expect([await p.open(), await p.send(0, "a"), await p.send(0, "b", 0, "gone")]).toEqual([
    0, 0, 0,
  ]);
  expect((await call(node.url, "/broker/topics/gone", { method: "DELETE" })).status).toBe(200);
  expect([await p.end(true), await p.end(false)]).toEqual([CODE.unknownProducerId, 0]);
  expect(await values("kept")).toEqual([]);
});

test("18 MB of binary records are committed whole, and a transaction above a limit is lost", async () => {
  const record = { key: randomBytes(9), value: randomBytes(1_000_000) };
  const fill = async (id: string, count: number) => {
    const p = await producer(id);
    await p.open();
    let error = 0;
    for (let i = 0; i < count && error === 0; i++) error = await p.send(i, [record], 0);
    return { ...p, error };
  };
  const large = await fill("large", 25);
  expect([large.error, await large.end(true)]).toEqual([
    CODE.messageTooLarge,
    CODE.unknownProducerId,
  ]);
  const held = [await fill("a", 18), await fill("b", 18), await fill("c", 18)];
  expect(await metric('ayder_memory_bytes{owner="transactions"}')).toBeGreaterThan(54e6);
  const last = await fill("d", 18);
  expect([last.error, await last.end(true)]).toEqual([
    CODE.policyViolation,
    CODE.unknownProducerId,
  ]);
  for (const p of held) expect(await p.end(true)).toBe(0);
  expect(await metric('ayder_memory_bytes{owner="transactions"}')).toBeLessThan(1e6);
  const { endOffset, records } = await client.fetch("c", 0, 17);
  expect(endOffset).toBe(18);
  expect([only(records).key, only(records).value]).toEqual([record.key, record.value]);
  for (const id of ["large", "d"]) expect((await client.fetch(id, 0, 0)).endOffset).toBe(0);
});

test("a narrow token reaches only its topics, and the ids that such a token has taken", async () => {
  using shop = await KafkaClient.connect(port, { token: "shop" });
  using bank = await KafkaClient.connect(port, { token: "bank" });
  using reader = await KafkaClient.connect(port, { token: "reader" });
  await createTopic(node.url, "bank.a", 1);
  const p = await producer("shop.a", 600_000, shop);
  expect([await p.open(), await p.send(0, "a")]).toEqual([0, 0]);
  const foreign = [
    await p.open("bank.a"),
    await p.send(0, "x", 0, "bank.a"),
    await p.move(1, undefined, "bank.a"),
  ];
  expect(foreign).toEqual(Array(3).fill(CODE.topicAuthorizationFailed));
  for (const other of [bank, reader]) {
    expect((await other.ask(INIT_PRODUCER_ID, { id: "shop.a", timeoutMs: 1000 })).error).toBe(53);
    expect((await other.ask(END_TXN, { ...p.sender, isCommit: false })).error).toBe(53);
  }
  expect((await reader.ask(FIND_COORDINATOR, { keyType: 1, key: "x" }, 3)).error).toBe(53);
  expect(await p.end(true)).toBe(0);
  expect([await values("shop.a"), await values("bank.a")]).toEqual([["a"], []]);
});

test("after a restart a commit can be repeated, and an open transaction is not committed in part", async () => {
  const [done, open] = [await producer("done"), await producer("open")];
  for (const p of [done, open]) expect([await p.open(), await p.send(0, "a")]).toEqual([0, 0]);
  await done.end(true);
  await node.kill("SIGKILL");
  await start();
  await waitUntil("the node leads", async () => (await done.end(true)) === 0);
  await open.send(1, "b");
  expect([await open.end(true), await open.end(false)]).toEqual([CODE.unknownProducerId, 0]);
  expect([await open.open(), await open.send(2, "c"), await open.end(true)]).toEqual([0, 0, 0]);
  expect([await values("done"), await values("open")]).toEqual([["a"], ["c"]]);
});

test("a follower refuses a transaction, and a leader without a quorum accepts no batch", async () => {
  await using cluster = await startCluster({ env: KAFKA_ENV });
  const [leader, followers] = [await cluster.leader(), await cluster.followers()];
  await createTopic(leader.url, "cut", 1);
  await cluster.same();
  using own = await KafkaClient.connect(await kafkaPort(leader));
  using other = await KafkaClient.connect(await kafkaPort(await cluster.follower()));
  const p = await producer("cut", 600_000, own);
  expect([await p.open(), await p.send(0, "a")]).toEqual([0, 0]);
  expect((await other.ask(END_TXN, { ...p.sender, isCommit: true })).error).toBe(
    CODE.notCoordinator,
  );
  for (const follower of followers) follower.pause();
  expect(await p.send(1, "b")).toBeOneOf([CODE.notLeader, CODE.requestTimedOut]);
});

test("after the upgrade, a producer whose transaction was lost goes on behind the gap", async () => {
  const p = await producer("upgrade");
  expect([await p.open(), await p.send(0, "a"), await p.end(true)]).toEqual([0, 0, 0]);
  expect([await p.open(), await p.send(1, "lost")]).toEqual([0, 0]);
  await node.kill("SIGKILL");
  await start("4");
  expect([await p.end(true), await p.end(false)]).toEqual([CODE.unknownProducerId, 0]);
  expect(await p.open()).toBe(0);
  expect(await p.write(2, "b")).toMatchObject({ error: 0, offset: 1 });
  expect([await p.send(4, "gap"), await p.end(true)]).toEqual([CODE.outOfOrderSequence, 0]);
  expect(await values("upgrade")).toEqual(["a", "b"]);
});

const release = RELEASES.findLast(({ featureLevel }) => featureLevel === FEATURE.kafka);
test.if(release?.isBuilt === true)(
  `a rolling upgrade from ${release?.version} in the middle of transactions tears none`,
  async () => {
    const [made, addresses] = await kafkaCluster();
    await using cluster = made;
    for (const one of cluster.nodes) {
      one.program = release?.program;
      one.start();
    }
    await cluster.ready();
    const [old, [next, other]] = [await cluster.leader(), await cluster.followers()];
    if (next === undefined || other === undefined) throw new Error("The cluster has two followers");
    const dial = ({ number, raftHost: host }: ClusterNode) =>
      waitUntil("the node answers", async () => {
        const port = Number(addresses[number]?.split(":")[1]);
        const dialled = await KafkaClient.connect(port, { host });
        return dialled.ask(FIND_COORDINATOR, { keys: ["g"] }).then(
          () => dialled,
          () => undefined,
        );
      });
    const upgrade = async (one: ClusterNode): Promise<void> => {
      await one.kill("SIGTERM");
      one.program = undefined;
      one.start();
      await cluster.ready();
    };
    await createTopic(old.url, "rolling", 1);
    await cluster.same();
    let own = await dial(old);
    const p = await transactor(() => own, "rolling");

    expect([await p.open(), await p.send(0, "a")]).toEqual([0, 0]);
    for (const one of [next, other]) await upgrade(one);
    expect([await p.send(1, "b"), await p.end(true)]).toEqual([0, 0]);

    await cluster.transfer(next);
    own[Symbol.dispose]();
    own = await dial(next);
    await waitUntil("the transaction is open", async () => (await p.open()) === 0);
    expect(await p.write(2, "c")).toMatchObject({ error: 0, offset: -1 });
    await upgrade(old);
    await next.line("feature_level_raised");
    expect([await p.send(3, "d"), await p.end(true), await p.open()]).toEqual([0, 0, 0]);
    expect(await p.write(4, "e")).toMatchObject({ error: 0, offset: 4 });

    await cluster.transfer(other);
    // The node closes a connection that is older than its term.
    await waitUntil("the transaction commits", async () => {
      own[Symbol.dispose]();
      own = await dial(other);
      return (await p.end(true).catch(() => undefined)) === 0;
    });
    own[Symbol.dispose]();
    await cluster.same();
    expect((await readAll(old.url, "rolling", 0)).map(({ value }) => value).join("")).toBe("abcde");
  },
);
