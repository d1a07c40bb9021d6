// The leader accepts the commit of a page's `next_offset` whenever the group may have got that record without its knowledge.

import { expect, test } from "bun:test";
import { SimCluster } from "../../../support/sim/cluster.ts";
import { commitOne } from "../../../support/sim/commit.ts";
import { SimNode, simDisk } from "../../../support/sim/node.ts";

/** Writes ten records a little later, and returns their append time at the earliest. */
function write(node, topic) {
  node.clock.pass(10);
  const timeMs = node.broker.now();
  for (let i = 0; i < 10; i++) node.produce(topic, "v");
  return timeMs;
}

const give = ({ broker }, topic, nextOffset, lastMs, group = "g") =>
  broker.givenPages.note(topic, group, [{ partition: 0, nextOffset, lastMs }], true);
const commit = ({ broker }, offset, more = {}) =>
  commitOne(broker, { topic: "t", group: "g", partition: 0, offset, ...more });

test("records from before a restart are in doubt until the group commits", () => {
  const before = SimNode.ready(simDisk());
  const topic = before.topic("t");
  const timeMs = write(before, topic);
  const node = before.restarted();

  give(node, topic, 3, timeMs);
  expect(node.good(commit(node, 3)).committedOffset).toBe(3);
  give(node, topic, 6, timeMs);
  expect(node.refusal(commit(node, 6))).toBe("invalid_parameter");
});

test("a full table begins anew, and doubts the records that it may have forgotten", () => {
  const node = SimNode.ready(simDisk(), { tuning: { broker: { givenPagesBytesMax: 5000 } } });
  const topic = node.topic("t");
  const timeMs = write(node, topic);
  give(node, topic, 9, timeMs);
  for (let i = 0; i < 100; i++) give(node, topic, 3, timeMs, `other ${i}`);
  expect(node.broker.givenPages.memoryBytes).toBeLessThan(6000);

  give(node, topic, 3, timeMs);
  expect(node.good(commit(node, 3)).committedOffset).toBe(3);
  node.good(node.broker.deletions.deleteTopic(node.broker.topic("t")));
  expect(node.broker.givenPages.memoryBytes).toBe(0);
});

test("a cluster refuses only members, because any other reader may have used a follower", () => {
  const cluster = SimCluster.ready();
  const topic = cluster.topic("t");
  for (let i = 0; i < 10; i++) cluster.produce(topic, "v");
  const leader = cluster.leader();
  const timeMs = leader.broker.now() + 1;
  give(leader, topic, 3, timeMs);
  expect(cluster.good(commit(leader, 3)).committedOffset).toBe(3);

  const { groupMembers } = leader.broker;
  const joining = { topicId: topic, group: "g", member: "m", sessionMs: 60_000 };
  const { generation } = groupMembers.assignment(groupMembers.join(joining).value, joining, 0);
  give(leader, topic, 6, timeMs);
  expect(cluster.refusal(commit(leader, 6, { member: "m", generation }))).toBe("invalid_parameter");
});
