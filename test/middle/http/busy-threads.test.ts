// HTTP threads that keep the main thread busy do not stop its timers.

import { expect, test } from "bun:test";
import { testDirectory } from "../../support/disk/test-directory.ts";
import { startNode } from "../../support/process/node.ts";
import { call, createTopic } from "../../support/process/node-client.ts";

test("a timer fires beside clients that never let the main thread rest", async () => {
  const env = { RF_HTTP_THREADS: "1", RF_HTTP_THREADS_FROM: "0" };
  await using node = await startNode({ dataDir: testDirectory(), env });
  await createTopic(node.url, "t", 1);
  const dueMs = Date.now() + 2000;
  const body = JSON.stringify({ at_ms: dueMs, value: "due" });
  expect(
    (await call(node.url, "/broker/topics/t/schedules/s", { method: "PUT", body })).status,
  ).toBe(200);

  let lateReplies = 0;
  let hasFired = false;
  const fired = call(node.url, "/broker/consume/t/g?wait_ms=30000").then((reply) => {
    hasFired = true;
    return reply.json();
  });
  const scrape = async () => {
    while (!hasFired && lateReplies < 1000) {
      await (await call(node.url, "/metrics")).text();
      if (Date.now() > dueMs) lateReplies += 1;
    }
  };
  await Promise.all(Array.from({ length: 40 }, scrape));
  expect(lateReplies).toBeLessThan(1000);
  expect((await fired).count).toBe(1);
}, 120_000);
