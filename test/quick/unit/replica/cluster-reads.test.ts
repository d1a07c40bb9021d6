// Reads in a cluster: what a node may answer, when it is ready, and what it does without a leader.

import { expect, test } from "bun:test";
import type { Result } from "../../../../src/base/lib/result.ts";
import { clusterWithTopic, SimCluster } from "../../../support/sim/cluster.ts";

test("a linearizable read at a follower waits until the follower has applied everything committed before the read", () => {
  const { cluster, topic } = clusterWithTopic();
  const [follower] = cluster.followers();
  follower.disk.isStalled = true;
  cluster.produce(topic, "x");
  const answers: Result<undefined, unknown>[] = [];
  follower.replica.reads.barrier(60_000, (answer) => answers.push(answer));
  cluster.pass(2000);

  expect(follower.texts(topic)).toEqual([]);
  expect(answers).toEqual([]);

  follower.disk.isStalled = false;
  cluster.until(() => answers.length > 0);

  expect(answers[0]?.ok).toBe(true);
  expect(follower.texts(topic)).toEqual(["x"]);
});

test("a linearizable read that waits for a later entry is still answered after an earlier read was", () => {
  const { cluster, topic } = clusterWithTopic();
  const [follower] = cluster.followers();
  const seen: string[][] = [];
  follower.disk.isStalled = true;
  for (const text of ["x", "y"]) {
    cluster.produce(topic, text);
    follower.replica.reads.barrier(60_000, () => seen.push([...follower.texts(topic)]));
    cluster.pass(200);
  }
  follower.disk.isStalled = false;
  cluster.pass(200);

  expect(seen).toEqual([["x"], ["x", "y"]]);
});

test("a linearizable read sees every acknowledged write", () => {
  const cluster = SimCluster.ready();
  const topic = cluster.topic("t");
  for (let i = 0; i < 5; i += 1) {
    cluster.produce(topic, `${i}`);
    for (const node of cluster.nodes) {
      cluster.good(node.broker.readBarrier(5000));
      expect(node.texts(topic)).toHaveLength(i + 1);
    }
  }
});

test("a deposed leader answers no linearizable read", () => {
  const { cluster, topic, leader: old } = clusterWithTopic();
  cluster.isolate(old);
  // The first read starts while the old leader still believes that it leads, the second one while another node is the
  // leader.
  const early = old.broker.readBarrier(5000);
  cluster.until(() => cluster.live().some((node) => node !== old && node.replica.isLeading));
  const late = old.broker.readBarrier(3000);
  cluster.until(() => !old.replica.isLeading);
  cluster.produce(topic, "x");

  expect(cluster.refusal(early)).toBe("no_quorum");
  expect(cluster.refusal(late)).toBe("no_quorum");
});

test("without a leader, a linearizable read fails with no_quorum after its time limit", () => {
  const cluster = SimCluster.ready();
  const [first, second] = cluster.followers();
  cluster.leader().kill();
  second.kill();
  cluster.pass(2000);
  const asked = cluster.nowMs;
  const answer = first.broker.readBarrier(700);

  expect(cluster.refusal(answer)).toBe("no_quorum");
  expect(cluster.nowMs - asked).toBeWithin(700, 800);
});

test("a linearizable read succeeds despite a change of the leader", () => {
  const cluster = SimCluster.ready();
  const topic = cluster.topic("t");
  cluster.produce(topic, "x");
  const [first] = cluster.followers();
  cluster.leader().kill();
  const answer = first.broker.readBarrier(10_000);

  cluster.good(answer);
  expect(first.texts(topic)).toEqual(["x"]);
});

test("a restarted follower is not ready until it has applied everything that the leader had committed", () => {
  const cluster = SimCluster.ready();
  const topic = cluster.topic("t");
  const [follower] = cluster.followers();
  follower.kill();
  for (let i = 0; i < 20; i += 1) cluster.produce(topic, `${i}`);
  cluster.isolate(follower);
  follower.start();
  cluster.pass(5000);

  expect(follower.broker.status()).toMatchObject({ ready: false, reason: "no_leader" });

  follower.disk.isStalled = true;
  cluster.heal();
  cluster.pass(5000);

  expect(follower.broker.status()).toMatchObject({ ready: false, reason: "replaying" });

  follower.disk.isStalled = false;
  cluster.until(() => follower.replica.isReady);

  expect(follower.texts(topic)).toHaveLength(20);
});

test("a node that is cut off from its cluster reports this, and still answers reads", () => {
  const cluster = SimCluster.ready();
  const [follower] = cluster.followers();
  expect(follower.broker.status()).toMatchObject({ ready: true, hasLeader: true });
  cluster.isolate(follower);
  cluster.pass(5000);

  expect(follower.broker.status()).toMatchObject({ ready: true, hasLeader: false });

  cluster.heal();
  cluster.until(() => follower.broker.status().hasLeader);
});

test("a ready node continues to serve committed records after the leader is gone", () => {
  const cluster = SimCluster.ready();
  const topic = cluster.topic("t");
  for (let i = 0; i < 5; i += 1) cluster.produce(topic, `${i}`);
  cluster.settle();
  const [first, second] = cluster.followers();
  cluster.leader().kill();
  second.kill();
  cluster.pass(10_000);

  expect(first.broker.status().ready).toBe(true);
  expect(first.texts(topic)).toEqual(["0", "1", "2", "3", "4"]);
  expect(first.replica.gate.refusal?.code).toBe("not_leader");
});

test("no node shows a record that is not committed", () => {
  const { cluster, topic, leader } = clusterWithTopic();
  const [first, second] = cluster.followers();
  cluster.block(first, leader);
  cluster.block(second, leader);
  leader.send(topic, "x", { ack: "leader" });
  cluster.until(() => leader.replica.log.syncedIndex > leader.replica.raft.commitIndex);

  for (const node of cluster.nodes) expect(node.texts(topic)).toEqual([]);
});

test("a read that waits at a follower is answered when a record is committed there", () => {
  const { cluster, topic } = clusterWithTopic();
  const [follower] = cluster.followers();
  let woken = 0;
  follower.broker.onRecords(topic, 0, 0, () => {
    woken += 1;
    expect(follower.texts(topic)).toEqual(["x"]);
  });
  cluster.pass(500);

  expect(woken).toBe(0);
  cluster.produce(topic, "x");
  cluster.until(() => woken > 0);
  expect(woken).toBe(1);
});
