// Tails and watches on a node that is not ready.

import { expect, test } from "bun:test";
import { limits } from "../../../../src/base/config/mod.ts";
import { ContractClient } from "../../../suites/http/client.ts";
import { type HttpNode, startHttpNode } from "../../../support/sim/http-node.ts";

test("a node that is not ready tells EventSource to try again, and other clients 503", async () => {
  const node = await startHttpNode({ RF_BEARER_TOKENS: "dev" });
  node.serving.liveBroker = undefined;
  for (const path of ["/broker/tail/t/0", "/kv/n?watch=1"]) {
    const headers = { authorization: "Bearer dev", "last-event-id": "7" };
    expect((await fetch(node.url + path, { headers })).status).toBe(503);
    const reply = await fetch(node.url + path, {
      headers: { ...headers, accept: "text/event-stream" },
    });
    expect([reply.status, reply.headers.get("content-type"), await reply.text()]).toEqual([
      200,
      "text/event-stream",
      'retry: 1000\nid: 7\nevent: end\ndata: {"reason":"not_ready"}\n\n',
    ]);
  }
  await node.stop();
});

/** Replaces the node's broker before a stream builds its next chunk, as a re-sync does. */
function replaceBroker(
  { serving }: HttpNode,
  atChunk: number,
  next: () => typeof serving.liveBroker,
) {
  let chunks = 0;
  serving.replyMemory.waitForHeadroom = () => {
    chunks += 1;
    if (chunks === atChunk) serving.liveBroker = next();
    return undefined;
  };
}

/** The text of a stream up to its first `end` or `ready` event. */
async function eventsOf({ url }: HttpNode, path: string): Promise<string> {
  const reply = await fetch(url + path, { headers: { authorization: "Bearer dev" } });
  let text = "";
  for await (const piece of reply.body as ReadableStream<Uint8Array>) {
    text += Buffer.from(piece).toString();
    if (/event: (?:end|ready)\n.*\n\n/s.test(text)) break;
  }
  return text;
}

test.each(["is opening", "has opened"])(
  "a tail keeps its position when the node %s the log of a re-sync",
  async (phase) => {
    await using node = await startHttpNode({ RF_BEARER_TOKENS: "dev" });
    await using synced = await startHttpNode({ RF_BEARER_TOKENS: "dev" });
    const path = "/broker/topics/t/produce-ndjson?partition=0";
    await (await ContractClient.connect(node.url)).post(path, "1\n2\n");
    await (await ContractClient.connect(synced.url)).post(path, "1\n2\n3\n");
    replaceBroker(node, 1, () => (phase === "is opening" ? undefined : synced.broker));

    const text = await eventsOf(node, "/broker/tail/t/0?offset=1");

    expect(text).toMatch(/id: 0:\S+\nevent: end\ndata: \{"reason":"not_ready"\}\n\n$/);
  },
);

test("a watch does not call its keys complete when a re-sync interrupts their listing", async () => {
  await using node = await startHttpNode({ RF_BEARER_TOKENS: "dev" });
  const client = await ContractClient.connect(node.url);
  const kv = Array.from({ length: limits.KEY_LIST_MAX }, (_, i) => ({
    op: "put",
    key: `n/${i}`,
    value: "v",
  }));
  await client.post("/broker/txn", JSON.stringify({ kv }));
  await client.post("/kv/n/last", "v");
  replaceBroker(node, 2, () => undefined);

  const text = await eventsOf(node, "/kv/n?watch=1&from=start");

  expect(text.slice(text.lastIndexOf("event: "))).toBe(
    'event: end\ndata: {"reason":"not_ready"}\n\n',
  );
  expect(text).not.toContain("id: ");
});

test("a watch from the start gives no id to resume at before ready", async () => {
  await using node = await startHttpNode({ RF_BEARER_TOKENS: "dev" });
  const client = await ContractClient.connect(node.url);
  let chunks = 0;
  node.serving.replyMemory.waitForHeadroom = () =>
    ++chunks === 1 ? client.post("/kv/n/during", "v").then(() => undefined) : undefined;

  const text = await eventsOf(node, "/kv/n?watch=1&from=start");

  expect(text.match(/^(?:event: \w+|id:)/gm)).toEqual([
    "event: reset",
    "event: put",
    "event: put",
    "event: ready",
    "id:",
  ]);
});
