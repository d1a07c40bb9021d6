// A node with `RF_HA_WRITES=forward` proxies to the leader all requests that only the leader can answer.

import { expect, test } from "bun:test";
import { X509Certificate } from "node:crypto";
import { request } from "node:http";
import { connect, createServer, type Socket } from "node:net";
import { succeed } from "../../../../src/base/lib/result.ts";
import { createLogger } from "../../../../src/base/lib/runtime/logger.ts";
import { refuse } from "../../../../src/base/model/errors.ts";
import { forwardTimeoutMs } from "../../../../src/server/http/forward/forwarder.ts";
import { requestHead } from "../../../../src/server/http/forward/heads.ts";
import { LeaderConnections } from "../../../../src/server/http/forward/leader-connections.ts";
import { ContractClient } from "../../../suites/http/client.ts";
import { makeAuthority } from "../../../support/certificates/authority.ts";
import { deliver, HOOKS } from "../../../support/hooks.ts";
import { Prng } from "../../../support/prng.ts";
import { HEADERS, SENDER_HOOKS } from "../../../support/senders.ts";
import { follow, startHttpNode } from "../../../support/sim/http-node.ts";

const FORWARDING = {
  RF_HA_ENABLED: "1",
  RF_HA_NODE_ID: "node1",
  RF_HA_NODES: "node1:127.0.0.1:7001",
  RF_HA_WRITES: "forward",
};

const GET = { head: "GET / HTTP/1.1\r\nhost: localhost\r\n\r\n", body: undefined };

/** Starts a leader and a node that forwards writes to it, each with a client. */
async function pair() {
  const leader = await startHttpNode();
  const node = await startHttpNode(FORWARDING);
  follow(node, leader.url);
  return {
    leader,
    node,
    atLeader: await ContractClient.connect(leader.url),
    client: await ContractClient.connect(node.url),
    [Symbol.asyncDispose]: async () => {
      await node.stop();
      await leader.stop();
    },
  };
}

/** Starts a fake leader that handles each connection with `handle`. */
async function brokenLeader(handle: (socket: Socket) => void) {
  const server = createServer((socket) => {
    socket.on("error", () => undefined);
    handle(socket);
  });
  await new Promise<void>((resolve) => server.listen(0, "127.0.0.1", resolve));
  const { port } = server.address() as { port: number };
  return {
    url: `http://127.0.0.1:${port}`,
    [Symbol.dispose]: () => {
      server.close();
    },
  };
}

test("a webhook is forwarded without RF_HA_WRITES, and refused while the leader lacks its hook", async () => {
  await using leader = await startHttpNode({ RF_HOOKS: JSON.stringify({ github: HOOKS.github }) });
  const settings = { ...FORWARDING, RF_HA_WRITES: "redirect", RF_HOOKS: JSON.stringify(HOOKS) };
  await using node = await startHttpNode(settings);
  follow(node, leader.url);

  expect(await deliver(node.url, "github", "x")).toMatchObject({ status: 200, duplicate: false });
  expect(await deliver(node.url, "plain", "x")).toMatchObject({ error: "not_ready" });
  const counts = [node, leader].map(({ serving }) => serving.hooks.counts.get("github")?.stored);
  expect(counts).toEqual([1, 0]);
});

test("writes of all kinds are stored by the leader, and its replies are returned", async () => {
  await using nodes = await pair();
  const { client, atLeader } = nodes;

  expect(await client.post("/broker/topics", { name: "t", partitions: 2 })).toMatchObject({
    status: 200,
    json: { ok: true, topic: "t", partitions: 2 },
  });
  const path = "/broker/topics/t/produce?partition=1&key=a%2Fb&idempotency_key=k";
  expect((await client.post(path, "value")).json).toMatchObject({ offset: 0, duplicate: false });
  expect((await client.post(path, "value")).json).toMatchObject({ offset: 0, duplicate: true });
  const lines = `${"x".repeat(1000)}\n`.repeat(1500);
  expect(
    (await client.post("/broker/topics/t/produce-ndjson?partition=0", lines)).json,
  ).toMatchObject({ first_offset: 0, count: 1500 });
  expect(
    (await client.post("/broker/commit", { topic: "t", group: "g", partition: 0, offset: 9 }))
      .status,
  ).toBe(200);
  expect((await client.call("PUT", "/kv/n/key", { body: "one" })).json).toMatchObject({ cas: 1 });
  expect((await client.call("DELETE", "/kv/n/key")).json).toMatchObject({ deleted: true });
  // The forwarding node passes the leader's errors on to the client unchanged.
  expect((await client.post("/broker/topics", {})).json).toMatchObject({ error: "missing_topic" });

  const { json } = await atLeader.get("/broker/consume/t/g/1?offset=0");
  expect(json.messages).toMatchObject([{ offset: 0, key: "a/b", value: "value" }]);
  expect(nodes.node.http.probe.forwarded).toEqual({ answered: 8, unreachable: 0, unknown: 0 });
  expect(nodes.node.http.probe.inflightBytes).toBe(0);
});

test("reads, queries and tails of a rocket topic are answered by the leader", async () => {
  await using nodes = await pair();
  const { client, node } = nodes;
  const rocket = { name: "r", partitions: 1, mode: "rocket" };
  await client.post("/broker/topics", rocket);
  follow(node);
  await client.post("/broker/topics", rocket);
  const { url: leader_url } = nodes.leader;
  follow(node, leader_url);
  node.broker.leaderGate = () => refuse("redirect_to_leader", undefined, { leader_url });
  await client.post("/broker/topics/r/produce?partition=0", '{"n":7}');

  const consumed = await client.get("/broker/consume/r/g/0?offset=0&wait_ms=1000");
  const queried = await client.post("/broker/query", { source: { topic: "r", offset: 0 } });

  expect(consumed.json.messages).toMatchObject([{ value: '{"n":7}' }]);
  expect(queried.json.stats).toMatchObject({ matched: 1 });
  expect(node.http.probe.forwarded).toMatchObject({ answered: 4 });
});

test("a request with a missing or unknown token is not forwarded, and the reply says whether it is missing or unknown", async () => {
  await using nodes = await pair();
  const ask = (token: string | null) => nodes.client.post("/broker/topics", {}, { token });

  const [missing, unknown] = [await ask(null), await ask("unknown")];

  expect([missing.status, unknown.status]).toEqual([401, 401]);
  expect(missing.json.message).toContain("header is missing");
  expect(unknown.json.message).toContain("is not known");
  expect(nodes.node.http.probe.forwarded?.answered).toBe(0);
});

test("if the leader cannot be reached, the reply says that nothing was stored", async () => {
  await using node = await startHttpNode(FORWARDING);
  const client = await ContractClient.connect(node.url);
  follow(node, "http://127.0.0.1:1");

  const reply = await client.post("/broker/topics/t/produce?partition=0", "x");

  expect(reply).toMatchObject({ status: 503, json: { error: "not_leader", ok: false } });
  expect(reply.headers.get("retry-after")).toBe("1");
  expect(node.http.probe.forwarded).toEqual({ answered: 0, unreachable: 1, unknown: 0 });
});

test("if the leader stops before it replies, the outcome is unknown and the write is not repeated", async () => {
  let requests = 0;
  using leader = await brokenLeader((socket) => {
    socket.once("data", () => {
      requests += 1;
      socket.destroy();
    });
  });
  await using node = await startHttpNode(FORWARDING);
  const client = await ContractClient.connect(node.url);
  follow(node, leader.url);

  const reply = await client.post("/broker/topics/t/produce?partition=0", "x");

  expect(reply).toMatchObject({ status: 504, json: { error: "timeout", outcome: "unknown" } });
  expect(requests).toBe(1);
});

test("a request is forwarded only once, and clients are never redirected", async () => {
  await using last = await startHttpNode(FORWARDING);
  follow(last, "http://leader.example:1109");
  await using first = await startHttpNode(FORWARDING);
  follow(first, last.url);
  const client = await ContractClient.connect(first.url);

  const reply = await client.post("/broker/topics/t/produce?partition=0", "x");

  expect(reply).toMatchObject({ status: 503, json: { error: "not_leader" } });
});

test("if the leader changes while a record arrives, nothing is stored", async () => {
  await using node = await startHttpNode(FORWARDING);
  const client = await ContractClient.connect(node.url);
  const topic = await client.topic();
  node.broker.produce = () =>
    refuse("redirect_to_leader", undefined, { leader_url: "http://leader.example:1109" });

  const reply = await client.post(`/broker/topics/${topic}/produce?partition=0`, "x");

  expect(reply).toMatchObject({ status: 503, json: { error: "not_leader" } });
});

test("writes are stored while hundreds of workers wait for messages", async () => {
  await using nodes = await pair();
  const { client } = nodes;
  await client.post("/broker/topics", { name: "jobs", partitions: 1 });
  await client.call("PUT", "/broker/groups/jobs/g", { body: { mode: "queue" } });
  const body = JSON.stringify({ topic: "jobs", group: "g", wait_ms: 20_000 });
  // Use `request` for the 400 workers, because `fetch` runs at most 256 requests at a time.
  const headers = { authorization: "Bearer dev", "content-length": body.length };
  const workers = Array.from({ length: 400 }, () =>
    request(`${nodes.node.url}/broker/lease`, { method: "POST", headers })
      .on("error", () => undefined)
      .end(body),
  );
  while (nodes.leader.http.probe.longPolls < workers.length) await Bun.sleep(10);
  expect((await client.post("/broker/topics/jobs/produce", "x")).status).toBe(200);
  // The write has waited for no poll to end. One worker gets its record.
  expect(nodes.leader.http.probe.longPolls).toBeGreaterThanOrEqual(workers.length - 1);
  for (const worker of workers) worker.destroy();
  while (nodes.leader.http.probe.longPolls > 0) await Bun.sleep(10);
}, 300_000);

/** Starts a fake leader that answers each request with `fetch`. */
const fakeLeader = (fetch: (request: Request) => Response | Promise<Response>) =>
  Bun.serve({ hostname: "127.0.0.1", port: 0, fetch });

test("the leader gets the client's Host, and the bytes of its headers", async () => {
  const seen: (string | null)[] = [];
  using leader = fakeLeader(({ headers }) => {
    seen.push(headers.get("host"), headers.get("record-name"));
    return new Response("");
  });
  await using node = await startHttpNode(FORWARDING);
  follow(node, leader.url.origin);
  const name = Buffer.from("José").toString("latin1");
  const headers = { authorization: "Bearer dev", host: "localhost:1112", "record-name": name };

  await fetch(`${node.url}/broker/topics/t/produce`, { method: "POST", body: "x", headers });

  expect(seen).toEqual(["localhost:1112", name]);
});

test("the certificate must name the leader, whatever the client's Host is", async () => {
  const authority = await makeAuthority(["localhost"]);
  const { caPath, certPath, keyPath } = authority.pathsOf("localhost");
  const tls = { cert: await Bun.file(certPath).text(), key: await Bun.file(keyPath).text() };
  const serve = (hostname) => Bun.serve({ hostname, port: 0, tls, fetch: () => new Response("") });
  using leader = serve("127.0.0.1");
  using unnamed = serve("127.0.0.2");
  const ask = (address: string, host: string) =>
    new LeaderConnections(caPath).exchange(`https://${address}`, {
      head: `GET / HTTP/1.1\r\nhost: ${host}\r\n\r\n`,
      body: undefined,
    }).reply;
  const untrusted = await new LeaderConnections(undefined).exchange(
    `https://localhost:${leader.port}`,
    GET,
  ).reply;

  const named = await ask(`localhost:${leader.port}`, "balancer");
  const other = await ask(`127.0.0.2:${unnamed.port}`, "localhost");
  authority.clean();

  expect(named).toMatchObject({ ok: true, value: { status: 200 } });
  expect(other).toMatchObject({ ok: false, error: { isUnsent: true } });
  expect(untrusted).toMatchObject({ ok: false, error: { isUnsent: true } });
});

test("the certificate that the leader has named needs no authority, and admits no other", async () => {
  const authority = await makeAuthority(["one", "two"]);
  const read = async (id: string) => {
    const { certPath, keyPath } = authority.pathsOf(id);
    return { cert: await Bun.file(certPath).text(), key: await Bun.file(keyPath).text() };
  };
  const [one, two] = [await read("one"), await read("two")];
  let requests = 0;
  const fetch = () => new Response(`${++requests}`);
  using leader = Bun.serve({ hostname: "127.0.0.2", port: 0, tls: one, fetch });
  const ask = ({ cert }: typeof one, caPath?: string) =>
    new LeaderConnections(caPath, () => ({
      certificate: new X509Certificate(cert).fingerprint256,
    })).exchange(`https://127.0.0.2:${leader.port}`, GET).reply;

  const replies = [await ask(one), await ask(one, authority.pathsOf("one").caPath), await ask(two)];
  authority.clean();

  expect(replies.map(({ ok }) => ok)).toEqual([true, true, false]);
  expect(requests).toBe(2);
});

test("the address of replication comes first, and the DNS helps if nothing listens there", async () => {
  using resolved = fakeLeader(() => new Response("resolved"));
  const { port } = resolved;
  using _known = Bun.serve({ hostname: "127.0.0.2", port, fetch: () => new Response("known") });
  const ask = async (address: string) => {
    const client = new LeaderConnections(undefined, () => ({ address }));
    const reply = await client.exchange(`http://localhost:${port}`, GET).reply;
    return reply.ok && `${reply.value.body}`;
  };

  expect([await ask("127.0.0.2"), await ask("127.0.0.3")]).toEqual(["known", "resolved"]);
  const cutOff = new LeaderConnections(undefined, () => ({ isCutOff: true }));
  const refused = await cutOff.exchange(`http://localhost:${port}`, GET).reply;
  expect(refused).toMatchObject({ ok: false, error: { isUnsent: true } });
});

test("failures to forward are one warning, with their cause", async () => {
  const lines: string[] = [];
  const write = (line: string) => void lines.push(line);
  const logger = createLogger({ level: "warn", component: "test", write, now: Date.now });
  await using node = await startHttpNode(FORWARDING, logger);
  const leader = await brokenLeader(() => undefined);
  leader[Symbol.dispose]();
  follow(node, leader.url);
  const init = { method: "POST", body: "x", headers: { authorization: "Bearer dev" } };

  for (const _ of [1, 2, 3])
    expect((await fetch(`${node.url}/broker/topics/t/produce`, init)).status).toBe(503);

  const events = lines.map((line) => JSON.parse(line));
  expect(events.filter(({ event }) => event === "not_forwarded")).toMatchObject([
    { level: "warn", leader: leader.url, cause: expect.stringContaining("ECONNREFUSED") },
  ]);
});

test("a refusal waits for a small body, but not for ever", async () => {
  await using node = await startHttpNode();
  const socket = connect(Number(new URL(node.url).port), "127.0.0.1");
  let replies = 0;
  socket.on("data", (bytes) => {
    replies += `${bytes}`.split("HTTP/1.1 401").length - 1;
  });
  const head =
    "POST /broker/topics/t/produce HTTP/1.1\r\nhost: localhost\r\ncontent-length: 1\r\n\r\n";

  socket.write(`${head}x`);
  while (replies < 1) await Bun.sleep(5);
  const beganMs = performance.now();
  socket.write(head);
  while (replies < 2) await Bun.sleep(5);
  socket.destroy();

  expect(performance.now() - beganMs).toBeGreaterThan(300);
});

test("through a follower, Slack's forms get an empty reply, and Discord's pings end a run of refusals", async () => {
  const hooks = { RF_HOOKS: JSON.stringify(SENDER_HOOKS) };
  await using leader = await startHttpNode(hooks);
  await using node = await startHttpNode({ ...FORWARDING, ...hooks });
  follow(node, leader.url);
  const send = (scheme: string, body: string, signed = body) => {
    const headers = HEADERS[scheme]!(signed, `${Math.floor(Date.now() / 1000)}`);
    return fetch(`${node.url}/hooks/${scheme}`, { method: "POST", body, headers });
  };
  const { counts } = node.serving.hooks;

  const modal = await send("slack", `payload=${encodeURIComponent('{"type":"view_submission"}')}`);
  await send("slack", "ssl_check=1");
  await send("discord", '{"type":0}', "other");
  const before = counts.get("discord")?.streak?.count;
  await send("discord", '{"type":0}');

  expect([modal.status, await modal.text()]).toEqual([200, ""]);
  expect(counts.get("slack")).toMatchObject({ stored: 1, streak: undefined });
  expect([before, counts.get("discord")?.streak]).toEqual([1, undefined]);
});

test("replies of any length and framing arrive whole, however they are cut, over one connection", async () => {
  const prng = new Prng(7);
  let [body, connections] = [Buffer.alloc(0), 0];
  using leader = await brokenLeader((socket) => {
    connections += 1;
    socket.setNoDelay(true).on("data", async () => {
      const framed = prng.chance(0.5)
        ? [`content-length: ${body.length}\r\n\r\n`, body]
        : [
            `transfer-encoding: chunked\r\n\r\n${body.length.toString(16)}\r\n`,
            body,
            "\r\n0\r\n\r\n",
          ];
      const bytes = Buffer.concat(
        ["HTTP/1.1 200 OK\r\n", ...framed].map((part) => Buffer.from(part)),
      );
      for (let at = 0; at < bytes.length; await Bun.sleep(0)) {
        const end = at + 1 + prng.below(at < 60 ? 30 : bytes.length);
        socket.write(bytes.subarray(at, end));
        at = end;
      }
    });
  });
  const client = new LeaderConnections(undefined);
  for (let i = 0; i < 60; i++) {
    body = Buffer.from(
      Array.from({ length: 1 + prng.below(2 ** (i % 20)) }, () => prng.below(256)),
    );
    const reply = await client.exchange(leader.url, GET).reply;
    expect(reply.ok && body.equals(await new Response(reply.value.body).bytes())).toBe(true);
  }
  expect(connections).toBe(1);
  expect(client.sweep(performance.now() + 60_000)).toBe(false);
});

test("a long reply is not read from the leader faster than by the client", async () => {
  let sent = 0;
  using leader = fakeLeader(() => {
    const pull = (stream: ReadableStreamDefaultController) => {
      sent += 1;
      if (sent > 4096) stream.close();
      else stream.enqueue(new Uint8Array(65_536));
    };
    return new Response(new ReadableStream({ pull }));
  });
  const reply = await new LeaderConnections(undefined).exchange(leader.url.origin, GET).reply;
  for (let before = -1; before !== sent; await Bun.sleep(100)) before = sent;

  expect(sent).toBeLessThan(2048);
  let bytes = 0;
  if (reply.ok) for await (const piece of reply.value.body as ReadableStream) bytes += piece.length;
  expect(bytes).toBe(4096 * 65_536);
});

test("nothing in a target begins a second request", () => {
  const head = requestHead(new Request("http://a/"), "/é HTTP/1.1\r\n\r\nGET /%41", 0, "n");

  expect(head.split("\r\n")[0]).toBe("GET /%C3%A9%20HTTP/1.1%0D%0A%0D%0AGET%20/%41 HTTP/1.1");
});

test("a write is answered only after this node has applied it, or has waited in vain", async () => {
  await using nodes = await pair();
  const events: string[] = [];
  nodes.node.broker.readBarrier = async () => {
    await nodes.client.get("/health");
    events.push("applied");
    return succeed(undefined);
  };

  await nodes.client.post("/broker/topics", { name: "t" });
  events.push("answered");
  nodes.node.broker.readBarrier = async () => ({ ok: false, error: refuse("no_quorum") });

  expect(events).toEqual(["applied", "answered"]);
  expect((await nodes.client.post("/broker/topics/t/produce", "x")).status).toBe(200);
});

test("a write waits for its own log index if it is committed, and otherwise for the leader's", async () => {
  const replies = [
    '{"ok":true,"offset":1,"batch_id":41,"sealed":true,"synced":true}',
    '{"ok":true,"cas":2,"synced":true,"batch_id":42}',
    '{"ok":true,"offset":1,"batch_id":43,"sealed":true,"synced":false}',
    '{"ok":true,"offset":1,"synced":null,"duplicate":true}',
    JSON.stringify({ ok: true, synced: true, warnings: [',"batch_id":1,'] }),
  ];
  const left = [...replies];
  using leader = fakeLeader(() => new Response(left.shift()));
  await using node = await startHttpNode(FORWARDING);
  const client = await ContractClient.connect(node.url);
  follow(node, leader.url.origin);
  const indexes: (number | undefined)[] = [];
  node.broker.readBarrier = async (_timeoutMs, index) => succeed(void indexes.push(index));

  for (const _ of replies) await client.post("/broker/topics/t/produce", "x");

  expect(indexes).toEqual([41, 42, undefined, undefined, undefined]);
});

test("a request and a stream that a silent leader holds end when the leader changes", async () => {
  const arrived = Promise.withResolvers<void>();
  using leader = await brokenLeader((socket) => {
    socket.once("data", (head) => {
      if (String(head).includes("lease")) arrived.resolve();
      else socket.write("HTTP/1.1 200 OK\r\ntransfer-encoding: chunked\r\n\r\n1\r\nx\r\n");
    });
  });
  await using node = await startHttpNode(FORWARDING);
  const client = await ContractClient.connect(node.url);
  follow(node, leader.url);
  // Without the change of the leader, both would outlast the time limit of this test.
  const lease = client.post("/broker/lease", { topic: "t", group: "g" });
  const stream = await fetch(`${node.url}/broker/redrive`, {
    method: "POST",
    headers: { authorization: "Bearer dev" },
  });
  const read = stream.text().catch(() => "cut off");
  await arrived.promise;

  follow(node);

  expect(await lease).toMatchObject({ status: 504, json: { outcome: "unknown" } });
  expect(await read).toBe("cut off");
}, 60_000);

test("a node that redirects forwards a request that asks for it", async () => {
  await using leader = await startHttpNode();
  await using node = await startHttpNode({ ...FORWARDING, RF_HA_WRITES: "redirect" });
  follow(node, leader.url);
  const client = await ContractClient.connect(node.url);
  const create = (headers = {}) => client.post("/broker/topics", { name: "t" }, { headers });

  expect((await create()).status).toBe(307);
  expect((await create({ "ayder-forward": "1" })).status).toBe(200);
});

test.each([
  ["POST", "/broker/topics/t/produce", 10_000],
  ["POST", "/broker/topics/t/produce?timeout_ms=200", 5200],
  ["POST", "/broker/topics/t/produce?timeout_ms=x", 10_000],
  ["PUT", "/kv/n/k?timeout_ms=60000", 65_000],
  ["GET", "/broker/consume/r/g?wait_ms=20000&timeout_ms=8000", 33_000],
  ["POST", "/broker/sql", 125_000],
  ["POST", "/broker/query?consistency=local", 125_000],
  ["DELETE", "/kv/n?all=1", 125_000],
])("%s %s may take %d ms at the leader", (method, target, timeoutMs) => {
  expect(forwardTimeoutMs(method, target, 5000)).toBe(timeoutMs);
});
