// Three simulated nodes whose disks take time.

import { expect, test } from "bun:test";
import { SimCluster } from "../../../support/sim/cluster.ts";

const RECORD = new Uint8Array(12_000);

function pacedCluster(options = {}) {
  const cluster = SimCluster.ready({ isPaced: true, ...options });
  const topic = cluster.topic("t");
  cluster.pass(2000);
  return { cluster, topic, leader: cluster.leader() };
}

/** All nodes write a snapshot that never ends. */
function mergingCluster() {
  const made = pacedCluster({ limits: { mergeDeltasMax: 0 } });
  const { cluster, topic } = made;
  for (const { pace } of cluster.nodes) pace.mergeMs = Infinity;
  while (!cluster.nodes.every(({ pace }) => pace.isMerging)) {
    cluster.produce(topic, RECORD);
    cluster.pass(200);
  }
  return made;
}

test("segment after segment fills during a snapshot", () => {
  const { cluster, topic, leader } = mergingCluster();
  for (let i = 0; i < 40; i++) cluster.produce(topic, RECORD);
  expect(leader.replica.log.probe.rolls).toBeGreaterThan(7);
  expect(leader.replica.isLeading).toBe(true);
});

test("an election and a truncation end during a snapshot", () => {
  const { cluster, topic, leader } = mergingCluster();
  cluster.isolate(leader);
  leader.send(topic, "lost");
  cluster.pass(5000);
  cluster.produce(topic, "kept");
  cluster.heal();
  cluster.until(() => leader.replica.appliedIndex === cluster.leader().replica.appliedIndex, 3000);
  expect(leader.hasSaid("log_truncated")).toBe(true);
  expect(leader.texts(topic).filter((text) => text.length === 4)).toEqual(["kept"]);
});

test("a waiting write gets a segment without its zeros", () => {
  const { cluster, topic } = pacedCluster({ limits: { prepareJobBytes: 1024 } });
  for (const { pace } of cluster.nodes) pace.syncMs = 100;
  for (let i = 0; i < 16; i++) {
    const fromMs = cluster.nowMs;
    cluster.produce(topic, RECORD);
    // The zeros would take 64 fsyncs.
    expect(cluster.nowMs - fromMs).toBeLessThan(2500);
  }
});

test("a leader whose disk hangs yields after two seconds, if its followers have synced the write", () => {
  const { cluster, topic, leader } = pacedCluster();
  leader.pace.isStalled = true;
  leader.send(topic, "a");
  cluster.pass(1900);
  expect(leader.replica.isLeading).toBe(true);
  cluster.pass(400);
  expect(cluster.leader()).not.toBe(leader);
});

test("an idle one yields as soon", () => {
  const { cluster, topic, leader } = pacedCluster();
  cluster.produce(topic, "a");
  // The write that hangs is the empty one that follows an entry.
  leader.pace.isStalled = true;
  cluster.pass(1900);
  expect(leader.replica.isLeading).toBe(true);
  cluster.pass(1000);
  expect(cluster.leader()).not.toBe(leader);
});

test("a stall of all disks changes no leader, even if only the followers had synced its last write", () => {
  const { cluster, topic, leader } = pacedCluster();
  leader.pace.isStalled = true;
  const waiter = leader.send(topic, "a");
  cluster.until(() => leader.replica.raft.commitIndex > leader.replica.log.syncedIndex);
  for (const { pace } of cluster.nodes) pace.isStalled = true;
  cluster.pass(20_000);
  expect(cluster.nodes.map(({ broker }) => broker.status().reason)).toEqual(["", "", ""]);
  expect(leader.probe.log().diskWaitMs).toBeGreaterThan(19_000);
  for (const { pace } of cluster.nodes) pace.isStalled = false;
  expect(leader.stored(waiter).firstOffset).toBe(0);
  expect(leader.hasSaid("leadership_offered")).toBe(false);
});

test.each([3000, 9800, 12_000, 40_000])(
  "a leader stays if its disk is the last to return from a stall of %d ms",
  (stallMs) => {
    const { cluster, topic, leader } = pacedCluster();
    for (const { pace } of cluster.nodes) pace.isStalled = true;
    const waiter = leader.send(topic, "a");
    cluster.pass(stallMs);
    for (const { pace } of cluster.followers()) pace.isStalled = false;
    cluster.pass(700);
    leader.pace.isStalled = false;
    expect(leader.hasSaid("leadership_offered")).toBe(false);
    expect(leader.stored(waiter).firstOffset).toBe(0);
  },
);

test("a paused process does not blame its disk", () => {
  const { cluster, topic, leader } = pacedCluster();
  leader.pace.isStalled = true;
  leader.send(topic, "a");
  cluster.pass(20);
  for (const node of cluster.nodes) node.isPaused = true;
  cluster.pass(15_000);
  for (const node of cluster.nodes) node.isPaused = false;
  cluster.pass(50);
  expect(leader.probe.log().diskWaitMs).toBeLessThan(300);
});

test("a node expects a leader only for as long as an election takes", () => {
  const { cluster, leader } = pacedCluster();
  const [follower] = cluster.followers();
  cluster.block(leader, follower);
  const seen = [100, 900, 5500].map((elapsedMs) => {
    cluster.pass(elapsedMs);
    return follower.broker.leaderChange.isUnderWay;
  });
  expect(seen).toEqual([false, true, false]);
});

/** Hands over under writes. Returns how long that took, and the writes whose outcome is unknown. */
function handOver({ cluster, topic, leader }) {
  const fromMs = cluster.nowMs;
  void leader.replica.handOver.request();
  while (leader.replica.isLeading && cluster.nowMs < fromMs + 20_000) {
    leader.send(topic, "a");
    cluster.pass(10);
  }
  const unknown = [...leader.outcomes.values()].filter(
    ([{ refused }]) => refused?.code === "timeout",
  );
  return { tookMs: cluster.nowMs - fromMs, unknown };
}

test("a hand-over waits for followers that are slower than their leader", () => {
  const made = pacedCluster();
  for (const { pace } of made.cluster.followers()) pace.syncMs = 1000;
  expect(handOver(made).unknown).toEqual([]);
  expect(made.cluster.leader()).not.toBe(made.leader);
});

test("a hand-over does not keep a stalled leader from yielding", () => {
  const made = pacedCluster();
  made.leader.pace.isStalled = true;
  made.leader.send(made.topic, "a");
  made.cluster.pass(1500);
  expect(handOver(made).tookMs).toBeLessThan(1000);
});

test("a hand-over turns from a silent follower to another", () => {
  const made = pacedCluster();
  made.cluster.followers()[0].isPaused = true;
  expect(handOver(made).tookMs).toBeLessThan(2000);
});

test("a transfer to a stopped node ends at once", () => {
  const { cluster, leader } = pacedCluster();
  const [stopped] = cluster.followers();
  stopped.kill();
  cluster.pass(5000);
  const fromMs = cluster.nowMs;
  expect(cluster.refusal(leader.broker.handOver.request(stopped.id))).toBe("timeout");
  expect(cluster.nowMs - fromMs).toBeLessThan(200);
});

test("a stop does not wait for followers whose disks hang, but hands over if they return", () => {
  const { cluster, topic, leader } = pacedCluster();
  const followers = cluster.followers();
  for (const { pace } of followers) pace.isStalled = true;
  leader.send(topic, "a");
  cluster.pass(2800);
  leader.replica.retire();
  expect(leader.replica.handOver.delaysStop).toBe(false);
  cluster.pass(1000);
  for (const { pace } of followers) pace.isStalled = false;
  cluster.pass(500);
  expect(followers.some(({ replica }) => replica.isLeading)).toBe(true);
});

test("a node knows how long its writes take", () => {
  const { cluster, topic, leader } = pacedCluster();
  leader.pace.syncMs = 400;
  for (const untilMs = cluster.nowMs + 21_000; cluster.nowMs < untilMs; )
    cluster.produce(topic, "a");
  expect(leader.replica.diskWatch.meanMs).toBeWithin(350, 450);
  for (const { replica } of cluster.followers()) expect(replica.diskWatch.meanMs).toBeLessThan(50);
});

test.each([1500, 15_000])("an election timeout of %d ms holds for a silent leader", (timeoutMs) => {
  const { cluster, leader } = pacedCluster({ electionTicks: timeoutMs / 10 });
  cluster.network.crash(leader.id, true);
  leader.kill();
  cluster.pass(timeoutMs - 200);
  expect(cluster.live().map(({ replica }) => replica.raft.term)).toEqual([1, 1]);
  cluster.until(() => cluster.live().some(({ replica }) => replica.isLeading), 2000);
});
