// Changes of the membership while a member is down. No old node's list names a new node.

import { expect, test } from "bun:test";
import { SimCluster } from "../../../support/sim/cluster.ts";
import type { SimMember } from "../../../support/sim/member.ts";

function join(cluster: SimCluster, node: SimMember): void {
  const { members } = cluster.leader().broker;
  node.start();
  cluster.good(members.add({ nodeId: node.id, address: `${node.id}:7000` }));
  cluster.until(() => node.hasReplica && node.replica.isReady);
  cluster.until(() => members.missing(node.id) === undefined);
  cluster.good(members.promote(node.id));
  cluster.pass(500);
}

function lead(cluster: SimCluster, node: SimMember): void {
  cluster.good(cluster.leader().broker.handOver.request(node.id));
  cluster.until(() => node.replica.isLeading);
}

/** While `away` is down, `added` replaces `old`, and leads. */
function replaced(meanwhile = (_cluster: SimCluster): void => undefined) {
  const cluster = SimCluster.ready({ spares: 2 });
  const topic = cluster.topic("t");
  const old = cluster.leader();
  const [stays, away] = cluster.followers();
  const added = cluster.node(4);
  cluster.settle();
  away.kill();
  join(cluster, added);
  lead(cluster, added);
  meanwhile(cluster);
  cluster.good(added.broker.members.remove(old.id));
  cluster.produce(topic, "before");
  cluster.pass(500);
  old.kill();
  return { cluster, topic, old, stays, away, added };
}

test("a member follows a leader that was added while it was down, and redirects to it before it has caught up", () => {
  const { cluster, topic, stays, away, added } = replaced();

  away.start();
  cluster.until(() => away.replica.raft.leaderId === added.id);

  expect(away.replica.membership.voters).not.toContain(added.id);
  expect(away.broker.writeGate()).toMatchObject({ fields: { leader_url: "http://n4" } });
  cluster.until(() => away.replica.isReady);
  stays.kill();
  cluster.produce(topic, "after");
  cluster.until(() => away.texts(topic).length === 2);
});

test("a member votes for a candidate that was added while it was down", () => {
  const { cluster, topic, stays, away, added } = replaced();
  stays.kill();
  cluster.until(() => !added.replica.isLeading);

  away.start();
  cluster.until(() => added.replica.isLeading && away.replica.isReady);

  expect(away.texts(topic)).toEqual(["before"]);
});

test("a member that has lost its disk follows a new leader, if its list names one member that runs", () => {
  const { cluster, topic, away } = replaced();

  away.wipe();
  away.start();
  cluster.until(() => away.hasReplica && away.replica.isReady);

  expect(away.texts(topic)).toEqual(["before"]);
});

test("a node that was removed while it was down is refused, also by a member that has first let it in", () => {
  const { cluster, topic, stays, away, added } = replaced((cluster) => {
    join(cluster, cluster.node(5));
    cluster.node(5).kill();
    cluster.good(cluster.leader().broker.members.remove("n5"));
  });
  const gone = cluster.node(5);
  const { term } = added.replica.raft;

  for (const { id } of [stays, added]) cluster.network.block(id, away.id);
  gone.start();
  away.start();
  cluster.until(() => away.transport.link(gone.id).isConnected);
  cluster.pass(10_000);
  cluster.heal();
  cluster.until(() => away.replica.isReady);
  cluster.pass(10_000);

  expect(gone.broker.status()).toMatchObject({ ready: false, reason: "removed" });
  for (const { replica, transport } of [stays, away, added]) {
    expect(replica.raft.term).toBe(term);
    expect(transport.link(gone.id).isConnected).toBe(false);
  }
  cluster.produce(topic, "after");
});

test("a member keeps a limited number of nodes that claim a newer membership", () => {
  const cluster = SimCluster.ready();
  const [node] = cluster.followers();

  for (let i = 0; i < 100; i += 1) {
    const from = { ...node.replica.self, nodeId: `x${i}`, epoch: 9, address: `x${i}:7000` };
    node.transport.forge({ kind: "knocked", from });
  }
  cluster.pass(100);

  expect(node.said.filter(({ event }) => event === "newcomer_admitted")).toHaveLength(12);
});
