// Reads records that are only in a bucket through every route and through Kafka's protocol, on a cluster with HTTP threads.
// Then the bucket hangs, loses a pack and damages one.

import { afterAll, beforeAll, describe, expect, test } from "bun:test";
import { CODE } from "../../../src/server/kafka/codes.ts";
import { FETCH } from "../../../src/server/kafka/fetch.ts";
import { LIST_OFFSETS } from "../../../src/server/kafka/list-offsets.ts";
import { KAFKA_ENV, KafkaClient, kafkaPort, only } from "../../support/kafka.ts";
import { decodeBatches, GZIPPED } from "../../support/kafka-batch.ts";
import { Prng } from "../../support/prng.ts";
import { type Cluster, type ClusterNode, startCluster } from "../../support/process/cluster.ts";
import { hasMinio, type Minio, startMinio } from "../../support/process/minio.ts";
import { waitUntil } from "../../support/process/node.ts";
import { createTopic, metrics, tokenOf } from "../../support/process/node-client.ts";

/** Partition 0 of the topic has this many records, all in packs. Partition 1 stays local. */
const COUNT = 3000;
const BATCH = 100;
const DEAD = 5;
const TEST_MS = 300_000;

const prng = new Prng(42);
const noise = (length: number) => Buffer.from(Array.from({ length }, () => prng.below(256)));
const RECORDS = Array.from({ length: COUNT }, (_, n) => ({
  key: noise(8),
  value: n % 10 === 1 ? null : n % 2 === 0 ? Buffer.from(JSON.stringify({ n })) : noise(3000),
  headers: [[Buffer.from("h"), Buffer.concat([Buffer.of(0xff), noise(4)])]] as [Buffer, Buffer][],
}));
const SHOWN = RECORDS.map(({ key, value, headers }, offset) => ({
  offset,
  key_b64: key.toBase64(),
  value_b64: value?.toBase64() ?? null,
  header_list: headers.map(([, bytes]) => ({ name: "h", value_b64: bytes.toBase64() })),
}));
/** The sum of `n` over the records that are JSON. */
const SUM = (COUNT / 2) * (COUNT / 2 - 1);

// biome-ignore lint/suspicious/noExplicitAny: the tests compare the replies with what they expect.
type Json = any;

describe.skipIf(!hasMinio())("records in packs", () => {
  let minio: Minio;
  let cluster: Cluster;
  let leader: ClusterNode;
  let follower: ClusterNode;
  /** May read only the topic. */
  let narrow: string;
  /** The append time of each batch. */
  const times: number[] = [];

  const send = (node: ClusterNode, path: string, init: RequestInit = {}): Promise<Response> => {
    const token = node === leader ? tokenOf(node.url) : narrow;
    const headers = { authorization: `Bearer ${token}`, ...init.headers };
    return fetch(`${node.url}${path}`, { ...init, headers, keepalive: false });
  };
  const ask = async (node: ClusterNode, path: string, body?: object, method = "POST") =>
    (await send(node, path, body && { method, body: JSON.stringify(body) })).json() as Json;
  const kafkaOf = async (node: ClusterNode): Promise<KafkaClient> =>
    KafkaClient.connect(await kafkaPort(node.process));
  const packKeys = async (): Promise<string[]> => {
    const { objects } = await minio.bucket.list("");
    return objects.map(({ key }) => key).filter((key) => key.includes("/pack/"));
  };
  const page = (node: ClusterNode, query: string) =>
    ask(node, `/broker/consume/t/g/0?encoding=b64&${query}`);
  /** Empties a node's cache. */
  const restart = async (node: ClusterNode, env = {}): Promise<void> => {
    await node.kill("SIGTERM");
    node.start(env);
    await cluster.ready();
    await cluster.same();
  };

  beforeAll(async () => {
    minio = await startMinio();
    cluster = await startCluster({
      env: {
        ...minio.env,
        ...KAFKA_ENV,
        RF_KAFKA_COMPRESSION: "producer",
        RF_LOCAL_BYTES: "1",
        RF_SEGMENT_BYTES: `${1 << 20}`,
        RF_BODY_BYTES_MAX: `${1 << 19}`,
        RF_SEGMENTS_KEPT: "0",
        RF_RECORD_BYTES_MAX: `${1 << 19}`,
        RF_HTTP_THREADS: "2",
        RF_HTTP_THREADS_FROM: "0",
      },
    });
    [leader, follower] = [await cluster.leader(), await cluster.follower()];
    await createTopic(leader.url, "t", 2);
    await createTopic(leader.url, "filler", 1);
    narrow = (await ask(leader, "/auth/token", { access: "read", topics: "t" })).token;
    const queue = { mode: "queue", dead_letter: "dead" };
    expect(await ask(leader, "/broker/groups/t/q", queue, "PUT")).toMatchObject({ ok: true });
    using kafka = await kafkaOf(leader);
    for (let offset = 0; offset < COUNT; offset += BATCH) {
      const options = offset % (2 * BATCH) === 0 ? GZIPPED : {};
      const records = RECORDS.slice(offset, offset + BATCH);
      expect((await kafka.produce("t", 0, records, options)).error).toBe(0);
      const first = await page(leader, `offset=${offset}&limit=1`);
      expect(first).toMatchObject({ messages: [{ offset }] });
      times.push(first.messages[0].timestamp_ms);
      // Each wait for a round gives the topic another pack.
      if (offset % 1000 === 900)
        await waitUntil(
          "a pack is stored",
          async () => (await packKeys())[(offset - 900) / 1000],
          60_000,
        );
    }
    const leased = await ask(leader, "/broker/lease", { topic: "t", group: "q", limit: DEAD });
    expect(leased).toMatchObject({ ok: true, count: DEAD });
    const reject = leased.messages.map(({ lease }: Json) => ({ lease, reason: "no" }));
    await ask(leader, "/broker/settle", { topic: "t", group: "q", reject });
    for (let i = 0; i < 8; i++) await kafka.produce("filler", 0, [{ value: noise(400_000) }]);
    await waitUntil(
      "the filler is read from the bucket",
      async () => {
        const before = await coldReads(leader);
        await ask(leader, "/broker/consume/filler/g/0?offset=3&limit=1");
        return (await coldReads(leader)) > before || undefined;
      },
      60_000,
    );
    await cluster.same();
  }, TEST_MS);

  afterAll(async () => {
    await cluster?.[Symbol.asyncDispose]();
    await minio?.[Symbol.asyncDispose]();
  }, TEST_MS);

  test(
    "a follower gives them to consumers, tails, pages and searches by time",
    async () => {
      const consumed: Json[] = [];
      while (consumed.length < COUNT) {
        const { messages } = await page(follower, `offset=${consumed.length}&limit=1000`);
        expect(messages.length).toBeGreaterThan(0);
        consumed.push(...messages);
      }
      expect(consumed).toMatchObject(SHOWN);
      expect(await coldReads(follower)).toBeGreaterThan(0);

      await restart(follower);
      const headers = { accept: "application/x-ndjson" };
      const tail = await send(follower, "/broker/tail/t?offset=0&encoding=b64", { headers });
      let text = "";
      const lines = (): string[] => text.split("\n").slice(0, -1).filter(Boolean);
      for await (const piece of tail.body ?? []) {
        text += Buffer.from(piece).toString();
        if (lines().length >= COUNT) break;
      }
      expect(lines().map((line) => JSON.parse(line))).toMatchObject(SHOWN);

      await restart(follower);
      for (const timeMs of times) {
        const { messages } = await page(follower, `since_ms=${timeMs}&limit=1`);
        expect(messages[0].offset).toBe(BATCH * times.indexOf(timeMs));
      }
      const newest = await ask(follower, "/broker/topics/t/messages?limit=500&encoding=b64");
      expect(newest.messages.map(({ key_b64 }: Json) => key_b64)).toEqual(
        SHOWN.slice(-500)
          .map(({ key_b64 }) => key_b64)
          .reverse(),
      );
      const one = await ask(follower, "/broker/topics/t/messages/0/1233?encoding=b64");
      expect(one.message).toMatchObject(SHOWN[1233] ?? {});
      expect((await ask(follower, "/broker/consume/filler/g/0")).error).toBe("forbidden");
    },
    TEST_MS,
  );

  test(
    "a follower runs queries and SQL on them",
    async () => {
      await restart(follower);
      const measures = [{ op: "sum", field: "n", as: "total" }];
      const source = { topic: "t", limit: "all" };
      const query = await ask(follower, "/broker/query", { source, aggregate: { measures } });
      expect(query).toMatchObject({ aggregates: [{ total: SUM }] });
      await restart(follower);
      const sql = `select count(*), sum(if("offset" % 2 = 0, value->>'n', 0)) from t`;
      expect(await ask(follower, "/broker/sql", { sql })).toMatchObject({ rows: [[COUNT, SUM]] });
    },
    TEST_MS,
  );

  test(
    "Kafka's clients fetch them, and find them by time",
    async () => {
      using kafka = await kafkaOf(leader);
      const fetched: object[] = [];
      while (fetched.length < COUNT) {
        const { error, records } = await kafka.fetch("t", 0, fetched.length);
        expect([error, records.length > 0]).toEqual([CODE.none, true]);
        fetched.push(...records);
      }
      expect(fetched).toMatchObject(RECORDS);
      const compressed = await metrics(leader.url, ["ayder_kafka_compression_input_bytes_total"]);
      expect(compressed).not.toEqual([0]);
      const timeMs = times[17] ?? 0;
      const { topics } = await kafka.ask(LIST_OFFSETS, {
        topics: [{ name: "t", partitions: [{ timeMs }] }],
      });
      expect(only(only(topics).partitions).offset).toBe(BATCH * times.indexOf(timeMs));
    },
    TEST_MS,
  );

  test(
    "a queue lists and redrives its dead letters, and leases every message",
    async () => {
      const { jobs } = await ask(leader, "/broker/groups/t/q/jobs?state=dead&encoding=b64");
      expect(new Set(jobs.map(({ key_b64 }: Json) => key_b64))).toEqual(
        new Set(SHOWN.slice(0, DEAD).map(({ key_b64 }) => key_b64)),
      );
      const redriven = await ask(leader, "/broker/redrive", { from: "dead" });
      expect(redriven).toMatchObject({ redriven: DEAD, copied: 0, skipped: 0 });
      const leased: Json[] = [];
      while (leased.length < COUNT) {
        const request = { topic: "t", group: "q", limit: 1000, lease_ms: 600_000, encoding: "b64" };
        const { messages } = await ask(leader, "/broker/lease", request);
        expect(messages.length).toBeGreaterThan(0);
        leased.push(...messages);
      }
      expect(leased.sort((left, right) => left.offset - right.offset)).toMatchObject(SHOWN);
    },
    TEST_MS,
  );

  test(
    "a node without the setting says so",
    async () => {
      await restart(follower, { RF_BUCKET: "", RF_BUCKET_ENDPOINT: "", RF_LOCAL_BYTES: "0" });
      expect(await page(follower, "offset=0")).toMatchObject({
        error: "bucket_unavailable",
        message: expect.stringContaining("RF_BUCKET"),
      });
    },
    TEST_MS,
  );

  test(
    "while the bucket hangs, only cold reads fail",
    async () => {
      // First, because a new leader counts the jobs of its queues, which would fill its cache.
      minio.pause();
      try {
        await restart(follower);
        await cluster.transfer(follower);
        [leader, follower] = [follower, leader];
        await waitUntil(
          "the new leader has created a queue",
          async () => (await ask(leader, "/broker/groups/t/late", { mode: "queue" }, "PUT")).ok,
        );
        await ask(leader, "/broker/commit", { topic: "t", group: "g", partition: 0, offset: 1500 });
        using kafka = await kafkaOf(leader);
        using stuck = await kafkaOf(leader);
        const startMs = performance.now();
        let hasFailed = false;
        const paths = Array.from({ length: 20 }, (_, i) => `consume/t/g/0?offset=${1000 + 50 * i}`);
        paths.push(`consume/t/g/0?since_ms=${times[15]}`, "topics/t/messages/0/1700");
        const cold = [
          ...paths.map((path) => send(leader, `/broker/${path}`)),
          send(leader, "/broker/sql", { method: "POST", body: "select count(*) from t" }),
        ].map((reply) => reply.finally(() => (hasFailed = true)));
        const coldFetch = stuck.fetch("t", 0, 1500);
        const coldTail = send(leader, "/broker/tail/t/0?offset=1500").then((reply) => reply.text());

        const topics = [{ name: "t", partitions: [{ index: 0, timeMs: -4 }] }];
        const local = only(only((await kafka.ask(LIST_OFFSETS, { topics })).topics).partitions);
        expect(local.offset).toBe(COUNT);

        // This page waits for partition 0 only until partition 1 has a record.
        const mixed = ask(leader, "/broker/consume/t/g");
        expect((await kafka.produce("t", 1, [{ value: "hot" }])).error).toBe(CODE.none);
        const hot = { messages: [{ partition: 1, value: "hot" }] };
        expect(await mixed).toMatchObject(hot);
        expect(await ask(leader, "/broker/consume/t/g/1?since=1h")).toMatchObject(hot);
        expect(await ask(leader, "/broker/groups/t/g")).toMatchObject({ lag: COUNT - 1500 });
        const partitions = [1500, 0].map((offset, index) => ({ index, offset, maxBytes: 1000 }));
        const both = await kafka.ask(FETCH, {
          maxBytes: 1000,
          topics: [{ name: "t", partitions }],
        });
        expect(
          only(both.topics).partitions.map(
            (one) => decodeBatches(one.records ?? Buffer.of()).length,
          ),
        ).toEqual([0, 1]);
        const lease = { topic: "t", group: "late", limit: 10 };
        expect(await ask(leader, "/broker/lease", lease)).toMatchObject(hot);
        // A fetch keeps its wait time, and a later one gets the error of the read that it has begun.
        const impatient = () => kafka.fetch("t", 0, 1500, { waitMs: 200 });
        expect(await impatient()).toMatchObject({ error: CODE.none, records: [] });
        expect(hasFailed).toBe(false);
        const told = waitUntil(
          "a short fetch fails",
          async () => (await impatient()).error !== 0,
          120_000,
        );

        cold.push(send(leader, "/broker/lease", { method: "POST", body: JSON.stringify(lease) }));
        for (const reply of await Promise.all(cold)) {
          expect(await reply.json()).toMatchObject({ error: "bucket_unavailable" });
          expect([reply.status, reply.headers.get("retry-after")]).toEqual([503, "1"]);
        }
        expect((await coldFetch).error).toBe(CODE.storageError);
        await told;
        expect(await coldTail).toContain("bucket_unavailable");
        console.log(`Cold reads failed after ${Math.round(performance.now() - startMs)} ms`);
      } finally {
        minio.resume();
      }
      const again = async () => (await page(leader, "offset=1500&limit=1")).messages;
      expect(await waitUntil("the bucket is read again", again)).toMatchObject([SHOWN[1500]]);
    },
    TEST_MS,
  );

  test(
    "a missing and a damaged pack are named, and every other record is read",
    async () => {
      const [missing = "", damaged = ""] = await packKeys();
      const bytes = await minio.bucket.get(damaged);
      await minio.bucket.put(damaged, bytes.fill(0, bytes.length - 20_000, bytes.length - 19_990));
      await minio.bucket.delete(missing);
      await restart(follower);
      const failures = [];
      for (let offset = 0; offset < COUNT; ) {
        const reply = await page(follower, `offset=${offset}&limit=1000`);
        if (reply.error !== undefined) failures.push([reply.error, reply.key]);
        else expect(reply.messages).toMatchObject(SHOWN.slice(offset, reply.next_offset));
        expect(reply.next_offset).toBeGreaterThan(offset);
        offset = reply.next_offset;
      }
      expect(failures).toEqual([
        ["records_missing", missing],
        ["records_damaged", damaged],
      ]);
      const lost = { error: "records_missing", key: missing };
      expect(await page(follower, `since_ms=${times[0]}`)).toMatchObject(lost);
      expect(await ask(follower, "/broker/sql", { sql: "select count(*) from t" })).toMatchObject(
        lost,
      );
    },
    TEST_MS,
  );
});

/** How many reads of a node have waited for the bucket. */
const coldReads = async ({ url }: ClusterNode): Promise<number> =>
  (await metrics(url, ["ayder_bucket_read_seconds_count"]))[0] ?? 0;
