// The HTTP server in case of failures: writes that are not confirmed, too little memory, no leader, a full disk, and
// internal errors.

import { afterAll, expect, spyOn, test } from "bun:test";
import { connect } from "node:net";
import { readTlsMaterial } from "../../../../src/adapters/peers/tls.ts";
import { limits } from "../../../../src/base/config/mod.ts";
import { fail, succeed } from "../../../../src/base/lib/result.ts";
import { createLogger, silentLogger } from "../../../../src/base/lib/runtime/logger.ts";
import { type ErrorCode, refuse } from "../../../../src/base/model/errors.ts";
import { ContractClient } from "../../../suites/http/client.ts";
import { sendRaw } from "../../../suites/http/raw.ts";
import { makeAuthority } from "../../../support/certificates/authority.ts";
import { waitUntil } from "../../../support/process/node.ts";
import { follow, startHttpNode } from "../../../support/sim/http-node.ts";

const authority = await makeAuthority(["node1"]);
afterAll(() => authority.clean());

const AUTH = "Host: localhost\r\nAuthorization: Bearer dev\r\n";

test("a write that is not confirmed in time returns a timeout with an unknown outcome", async () => {
  await using server = await startHttpNode();
  const client = await ContractClient.connect(server.url);
  const topic = await client.topic();
  server.disk.isStalled = true;

  const path = `/broker/topics/${topic}/produce?partition=0&timeout_ms=60`;
  const refusal = await client.refused(client.post(path, "x"), "timeout");

  expect(refusal.outcome).toBe("unknown");
  // The broker has not answered yet, so the request still occupies its slot in the table of pending writes.
  expect(server.http.probe.waitingWrites).toBe(1);
  expect(server.http.probe.inflightBytes).toBe(1);
});

test("the configured timeout applies if the request has none", async () => {
  await using server = await startHttpNode({ RF_WRITE_TIMEOUT_MS: "80" });
  const client = await ContractClient.connect(server.url);
  const topic = await client.topic();
  server.disk.isStalled = true;

  await client.refused(client.post(`/broker/topics/${topic}/produce`, "x"), "timeout");
});

test("the memory for request bodies is limited, and a request beyond the limit is refused before its body is read", async () => {
  await using server = await startHttpNode({
    RF_INFLIGHT_BYTES: "1048576",
    RF_BODY_BYTES_MAX: "1048576",
  });
  const client = await ContractClient.connect(server.url);
  const topic = await client.topic();
  const head = (bytes: number) =>
    `POST /broker/topics/${topic}/produce?partition=0 HTTP/1.1\r\n${AUTH}Content-Length: ${bytes}\r\n\r\n`;

  // Reserve more than half of the memory for request bodies, with a request whose body never ends.
  const { hostname, port } = new URL(server.url);
  const slow = connect(Number(port), hostname).resume();
  slow.write(head(700_001) + "x".repeat(700_000));
  await waitUntil("the memory is reserved", () => server.http.probe.inflightBytes >= 700_000);
  const { text } = await sendRaw(server.url, [head(500_000)], (seen) => seen.includes("}"));
  slow.end();
  await waitUntil("the memory is free again", () => server.http.probe.inflightBytes === 0);

  expect(text).toStartWith("HTTP/1.1 503");
  expect(text).toContain('"error":"overloaded"');
  expect(text.toLowerCase()).toContain("retry-after: 1");
  expect(server.http.probe.waitingWrites).toBe(0);
});

test("bodies without a Content-Length are counted while they arrive", async () => {
  await using server = await startHttpNode({
    RF_INFLIGHT_BYTES: "1048576",
    RF_BODY_BYTES_MAX: "1048576",
  });
  const client = await ContractClient.connect(server.url);
  const topic = await client.topic();
  server.disk.isStalled = true;
  const held = client.post(
    `/broker/topics/${topic}/produce?timeout_ms=200`,
    new Uint8Array(1_000_000),
  );
  while (server.http.probe.inflightBytes < 1_000_000) await Bun.sleep(5);

  const chunk = "x".repeat(100_000);
  const { text } = await sendRaw(
    server.url,
    [
      `POST /broker/topics/${topic}/produce HTTP/1.1\r\n${AUTH}Transfer-Encoding: chunked\r\n\r\n`,
      `${(100_000).toString(16)}\r\n${chunk}\r\n0\r\n\r\n`,
    ],
    (seen) => seen.includes("}"),
  );
  await held;

  expect(text).toContain('"error":"overloaded"');
});

test.each([
  ["not_leader", 503],
  ["no_quorum", 503],
  ["disk_full", 507],
  ["overloaded", 503],
  ["topic_not_found", 404],
] as const)(
  "the error %s of the broker is returned with the status %p",
  async (code: ErrorCode, status) => {
    await using server = await startHttpNode();
    const client = await ContractClient.connect(server.url);
    const topic = await client.topic();
    server.broker.produce = () => refuse(code);

    const reply = await client.post(`/broker/topics/${topic}/produce`, "x");

    expect(reply.status).toBe(status);
    expect(reply.json.error).toBe(code);
    expect(reply.headers.get("retry-after")).toBe(status === 503 ? "1" : null);
  },
);

test("reads are refused until the node is ready, and /ready contains the reason", async () => {
  await using server = await startHttpNode();
  const client = await ContractClient.connect(server.url);
  const topic = await client.topic();
  const status = { ...server.broker.status(), ready: false, reason: "replaying" };
  server.broker.status = () => status;

  const ready = await client.get("/ready");

  expect(ready.status).toBe(503);
  expect(ready.json).toEqual({
    ready: false,
    reason: "replaying",
    see: "/docs/operating/recovery",
  });
  await client.refused(client.get(`/broker/consume/${topic}/g/0`), "not_ready");
  await client.refused(client.get(`/broker/tail/${topic}/0`), "not_ready");
  await client.refused(client.get("/broker/topics"), "not_ready");
  await client.refused(client.get(`/broker/topics/${topic}`), "not_ready");
});

test("a linearizable read without a majority is refused", async () => {
  await using server = await startHttpNode();
  const client = await ContractClient.connect(server.url);
  const topic = await client.topic();
  server.broker.readBarrier = async () => fail(refuse("no_quorum"));

  const path = `/broker/consume/${topic}/g/0?consistency=linearizable`;
  await client.refused(client.get(path), "no_quorum");
});

test("a node without a majority creates no backup, unless the request allows a local one", async () => {
  await using server = await startHttpNode();
  const client = await ContractClient.connect(server.url);
  server.broker.readBarrier = async () => fail(refuse("no_quorum"));
  const held = { incarnation: "", backups: [] };

  await client.refused(client.get("/admin/backup"), "no_quorum");
  await client.refused(client.post("/admin/backup", held), "no_quorum");
  expect(server.broker.backups).toMatchObject({ running: 0, finished: 0, failed: 0 });
  const reply = await fetch(`${server.url}/admin/backup?consistency=local`, {
    headers: { authorization: "Bearer dev" },
  });
  expect(reply.status).toBe(200);
  expect((await reply.bytes()).length).toBeGreaterThan(0);
});

test("a write to a missing topic returns 404 only if the node has confirmed that it is the leader", async () => {
  await using server = await startHttpNode({ RF_AUTO_CREATE_TOPICS: "0" });
  const client = await ContractClient.connect(server.url);
  const topic = await client.topic(1);
  const commit = { topic, group: "g", partition: 1, offset: 0 };
  const writes = [
    () => client.post("/broker/topics/missing/produce", "x"),
    () => client.post(`/broker/topics/${topic}/produce?partition=1`, "x"),
    () => client.post("/broker/commit", commit),
    () => client.post("/broker/delete-before", { topic, partition: 1, before_offset: 1 }),
    () => client.call("DELETE", "/broker/topics/missing"),
  ];

  for (const write of writes) expect((await write()).status).toBe(404);
  server.broker.readBarrier = async () => fail(refuse("no_quorum"));
  for (const write of writes) await client.refused(write(), "no_quorum");
  // Simulate that another node becomes the leader while this node confirms its leadership for a read.
  server.broker.readBarrier = async () => {
    follow(server, "http://leader:1");
    return succeed(undefined);
  };
  for (const write of writes) {
    follow(server);
    expect((await write()).status).toBe(307);
  }
  expect(server.http.probe.waitingWrites).toBe(0);
});

test("an internal error is logged with its details, and the reply contains none of them", async () => {
  const lines: string[] = [];
  const logger = createLogger({
    level: "error",
    component: "t",
    write: (line) => lines.push(line),
    now: () => 0,
  });
  await using server = await startHttpNode({}, logger);
  const client = await ContractClient.connect(server.url);
  const topic = await client.topic();
  const broken = () => {
    throw new Error("secret of the inside");
  };
  server.broker.produce = broken;
  server.broker.committedOffset = broken;
  server.broker.groupChanges.commit = () => Promise.reject(new Error("secret of the inside"));
  const commit = { topic, group: "g", partition: 0, offset: 0 };

  const produced = await client.refused(
    client.post(`/broker/topics/${topic}/produce`, "x"),
    "internal_error",
  );
  const consumed = await client.refused(
    client.get(`/broker/consume/${topic}/g/0`),
    "internal_error",
  );
  server.broker.records.range = () => ({ startOffset: 0, nextOffset: 1, bytes: 0 });
  const committed = await client.refused(client.post("/broker/commit", commit), "internal_error");

  expect(JSON.stringify([produced, consumed, committed])).not.toContain("secret");
  expect(lines.filter((line) => line.includes("secret of the inside"))).toHaveLength(3);
});

test("the first record creates its topic, unless the configuration forbids it", async () => {
  await using strict = await startHttpNode({ RF_AUTO_CREATE_TOPICS: "0" });
  const refusing = await ContractClient.connect(strict.url);
  const rule = { topic: "missing", ttl_ms: 1 };
  await refusing.refused(refusing.post("/broker/retention", rule), "topic_not_found");
  await refusing.refused(refusing.post("/broker/topics/missing/produce", "x"), "topic_not_found");
  await using server = await startHttpNode();
  const client = await ContractClient.connect(server.url);
  const produce = () => client.post("/broker/topics/made.by.itself/produce?partition=7", "x");

  const replies = await Promise.all([produce(), produce(), produce()]);

  expect(replies.map(({ json }) => json.offset).sort()).toEqual([0, 1, 2]);
  await client.refused(client.post("/broker/topics/a%2Fb/produce", "x"), "invalid_parameter");
});

test.each([
  ["produce?partition=8", "x", "partition_not_found"],
  ["produce?expected_offset=1", "x", "topic_not_found"],
  ["produce-ndjson", "\r\n\n", "no_valid_messages"],
  ["produce-ndjson", "x\n".repeat(100_001), "payload_too_large"],
])("a refused produce request does not create a topic: %s", async (route, body, code) => {
  await using server = await startHttpNode();
  const client = await ContractClient.connect(server.url);

  await client.refused(client.post(`/broker/topics/new/${route}`, body), code);

  expect((await client.get("/broker/topics")).json.topics).toEqual([]);
});

test("a batch that creates its topic is stored correctly", async () => {
  await using server = await startHttpNode();
  const client = await ContractClient.connect(server.url);
  const path = "/broker/topics/new/produce-ndjson?partition=0&expected_offset=0";

  await client.post(path, '"a\\nb"\n{"n":1}\n"\\u0041"');
  const { json } = await client.get("/broker/consume/new/g/0");

  expect(json.messages.map(({ value }: { readonly value: string }) => value)).toEqual([
    "a\nb",
    '{"n":1}',
    "A",
  ]);
});

test("a produce request with an idempotency key creates no topic if new topics are rocket topics", async () => {
  await using server = await startHttpNode({ RF_ROCKET: "1" });
  const client = await ContractClient.connect(server.url);
  const path = "/broker/topics/new/produce?idempotency_key=k";

  await client.refused(client.post(path, "x"), "invalid_parameter");

  expect((await client.get("/broker/topics")).json.topics).toEqual([]);
});

test.each([
  [{}, [401, 401, 200]],
  [{ RF_METRICS_OPEN: "1" }, [200, 200, 200]],
])("with own tokens and %j, a scraper without a token gets %j", async (env, statuses) => {
  const token = "token-of-the-operator";
  await using server = await startHttpNode({ RF_BEARER_TOKENS: token, ...env });
  const headers = { authorization: `Bearer ${token}` };
  await fetch(`${server.url}/broker/topics/payroll/produce`, {
    method: "POST",
    body: "1",
    headers,
  });

  const replies = await Promise.all(
    ["", "_all", "_ha"].map((end) => fetch(`${server.url}/metrics${end}`)),
  );

  expect(replies.map(({ status }) => status)).toEqual(statuses);
  expect(await replies[2]?.text()).not.toContain("payroll");
  expect(await (await fetch(`${server.url}/metrics`, { headers })).text()).toContain(
    'topic="payroll"',
  );
});

test("metrics and documentation require a token if this is configured", async () => {
  await using server = await startHttpNode({ RF_METRICS_OPEN: "0", RF_DOCS_OPEN: "0" });
  const status = async (path: string, token?: string) =>
    (
      await fetch(
        server.url + path,
        token === undefined ? {} : { headers: { authorization: `Bearer ${token}` } },
      )
    ).status;

  for (const path of [
    "/metrics",
    "/metrics_ha",
    "/metrics_all",
    "/swagger",
    "/openapi.json",
    "/docs",
    "/docs/reference/errors",
  ]) {
    expect([path, await status(path), await status(path, "dev")]).toEqual([path, 401, 200]);
  }
});

test("a stopping node ends tails and long polls, and completes writes", async () => {
  const server = await startHttpNode();
  const client = await ContractClient.connect(server.url);
  const topic = await client.topic();
  const headers = { authorization: "Bearer dev" };
  const tail = await fetch(`${server.url}/broker/tail/${topic}/0`, { headers });
  const ended = tail.text();
  const poll = client.get(`/broker/consume/${topic}/g/0?wait_ms=30000`);
  await waitUntil("the poll waits", () => server.http.probe.longPolls === 1);
  const started = performance.now();

  await server.stop();

  expect(await ended).toContain("event: end");
  expect((await poll).json.count).toBe(0);
  // A stop that waited for the readers would take the whole grace period.
  expect(performance.now() - started).toBeLessThan(limits.STOP_GRACE_MS - 1000);
  await expect(fetch(`${server.url}/health`)).rejects.toThrow();
});

test("the resources of a disconnected reader are freed", async () => {
  await using server = await startHttpNode();
  const client = await ContractClient.connect(server.url);
  const topic = await client.topic();
  const abort = new AbortController();
  const headers = { authorization: "Bearer dev" };
  const tail = await fetch(`${server.url}/broker/tail/${topic}/0`, {
    headers,
    signal: abort.signal,
  });
  const poll = fetch(`${server.url}/broker/consume/${topic}/g/0?wait_ms=30000`, {
    headers,
    signal: abort.signal,
  });
  const readers = () => [server.http.probe.tailReaders, server.http.probe.longPolls];
  await waitUntil("both readers wait", () => !readers().includes(0));
  const before = readers();

  abort.abort();
  await Promise.allSettled([tail.text(), poll]);

  expect(before).toEqual([1, 1]);
  // The limit is below the poll's own time and the tail's keep-alive, which would free them too.
  await waitUntil("both readers are freed", () => readers().every((count) => count === 0), 10_000);
});

test("an address that is in use stops the node with its own error", async () => {
  await using server = await startHttpNode();

  await expect(startHttpNode({ RF_HTTP_ADDR: new URL(server.url).host })).rejects.toMatchObject({
    reason: "address_in_use",
  });
});

test("an address of another machine is reported as an invalid configuration", async () => {
  // 203.0.113.0/24 is reserved for documentation (RFC 5737), so no machine has such an address.
  await expect(
    startHttpNode({ RF_HTTP_ADDR: "203.0.113.9:0", RF_HTTP_INSECURE: "1" }),
  ).rejects.toMatchObject({
    reason: "invalid_configuration",
  });
});

test.each([
  ["does not show the listening socket", undefined],
  ["does not share ports", false],
  ["cannot direct connections to the new socket", true],
])("on a system that %s, the node keeps its old certificate", async (_, sharesPorts) => {
  const listener = {
    descriptorsMax: 20_000,
    isAccepting: true,
    shortages: 0,
    connections: () => 0,
    sendContinue: () => undefined,
    setAccepting: () => true,
    share: () => sharesPorts === true,
    preferNew: () => false,
  };
  const findListener = () => (sharesPorts === undefined ? undefined : listener);
  await using server = await startHttpNode({ RF_HTTP_THREADS: "0" }, silentLogger, findListener);

  expect(server.http.renewTls(readTlsMaterial(authority.pathsOf("node1")))).toBe(false);
  expect((await fetch(`${server.url}/health`)).status).toBe(200);
});

test("a node whose threads cannot start still renews its certificate", async () => {
  using _ = spyOn(globalThis, "Worker").mockImplementation((): never => {
    throw new Error("No thread can start");
  });
  await using server = await startHttpNode({ RF_HTTP_THREADS: "2" });

  expect(server.http.probe.threads).toBe(0);
  expect(await server.http.renewTls(readTlsMaterial(authority.pathsOf("node1")))).toBe(true);
});

test("a read of one topic ignores invalid parameters, as every earlier release did", async () => {
  await using server = await startHttpNode();
  const client = await ContractClient.connect(server.url);
  const topic = await client.topic();
  for (const query of [
    "consistency=strong",
    "timeout_ms=5s",
    "timeout_ms=1&timeout_ms=2",
    "consistency=linearizable&timeout_ms=-1",
  ]) {
    const reply = await fetch(`${server.url}/broker/topics/${topic}?${query}`, {
      headers: { authorization: "Bearer dev" },
    });
    expect([query, reply.status]).toEqual([query, 200]);
  }
});
