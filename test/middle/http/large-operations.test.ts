// An HTTP thread hands a large lease or settlement to the main thread as a step at the memory gate.

import { expect, test } from "bun:test";
import { testDirectory } from "../../support/disk/test-directory.ts";
import { startNode, waitUntil } from "../../support/process/node.ts";
import { call, createTopic } from "../../support/process/node-client.ts";

const JOBS = 1000;
/** More than a class of the gate runs at once. */
const WORKERS = 20;
const queue = { topic: "t".repeat(240), group: "g".repeat(240) };
const other = { ...queue, group: "o".repeat(240) };

test("large leases that wait for jobs hold up no large settlement", async () => {
  const env = { RF_HTTP_THREADS: "1", RF_HTTP_THREADS_FROM: "0", RF_MEMORY_BYTES: "1GiB" };
  await using node = await startNode({ dataDir: testDirectory(), env });
  const post = async (path: string, body: object) => {
    const reply = await call(node.url, path, { method: "POST", body: JSON.stringify(body) });
    expect(reply.status).toBe(200);
    return await reply.json();
  };
  await createTopic(node.url, queue.topic, 1);
  for (const { topic, group } of [queue, other])
    await call(node.url, `/broker/groups/${topic}/${group}`, {
      method: "PUT",
      body: '{"mode":"queue"}',
    });
  const body = "job\n".repeat(JOBS);
  await call(node.url, `/broker/topics/${queue.topic}/produce-ndjson`, { method: "POST", body });
  const { messages } = await post("/broker/lease", { ...queue, limit: JOBS, lease_ms: 120_000 });
  const [done, ...rest] = messages.map(({ lease }) => lease);
  let answered = 0;

  // Queues that take turns keep the checked request large.
  const ack = Array.from({ length: JOBS }, (_, i) => ({ ...(i % 2 ? other : queue), lease: done }));
  const polls = Array.from({ length: WORKERS }, async () => {
    const reply = await post("/broker/lease", { queues: [queue], ack, wait_ms: 55_000 });
    answered += 1;
    return reply.messages.length;
  });
  await waitUntil(
    "all workers wait",
    async () => {
      const text = await (await call(node.url, "/metrics")).text();
      return Number(/^ayder_queue_waiting_workers\S* (\d+)/m.exec(text)?.[1]) === WORKERS;
    },
    20_000,
  );
  expect(answered).toBe(0);
  const retry = rest.map((lease) => ({ lease, delay_ms: 0, reason: "x".repeat(2000) }));
  await post("/broker/settle", { ...queue, retry });

  expect(rest).toHaveLength(JOBS - 1);
  expect(await Promise.all(polls)).toEqual(Array(WORKERS).fill(1));
});
