// Request bodies that arrive slowly, on node processes.

import { expect, test } from "bun:test";
import { connect } from "node:net";
import { temporaryDirectory } from "../../support/disk/real-disk.ts";
import { startCluster } from "../../support/process/cluster.ts";
import { makeTopic } from "../../support/process/cluster-client.ts";
import { startNode } from "../../support/process/node.ts";
import { call, createTopic, tokenOf } from "../../support/process/node-client.ts";

const PATHS = ["/broker/topics/t/produce-ndjson", "/broker/topics/t/ingest", "/broker/txn"];

/** Sends the head of a request and the start of its body. */
function begin(url, path, framing, start) {
  const { hostname, port } = new URL(url);
  const socket = connect(Number(port), hostname).unref();
  const headers = `host: localhost\r\nauthorization: Bearer ${tokenOf(url)}\r\n${framing}`;
  socket.write(`POST ${path} HTTP/1.1\r\n${headers}\r\n\r\n${start}`);
  const reply = new Promise((resolve) =>
    socket.on("data", resolve).on("error", resolve).on("close", resolve),
  );
  return { socket, reply: reply.then(String) };
}

test.each(["0", "1"])(
  "with %s HTTP threads, slow bodies delay neither a quick writer nor the stop",
  async (threads) => {
    const directory = temporaryDirectory();
    using _ = { [Symbol.dispose]: directory.clean };
    const env = {
      RF_INFLIGHT_BYTES: `${32 << 20}`,
      RF_HTTP_THREADS: threads,
      RF_HTTP_THREADS_FROM: "0",
    };
    await using node = await startNode({ dataDir: directory.path, env });
    await createTopic(node.url, "t", 1);
    const write = (body) => call(node.url, PATHS[0], { method: "POST", body });
    await write("first");
    const replies = [...PATHS, ...PATHS].map(
      (path) => begin(node.url, path, `content-length: ${16 << 20}`, "{").reply,
    );

    for (let i = 0; i < 3; i++)
      expect((await write(`${"x".repeat(9999)}\n`.repeat(200))).status).toBe(200);
    await node.kill("SIGTERM");

    for (const reply of replies)
      expect(await reply).toContain("before the request body has arrived");
  },
  30_000,
);

test("a change of leader does not wait for slow bodies, and they are stored afterwards", async () => {
  await using cluster = await startCluster();
  await makeTopic(cluster, "t", 1);
  const leader = await cluster.leader();
  const senders = cluster.running.map(({ url }) =>
    begin(url, PATHS[1], "transfer-encoding: chunked", "1\r\na\r\n"),
  );

  const body = JSON.stringify({ node_id: cluster.running.find((node) => node !== leader).id });
  const transfer = await call(leader.url, "/ha/transfer", { method: "POST", body });
  expect(transfer.status).toBe(200);
  for (const { socket, reply } of senders) {
    socket.write("1\r\nb\r\n0\r\n\r\n");
    expect(await reply).toStartWith("HTTP/1.1 200");
  }

  const stored = await call(leader.url, "/broker/tail/t?until=end&encoding=raw");
  expect(await stored.text()).toBe("ab\nab\nab\n");
}, 60_000);
