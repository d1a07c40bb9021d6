// HTTP threads: how they exchange data with the thread that owns the log, and limits that apply to all of them
// together.

import { expect, spyOn, test } from "bun:test";
import { fail } from "../../../../src/base/lib/result.ts";
import { silentLogger } from "../../../../src/base/lib/runtime/logger.ts";
import { refuse } from "../../../../src/base/model/errors.ts";
import { HttpServer } from "../../../../src/server/http/server.ts";
import { HttpThreads } from "../../../../src/server/http/threads/http-threads.ts";
import { WAITER_BITS } from "../../../../src/server/serving/completions.ts";
import { waitUntil } from "../../../support/process/node.ts";
import { follow, startHttpNode } from "../../../support/sim/http-node.ts";

const HEADERS = { authorization: "Bearer dev" };

/** Sends a request on a new connection, so that any thread can receive it. */
const call = (url: string, init: RequestInit = {}): Promise<Response> =>
  fetch(url, { headers: HEADERS, keepalive: false, ...init });

const post = (url: string, body: string | Uint8Array): Promise<Response> =>
  call(url, { method: "POST", body });

test("the threads start although a tick came before the node listened", async () => {
  const { start } = HttpServer.prototype;
  using _ = spyOn(HttpServer.prototype, "start").mockImplementation(function (this: HttpServer) {
    this.tick();
    return start.call(this);
  });

  await using node = await startHttpNode({ RF_HTTP_THREADS: "2" });

  expect(node.http.probe.threads).toBe(2);
});

test("a streamed reply whose last chunk is empty ends", async () => {
  await using node = await startHttpNode({ RF_HTTP_THREADS: "2" });

  for (let round = 0; round < 10; round++)
    for (const path of ["/metrics", "/metrics_ha", "/metrics_all"]) {
      const reply = await call(node.url + path, { signal: AbortSignal.timeout(20_000) });
      expect(await reply.text()).toContain("# TYPE");
    }
});

test("bodies and replies that are larger than the shared memory are transferred completely", async () => {
  await using node = await startHttpNode({ RF_HTTP_THREADS: "2" });
  const topic = `${node.url}/broker/topics/t`;
  await post(`${topic}/produce?partition=0`, "first");
  const lines = Array.from({ length: 900 }, (_, i) => `${i} ${"x".repeat(4000)}`);

  const reply = await post(`${topic}/produce-ndjson?partition=0`, lines.join("\n"));

  expect(await reply.json()).toMatchObject({ ok: true, first_offset: 1, count: 900 });
  const page = `${node.url}/broker/consume/t/g/0?offset=1&limit=1000`;
  const { messages } = (await (await call(page)).json()) as {
    readonly messages: readonly { readonly value: string }[];
  };
  expect(messages.map(({ value }) => value)).toEqual(lines);
});

test("records go to the new topic if a topic was deleted and created again with the same name", async () => {
  await using node = await startHttpNode({ RF_HTTP_THREADS: "3" });
  const topic = `${node.url}/broker/topics/t`;
  const produce = async (): Promise<number> => {
    const reply = await post(`${topic}/produce?partition=0`, "x");
    return ((await reply.json()) as { readonly offset: number }).offset;
  };
  for (let round = 0; round < 5; round++) {
    for (let offset = 0; offset < 12; offset++) expect(await produce()).toBe(offset);
    expect((await call(topic, { method: "DELETE" })).status).toBe(200);
  }
});

test("the threads start when several writes wait, and no write is refused or lost meanwhile", async () => {
  await using node = await startHttpNode({ RF_HTTP_THREADS: "2", RF_HTTP_THREADS_FROM: "4" });
  const produce = `${node.url}/broker/topics/t/produce?partition=0`;
  const threads = (): number => node.http.probe.threads;
  const tail = await call(`${node.url}/broker/tail/t/0`);
  for (let i = 0; i < 20; i++) expect((await post(produce, `${i}`)).status).toBe(200);
  expect(threads()).toBe(0);

  let sent = 20;
  node.disk.isStalled = true;
  const client = async (): Promise<void> => {
    while (sent < 500) {
      sent += 1;
      // These requests use keep-alive connections, which are reused until the node asks the client to reconnect.
      const reply = await fetch(produce, { method: "POST", headers: HEADERS, body: "x" });
      expect(reply.status).toBe(200);
      await reply.text();
    }
  };
  const clients = Array.from({ length: 16 }, client);
  while (threads() < 2) await Bun.sleep(5);
  node.disk.isStalled = false;
  await Promise.all(clients);

  expect(node.broker.records.range(1, 0).nextOffset).toBe(sent);
  // A streamed reply that was opened before the node started its HTTP threads must continue.
  const last = `id: ${sent - 1}:`;
  let seen = "";
  for await (const piece of tail.body ?? []) {
    seen = (seen + Buffer.from(piece).toString()).slice(-1000);
    if (seen.includes(last)) break;
  }
  expect(seen).toContain(last);
});

test("the rate limit of a token applies to all threads together", async () => {
  await using node = await startHttpNode({
    RF_HTTP_THREADS: "3",
    RF_BEARER_TOKENS: "dev@write@0:0:20,other",
  });
  const calls = Array.from({ length: 60 }, () =>
    post(`${node.url}/broker/topics/t/produce?partition=0`, "x"),
  );

  const statuses = (await Promise.all(calls)).map(({ status }) => status);

  expect(statuses.filter((status) => status === 200).length).toBe(20);
  expect(statuses.filter((status) => status === 429).length).toBe(40);
});

test("metrics contain the requests of all threads", async () => {
  await using node = await startHttpNode({ RF_HTTP_THREADS: "3" });
  const url = `${node.url}/broker/topics/t/produce?partition=0`;
  for (let i = 0; i < 30; i++) expect((await post(url, "value")).status).toBe(200);

  const text = await (await call(`${node.url}/metrics`)).text();

  const route = 'method="POST",route="/broker/topics/:topic/produce"';
  expect(text).toContain(`ayder_http_requests_total{${route},status="200"} 30\n`);
  expect(text).toContain(`ayder_http_request_duration_seconds_count{${route}} 30\n`);
  expect(text).toContain('ayder_topic_records_in_total{topic="t"} 30\n');
  expect(text).toContain('ayder_topic_in_bytes_total{topic="t"} 150\n');
  expect(text).toContain("ayder_http_waiting_writes 0\n");
  expect(text).toContain("ayder_http_inflight_bytes 0\n");
});

test("keys that HTTP threads write keep their values, and count by method and for no topic", async () => {
  await using node = await startHttpNode({ RF_HTTP_THREADS: "1" });
  for (let i = 0; i < 3; i++) await post(`${node.url}/broker/topics/t/produce`, "x");
  // Together the values exceed the buffer shared between threads, so the buffer is overwritten while the puts are still pending.
  const values = Array.from({ length: 30 }, (_, i) => `${i} `.padEnd(60_000, `${i}`));
  const urlOf = (i: number): string => `${node.url}/kv/n/k${i}`;

  await Promise.all(values.map((value, i) => post(urlOf(i), value)));

  for (const [i, value] of values.entries())
    expect(await (await call(urlOf(i))).json()).toMatchObject({ value: btoa(value) });
  await call(urlOf(0), { method: "DELETE" });
  const text = await (await call(`${node.url}/metrics`)).text();
  const route = 'route="/kv/:namespace/*",status="200"';
  expect(text).toContain(`ayder_http_requests_total{method="POST",${route}} 30\n`);
  expect(text).toContain(`ayder_http_requests_total{method="DELETE",${route}} 1\n`);
  expect(text).toContain('ayder_topic_records_in_total{topic="t"} 3\n');
});

test.each(["0", "1"])(
  "with %s HTTP threads, a large document has its length and a large page has its records",
  async (threads) => {
    await using node = await startHttpNode({ RF_HTTP_THREADS: threads });
    const value = "x".repeat(30_000);
    await post(`${node.url}/broker/topics/t/produce?partition=0`, value);

    const document = await call(`${node.url}/openapi.json`);
    const page = await call(`${node.url}/broker/consume/t/g/0`);

    expect(document.headers.get("content-length")).toBe(`${(await document.bytes()).length}`);
    expect(await page.json()).toMatchObject({ messages: [{ value }] });
  },
);

/** Makes each new thread run the file that `fileOf` names for its number, or else its own. */
function replacedWorkers(fileOf: (thread: number) => string | undefined) {
  const Real = Worker;
  const workers: Worker[] = [];
  globalThis.Worker = class extends Real {
    constructor(url: string) {
      super(fileOf(workers.length + 1) ?? url);
      workers.push(this);
    }
  } as typeof Worker;
  const restore = (): void => {
    globalThis.Worker = Real;
  };
  return { workers, [Symbol.dispose]: restore };
}

test.each([
  [[2], 2],
  [[1, 2, 3], 0],
])("if the threads %j of three cannot start, the node warns and serves", async (missing, left) => {
  const gone = new URL("./gone.ts", import.meta.url).href;
  using _ = replacedWorkers((thread) => (missing.includes(thread) ? gone : undefined));
  const warned: unknown[] = [];
  const warn = (event: string, fields?: { thread?: number }) =>
    warned.push([event, fields?.thread]);
  const logger = { ...silentLogger, warn, component: () => logger };

  await using node = await startHttpNode({ RF_HTTP_THREADS: "3" }, logger);

  expect(warned.sort()).toEqual(missing.map((thread) => ["http_thread_not_started", thread]));
  expect(node.http.probe.threads).toBe(left);
  for (let i = 0; i < 20; i++)
    expect((await post(`${node.url}/broker/topics/t/produce`, "a")).status).toBe(200);
});

test("a thread that ends once it listens stops the node with its own error", async () => {
  using started = replacedWorkers(() => undefined);
  const died = Promise.withResolvers<Error>();
  const { start } = HttpThreads.prototype;
  using _start = spyOn(HttpThreads.prototype, "start").mockImplementation(function (
    this: HttpThreads,
    count,
    backend,
    place,
  ) {
    return start.call(this, count, backend, place, died.resolve);
  });
  await using _node = await startHttpNode({ RF_HTTP_THREADS: "1" });

  started.workers[0]?.terminate();

  expect(await died.promise).toMatchObject({ reason: "http_thread_failed" });
});

/**
 * Clients that each send a key put on a separate connection, hang up, and wait until the node has closed the connection. The
 * namespace `n` is percent-encoded, so that an HTTP thread passes the whole request on to the main thread.
 */
const IMPATIENT_CLIENTS = `
  for (let i = 0; i < 300; i++) {
    const socket = require("node:net").connect(Number(process.argv.at(-1)), "127.0.0.1");
    const head = "POST /kv/%6E/k" + i + " HTTP/1.1\\r\\nhost: localhost\\r\\nauthorization: Bearer dev\\r\\n";
    socket.write(head + "content-length: 1\\r\\n\\r\\nx", () => setTimeout(() => socket.end(), 100));
    socket.resume();
  }`;

test("requests of clients that leave while the log's thread is busy do not pile up", async () => {
  await using node = await startHttpNode({ RF_HTTP_THREADS: "1" });

  // The test's thread is also the node's main thread, which owns the log. It stays blocked until all clients have disconnected.
  const clients = [process.execPath, "-e", IMPATIENT_CLIENTS, new URL(node.url).port];
  expect(Bun.spawnSync(clients).exitCode).toBe(0);

  expect((await post(`${node.url}/kv/%6E/last`, "x")).status).toBe(200);
  // These reads exceed the limit for requests in flight between threads. Their clients stay connected, so all must be answered.
  const reads = Array.from({ length: 300 }, (_, i) => call(`${node.url}/kv/n/k${i}`));
  const stored = (await Promise.all(reads)).filter(({ ok }) => ok).length;
  expect(stored).toBeLessThanOrEqual(64);
});

test("a write that waits on an HTTP thread has priority over reads", async () => {
  await using node = await startHttpNode({ RF_HTTP_THREADS: "1" });
  const produce = () => post(`${node.url}/broker/topics/t/produce`, "x");
  for (let i = 0; i < 3; i++) await produce();
  const submitted = Promise.withResolvers<number>();
  node.broker.produce = (waiter) => void submitted.resolve(waiter);

  const reply = produce();
  const waiter = await submitted.promise;

  // The main thread's table and ingest have the first two numbers.
  expect(waiter >>> WAITER_BITS).toBe(2);
  expect(node.serving.completions.waitingWrites).toBe(1);
  node.serving.completions.produced(waiter, 3, 1, 0, 9, 1, 0);
  expect(await (await reply).json()).toMatchObject({ offset: 3 });
});

test("a token that a reload removes is refused on the HTTP threads too", async () => {
  await using node = await startHttpNode({ RF_HTTP_THREADS: "2", RF_BEARER_TOKENS: "dev" });
  const put = async (token: string) => {
    const headers = { authorization: `Bearer ${token}` };
    return (await call(`${node.url}/kv/n/k`, { method: "PUT", body: "x", headers })).status;
  };
  expect(await put("dev")).toBe(200);

  node.serving.useTokens([{ secret: "next", access: "full", scope: undefined, rate: undefined }]);
  await waitUntil("the new token is accepted", async () => (await put("next")) === 200);

  expect(await put("next")).toBe(200);
  expect(await put("dev")).toBe(401);
});

/** Starts a node with an HTTP thread, and with the empty work queue `g` on the topic `t`. */
async function startQueueNode() {
  const node = await startHttpNode({ RF_HTTP_THREADS: "1" });
  await post(`${node.url}/broker/topics`, '{"name":"t","partitions":1}');
  await call(`${node.url}/broker/groups/t/g`, { method: "PUT", body: '{"mode":"queue"}' });
  return node;
}

test("metrics count each commit, lease and settle of an HTTP thread once, also a refused one", async () => {
  await using node = await startQueueNode();
  await post(`${node.url}/broker/topics/t/produce`, "x");
  const send = (name: string, body: object) =>
    post(`${node.url}/broker/${name}`, JSON.stringify({ topic: "t", group: "g", ...body }));

  await send("commit", { group: "c", partition: 0, offset: 0 });
  const missing = await send("lease", { topic: "none" });
  const { messages } = (await (await send("lease", {})).json()) as {
    messages: { lease: string }[];
  };
  await send("settle", { ack: messages.map(({ lease }) => lease) });
  await send("settle", {});

  expect(await missing.json()).toMatchObject({ error: "topic_not_found" });
  const routes = [...node.http.probe.routes];
  const counts = (name: string) => {
    const { byStatus } = routes.find(({ route }) => route === `/broker/${name}`) ?? {};
    return [200, 400, 404].map((status) => byStatus?.[status]);
  };
  expect(["commit", "lease", "settle"].map(counts)).toEqual([
    [1, 0, 0],
    [1, 0, 1],
    [1, 1, 0],
  ]);
});

test("a lease whose client has left an HTTP thread ends its wait and takes no message", async () => {
  await using node = await startQueueNode();
  const body = '{"topic":"t","group":"g","wait_ms":50000}';
  const client = new AbortController();
  const { signal } = client;
  const left = call(`${node.url}/broker/lease`, { method: "POST", body, signal }).catch(
    () => "left",
  );
  await waitUntil("the lease waits", () => node.serving.longPolls.polls === 1);

  client.abort();

  expect(await left).toBe("left");
  await waitUntil("the wait has ended", () => node.serving.longPolls.polls === 0);
  const value = "v".repeat(900_000);
  await post(`${node.url}/broker/topics/t/produce`, value);
  const reply = await post(`${node.url}/broker/lease`, body);
  expect(await reply.json()).toMatchObject({ messages: [{ value, attempt: 1 }] });
  await waitUntil("the reply holds no memory", () => node.serving.replyMemory.bytes === 0);
  expect(node.http.probe.inflightBytes).toBe(0);
});

test.each([
  ["forward", 200],
  ["redirect", 307],
])(
  "with RF_HA_WRITES=%s, a commit during which the node stops leading gets %d",
  async (RF_HA_WRITES, status) => {
    await using leader = await startHttpNode();
    await using node = await startHttpNode({
      RF_HTTP_THREADS: "1",
      RF_HA_ENABLED: "1",
      RF_HA_NODE_ID: "node1",
      RF_HA_NODES: "node1:127.0.0.1:7001",
      RF_HA_WRITES,
      // The request counts once, although the main thread gets it twice.
      RF_BEARER_TOKENS: "dev@0:0:2",
    });
    await post(`${leader.url}/broker/topics/t/produce?partition=0`, "x");
    await post(`${node.url}/broker/topics`, '{"name":"t"}');
    node.broker.groupChanges.commit = () => {
      follow(node, leader.url);
      return Promise.resolve(
        fail(refuse("redirect_to_leader", undefined, { leader_url: leader.url })),
      );
    };

    const body = '{"topic":"t","group":"g","partition":0,"offset":0}';
    const reply = await call(`${node.url}/broker/commit`, {
      method: "POST",
      body,
      redirect: "manual",
    });

    expect(reply.status).toBe(status);
    expect(await reply.json()).toMatchObject(
      status === 200
        ? { committed_offset: 0 }
        : { redirect: { location: `${leader.url}/broker/commit` } },
    );
  },
);

test("a thread refuses the highest partition number like any other missing partition", async () => {
  await using node = await startHttpNode({ RF_HTTP_THREADS: "1" });
  const produce = `${node.url}/broker/topics/t/produce?partition=`;
  // The thread answers a write itself once it has learnt the topic.
  for (let i = 0; i < 3; i++) expect((await post(`${produce}0`, "x")).status).toBe(200);

  const reply = await post(`${produce}${Number.MAX_SAFE_INTEGER}`, "x");

  expect(await reply.json()).toMatchObject({ error: "partition_not_found" });
});
