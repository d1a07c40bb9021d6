// The members of Kafka's and HTTP's groups on real processes: across a transfer, a kill and a restart, and after a restore.

import { expect, setDefaultTimeout, test } from "bun:test";
import { connect } from "node:net";
import { join } from "node:path";
import { CODE } from "../../../src/server/kafka/codes.ts";
import { DESCRIBE_GROUPS } from "../../../src/server/kafka/groups/directory.ts";
import { HEARTBEAT, JOIN_GROUP, SYNC_GROUP } from "../../../src/server/kafka/groups/membership.ts";
import { OFFSET_COMMIT } from "../../../src/server/kafka/groups/offsets.ts";
import { testDirectory } from "../../support/disk/test-directory.ts";
import { KAFKA_ENV, KafkaClient, kafkaPort, only } from "../../support/kafka.ts";
import { assignmentOf, subscriptionOf } from "../../support/kafka-consumer-bytes.ts";
import { run } from "../../support/process/backup.ts";
import { type ClusterNode, makeCluster } from "../../support/process/cluster.ts";
import { freePorts } from "../../support/process/network.ts";
import { startNode } from "../../support/process/node.ts";
import { call, createTopic } from "../../support/process/node-client.ts";

setDefaultTimeout(300_000);
const SESSION_MS = 600_000;

/** The two listeners of a leader. */
interface Leader {
  readonly url: string;
  readonly host: string;
  readonly port: number;
}

async function http({ url }: Leader, path: string, body?: object) {
  const reply = await call(url, path, body && { method: "POST", body: JSON.stringify(body) });
  return (await reply.json()) as { [name: string]: unknown; generation: number; commit: object };
}

const page = (leader: Leader, member: string) =>
  http(leader, `/broker/consume/t/h?member=${member}&session_ms=${SESSION_MS}&limit=1`);

/** Forms the Kafka group `g` and the HTTP group `h`, each with one member that has both partitions of `t`. */
async function form(first: Leader) {
  await createTopic(first.url, "t", 2);
  for (let i = 0; i < 5; i++) await http(first, "/broker/topics/t/produce?partition=0", { i });
  using client = new KafkaClient(connect(first));
  const protocols = [{ name: "range", metadata: subscriptionOf(["t"]) }];
  const request = { group: "g", sessionMs: SESSION_MS, rebalanceMs: 1, protocolType: "consumer" };
  const { generation, memberId } = await client.ask(JOIN_GROUP, { ...request, protocols }, 3);
  const member = { group: "g", generation, memberId };
  const assignment = assignmentOf({ t: [0, 1] });
  await client.ask(SYNC_GROUP, { ...member, assignments: [{ memberId, assignment }] });
  let inHand = await page(first, "w");
  let offset = 0;
  const commitPage = (leader: Leader) =>
    http(leader, "/broker/commit", {
      topic: "t",
      group: "h",
      member: "w",
      generation: inHand.generation,
      offsets: inHand.commit,
    });

  /** Both members commit what they have read from the last leader, and read on. */
  async function goOn(leader: Leader): Promise<void> {
    using kafka = new KafkaClient(connect(leader));
    offset += 1;
    const topics = [{ name: "t", partitions: [{ partition: 0, nextOffset: offset }] }];
    const committed = await kafka.ask(OFFSET_COMMIT, { ...member, topics });
    expect(only(only(committed.topics).partitions).error).toBe(CODE.none);
    expect((await kafka.ask(HEARTBEAT, member)).error).toBe(CODE.none);
    const { groups } = await kafka.ask(DESCRIBE_GROUPS, { groups: ["g"] });
    expect(only(groups)).toMatchObject({ state: "Stable", members: [{ memberId }] });
    expect([...only(only(groups).members).assignment]).toEqual([...assignment]);

    expect(await commitPage(leader)).toMatchObject({ ok: true });
    const { generation: before } = inHand;
    inHand = await page(leader, "w");
    expect(inHand).toMatchObject({
      generation: before,
      partitions: [0, 1],
      messages: [{ offset }],
    });
  }
  return { member, goOn, commitPage };
}

async function startSingle(dataDir: string) {
  const node = await startNode({ dataDir, env: KAFKA_ENV });
  return { ...node, host: "127.0.0.1", port: await kafkaPort(node) };
}

/** Starts three nodes with Kafka listeners. */
async function startThree() {
  const ports: number[] = [];
  const hosts: string[] = [];
  const envOf = (number: number) => ({ RF_KAFKA_ADDR: `${hosts[number]}:${ports[number]}` });
  const cluster = await makeCluster({ envOf });
  for (const { raftHost, raftPort, url } of cluster.nodes) {
    const taken = [raftPort, Number(new URL(url).port)];
    hosts.push(raftHost);
    ports.push(freePorts(raftHost, 3).find((port) => !taken.includes(port))!);
  }
  for (const node of cluster.nodes) node.start();
  await cluster.ready();
  const listenersOf = ({ url, number }: ClusterNode): Promise<Leader> =>
    cluster.until("the leader takes Kafka's requests", async () => {
      const leader = { url, host: hosts[number]!, port: ports[number]! };
      using client = new KafkaClient(connect(leader));
      const reply = await client.ask(HEARTBEAT, { group: "none" }).catch(() => undefined);
      return reply?.error === CODE.unknownMemberId ? leader : undefined;
    });
  return { cluster, listenersOf, [Symbol.asyncDispose]: () => cluster[Symbol.asyncDispose]() };
}

test("members go on after a transfer and after a kill of the leader", async () => {
  await using three = await startThree();
  const { cluster, listenersOf } = three;
  const members = await form(await listenersOf(await cluster.leader()));

  await cluster.transfer(await cluster.follower());
  const second = await cluster.leader();
  await members.goOn(await listenersOf(second));

  await second.kill();
  await members.goOn(await listenersOf(await cluster.leader(cluster.running)));
  await cluster.same();
});

test("a group of 1,000 members and 50 MB goes on after a kill of the leader", async () => {
  await using three = await startThree();
  const { cluster, listenersOf } = three;
  const first = await cluster.leader();
  const leader = await listenersOf(first);
  using clients = new DisposableStack();
  const protocols = [{ name: "p", metadata: new Uint8Array(40_000) }];
  const request = { group: "g", sessionMs: SESSION_MS, rebalanceMs: SESSION_MS, protocols };
  const enter = (client: KafkaClient, memberId = "") =>
    client.ask(JOIN_GROUP, { ...request, memberId, protocolType: "connect" }, 3);
  const all = Array.from({ length: 1000 }, () => clients.use(new KafkaClient(connect(leader))));
  // The rebalance waits for the first member, so all joins wait at once, with more bytes than requests may take.
  const { memberId: firstId } = await enter(all[0]!);
  const others = all.slice(1).map((client) => enter(client));
  await cluster.until("all have joined", async () => {
    const text = await (await call(leader.url, "/metrics")).text();
    return text.includes("\nayder_kafka_group_members 1000\n") || undefined;
  });
  const joined = await Promise.all([enter(all[0]!, firstId), ...others]);
  const members = joined.map(({ generation, memberId }) => ({ group: "g", generation, memberId }));
  const assignmentAt = (i: number) => Buffer.alloc(10_000, `${i} `);
  const assignments = members.map(({ memberId }, i) => ({ memberId, assignment: assignmentAt(i) }));
  const at = joined.findIndex(({ memberId, leaderId }) => memberId === leaderId);
  expect((await all[at]!.ask(SYNC_GROUP, { ...members[at], assignments })).error).toBe(CODE.none);

  await first.kill();
  using client = new KafkaClient(connect(await listenersOf(await cluster.leader(cluster.running))));
  for (const [i, member] of members.entries()) {
    const { error, assignment } = await client.ask(SYNC_GROUP, member);
    expect([error, assignmentAt(i).equals(assignment)]).toEqual([CODE.none, true]);
  }
  expect((await enter(client)).error).toBe(CODE.groupMaxSizeReached);
});

test("members go on after a stop and after a kill of a single node, but not in a restored backup", async () => {
  const dataDir = testDirectory();
  await using first = await startSingle(dataDir);
  const members = await form(first);
  await first.kill("SIGTERM");

  await using second = await startSingle(dataDir);
  await members.goOn(second);
  await second.kill("SIGKILL");

  await using third = await startSingle(dataDir);
  await members.goOn(third);

  const [file, restoredDir] = [join(testDirectory(), "b.tar"), join(testDirectory(), "data")];
  expect((await run("backup", third.url, file)).code).toBe(0);
  expect((await run("restore", file, restoredDir)).code).toBe(0);
  await using restored = await startSingle(restoredDir);
  using kafka = new KafkaClient(connect(restored));
  expect((await kafka.ask(HEARTBEAT, members.member)).error).toBe(CODE.unknownMemberId);
  expect(await members.commitPage(restored)).toMatchObject({ error: "partition_reassigned" });
  expect(await page(restored, "v")).toMatchObject({ partitions: [0, 1] });
});
