// A node with a full disk does not become leader, regardless of its priority.

import { expect, test } from "bun:test";
import { SimCluster } from "../../../support/sim/cluster.ts";

/** An amount of free disk space, in bytes, that is too small for another segment. */
const FULL_BYTES = 1 << 12;
/** A time that is long enough for a leader to offer leadership to a node of higher priority several times. */
const OFFERS_MS = 60_000;

test("a node of higher priority with a full disk does not become leader again until it has free space", () => {
  const cluster = SimCluster.ready({ priorities: [200, 100, 100] });
  const full = cluster.node(1);
  cluster.until(() => full.replica.isLeading, 20_000);
  cluster.pass(15_000);
  full.disk.files.freeBytesLimit = FULL_BYTES;
  cluster.until(() => cluster.leader() !== full, 30_000);
  const topic = cluster.topic("t");

  const end = cluster.nowMs + OFFERS_MS;
  for (let i = 0; cluster.nowMs < end; i += 1) {
    cluster.pass(1000);
    expect(full.replica.isLeading).toBe(false);
    cluster.produce(topic, `${i}`);
  }

  full.disk.files.freeBytesLimit = 2 ** 26;
  cluster.until(() => full.replica.isLeading, 30_000);
});

test("if all disks are full, the leader stays leader until another node has free space", () => {
  const cluster = SimCluster.ready();
  cluster.pass(15_000);
  for (const node of cluster.nodes) node.disk.files.freeBytesLimit = FULL_BYTES;
  cluster.until(() => cluster.nodes.every((node) => node.replica.log.isFull), 10_000);
  cluster.pass(30_000);
  const leader = cluster.leader();
  const { term } = leader.replica.raft;
  cluster.pass(OFFERS_MS);
  expect(leader.replica.raft).toMatchObject({ term, role: "leader" });

  const [other] = cluster.followers();
  other.disk.files.freeBytesLimit = 2 ** 26;
  cluster.until(() => other.replica.isLeading, 30_000);
});

test("a former leader lets go of the files that it has offered", () => {
  const cluster = SimCluster.ready({ catchUpBytes: 1 });
  const topic = cluster.topic("t");
  for (let i = 0; i < 20; i += 1) cluster.produce(topic, new Uint8Array(10_000));
  const [leader, [member]] = [cluster.leader(), cluster.followers()];
  const isHolding = (): boolean =>
    leader.disk.files.list().some((name) => leader.replica.log.jobs.isPinned(name));
  member.wipe();
  member.start();
  cluster.until(isHolding);
  cluster.isolate(leader);
  cluster.pass(4000);
  expect(isHolding()).toBe(false);
});

test("a leader with room refuses records while no majority has any, so that a deletion can still commit", () => {
  const cluster = SimCluster.ready();
  const [leader, [one, other]] = [cluster.leader(), cluster.followers()];
  const refusal = () => {
    cluster.pass(3000);
    return leader.replica.gate.diskRefusal;
  };
  one.disk.files.freeBytesLimit = FULL_BYTES;
  expect(refusal()).toBeUndefined();
  other.disk.files.freeBytesLimit = FULL_BYTES;
  expect(refusal()).toMatchObject({
    code: "disk_full",
    message: expect.stringContaining(other.id),
  });
  expect(leader.replica.gate.refusal).toBeUndefined();
  one.disk.files.freeBytesLimit = 2 ** 26;
  expect(refusal()).toBeUndefined();
});

test("a leader whose write finds no space hands over, and catches up when there is some", () => {
  const cluster = SimCluster.ready();
  const topic = cluster.topic("t");
  const full = cluster.leader();
  cluster.produce(topic, "before");
  full.disk.files.refusesAppends = true;
  cluster.until(() => cluster.leader() !== full, 30_000);
  cluster.produce(topic, "meanwhile");
  const index = cluster.leader().replica.appliedIndex;
  cluster.pass(5000);
  expect(full.replica.log.syncedIndex).toBeLessThan(index);
  expect(full.broker.status().reason).toBe("disk_full");

  full.disk.files.refusesAppends = false;
  cluster.until(() => full.replica.log.syncedIndex >= index && !full.replica.log.isFull, 5000);
  expect(full.broker.status().reason).toBe("");
});
