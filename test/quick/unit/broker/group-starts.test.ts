// A group's first commit over HTTP gives it a position in the other partitions, which lasts as long as the group.

import { expect, test } from "bun:test";
import { FEATURE } from "../../../../src/base/model/features.ts";
import { commitOne } from "../../../support/sim/commit.ts";
import { SimNode, simDisk } from "../../../support/sim/node.ts";

const OUTSIDER = { group: "g", generation: -1, memberId: "", instanceId: undefined };

/** A node whose topic has two records in each of its partitions 0 and 1. The first of partition 1 is deleted. */
function setUp(options = {}) {
  const node = SimNode.ready(simDisk(), options);
  const topic = node.topic("t", 3);
  for (const partition of [0, 0, 1, 1]) node.produce(topic, "v", { partition });
  deleteBefore(node, 1);
  return { node, topic };
}

const deleteBefore = (node, beforeOffset) =>
  node.good(node.broker.deletions.deleteBefore({ topic: "t", partition: 1, beforeOffset }));
const commit = (node, offset, partition = 0) =>
  node.good(commitOne(node.broker, { topic: "t", group: "g", partition, offset }));
const positionsOf = (node, topic) =>
  [0, 1, 2].map((at) => node.broker.groupPosition(topic, at, "g"));
const commitAsKafka = (node, nextOffset) => {
  const position = { topic: "t", partition: 0, leaderEpoch: -1, metadata: new Uint8Array(0) };
  node.good(node.broker.kafkaGroups.commit(OUTSIDER, [{ ...position, nextOffset }]));
};

test("the starts are no commits, and neither a later commit nor a restart moves them", () => {
  const { node, topic } = setUp();
  commit(node, 0);
  deleteBefore(node, 2);
  commit(node, 1);
  const { hash } = node.broker.stateHash();

  const restarted = node.restarted();
  expect(positionsOf(restarted, topic)).toEqual([2, 1, 0]);
  expect(restarted.broker.groupOffsets(topic, "g")).toEqual([1, undefined, undefined]);
  expect(restarted.replica.state.groups.size).toBe(1);
  expect(restarted.broker.stateHash().hash).toBe(hash);
});

test("a group of an earlier level gets its starts with its next commit, even a repeated one", () => {
  const { node, topic } = setUp({ featureLevelMax: FEATURE.groupStarts - 1 });
  commit(node, 0);
  const upgraded = node.restarted();
  upgraded.rest();
  expect(positionsOf(upgraded, topic)).toEqual([1, undefined, undefined]);

  commit(upgraded, 0);
  expect(positionsOf(upgraded, topic)).toEqual([1, 1, 0]);
});

test("neither Kafka's commit nor one that stores nothing gives a group starts", () => {
  const { node } = setUp();
  commit(node, 0, 2);
  commitAsKafka(node, 1);
  expect(node.replica.state.groupStarts.memoryBytes).toBe(0);
});

test.each([
  ["the group", (node) => node.good(node.broker.deleteGroup({ topic: "t", group: "g" }))],
  ["its last offset", (node) => commitAsKafka(node, -1)],
  ["the topic", (node) => node.good(node.broker.deletions.deleteTopic(node.broker.topic("t")))],
])("the starts go with %s", (_, remove) => {
  const { node } = setUp();
  commit(node, 0);
  expect(node.replica.state.groupStarts.memoryBytes).toBeGreaterThan(0);
  remove(node);
  expect(node.replica.state.groupStarts.memoryBytes).toBe(0);
  expect(node.restarted().replica.state.groupStarts.memoryBytes).toBe(0);
});

test("a commit right after a deletion begins anew", () => {
  const { node, topic } = setUp();
  commit(node, 0);
  deleteBefore(node, 2);
  void node.broker.deleteGroup({ topic: "t", group: "g" });
  commit(node, 0);
  expect(positionsOf(node, topic)).toEqual([1, 2, 0]);
});

test("an idle group stays while it has not reached the end of a partition without a commit", () => {
  const { node, topic } = setUp({
    brokerLimits: { groupIdleMsMax: undefined },
    tuning: { broker: { groupRoundMs: 0 } },
  });
  const idle = () => {
    node.clock.pass(40 * 24 * 3_600_000);
    node.rest();
    return node.replica.state.groups.sizeOf(topic);
  };
  commit(node, 1);
  node.good(node.broker.deletions.deleteBefore({ topic: "t", partition: 0, beforeOffset: 2 }));
  expect(idle()).toBe(1);

  commit(node, 1, 1);
  deleteBefore(node, 2);
  expect(idle()).toBe(0);
  expect(node.replica.state.groupStarts.memoryBytes).toBe(0);
});
