// Tests that idle connections use little memory and do not delay others. With `IDLE_CONNECTIONS=19000`, the file
// descriptor limit must be a third higher than that number.

import { expect, setDefaultTimeout, test } from "bun:test";
import { testDirectory } from "../../support/disk/test-directory.ts";
import { startNode, waitUntil } from "../../support/process/node.ts";
import { createTopic, produce } from "../../support/process/node-client.ts";
import { resident } from "../../support/process/resources.ts";

setDefaultTimeout(300_000);
const { IDLE_CONNECTIONS = "2000" } = process.env;
const CONNECTIONS = Number(IDLE_CONNECTIONS);
/** Maximum number of connections that are opened concurrently. More would overflow the node's listen backlog. */
const OPENING_MAX = 200;
const GROWTH_MIB_MAX = 60;

test(`${CONNECTIONS} idle connections use less than ${GROWTH_MIB_MAX} MiB`, async () => {
  const dataDir = testDirectory();
  await using node = await startNode({ dataDir });
  await createTopic(node.url, "idle", 1);
  const port = Number(new URL(node.url).port);
  const before = resident(node.pid);
  let answered = 0;
  const open = () =>
    Bun.connect({
      hostname: "127.0.0.1",
      port,
      socket: {
        open: (socket) => {
          socket.write("GET /health HTTP/1.1\r\nHost: node\r\n\r\n");
        },
        data: () => {
          answered += 1;
        },
      },
    });
  const sockets: Awaited<ReturnType<typeof open>>[] = [];
  while (sockets.length < CONNECTIONS) {
    const count = Math.min(OPENING_MAX, CONNECTIONS - sockets.length);
    sockets.push(...(await Promise.all(Array.from({ length: count }, open))));
  }
  await waitUntil("every connection has its answer", () => answered >= CONNECTIONS);

  const growth = resident(node.pid) - before;
  expect((await produce(node.url, { topic: "idle" }, "still quick")).status).toBe(200);
  const asked = performance.now();
  const exit = await node.kill("SIGTERM");

  expect(growth).toBeLessThan(GROWTH_MIB_MAX);
  expect(exit.code).toBe(0);
  console.log(
    `idle connections: ${CONNECTIONS} cost ${growth.toFixed(1)} MiB over ${before.toFixed(0)}, ` +
      `stopped in ${(performance.now() - asked).toFixed(0)} ms`,
  );
  for (const socket of sockets) socket.end();
});
