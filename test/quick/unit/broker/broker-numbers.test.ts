// The list of Kafka brokers: every node learns the numbers and addresses of all members that have a listener.

import { expect, test } from "bun:test";
import { encodeText } from "../../../../src/base/lib/codecs/bytes.ts";
import { KEYED_TABLE } from "../../../../src/base/model/keyed-commands.ts";
import { SimCluster } from "../../../support/sim/cluster.ts";
import type { SimMember } from "../../../support/sim/member.ts";
import { SimNode, simDisk } from "../../../support/sim/node.ts";

const listOf = ({ broker }: SimMember | SimNode, listener = ""): string[] =>
  broker.kafkaBrokers.list(listener).brokers.map(({ id, host, port }) => `${id} ${host}:${port}`);

/** The addresses of a node that has only named listeners. */
const named = (host: string, ...names: string[]) => ({
  host: "",
  port: 0,
  listeners: names.map((name) => ({ name, host: `${name}.${host}`, port: 1 })),
});

/** Starts the listeners of some nodes, one after the other. */
function advertise(cluster: SimCluster, nodes: readonly SimMember[], port = 9092): void {
  for (const node of nodes) {
    node.broker.kafkaBrokers.advertise({ host: node.id, port });
    cluster.until(() => listOf(node).some((row) => row.endsWith(`${node.id}:${port}`)));
  }
  cluster.settle();
}

test("nodes that advertise at the same time get different numbers, and all name the same leader", () => {
  const cluster = SimCluster.ready();
  for (const node of cluster.nodes)
    node.broker.kafkaBrokers.advertise({ host: node.id, port: 9092 });
  cluster.until(() => cluster.nodes.every((node) => listOf(node).length === 3));
  const { brokers, leaderId } = cluster.leader().broker.kafkaBrokers.list("");
  expect(brokers.map(({ id }) => id)).toEqual([1, 2, 3]);
  expect(brokers.find(({ id }) => id === leaderId)?.nodeId).toBe(cluster.leader().id);
  for (const { broker } of cluster.nodes)
    expect(broker.kafkaBrokers.list("")).toEqual({ brokers, leaderId });

  const { lastIndex } = cluster.leader().replica.raft;
  advertise(cluster, cluster.nodes);
  cluster.pass(5000);
  expect(cluster.leader().replica.raft.lastIndex).toBe(lastIndex);
});

test("a node keeps its number when its address changes, and is not listed while it runs without a listener", () => {
  const cluster = SimCluster.ready();
  advertise(cluster, cluster.nodes);
  advertise(cluster, [cluster.node(2)], 9093);
  expect(listOf(cluster.node(1))).toEqual(["1 n1:9092", "2 n2:9093", "3 n3:9092"]);
  cluster.node(2).restart();
  cluster.pass(8000);
  expect(listOf(cluster.node(1))).toEqual(["1 n1:9092", "3 n3:9092"]);
  advertise(cluster, [cluster.node(2)]);
  expect(listOf(cluster.node(3))).toEqual(["1 n1:9092", "2 n2:9092", "3 n3:9092"]);
});

test("a removed node is not listed, and the next node does not get its number", () => {
  const cluster = SimCluster.ready({ spares: 1 });
  const leader = cluster.leader();
  const [kept, removed] = cluster.followers();
  advertise(cluster, [leader, kept, removed]);
  cluster.good(leader.broker.members.remove(removed.id));
  removed.powerLoss();
  cluster.settle();
  expect(listOf(kept)).toHaveLength(2);
  cluster.node(4).start();
  cluster.pass(2000);
  const added = { nodeId: "n4", address: "n4:7000", httpUrl: "http://n4", priority: 100 };
  cluster.good(leader.broker.members.add(added));
  cluster.settle();
  advertise(cluster, [cluster.node(4)]);
  expect(listOf(kept)).toEqual([`1 ${leader.id}:9092`, `2 ${kept.id}:9092`, "4 n4:9092"]);
  expect(kept.replica.state.keyed.all(KEYED_TABLE.brokerAdvertised, 0)).toHaveLength(3);
});

test("a single node does not list the address that the log has from another cluster, as after a restore", () => {
  const node = SimNode.ready(simDisk());
  const row = {
    nodeId: "node1",
    ...named("original", "a"),
    host: "original",
    port: 9092,
    clusterId: "f".repeat(32),
  };
  const place = { table: KEYED_TABLE.brokerAdvertised, topicId: 0, partition: 0 };
  const value = encodeText(JSON.stringify(row));
  node.replica.writes.propose([
    { kind: "keyedSet", ...place, key: Uint8Array.of(2, 0, 0, 0), value },
  ]);
  node.rest();
  expect([listOf(node), listOf(node, "a")]).toEqual([[], []]);
  node.broker.kafkaBrokers.advertise({ host: "copy", port: 9092 });
  node.rest();
  expect([listOf(node), node.broker.kafkaBrokers.list("").leaderId]).toEqual([["2 copy:9092"], 2]);
  expect(listOf(node, "a")).toEqual([]);
});

test("a node is listed only for the listeners that it has now, under one number", () => {
  const cluster = SimCluster.ready();
  const leader = cluster.leader();
  const [other] = cluster.nodes.filter((node) => node !== leader) as [SimMember];
  leader.broker.kafkaBrokers.advertise(named("leader", "a"));
  cluster.until(() => listOf(leader, "a").length === 1);
  other.broker.kafkaBrokers.advertise(named("other", "a", "b"));
  cluster.until(() => cluster.nodes.every((node) => listOf(node, "b").length === 1));
  expect(["", "a", "b"].map((name) => listOf(other, name))).toEqual([
    [],
    ["1 a.leader:1", "2 a.other:1"],
    ["2 b.other:1"],
  ]);
  expect(["a", "b"].map((name) => other.broker.kafkaBrokers.list(name).leaderId)).toEqual([1, -1]);
  expect(other.broker.kafkaBrokers.numbers()).toMatchObject({
    brokers: [{ id: 1 }, { id: 2 }],
    leaderId: 1,
  });
  cluster.pass(3000);
  const silent = cluster.nodes.find((node) => node !== leader && node !== other) as SimMember;
  const missing = [leader, other, silent].map(({ broker }) =>
    broker.kafkaBrokers.missingListeners(),
  );
  expect(missing).toEqual([["b"], [], ["a", "b"]]);

  other.restart();
  other.broker.kafkaBrokers.advertise(named("moved", "a"));
  cluster.until(() => listOf(leader, "b").length === 0);
  expect(listOf(leader, "a")).toEqual(["1 a.leader:1", "2 a.moved:1"]);
  expect(leader.broker.kafkaBrokers.missingListeners()).toEqual([]);

  other.broker.kafkaBrokers.advertise({ ...named("moved", "a"), host: "moved", port: 1 });
  cluster.until(() => listOf(leader, "").length === 1);
  expect([leader, silent].map(({ broker }) => broker.kafkaBrokers.missingListeners())).toEqual([
    [""],
    ["a"],
  ]);
});
