// What sorting keeps for a reader whose position is known only as a lower bound.

import { expect, test } from "bun:test";
import type { Hold } from "../../../../src/engine/log/mod.ts";
import { SimNode, simDisk } from "../../../support/sim/node.ts";

test("a member that was last heard of before the oldest entry may lack any entry", () => {
  const limits = { segmentBytes: 1 << 14, slabBytes: 1 << 13, segmentsKept: 0, sorts: true };
  const node = SimNode.ready(simDisk(), { limits });
  const { log } = node.replica;
  const topicId = node.topic("t", 4);
  const write = (): void => {
    for (let i = 0; i < 200; i++) node.produce(topicId, "record", { partition: i % 4 });
    for (let i = 0; i < 10; i++) node.rest();
  };
  write();
  const { firstIndex } = log;
  expect(firstIndex).toBeGreaterThan(2);

  const holds: Hold[] = [{ holder: "follower", nodeId: "n2", index: 2, isExpired: true }];
  log.holds.add(() => holds);
  write();
  expect([log.holds.lackedIndex(), log.firstIndex]).toEqual([firstIndex, firstIndex]);

  holds.pop();
  node.until(() => log.firstIndex > firstIndex);
});
