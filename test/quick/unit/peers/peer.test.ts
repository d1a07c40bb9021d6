// The delay before a node connects to a peer again, and the rate limit of its warnings.

import { expect, test } from "bun:test";
import { retryMs } from "../../../../src/adapters/peers/peer.ts";
import { Complaints } from "../../../../src/base/lib/runtime/complaints.ts";
import { createLogger } from "../../../../src/base/lib/runtime/logger.ts";

test("retryMs() doubles from 50 ms to 1 s, with a random reduction of up to one half", () => {
  expect([0, 1, 2, 3, 4, 5, 6, 1000].map((attempt) => retryMs(attempt, 0))).toEqual([
    25, 50, 100, 200, 400, 500, 500, 500,
  ]);
  expect(retryMs(0, 0.999)).toBeCloseTo(50, 0);
  expect(retryMs(1e9, 0.999)).toBeCloseTo(1000, -1);
});

test("the same warning is logged at most once per minute, with the number of suppressed ones", () => {
  const lines: Record<string, unknown>[] = [];
  const logger = createLogger({
    level: "warn",
    component: "cluster",
    write: (line) => lines.push(JSON.parse(line)),
    now: () => 0,
  });
  const complaints = new Complaints(logger);

  for (const nowMs of [0, 10, 59_999]) complaints.log("warn", "refused", "a", { peer: "a" }, nowMs);
  complaints.log("warn", "refused", "b", { peer: "b" }, 20);
  complaints.log("warn", "refused", "a", { peer: "a" }, 60_000);

  expect(lines.map(({ peer, suppressed }) => [peer, suppressed])).toEqual([
    ["a", undefined],
    ["b", undefined],
    ["a", 2],
  ]);
});

test("many different warnings do not use more and more memory", () => {
  let written = 0;
  const logger = createLogger({
    level: "warn",
    component: "cluster",
    write: () => {
      written += 1;
    },
    now: () => 0,
  });
  const complaints = new Complaints(logger);

  for (let i = 0; i < 1000; i++) complaints.log("warn", "refused", String(i), {}, 0);
  complaints.log("warn", "refused", "999", {}, 1);

  expect(written).toBe(1000);
});
