// The statistics of a deleted topic are removed soon, regardless of which node deleted it.

import { expect, test } from "bun:test";
import { Traffic } from "../../../../src/server/serving/traffic.ts";

test("statistics of deleted topics are removed, and those of others are kept", () => {
  const stats = new Traffic();
  const lasting = stats.of(1);
  stats.exists = (topicId) => topicId === 1;

  for (let topicId = 2; topicId < 1000; topicId++) stats.of(topicId);

  expect(stats.of(1)).toBe(lasting);
  expect(stats.topicCount).toBeLessThan(250);
});

test("the total has the traffic of all topics, and a look makes no counters", () => {
  const traffic = new Traffic();
  for (const topicId of [1, 2, 1]) {
    traffic.of(topicId).recordsIn += 2;
    traffic.of(topicId).bytesOut += 5;
  }
  expect(traffic.total).toEqual({ recordsIn: 6, recordsOut: 0, bytesIn: 0, bytesOut: 15 });
  expect([traffic.seen(1).recordsIn, traffic.seen(3).recordsIn, traffic.topicCount]).toEqual([
    4, 0, 2,
  ]);
});
