// Unused consumer groups expire by an entry of the log, and their memory is freed.

import { expect, test } from "bun:test";
import { encodeText } from "../../../../src/base/lib/codecs/bytes.ts";
import { Histogram } from "../../../../src/base/lib/collections/histogram.ts";
import { hourOf, hoursBetween } from "../../../../src/base/model/group-commands.ts";
import { NodeProbe } from "../../../../src/engine/broker/mod.ts";
import { problemsOfIdleGroups } from "../../../../src/server/monitor/reader-problems.ts";
import { SimCluster } from "../../../support/sim/cluster.ts";
import { commitOne } from "../../../support/sim/commit.ts";
import { SimNode, type SimNodeOptions, simDisk } from "../../../support/sim/node.ts";

const HOUR_MS = 3_600_000;
const OPTIONS: SimNodeOptions = {
  brokerLimits: { groupIdleMsMax: 48 * HOUR_MS },
  limits: { segmentBytes: 1 << 16 },
  tuning: { broker: { groupRoundMs: 0, groupsPerCheckMax: 10 }, topics: { groupPageBytes: 4096 } },
};

const groupsOf = (node: SimNode, topic: number): string[] => [
  ...new Set(Array.from(node.broker.groups(topic), ({ group }) => group)),
];

test("a consumer group that neither commits nor reads expires, and a used one keeps its offsets", () => {
  let node = SimNode.ready(simDisk(), OPTIONS);
  const topic = node.topic("t", 2);
  for (const partition of [0, 1]) node.produce(topic, "x", { partition });
  const commit = (group: string, partition: number) =>
    node.good(commitOne(node.broker, { topic: "t", group, partition, offset: 0 }));
  for (const group of ["commits", "idle", "one-partition", "reads"])
    for (const partition of [0, 1]) commit(group, partition);

  for (let day = 0; day < 4; day++) {
    node.clock.pass(24 * HOUR_MS);
    // Committing the same offset again also counts as use of the consumer group, and delays its expiry.
    commit("commits", 0);
    commit("one-partition", 1);
    node.broker.committedOffset(topic, 0, "reads");
    node.rest();
    // A restart does not reset the time for which a consumer group has been unused.
    if (day === 0) node = node.restarted(OPTIONS);
  }

  expect(groupsOf(node, topic)).toEqual(["commits", "one-partition", "reads"]);
  expect(node.broker.committedOffset(topic, 0, "one-partition")).toBe(0);
  expect(node.broker.groupRounds.expired).toBe(2);
  node = node.restarted(OPTIONS);
  expect(groupsOf(node, topic)).toEqual(["commits", "one-partition", "reads"]);
});

test("the memory of thousands of groups is freed when they are deleted", () => {
  const node = SimNode.ready(simDisk(), OPTIONS);
  const topic = node.topic("t");
  const { groups } = node.replica.state;
  const before = groups.memoryBytes;
  for (let i = 0; i < 5000; i++) groups.commit(topic, 0, encodeText(`group ${i}`), 0);
  expect(groups.memoryBytes).toBeGreaterThan(before + 200_000);

  for (let i = 0; i < 5000; i++) if (i % 100 > 0) groups.remove(topic, 0, encodeText(`group ${i}`));
  node.rest();
  expect(groups.size).toBe(50);
  expect(groups.memoryBytes).toBeLessThan(before + 20_000);

  node.good(node.broker.deletions.deleteTopic(node.broker.topic("t")!));
  node.rest();
  expect(groups.memoryBytes).toBeLessThan(before + 20_000);
});

test("a deleted group that commits again starts without its old offset, on all nodes", () => {
  const cluster = SimCluster.ready();
  const topic = cluster.topic("t", 2);
  for (let i = 0; i < 5; i++) cluster.produce(topic, `${i}`);
  const commit = (offset: number) =>
    cluster.good(
      commitOne(cluster.leader().broker, { topic: "t", group: "g", partition: 0, offset }),
    );
  commit(4);
  expect(cluster.refusal(cluster.leader().broker.deleteGroup({ topic: "t", group: "h" }))).toBe(
    "not_found",
  );

  cluster.good(cluster.leader().broker.deleteGroup({ topic: "t", group: "g" }));
  expect(cluster.leader().broker.committedOffset(topic, 0, "g")).toBeUndefined();
  commit(1);
  cluster.settle();

  for (const { broker } of cluster.live()) expect(broker.committedOffset(topic, 0, "g")).toBe(1);
});

test("the difference between two times in hours is correct although their counter overflows", () => {
  const startMs = 1_700_000_000_000;
  for (const hours of [0, 1, 1000, 65_534])
    expect(hoursBetween(hourOf(startMs), hourOf(startMs + hours * HOUR_MS))).toBe(hours);
});

test("metrics have every group at once, and deleted records do not count as lag", () => {
  const node = SimNode.ready(simDisk(), OPTIONS);
  const topic = node.topic("t");
  for (let i = 0; i < 100; i++) node.produce(topic, `${i}`);
  const commit = (group: string, offset: number) =>
    node.good(commitOne(node.broker, { topic: "t", group, partition: 0, offset }));
  const lags = () =>
    Array.from(new NodeProbe(node.broker, "sim", new Histogram([1])).groups(), (shown) => [
      shown.group,
      shown.lag,
    ]);
  commit("production", 0);
  expect(lags()).toEqual([["production", 99]]);
  node.good(node.broker.deletions.deleteBefore({ topic: "t", partition: 0, beforeOffset: 100 }));
  expect(lags()).toEqual([["production", 0]]);

  node.produce(topic, "unread");
  for (let i = 0; i < 400; i++) commit(`console-${i}`, 100);

  expect(lags()).toHaveLength(401);
  expect(lags().filter(([, lag]) => lag > 0)).toEqual([["production", 1]]);
});

test("by default an idle group expires only if no reader could miss it, and a problem names the others", () => {
  const brokerLimits = { groupIdleMsMax: undefined, groupsMax: 5 };
  const node = SimNode.ready(simDisk(), { ...OPTIONS, brokerLimits });
  const [emptied, full] = [node.topic("emptied"), node.topic("full")];
  for (const topic of [emptied, emptied, full]) node.produce(topic, "x");
  for (const [topic, group, offset] of [
    ["full", "monthly", 0],
    ["emptied", "passed", 0],
    ["emptied", "done", 1],
  ] as const)
    node.good(commitOne(node.broker, { topic, group, partition: 0, offset }));
  node.good(
    node.broker.deletions.deleteBefore({ topic: "emptied", partition: 0, beforeOffset: 2 }),
  );
  const pass = (days: number) => {
    node.clock.pass(days * 24 * HOUR_MS);
    node.rest();
  };

  pass(29);
  expect(groupsOf(node, emptied)).toEqual(["done", "passed"]);
  pass(2);
  expect([groupsOf(node, emptied), groupsOf(node, full)]).toEqual([["passed"], ["monthly"]]);
  expect(problemsOfIdleGroups(node.broker)).toEqual([]);

  node.good(commitOne(node.broker, { topic: "full", group: "busy", partition: 0, offset: 0 }));
  expect(problemsOfIdleGroups(node.broker)).toContainEqual(
    expect.objectContaining({
      topic: "full",
      message: expect.stringContaining("1 idle group: monthly."),
    }),
  );
});
