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
