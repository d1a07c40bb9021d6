// A search by time in more packed partitions than a node lets wait for its bucket.

import { expect, test } from "bun:test";
import { SimNode, simDisk } from "../../../support/sim/node.ts";
import { startTiering } from "../../../support/sim/tiered-node.ts";

const PARTITIONS = 40;

test("a search by time finds the offset in each of many packed partitions", () => {
  const limits = { segmentBytes: 1 << 15, slabBytes: 1 << 14, segmentsKept: 0 };
  const node = SimNode.ready(simDisk(), { limits });
  const topicId = node.topic("t", PARTITIONS);
  const partitions = Array.from({ length: PARTITIONS }, (_, partition) => partition);
  const write = (times: (partition: number) => number): void => {
    for (const partition of partitions)
      for (let i = 0; i < times(partition); i++) node.send(topicId, "record", { partition });
    node.rest();
  };
  write((partition) => partition % 3);
  const timeMs = node.broker.now();
  write(() => 1);
  // Only sealed segments are packed.
  for (let i = 0; i < 8; i++) node.produce(topicId, "x".repeat(8000));
  startTiering(node, {}, { coldWaitsMax: PARTITIONS / 2, packBytesMin: 0 });
  node.until(() => partitions.every((at) => node.broker.records.isCold(topicId, at, at % 3)));

  const search = node.broker.findTime(topicId, partitions, timeMs);
  while (!search.isDone) node.wait(search.step());
  expect(search.offsets).toEqual(partitions.map((partition) => partition % 3));
});
