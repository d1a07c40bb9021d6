// A node that has lost its peers, while its clients still reach it.

import { afterAll, beforeAll, describe, expect, setDefaultTimeout, test } from "bun:test";
import { connect } from "node:http2";
import { METADATA } from "../../../src/server/kafka/metadata.ts";
import { KAFKA_ENV, KafkaClient, kafkaPort } from "../../support/kafka.ts";
import { makeCluster, startCluster } from "../../support/process/cluster.ts";
import { send } from "../../support/process/cluster-client.ts";
import { headersOf } from "../../support/process/node-client.ts";
import { PeerLinks } from "../../support/process/peer-links.ts";

setDefaultTimeout(120_000);

const post = (body) => ({ method: "POST", body: JSON.stringify(body) });

/** The status of a reply, with its error or its number of messages. */
async function outcomeOf(asked) {
  const reply = await asked;
  const { error, messages } = await reply.json();
  return [reply.status, error ?? messages?.length];
}

const NOT_READY = [503, "not_ready"];

describe.each(["0", "1"])("a leader that is cut off, with %s HTTP threads", (threads) => {
  let [cluster, node, peers, kafka, waiting] = [];

  beforeAll(async () => {
    const env = { ...KAFKA_ENV, RF_HTTP_THREADS: threads, RF_WRITE_TIMEOUT_MS: "8000" };
    cluster = await startCluster({ env });
    [node, peers] = [await cluster.leader(), await cluster.followers()];
    for (const name of ["t", "jobs"])
      await send(node, "POST", "/broker/topics", { name, partitions: 1 });
    await send(node, "PUT", "/broker/groups/jobs/q", { mode: "queue" });
    await send(node, "POST", "/broker/topics/t/produce", "first");
    kafka = await KafkaClient.connect(await kafkaPort(node));
    const ask = (path, init) => node.ask(path, { signal: null, ...init });
    const lines = { headers: { ...headersOf(node.url), accept: "application/x-ndjson" } };
    const streams = {
      tail: await ask("/broker/tail/t/0?offset=0"),
      missing: await ask("/broker/tail/missing"),
      lines: await fetch(`${node.url}/broker/tail/t/0?offset=0`, lines),
      watch: await ask("/kv/flags?watch=1"),
    };
    const poll = (query) => outcomeOf(ask(`/broker/consume/t/g/0?${query}`));
    waiting = {
      ...Object.fromEntries(
        Object.entries(streams).map(([name, reply]) => [name, reply.text().catch(() => "cut")]),
      ),
      poll: poll("offset=1&wait_ms=30000"),
      short: poll("offset=0&wait_ms=30000&min_count=2"),
      lease: outcomeOf(ask("/broker/lease", post({ topic: "jobs", group: "q", wait_ms: 30_000 }))),
    };
    await cluster.until("the readers wait", async () =>
      /^ayder_http_long_polls 3$/m.test(await (await ask("/metrics")).text()),
    );
    for (const peer of peers) peer.pause();
    const write = (query) => outcomeOf(ask(`/broker/topics/t/produce?${query}`, post("x")));
    const writes = { keyless: write(""), keyed: write("idempotency_key=k") };
    waiting = { ...waiting, ...writes };
    await waiting.poll;
  });
  afterAll(() => cluster[Symbol.asyncDispose]());

  test("answers a write that is safe to repeat before one that is not", async () => {
    expect(await waiting.keyed).toEqual([504, "timeout"]);
    expect(Bun.peek.status(waiting.keyless)).toBe("pending");
    expect(await waiting.keyless).toEqual([504, "timeout"]);
  });

  test("ends tails, watches, long polls and waiting leases", async () => {
    expect(await waiting.tail).toMatch(/first.*id: 0:\S+\nevent: end\n.*not_ready/s);
    for (const stream of [waiting.missing, waiting.watch])
      expect(await stream).toContain("not_ready");
    expect(await waiting.lines).toBe("cut");
    expect([await waiting.poll, await waiting.lease]).toEqual([NOT_READY, NOT_READY]);
    expect(await waiting.short).toEqual([200, 1]);
    for (const path of ["/broker/tail/t", "/kv/flags?watch=1"])
      expect(await outcomeOf(node.ask(path))).toEqual(NOT_READY);
  });

  test.each(["", "?consistency=linearizable"])(
    "tells an EventSource of /broker/tail/t%s to come back",
    async (query) => {
      const headers = { ...headersOf(node.url), accept: "text/event-stream" };
      const reply = await fetch(`${node.url}/broker/tail/t${query}`, { headers });

      expect([reply.status, await reply.text()]).toEqual([200, expect.stringContaining("retry:")]);
    },
  );

  test.each([
    ["/broker/consume/t/g/0?offset=1"],
    ["/broker/consume/missing/g?offset=0"],
    ["/broker/topics/jobs/messages?limit=1"],
    ["/broker/sql?timeout_ms=60000", post({ sql: "select count(*) from t" })],
    ["/broker/query?timeout_ms=60000", post({ source: { topic: "t" } })],
  ])("answers %s only if the read is explicitly local", async (path, init = {}) => {
    expect(await outcomeOf(node.ask(path, { ...init }))).toEqual(NOT_READY);
    expect((await node.ask(`${path}&consistency=local`, { ...init })).status).toBe(200);
  });

  test("closes the connection with a 503, and keeps that of a local read", async () => {
    const refused = await node.ask("/broker/topics/t/ingest/v1/logs", {
      ...post({ resourceLogs: [{ scopeLogs: [{ logRecords: [{}] }] }] }),
      headers: { ...headersOf(node.url), "content-type": "application/json" },
    });
    const local = await node.ask("/broker/topics/t/messages?limit=1&consistency=local");

    expect([refused.status, refused.headers.get("connection")]).toEqual([503, "close"]);
    expect([local.status, local.headers.get("connection")]).toEqual([200, null]);
  });

  test("sends GOAWAY to a client of HTTP/2 that tries again", async () => {
    const session = connect(node.url, { rejectUnauthorized: false }).on("error", () => {});
    let isSentAway = false;
    session.on("goaway", () => {
      isSentAway = true;
    });
    const headers = {
      ...headersOf(node.url),
      ":method": "POST",
      ":path": "/broker/topics/t/produce",
    };

    for (let attempt = 0; attempt < 2; attempt++) {
      const head = await new Promise((resolve) =>
        session.request(headers).on("response", resolve).resume().end("x"),
      );
      expect(head[":status"]).toBe(503);
    }

    await cluster.until("it is sent away", () => isSentAway);
    session.destroy();
  });

  test("refuses a linearizable read at once, whatever its time limit", async () => {
    for (const [path, init] of [
      ["/broker/sql?timeout_ms=120000", post({ sql: "select 1" })],
      ["/broker/topics/t/messages?limit=1", {}],
    ]) {
      const reply = await node.ask(`${path}&consistency=linearizable`, init);
      expect(await reply.json()).toMatchObject({
        error: "no_quorum",
        message: expect.stringContaining("lost the cluster"),
      });
    }
    expect(await (await node.ask("/metrics_ha")).text()).toContain("\nayder_ha_ready 0\n");
  });

  test("still serves records, backups and the operator", async () => {
    expect(await outcomeOf(node.ask("/broker/consume/t/g/0?offset=0"))).toEqual([200, 1]);
    expect(await (await node.ask("/ready")).json()).toMatchObject({ reason: "no_leader" });
    for (const path of [
      "/health",
      "/ha/membership",
      "/metrics",
      "/admin/backup?consistency=local",
    ]) {
      const reply = await node.ask(path);
      await reply.bytes();
      expect(reply.status, path).toBe(200);
    }
  });

  test("closes the connections of Kafka's clients, also new ones, until it has a leader", async () => {
    const brokersAt = async (connecting) => {
      using client = await connecting;
      return (await client.ask(METADATA, { topics: [] })).brokers.length;
    };
    const port = await kafkaPort(node);
    await expect(brokersAt(kafka)).rejects.toThrow();
    await expect(brokersAt(KafkaClient.connect(port))).rejects.toThrow();

    for (const peer of peers) peer.resume();
    await cluster.ready();

    expect(await brokersAt(KafkaClient.connect(port))).toBeGreaterThan(1);
    expect(await outcomeOf(node.ask("/broker/consume/t/g/0?offset=9"))).toEqual([200, 0]);
  });
});

test("a follower that hears its leader but cannot reach it sends its clients away", async () => {
  await using cluster = await makeCluster({ isTls: false });
  using links = await PeerLinks.start(cluster);
  await cluster.ready();
  const [leader, node] = [await cluster.leader(), await cluster.follower()];
  const tail = await node.ask("/broker/tail/t", { signal: null });

  links.cutOneWay(node, leader, "silence");

  expect(await tail.text()).toContain("not_ready");
  expect([await node.isReady(), await leader.isReady()]).toEqual([false, true]);
});
