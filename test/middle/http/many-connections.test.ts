// More connections than the node accepts: the others wait, connected clients are served, the log can still create files,
// and waiting clients are accepted when others leave.

import { expect, setDefaultTimeout, test } from "bun:test";
import { testDirectory } from "../../support/disk/test-directory.ts";
import { SMALL_SEGMENTS, startNode, waitUntil } from "../../support/process/node.ts";
import { createTopic, produce, readAll } from "../../support/process/node-client.ts";

setDefaultTimeout(300_000);
/** The file descriptor limit. The node uses three quarters of it for connections. */
const DESCRIPTORS = 1024;
const CONNECTIONS_MAX = 768;
const CLIENTS = 1500;
/** More clients than the limit, but too few to take all file descriptors, even if the node accepts them at once. */
const FIRST_CLIENTS = 850;

test.skipIf(process.platform !== "linux")(
  `about ${CONNECTIONS_MAX} of ${CLIENTS} clients are served, and others once those leave`,
  async () => {
    const dataDir = testDirectory();
    const wrapper = ["sh", "-c", `ulimit -n ${DESCRIPTORS}; exec "$@"`, "sh"];
    await using node = await startNode({ dataDir, wrapper, env: SMALL_SEGMENTS });
    await createTopic(node.url, "t", 1);
    const port = Number(new URL(node.url).port);
    const served = new Set<Bun.Socket>();
    const opening: Promise<unknown>[] = [];
    for (let i = 0; i < CLIENTS; i++) {
      opening.push(
        Bun.connect({
          hostname: "127.0.0.1",
          port,
          socket: {
            open: (socket) => void socket.write("GET /health HTTP/1.1\r\nHost: node\r\n\r\n"),
            data: (socket) => void served.add(socket),
            error: () => undefined,
            connectError: () => undefined,
          },
        }).catch(() => undefined),
      );
      if (i % 50 === 49) await Bun.sleep(25);
      // The node accepts its whole listen backlog before it checks the limit. The next test covers a burst that outruns it.
      if (i === FIRST_CLIENTS - 1) await node.line("connections_full");
    }
    await waitUntil("the first are served", () => served.size >= CONNECTIONS_MAX - 50);
    await Bun.sleep(300);
    const first = [...served];

    // The test's own client is still connected. Its writes make the node create segments, which needs file descriptors.
    const writes = [];
    for (let i = 0; i < 30; i++)
      writes.push((await produce(node.url, { topic: "t" }, "x".repeat(200_000))).status);
    for (const socket of first) socket.end();
    await waitUntil("those that waited are served", () => served.size >= first.length + 300);

    expect(first.length).toBeLessThanOrEqual(FIRST_CLIENTS);
    expect(new Set(writes)).toEqual(new Set([200]));
    expect((await node.kill("SIGTERM")).code).toBe(0);
    await Promise.all(opening);
    for (const socket of served) socket.end();
  },
);

test.skipIf(process.platform !== "linux").each(["0", "2"])(
  "a burst of connections that takes all file descriptors does not stop the log (%s HTTP threads)",
  async (threads) => {
    const wrapper = ["sh", "-c", `ulimit -n ${DESCRIPTORS}; exec "$@"`, "sh"];
    const env = { ...SMALL_SEGMENTS, RF_HTTP_THREADS: threads };
    await using node = await startNode({ dataDir: testDirectory(), wrapper, env });
    await createTopic(node.url, "t", 1);
    const sockets: Bun.Socket[] = [];
    let served = 0;
    const connect = async (count: number): Promise<void> => {
      const options = {
        hostname: "127.0.0.1",
        port: Number(new URL(node.url).port),
        socket: {
          open: (socket: Bun.Socket) =>
            void socket.write("GET /health HTTP/1.1\r\nHost: node\r\n\r\n"),
          data: () => {
            served += 1;
          },
          error: () => undefined,
        },
      };
      sockets.push(
        ...(await Promise.all(Array.from({ length: count }, () => Bun.connect(options)))),
      );
    };
    await connect(350);
    await connect(350);
    await waitUntil("the first clients are served", () => served >= sockets.length);

    // The kernel completes connections for a paused node, which then accepts them all before it checks its connection limit again.
    process.kill(node.pid, "SIGSTOP");
    await connect(450);
    process.kill(node.pid, "SIGCONT");
    for (let i = 0; i < 30; i++)
      expect((await produce(node.url, { topic: "t" }, "x".repeat(200_000))).status).toBe(200);
    await node.line("descriptors_exhausted");
    expect(await readAll(node.url, "t", 0)).toHaveLength(30);

    for (const socket of sockets) socket.end();
    served = 0;
    await connect(1);
    await waitUntil("a new client is served", () => served > 0);
    expect((await node.kill("SIGTERM")).code).toBe(0);
  },
);
