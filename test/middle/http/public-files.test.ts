// Anybody may ask for the files of the documentation, so a crowd of clients must not cost a copy for each.

import { describe, expect, test } from "bun:test";
import { once } from "node:events";
import { connect } from "node:net";
import { testDirectory } from "../../support/disk/test-directory.ts";
import { privateMib, watchPeak } from "../../support/process/memory.ts";
import { startNode } from "../../support/process/node.ts";

const CLIENTS = 400;
const SCRIPT = "/swagger/swagger-ui-bundle.js";
const script = Bun.file(Bun.resolveSync("swagger-ui-dist/swagger-ui-bundle.js", import.meta.dir));

/** Sends the requests of all clients, which read only later. Returns the bytes of the shortest reply. */
async function crowd(url: string, method: string, path: string): Promise<number> {
  const port = Number(new URL(url).port);
  const sockets = Array.from({ length: CLIENTS }, () => connect(port, "127.0.0.1"));
  await Promise.all(sockets.map((socket) => once(socket, "connect")));
  for (const socket of sockets)
    socket.write(`${method} ${path} HTTP/1.1\r\nhost: 127.0.0.1\r\nconnection: close\r\n\r\n`);
  await Bun.sleep(300);
  const lengths = sockets.map(async (socket) => {
    let bytes = 0;
    for await (const piece of socket) bytes += piece.length;
    return bytes;
  });
  return Math.min(...(await Promise.all(lengths)));
}

describe.skipIf(process.platform !== "linux").each(["0", "2"])("%s HTTP threads", (threads) => {
  const env = { RF_HTTP_THREADS: threads, RF_HTTP_THREADS_FROM: "0", RF_MEMORY_BYTES: "4GiB" };

  test.each([
    ["GET", SCRIPT],
    ["HEAD", SCRIPT],
    ["GET", "/openapi.json"],
    ["GET", "/console/console.js"],
  ])("%s %s takes no memory for each client", async (method, path) => {
    await using node = await startNode({ dataDir: testDirectory(), env });
    const file = await (await fetch(node.url + path)).bytes();
    using peak = watchPeak(node.pid);
    const beforeMib = privateMib(node.pid);

    const shortest = await crowd(node.url, method, path);

    expect(file.length).toBeGreaterThan(200_000);
    expect(shortest).toBeGreaterThan(method === "GET" ? file.length : 0);
    expect(peak.mib).toBeGreaterThan(0);
    expect(peak.mib - beforeMib).toBeLessThan(80);
  });

  test("each file keeps its content, type and length, also when the first requests come at once", async () => {
    await using node = await startNode({ dataDir: testDirectory(), env });
    const paths = [SCRIPT, "/swagger/swagger-ui.css", "/openapi.json", "/console/console.js"];
    const ask = async (path: string) => {
      const [reply, head] = await Promise.all(
        ["GET", "HEAD"].map((method) => fetch(node.url + path, { method })),
      );
      const bytes = await reply.bytes();
      for (const { headers } of [reply, head])
        expect(headers.get("content-length")).toBe(String(bytes.length));
      return [reply.headers.get("content-type").split(";")[0], Bun.hash(bytes)];
    };

    const rounds = await Promise.all(Array.from({ length: 8 }, () => Promise.all(paths.map(ask))));

    const [first] = rounds;
    for (const round of rounds) expect(round).toEqual(first);
    expect(first[0]).toEqual(["text/javascript", Bun.hash(await script.bytes())]);
    expect(first.slice(1).map(([type]) => type)).toEqual([
      "text/css",
      "application/json",
      "text/javascript",
    ]);
    expect(new Set(first.map(([, hash]) => hash)).size).toBe(paths.length);
  });
});
