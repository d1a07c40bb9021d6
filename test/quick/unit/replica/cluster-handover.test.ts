// Changes of leadership without a failure: on request, by priority, when a node stops, and when the leader's disk is full
// or does not respond.

import { expect, test } from "bun:test";
import { clusterWithTopic, SimCluster } from "../../../support/sim/cluster.ts";
import { commitOne } from "../../../support/sim/commit.ts";
import type { SimMember } from "../../../support/sim/member.ts";

/** A time in milliseconds that is too short for an election timeout to expire. */
const BEFORE_TIMEOUT_MS = 250;

/** Leaves too little free space on a node's disk for another segment. */
function fillUp(node: SimMember): void {
  node.disk.files.freeBytesLimit = 1 << 12;
}

test("a leader hands over leadership on request, immediately, and no write is lost", () => {
  const cluster = SimCluster.ready();
  const topic = cluster.topic("t");
  const old = cluster.leader();
  const [to] = cluster.followers();
  const waiters = Array.from({ length: 10 }, (_, i) => old.send(topic, `${i}`));
  const asked = cluster.nowMs;
  const answer = old.broker.handOver.request(to.id);
  cluster.until(() => old.broker.writeGate() !== undefined);
  const during = old.send(topic, "during");
  cluster.until(() => to.replica.isLeading);

  expect(cluster.nowMs - asked).toBeLessThan(BEFORE_TIMEOUT_MS);
  expect(cluster.good(answer)).toBe(to.id);
  for (const waiter of waiters) old.stored(waiter);
  expect(["not_leader", "redirect_to_leader"]).toContain(old.refused(during).code);
  cluster.settle();
  for (const node of cluster.nodes)
    expect(node.texts(topic)).toEqual(Array.from({ length: 10 }, (_, i) => `${i}`));
});

test("a leader under load hands over leadership to the requested node, and every accepted write is stored", () => {
  for (let seed = 1; seed <= 10; seed += 1) {
    const cluster = SimCluster.ready({}, seed);
    const topic = cluster.topic("t");
    const old = cluster.leader();
    const [to] = cluster.followers();
    cluster.settle();
    const waiters: number[] = [];
    for (let i = 0; i < 30; i += 1) {
      waiters.push(old.send(topic, `${i}`));
      // Leave the last writes pending, so they are not in the leader's log yet. With odd seeds, all writes stay pending.
      if (seed % 2 === 0 && i < 25) cluster.pass(1);
    }
    cluster.good(old.broker.handOver.request(to.id));
    for (const waiter of waiters) old.stored(waiter);
    cluster.until(() => to.replica.isLeading);

    expect(to.replica.raft.term).toBe(2);
    expect(to.texts(topic)).toHaveLength(30);
  }
});

test("a handover to an unreachable node times out, and the leader stays leader", () => {
  const cluster = SimCluster.ready();
  const topic = cluster.topic("t");
  const leader = cluster.leader();
  const [to] = cluster.followers();
  cluster.isolate(to);

  expect(cluster.refusal(leader.broker.handOver.request(to.id))).toBe("timeout");
  expect(leader.replica.isLeading).toBe(true);
  leader.stored(leader.send(topic, "x"));
});

test("leadership is handed over only to voters, and only one handover runs at a time", () => {
  const cluster = SimCluster.ready();
  const { broker } = cluster.leader();
  const [first, second] = cluster.followers();
  first.disk.isStalled = true;
  cluster.leader().send(cluster.topic("t"), "x");
  cluster.until(() => first.replica.raft.lastIndex > first.replica.log.syncedIndex);

  expect(cluster.refusal(broker.handOver.request("n9"))).toBe("not_found");
  const waiting = broker.handOver.request(first.id);
  expect(["change_in_progress", "not_leader"]).toContain(
    cluster.refusal(broker.handOver.request(second.id)),
  );
  first.disk.isStalled = false;
  cluster.good(waiting);
});

test("a node of higher priority becomes leader as soon as it has all entries, and stays leader", () => {
  const cluster = SimCluster.ready({ priorities: [100, 100, 200] });
  const third = cluster.node(3);
  cluster.until(() => third.replica.isLeading, 20_000);
  const topic = cluster.topic("t");
  third.kill();
  cluster.produce(topic, "x");
  third.start();
  cluster.until(() => third.hasReplica && third.replica.isLeading, 30_000);
  const { term } = third.replica.raft;
  cluster.pass(30_000);

  expect(third.replica.raft).toMatchObject({ term, role: "leader" });
  expect(third.texts(topic)).toEqual(["x"]);
});

test("a leader that stops finishes its accepted writes and hands over leadership", () => {
  const cluster = SimCluster.ready();
  const topic = cluster.topic("t");
  const old = cluster.leader();
  const waiters = Array.from({ length: 5 }, (_, i) => old.send(topic, `${i}`));
  const stopped = cluster.nowMs;
  old.replica.stop();
  const late = old.send(topic, "late");
  cluster.until(() => old.replica.isIdle);
  old.kill();
  cluster.until(() => cluster.live().some(({ replica }) => replica.isLeading));

  expect(cluster.nowMs - stopped).toBeLessThan(BEFORE_TIMEOUT_MS);
  for (const waiter of waiters) expect(old.stored(waiter).synced).toBe(1);
  expect(old.refused(late).code).toBe("not_ready");
  expect(cluster.leader().texts(topic)).toHaveLength(5);
});

test("the last running node of a cluster can stop without a successor", () => {
  const cluster = SimCluster.ready();
  const old = cluster.leader();
  for (const node of cluster.followers()) node.kill();
  cluster.pass(100);
  old.replica.stop();
  cluster.until(() => old.replica.isIdle, 5000);
});

test("a leader with a full disk hands over to a node with free space, and writes continue", () => {
  const cluster = SimCluster.ready();
  const topic = cluster.topic("t");
  cluster.produce(topic, "before");
  const full = cluster.leader();
  fillUp(full);
  cluster.until(() => !full.replica.isLeading, 30_000);
  cluster.until(() => cluster.leader() !== full);

  expect(full.hasSaid("disk_full")).toBe(true);
  for (let i = 0; i < 5; i += 1) cluster.produce(topic, `${i} ${"x".repeat(30_000)}`);
  expect(cluster.leader()).not.toBe(full);
});

test("a follower with a full disk delays no writes, and catches up when it has free space again", () => {
  const { cluster, topic } = clusterWithTopic();
  const [full] = cluster.followers();
  fillUp(full);
  let tries = 0;
  const run = full.disk.run.bind(full.disk);
  full.disk.run = (job, token) => {
    if (job.kind === "prepare_segment") tries += 1;
    run(job, token);
  };
  const from = cluster.nowMs;
  cluster.pass(2000);
  for (let i = 0; i < 20; i += 1) cluster.produce(topic, `${i} ${"x".repeat(8000)}`);
  const leader = cluster.leader();

  expect(leader.texts(topic)).toHaveLength(20);
  expect(full.replica.log.syncedIndex).toBeLessThan(leader.replica.log.syncedIndex);
  // The follower with the full disk checks for free space only once per second.
  expect(tries).toBeLessThanOrEqual(1 + (cluster.nowMs - from) / 1000);

  full.disk.files.freeBytesLimit = 2 ** 26;
  cluster.settle();
  expect(full.texts(topic)).toHaveLength(20);
  expect(full.entries()).toEqual(cluster.leader().entries());
});

test("a leader whose disk does not respond hands over leadership, even with entries that it has not begun to write", () => {
  const { cluster, topic, leader: stuck } = clusterWithTopic();
  stuck.disk.isStalled = true;
  const waiter = stuck.send(topic, "x");
  cluster.until(() => !stuck.replica.log.isIdle);
  // The creation of several topics gets its own log entry. The leader appends that entry, but does not send it to the followers before
  // the disk write has begun.
  const request = { name: "u", partitions: 1, mode: "sealed" as const, ttlMs: 0, maxBytes: 0 };
  const answer = stuck.broker.topicChanges.create([request, { ...request, name: "v" }]);
  cluster.until(() => cluster.live().some((node) => node !== stuck && node.replica.isLeading));
  cluster.produce(topic, "y");

  expect(stuck.isAnswered(waiter)).toBe(true);
  stuck.disk.isStalled = false;
  expect(cluster.refusal(answer)).toBe("redirect_to_leader");
  cluster.settle();
  for (const node of cluster.nodes) {
    expect(node.texts(topic).at(-1)).toBe("y");
    expect(node.broker.topic("u")).toBeUndefined();
  }
});

test("a leader whose disk does not respond hands over to a node with a working disk", () => {
  const { cluster, topic, leader: stuck } = clusterWithTopic();
  stuck.disk.isStalled = true;
  const waiter = stuck.send(topic, "x");
  cluster.until(() => cluster.live().some((node) => node !== stuck && node.replica.isLeading));
  const leader = cluster.leader();
  leader.stored(leader.send(topic, "y"));

  expect(stuck.stored(waiter)).toMatchObject({ firstOffset: 0, synced: 1 });
  stuck.disk.isStalled = false;
  cluster.settle();
  for (const node of cluster.nodes) expect(node.texts(topic)).toEqual(leader.texts(topic));
});

test("an idle frame long after the last write does not count as a disk that does not respond", () => {
  const { cluster, leader } = clusterWithTopic({ nodeTuning: { replica: { idleFrameMs: 4000 } } });
  const { appends } = leader.disk;
  cluster.pass(5000);

  expect(leader.disk.appends).toBe(appends + 1);
  expect(leader.hasSaid("leadership_offered")).toBe(false);
});

test("a stopping node gets no lead, and stands in no election", () => {
  const cluster = SimCluster.ready({ voters: 5 });
  const old = cluster.leader();
  const [first, second, ...others] = cluster.followers();
  for (const node of [first, second, old]) node.replica.retire();
  cluster.until(() => others.some(({ replica }) => replica.isLeading), BEFORE_TIMEOUT_MS);
  for (const node of others) node.kill();
  cluster.pass(10_000);
  expect([old, first, second].map(({ replica }) => replica.raft.term)).toEqual([2, 2, 2]);
});

test("writes go on while a successor with a hung disk fails its proof", () => {
  const { cluster, topic, leader } = clusterWithTopic({ isPaced: true });
  const [hung] = cluster.followers();
  cluster.settle();
  hung.pace.isStalled = true;
  const answer = leader.broker.handOver.request(hung.id);
  for (let i = 0; i < 30; i++) {
    leader.stored(leader.send(topic, "x"));
    cluster.pass(100);
  }
  expect(cluster.wait(answer).error.message).toBe(
    `Node ${hung.id} cannot take over: it is stalling`,
  );
  expect(leader.hasSaid("leadership_offered")).toBe(false);
});

test("a transfer does not succeed if another node is elected", () => {
  const { cluster, leader } = clusterWithTopic();
  const [to] = cluster.followers();
  const answer = leader.broker.handOver.request(to.id);
  cluster.until(() => leader.replica.raft.role !== "leader");
  to.kill();
  expect(cluster.wait(answer).error.message).toMatch(/was elected instead/);
});

test("a former leader answers all its writes while its disk still hangs", () => {
  const { cluster, topic, leader } = clusterWithTopic({ isPaced: true });
  cluster.produce(topic, "first");
  cluster.pass(500);
  leader.pace.isStalled = true;
  const committed = commitOne(leader.broker, { topic: "t", group: "g", partition: 0, offset: 0 });
  cluster.pass(100);
  const unsent = leader.send(topic, "unsent");
  // It closes the entry before it, which so gets an index.
  const created = leader.broker.topicChanges.create(
    ["u", "v"].map((name) => ({ name, partitions: 1 })),
  );
  cluster.pass(2500);
  expect(leader.isAnswered(unsent)).toBe(true);
  expect([leader.refused(unsent).code, cluster.refusal(created)]).toEqual([
    "redirect_to_leader",
    "redirect_to_leader",
  ]);
  cluster.good(committed);
});

test("a pause that is stored is not refused by a former leader", () => {
  const { cluster, leader } = clusterWithTopic({ isPaced: true });
  const queue = { topic: "t", group: "q" };
  cluster.good(leader.broker.queues.set({ ...queue, settings: {} }));
  cluster.pass(500);
  leader.pace.isStalled = true;
  const paused = leader.broker.queues.admin.pause({ ...queue, key: undefined, isPaused: true });
  cluster.pass(3000);
  leader.pace.isStalled = false;
  expect(cluster.good(paused).isPaused).toBe(true);
});

test("a request with parts in earlier entries is not said to be unstored", () => {
  const { cluster, topic, leader } = clusterWithTopic({ isPaced: true });
  const { callbacks, writes } = leader.replica;
  leader.pace.isStalled = true;
  leader.send(topic, "x");
  cluster.pass(100);
  const [whole, partly] = [true, false].map((isWhole) =>
    callbacks.wait(writes.openIndex, "done", isWhole),
  );
  expect([cluster.refusal(whole), cluster.refusal(partly)]).toEqual(["not_leader", "timeout"]);
});
