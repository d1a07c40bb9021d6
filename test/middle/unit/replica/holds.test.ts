// What the log keeps for a member that is away, and the limits of that.

import { expect, test } from "bun:test";
import { succeed } from "../../../../src/base/lib/result.ts";
import { SimCluster } from "../../../support/sim/cluster.ts";
import type { SimMember } from "../../../support/sim/member.ts";

const LIMITS = { segmentsKept: 0, mergeBytesMin: 1, scrubPassMs: 1e12, keyPrepareMs: 2000 };
const LARGE = "x".repeat(8000);

/** A cluster with some history, a compacted topic, and a follower that has just stopped. */
function withAbsentFollower(limits = {}) {
  const cluster = SimCluster.ready({ limits: { ...LIMITS, ...limits } });
  const [history, table] = [cluster.topic("history"), cluster.topic("table")];
  const settings = new Map([
    ["cleanup.policy", "compact"],
    ["max.compaction.lag.ms", "200"],
  ]);
  const change = { name: "table", changesOf: () => succeed(settings) };
  cluster.good(cluster.leader().broker.topicChanges.configure([change]));
  for (let i = 0; i < 30; i++) cluster.produce(history, LARGE);
  cluster.settle();
  const [absent, other] = cluster.followers();
  absent.kill();
  const update = (count: number, value = "v") => {
    for (let i = 0; i < count; i++) cluster.produce(table, value, { key: "k" });
  };
  return { cluster, absent, other, update };
}

const removedBy = (node: SimMember) => node.replica.log.keys.probe.records;
const heldFor = (node: SimMember, { id }: SimMember) =>
  node.probe.holds().find(({ nodeId }) => nodeId === id);

test.each(["the same", "another"])(
  "a follower that was away during a pass gets entries from %s leader, and compaction then ends",
  (which) => {
    const { cluster, absent, other, update } = withAbsentFollower();
    update(10);
    const leader = cluster.leader();
    for (const node of [leader, other]) node.broker.compact();
    cluster.pass(10_000);
    expect(heldFor(leader, absent)?.holder).toBe("follower");
    expect(heldFor(other, absent)?.bytes).toBeGreaterThan(0);

    if (which === "another") leader.kill();
    absent.start();
    cluster.settle();

    expect(absent.hasSaid("receiving_files")).toBe(false);
    if (!leader.isUp) leader.start();
    cluster.until(() => cluster.live().every((node) => removedBy(node) === 9));
  },
);

test("a hold seals one segment early, however many passes are due", () => {
  const { cluster, update } = withAbsentFollower();
  const { probe } = cluster.leader().replica.log;
  const before = probe.rolls;
  for (let i = 0; i < 20; i++) {
    update(1);
    cluster.pass(500);
  }
  expect(probe.rolls - before).toBe(1);
});

test("the hold of a member ends ten minutes after it was last connected", () => {
  const { cluster, absent, update } = withAbsentFollower();
  update(10);
  const leader = cluster.leader();
  cluster.pass(590_000);
  expect(removedBy(leader)).toBe(0);

  cluster.until(() => removedBy(leader) === 9);
  expect(heldFor(leader, absent)).toBeUndefined();
  absent.start();
  cluster.settle();
  expect(absent.hasSaid("files_installed")).toBe(true);
});

test("a member holds no more than the limit, or than the rest of the log", () => {
  const { cluster, absent, update } = withAbsentFollower({ holdBytesMax: 50_000 });
  const leader = cluster.leader();
  update(12, LARGE);
  expect(heldFor(leader, absent)?.bytes).toBeGreaterThan(12 * LARGE.length);

  update(24, LARGE);
  cluster.until(() => removedBy(leader) === 35);
  expect(cluster.nowMs).toBeLessThan(60_000);
});

test("no hold counts when the disk is nearly full", () => {
  const { cluster, absent, update } = withAbsentFollower({ reserveBytes: 2 ** 25 });
  update(10);
  const leader = cluster.leader();
  cluster.until(() => removedBy(leader) === 9);
  expect(heldFor(leader, absent)).toBeUndefined();
});
