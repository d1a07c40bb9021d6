// A member fills a gap in its log from its peers, and tells its readers of a loss only if all members lack the records.

import { expect, spyOn, test } from "bun:test";
import { TombstoneGuard } from "../../../../src/engine/replica/peer-repair/tombstone-guard.ts";
import { dropFile } from "../../../support/log/gaps.ts";
import { SimCluster } from "../../../support/sim/cluster.ts";

const limits = { tailBytes: 1 << 15, slabBytes: 1 << 15, segmentBytes: 1 << 16, segmentsKept: 0 };
const textsOf = (partition, count = 30) =>
  Array.from({ length: count }, (_, i) => `${partition} ${i} ${"x".repeat(3000)}`);

function filled(count = 30) {
  const cluster = SimCluster.ready({ limits });
  const topic = cluster.topic("t", 3);
  for (let i = 0; i < count; i++)
    for (const partition of [0, 1, 2]) cluster.produce(topic, textsOf(partition)[i], { partition });
  cluster.settle();
  const drop = (node, place) => dropFile(node.replica, place, (isDone) => cluster.until(isDone));
  const restart = (node) => {
    node.restart();
    cluster.until(() => node.hasReplica && node.replica.peerRepair.gaps.isKnown);
  };
  const expectWhole = (node) => {
    cluster.until(
      () =>
        node.hasReplica &&
        node.replica.peerRepair.gaps.isKnown &&
        node.replica.peerRepair.gaps.isEmpty,
    );
    for (const partition of [0, 1, 2])
      expect(node.texts(topic, partition)).toEqual(textsOf(partition, count));
  };
  const errorOf = (node, offset) => {
    const read = node.broker.records.read({
      topicId: topic,
      partition: 0,
      offset,
      maxRecords: 9,
      maxBytes: 1e6,
    });
    return cluster.wait(Promise.resolve(read).catch((error) => error));
  };
  return { cluster, topic, drop, restart, expectWhole, errorOf };
}

test.each([[[0]], [[1]], [[1, 1]], [[0, 1]], [[0, 0, 0, 0]]])(
  "the files at %j come back from a peer",
  (places) => {
    const { cluster, drop, restart, expectWhole } = filled();
    const [node] = cluster.followers();
    for (const place of places) drop(node, place);

    restart(node);

    expectWhole(node);
    expect(node.hasSaid("records_missing")).toBe(true);
    expect(node.hasSaid("gap_repaired")).toBe(true);
    restart(node);
    expect(node.replica.peerRepair.gaps.isEmpty).toBe(true);
    expectWhole(node);
  },
);

test("members with different gaps fill each other's", () => {
  const { cluster, drop, restart, expectWhole } = filled();
  for (const [place, node] of cluster.founders.entries()) drop(node, place);

  for (const node of cluster.founders) restart(node);

  for (const node of cluster.founders) expectWhole(node);
});

test.each([
  [1, 1],
  [2, 0],
])(
  "a member gets the part of its gap that its peers have, when all lack file %i",
  (common, own) => {
    const { cluster, topic, drop, restart, errorOf } = filled();
    const [node] = cluster.followers();
    const [[lost]] = cluster.founders.map((one) => drop(one, common));
    const [kept] = drop(node, own === 1 ? common : common - 1);
    for (const one of cluster.founders) restart(one);

    cluster.until(() => node.hasSaid("gap_repaired"));
    cluster.pass(20_000);

    restart(node);
    cluster.pass(20_000);
    expect(errorOf(node, kept.firstOffset).slices).not.toBeEmpty();
    expect(errorOf(node, lost.firstOffset)).toMatchObject({
      isRepairing: false,
      offset: lost.firstOffset,
      nextOffset: lost.nextOffset,
    });
    const request = { topic: "t", partition: 0, beforeOffset: lost.nextOffset };
    cluster.good(cluster.leader().broker.deletions.deleteBefore(request));
    cluster.settle();
    const rest = textsOf(0).slice(lost.nextOffset);
    expect(node.texts(topic, 0)).toEqual(rest);
    expect(node.broker.records.range(topic, 0).bytes).toBe(rest.join("").length + 3 * rest.length);
  },
);

test("a member whose peers have removed tombstones keeps its gap, its files and its place", () => {
  const { cluster, drop, restart, errorOf } = filled();
  const [node] = cluster.followers();
  using _judge = spyOn(TombstoneGuard.prototype, "judge").mockReturnValue("never");
  const [{ firstOffset }] = drop(node, 1);

  restart(node);
  cluster.until(() => node.hasSaid("repair_failed"));
  cluster.pass(20_000);

  expect(errorOf(node, firstOffset)).toMatchObject({ isRepairing: true });
  expect(errorOf(node, 0).slices).not.toBeEmpty();
  expect(node.hasSaid("gap_repaired")).toBe(false);
});

test("a read at a gap is told to wait while a member that may have the records is down", () => {
  const { cluster, drop, expectWhole, errorOf } = filled();
  const [leader, [other, away]] = [cluster.leader(), cluster.followers()];
  away.kill();
  const [{ firstOffset, nextOffset }] = drop(leader, 1);
  drop(other, 1);
  errorOf(leader, firstOffset);
  cluster.pass(10_000);

  expect(errorOf(leader, firstOffset)).toMatchObject({ isRepairing: true, nextOffset });
  away.start();
  expectWhole(leader);
});

test("a gap of all members is a loss, and a new member still gets all other records", () => {
  const { cluster, drop, restart, errorOf } = filled();
  const [[{ firstOffset, nextOffset }]] = cluster.founders.map((node) => drop(node, 1));
  for (const node of cluster.founders) restart(node);
  const [leader, [wiped]] = [cluster.leader(), cluster.followers()];

  wiped.wipe();
  wiped.start();
  cluster.until(
    () =>
      wiped.hasSaid("files_installed") && wiped.hasReplica && wiped.replica.peerRepair.gaps.isKnown,
  );
  cluster.pass(10_000);

  for (const node of [leader, wiped]) {
    expect(errorOf(node, firstOffset)).toMatchObject({
      isRepairing: false,
      offset: firstOffset,
      nextOffset,
    });
    expect(errorOf(node, nextOffset).slices).not.toBeEmpty();
    expect(node.probe.log().missingRecords).toBeGreaterThan(0);
    expect(node.hasSaid("gap_repaired")).toBe(false);
  }
  cluster.good(leader.broker.deletions.deleteTopic(leader.broker.topic("t")));
  cluster.until(() => leader.replica.peerRepair.gaps.isEmpty);
});

test("a leader that needs a member for its majority does not withhold its snapshot", () => {
  const { cluster, drop } = filled();
  const [leader, [other, away]] = [cluster.leader(), cluster.followers()];
  away.kill();
  const flow = cluster.topic("flow");
  for (let i = 0; i < 60; i++) cluster.produce(flow, "y".repeat(5000));
  cluster.pass(1000);
  drop(leader, -3);
  cluster.good(leader.broker.deletions.deleteTopic(leader.broker.topic("flow")));
  other.kill();
  leader.restart();

  away.start();
  cluster.pass(10_000);

  expect(away.hasSaid("files_installed")).toBe(true);
});

test("a snapshot does not replace the only files that have the records of a gap", () => {
  const { cluster, drop, restart, expectWhole } = filled();
  const [leader, [other, away]] = [cluster.leader(), cluster.followers()];
  away.kill();
  const flow = cluster.topic("flow");
  for (let i = 0; i < 60; i++) cluster.produce(flow, "y".repeat(5000));
  cluster.pass(1000);
  for (const node of [leader, other]) {
    drop(node, 1);
    // The absent member then needs a snapshot.
    drop(node, -3);
  }
  cluster.good(leader.broker.deletions.deleteTopic(leader.broker.topic("flow")));
  for (const node of [leader, other]) restart(node);

  away.start();
  cluster.until(() => away.hasSaid("files_installed"));

  for (const node of cluster.founders) expectWhole(node);
});

/** Two gaps in partition 0 on the leader, which no peer fills. Each record is younger than the one before. */
function agedGaps() {
  const cluster = SimCluster.ready({ limits });
  const topic = cluster.topic("t", 1);
  const texts = textsOf(0, 120);
  const timesMs = texts.map((text) => {
    cluster.pass(100);
    cluster.produce(topic, text, { partition: 0 });
    return cluster.nowMs;
  });
  const drop = (node, place) => dropFile(node.replica, place, (isDone) => cluster.until(isDone))[0];
  const leader = cluster.leader();
  const gaps = [drop(leader, 1), drop(leader, 2)];
  const judge = spyOn(TombstoneGuard.prototype, "judge").mockReturnValue("never");
  leader.replica.peerRepair.gaps.findAll();
  const retain = (rule) => {
    cluster.good(leader.broker.controls.setRetention({ topic: "t", ...rule }));
    leader.broker.retentionPass.start();
    cluster.pass(500);
    return leader.broker.records.range(topic, 0);
  };
  const bytesFrom = (offset) => texts.slice(offset).reduce((sum, text) => sum + text.length + 3, 0);
  const ageMs = (offset) => Math.round(cluster.nowMs - timesMs[offset]);
  return {
    cluster,
    topic,
    gaps,
    retain,
    bytesFrom,
    ageMs,
    [Symbol.dispose]: () => judge.mockRestore(),
  };
}

test("retention passes a gap only when the record after it has expired", () => {
  using scene = agedGaps();
  const { cluster, topic, gaps, retain, bytesFrom, ageMs } = scene;
  const [first, second] = gaps;
  const { replica } = cluster.leader();

  expect(retain({ ttlMs: ageMs(first.nextOffset - 10) }).startOffset).toBe(first.firstOffset);
  const between = retain({ ttlMs: ageMs(first.nextOffset + 5) }).startOffset;
  expect(between).toBeWithin(first.nextOffset + 1, second.firstOffset);
  const { startOffset, bytes } = retain({ ttlMs: ageMs(second.nextOffset + 5) });

  expect(startOffset).toBeWithin(second.nextOffset + 1, second.nextOffset + 15);
  expect(bytes).toBe(bytesFrom(startOffset));
  expect(replica.state.deletionMarksOf(topic, 0)?.expiredTo).toBe(startOffset);
  cluster.until(() => replica.peerRepair.gaps.isEmpty);
});

test("a size limit passes a gap only when the records after it fill the limit", () => {
  using scene = agedGaps();
  const { gaps, retain, bytesFrom } = scene;
  const [, { firstOffset, nextOffset }] = gaps;

  expect(retain({ maxBytes: bytesFrom(nextOffset) + 1 }).startOffset).toBe(firstOffset);
  expect(retain({ maxBytes: bytesFrom(nextOffset + 3) })).toMatchObject({
    startOffset: nextOffset + 3,
    bytes: bytesFrom(nextOffset + 3),
  });
});
