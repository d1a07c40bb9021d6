// Searches for records by time in segments, archives and memory. The results are compared with the known times of all
// records.

import { expect, test } from "bun:test";
import { Prng } from "../../../support/prng.ts";
import { SimNode, simDisk } from "../../../support/sim/node.ts";

const SMALL = {
  limits: { segmentBytes: 1 << 16, slabBytes: 1 << 14, tailBytes: 1 << 14, mergeBytesMin: 1 },
};

/** Looks up a timestamp in all partitions of a topic, and returns one offset for each. */
function search(node: SimNode, topic: number, partitions: number, timeMs: number) {
  const found = node.broker.findTime(topic, [...Array(partitions).keys()], timeMs);
  while (!found.isDone) {
    const step = found.step();
    if (step !== undefined) node.wait(step);
  }
  return found.offsets;
}

test.each([1, 2, 3, 4])("finds the first record at or after any time, seed %i", (seed) => {
  const prng = new Prng(seed);
  let node = SimNode.ready(simDisk(seed), SMALL);
  const topic = node.topic("t", 3);
  const times: number[][] = [[], [], []];
  for (let i = 0; i < 300; i++) {
    // The third partition gets few records, so some segments contain none of its records.
    const partition = prng.chance(0.05) ? 2 : prng.below(2);
    node.clock.pass(prng.below(40));
    const offset = node.produce(topic, new Uint8Array(prng.below(3000)), { partition });
    const { slices } = node.wait(
      node.broker.records.read({ topicId: topic, partition, offset, maxRecords: 1, maxBytes: 1 }),
    );
    times[partition]?.push(slices.at(-1)?.timestampMs ?? 0);
  }
  const deleted = prng.below(times[0]?.length ?? 0);
  node.good(
    node.broker.deletions.deleteBefore({ topic: "t", partition: 0, beforeOffset: deleted }),
  );
  node.rest();
  node = node.restarted(SMALL);
  expect(node.replica.log.segments.size).toBeGreaterThan(2);

  const all = times.flat().sort((one, other) => one - other);
  for (const at of [0, 1, 50, 150, 250, 298, 299]) {
    for (const timeMs of [(all[at] ?? 0) - 1, all[at] ?? 0, (all[at] ?? 0) + 1]) {
      const expected = times.map((of, partition) => {
        const first = of.findIndex((time) => time >= timeMs);
        return Math.max(first < 0 ? of.length : first, partition === 0 ? deleted : 0);
      });
      expect(search(node, topic, 3, timeMs)).toEqual(expected);
    }
  }
});
