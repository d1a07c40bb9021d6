// Produce, Fetch, ListOffsets and Metadata on the binary, beside HTTP.

import { afterAll, beforeAll, describe, expect, test } from "bun:test";
import { CODE } from "../../../src/server/kafka/codes.ts";
import { FETCH } from "../../../src/server/kafka/fetch.ts";
import { LIST_OFFSETS } from "../../../src/server/kafka/list-offsets.ts";
import { METADATA } from "../../../src/server/kafka/metadata.ts";
import { PRODUCE } from "../../../src/server/kafka/produce.ts";
import { INIT_PRODUCER_ID } from "../../../src/server/kafka/transactions.ts";
import { temporaryDirectory } from "../../support/disk/real-disk.ts";
import { testDirectory } from "../../support/disk/test-directory.ts";
import { expected, randomRecords, randomRequests } from "../../support/fuzz/kafka-parsers.ts";
import {
  framed,
  KAFKA_ENV,
  KafkaClient,
  kafkaPort,
  only,
  requestFrame,
} from "../../support/kafka.ts";
import { decodeBatches, encodeBatch, seal } from "../../support/kafka-batch.ts";
import { CODECS } from "../../support/kafka-codecs.ts";
import { Prng } from "../../support/prng.ts";
import {
  type RunningNode,
  SMALL_SEGMENTS,
  startNode,
  waitUntil,
} from "../../support/process/node.ts";
import { call, createTopic, metrics, produce, readAll } from "../../support/process/node-client.ts";

const directory = temporaryDirectory();
const TOKENS = "dev,orders-only@write=orders.*,reader@read,slow@write@5:1";
let node: RunningNode;
let port = 0;
let client: KafkaClient;
let topics = 0;

beforeAll(async () => {
  const env = {
    ...KAFKA_ENV,
    ...SMALL_SEGMENTS,
    RF_BEARER_TOKENS: TOKENS,
    RF_KAFKA_PARTITIONS: "3",
  };
  node = await startNode({ dataDir: directory.path, env });
  port = await kafkaPort(node);
  client = await KafkaClient.connect(port);
});

afterAll(async () => {
  client[Symbol.dispose]();
  await node.kill("SIGKILL");
  directory.clean();
});

async function newTopic(partitions = 1): Promise<string> {
  const name = `topic-${++topics}`;
  await createTopic(node.url, name, partitions);
  return name;
}

const post = async (path: string, body: unknown) =>
  (await call(node.url, path, { method: "POST", body: JSON.stringify(body) })).json();

const values = ({ records }: { records: readonly { value: Buffer | null }[] }) =>
  records.map(({ value }) => value?.toString());

async function offsetFor(name: string, timeMs: number) {
  const reply = await client.ask(LIST_OFFSETS, { topics: [{ name, partitions: [{ timeMs }] }] });
  return only(only(reply.topics).partitions);
}

describe("produce and fetch", () => {
  test("records of every codec come back unchanged, from any offset", async () => {
    const [topic, random] = [await newTopic(), new Prng(7)];
    const written = [];
    for (const { attributes, pack } of CODECS) {
      const records = randomRecords(random, 20);
      const reply = await client.produce(topic, 0, records, {
        attributes,
        pack: (plain) => pack(plain, random),
      });
      expect(reply).toMatchObject({ error: CODE.none, offset: written.length, startOffset: 0 });
      written.push(...records);
    }
    for (const offset of [0, 33, 99])
      expect((await client.fetch(topic, 0, offset)).records).toEqual(
        expected(written.slice(offset), offset) as never,
      );
  });

  test("every version of Produce and Fetch works", async () => {
    const name = await newTopic();
    for (let version = 0; version <= 9; version++) {
      const partitions = [{ records: encodeBatch([{ value: `v${version}` }]) }];
      const reply = await client.ask(PRODUCE, { acks: 1, topics: [{ name, partitions }] }, version);
      expect(only(only(reply.topics).partitions)).toMatchObject({ error: 0, offset: version });
    }
    for (let version = 4; version <= 12; version++) {
      const partitions = [{ offset: 9, maxBytes: 1000 }];
      const reply = await client.ask(
        FETCH,
        { maxBytes: 1000, topics: [{ name, partitions }] },
        version,
      );
      const { records, endOffset } = only(only(reply.topics).partitions);
      expect([
        endOffset,
        ...values({ records: decodeBatches(records ?? Buffer.alloc(0)) }),
      ]).toEqual([10, "v9"]);
    }
  });

  test("a record of HTTP has its append time, and a waiting fetch gets it", async () => {
    const topic = await newTopic();
    const waiting = client.fetch(topic, 0, 0, { waitMs: 50_000 });
    await waitUntil(
      "the fetch waits",
      async () => (await metrics(node.url, ["ayder_http_long_polls"]))[0] === 1 || undefined,
    );
    await produce(node.url, { topic }, "from curl");
    const { messages } = (await (await call(node.url, `/broker/consume/${topic}/g`)).json()) as {
      messages: { timestamp_ms: number }[];
    };
    expect((await waiting).records).toEqual(
      expected([{ value: "from curl", timeMs: only(messages).timestamp_ms }]) as never,
    );
  });

  test("a fetch waits for its minimum of bytes", async () => {
    const topic = await newTopic();
    await produce(node.url, { topic }, "small");
    const waiting = client.fetch(topic, 0, 0, { waitMs: 50_000, minBytes: 1000 });
    await produce(node.url, { topic }, "tiny");
    await produce(node.url, { topic }, "x".repeat(2000));
    expect((await waiting).records).toHaveLength(3);
  });

  test("a reply keeps to its limits, except for its first record", async () => {
    const name = await newTopic(3);
    for (const index of [0, 1, 2])
      await client.produce(name, index, Array(5).fill({ value: "x".repeat(1000) }));
    const counts = async (maxBytes: number, each: number) => {
      const partitions = [0, 1, 2].map((index) => ({ index, maxBytes: each }));
      const reply = await client.ask(FETCH, { maxBytes, topics: [{ name, partitions }] });
      return only(reply.topics).partitions.map(
        ({ records }) => decodeBatches(records ?? Buffer.alloc(0)).length,
      );
    };
    expect(await counts(1 << 20, 2500)).toEqual([2, 2, 2]);
    expect(await counts(6500, 1 << 20)).toEqual([5, 1, 0]);
    expect(await counts(1, 1)).toEqual([1, 0, 0]);
  });

  test("overlapping requests keep their order, and acks=0 gets no reply", async () => {
    const name = await newTopic();
    const partitions = [{ records: encodeBatch([{ value: "quiet" }]) }];
    client.socket.write(requestFrame(PRODUCE, { acks: 0, topics: [{ name, partitions }] }));
    const [, gzip] = CODECS;
    const replies = await Promise.all(
      Array.from({ length: 2000 }, (_, i) =>
        // Some are decompressed in another thread, and must not be overtaken.
        i % 500 === 0
          ? client.produce(name, 0, Array(2).fill({ value: "x".repeat(200_000) }), gzip)
          : client.produce(name, 0, [{ value: `${i}` }, { value: "" }]),
      ),
    );
    expect(replies.map(({ offset }) => offset)).toEqual(replies.map((_, i) => 1 + 2 * i));
  });

  test("the requests of a producer that closes without waiting are stored", async () => {
    const name = await newTopic();
    using leaving = await KafkaClient.connect(port);
    const partitions = [{ records: encodeBatch([{ value: "bye" }]) }];
    const frame = requestFrame(PRODUCE, { acks: 0, topics: [{ name, partitions }] });
    leaving.socket.end(Buffer.concat(Array(3000).fill(frame)));
    await waitUntil(
      "all are stored",
      async () => (await offsetFor(name, -1)).offset === 3000 || undefined,
    );
  });

  test("a bad batch gets its error, and stores nothing", async () => {
    const topic = await newTopic();
    const good = () => encodeBatch([{ value: "a" }, { value: "b" }]);
    const changed = (at: number, byte: number) => good().fill(byte, at, at + 1);
    const bomb = { value: Buffer.alloc(200_000) };
    const cases = [
      [changed(62, 9), CODE.corruptMessage],
      [changed(16, 1), CODE.unsupportedForMessageFormat],
      [seal(changed(22, 7)), CODE.unsupportedCompressionType],
      [seal(changed(22, 32)), CODE.invalidRecord],
      [seal(changed(61, 40)), CODE.invalidRecord],
      [Buffer.concat([good(), good()]), CODE.invalidRecord],
      [
        encodeBatch([{ key: "k".repeat(200_000), value: "v".repeat(100_000) }]),
        CODE.messageTooLarge,
      ],
      [encodeBatch([{ timeMs: Date.now() + 7_200_000 }]), CODE.invalidTimestamp],
      [encodeBatch([{ timeMs: -(2 ** 47) }]), CODE.invalidTimestamp],
      ...CODECS.slice(1).map(
        ({ attributes, pack }) =>
          [
            encodeBatch([bomb, bomb, bomb], {
              attributes,
              pack: (plain) => pack(plain, new Prng(1)),
            }),
            CODE.messageTooLarge,
          ] as const,
      ),
    ] as const;
    for (const [batch, error] of cases) {
      using own = await KafkaClient.connect(port);
      expect(await own.produce(topic, 0, batch)).toMatchObject({
        error,
        offset: -1,
        message: expect.any(String),
      });
    }
    expect((await client.produce(topic, 1, good())).error).toBe(CODE.unknownTopicOrPartition);
    expect((await client.produce("no name", 0, good())).error).toBe(CODE.invalidTopic);
    expect(await readAll(node.url, topic, 0)).toEqual([]);
  });

  test("after a refusal that an idempotent producer retries, its later batches do not overtake", async () => {
    const topic = await newTopic();
    using own = await KafkaClient.connect(port);
    const first = own.produce("missing", 0, [{ value: "first" }], { producerId: 5 });
    const second = own
      .produce(topic, 0, [{ value: "second" }], { producerId: 5, sequence: 1 })
      .catch(() => "closed");
    expect([(await first).error, await second]).toEqual([CODE.unknownTopicOrPartition, "closed"]);
    expect(await readAll(node.url, topic, 0)).toEqual([]);
  });

  test("an offset outside the readable range is an error, also after retention", async () => {
    const topic = await newTopic();
    await client.produce(
      topic,
      0,
      ["a", "b", "c"].map((value) => ({ value })),
    );
    await post("/broker/delete-before", { topic, partition: 0, before_offset: 2 });
    for (const offset of [1, 4])
      expect((await client.fetch(topic, 0, offset)).error).toBe(CODE.offsetOutOfRange);
    expect(values(await client.fetch(topic, 0, 2))).toEqual(["c"]);
    expect([(await offsetFor(topic, -2)).offset, (await offsetFor(topic, -1)).offset]).toEqual([
      2, 3,
    ]);
  });
});

test("a search by time finds the first record with a later event time, however the times are ordered", async () => {
  const topic = await newTopic();
  const nowMs = Date.now();
  const times = [1000, nowMs + 600_000, 500, nowMs + 1_800_000, nowMs - 1000];
  for (const timeMs of times) await client.produce(topic, 0, [{ timeMs }]);
  for (const timeMs of [0, 600, 1001, nowMs, nowMs + 600_000, nowMs + 600_001, nowMs + 1_800_001]) {
    const offset = times.findIndex((own) => own >= timeMs);
    expect(await offsetFor(topic, timeMs)).toMatchObject({
      error: 0,
      offset,
      timeMs: times[offset] ?? -1,
    });
  }
  expect((await offsetFor(topic, -3)).offset).toBe(3);
});

describe("metadata", () => {
  test("creates a topic on demand, finds it by its id, and hides rocket topics", async () => {
    const ask = async (name: string, mayCreate: boolean) =>
      only((await client.metadata({ topics: [{ name }], mayCreate })).topics);
    expect((await ask("fresh", false)).error).toBe(CODE.unknownTopicOrPartition);
    const { id, partitions } = await ask("fresh", true);
    const { brokers, topics: byId } = await client.ask(METADATA, { topics: [{ id, name: null }] });
    expect(only(byId).name).toBe("fresh");
    expect(only(brokers)).toMatchObject({ host: "127.0.0.1", port });
    expect(partitions.map(({ leaderId }) => leaderId)).toEqual(Array(3).fill(only(brokers).id));
    await post("/broker/topics", { name: "in-memory", mode: "rocket" });
    expect((await ask("in-memory", true)).error).toBe(CODE.unknownTopicOrPartition);
    expect((await ask("a b", true)).error).toBe(CODE.invalidTopic);
  });
});

describe("tokens", () => {
  test("a narrow token sees, creates, reads and writes only its topics", async () => {
    const other = await newTopic();
    using narrow = await KafkaClient.connect(port, { token: "orders-only" });
    const asked = await narrow.metadata({
      topics: [{ name: "orders.eu" }, { name: "foreign" }, { name: other }],
    });
    expect(asked.topics.map(({ error }) => error)).toEqual([0, 29, 29]);
    expect((await narrow.ask(METADATA, { topics: null })).topics.map(({ name }) => name)).toEqual([
      "orders.eu",
    ]);
    expect((await narrow.produce("orders.eu", 0, [{ value: "x" }])).error).toBe(CODE.none);
    expect((await narrow.produce(other, 0, [{ value: "x" }])).error).toBe(
      CODE.topicAuthorizationFailed,
    );
    expect((await narrow.fetch(other, 0, 0)).error).toBe(CODE.topicAuthorizationFailed);
  });

  test("a reading token writes and creates nothing", async () => {
    const topic = await newTopic();
    using reading = await KafkaClient.connect(port, { token: "reader" });
    expect((await reading.fetch(topic, 0, 0)).error).toBe(CODE.none);
    expect((await reading.produce(topic, 0, [{}])).error).toBe(CODE.topicAuthorizationFailed);
    expect((await reading.ask(INIT_PRODUCER_ID, {})).error).toBe(CODE.clusterAuthorizationFailed);
    expect(only((await reading.ask(METADATA, { topics: [{ name: "unmade" }] })).topics).error).toBe(
      3,
    );
  });

  test("a wrong password is refused, even while `dev` would do", async () => {
    using stranger = await KafkaClient.connect(port);
    expect(await stranger.logIn("wrong")).toBe(CODE.saslAuthenticationFailed);
    await stranger.closed;
  });

  test("above the rate limit requests wait, and say so", async () => {
    const name = await newTopic();
    using slow = await KafkaClient.connect(port, { token: "slow" });
    const request = { acks: 1, topics: [{ name, partitions: [{ records: encodeBatch([{}]) }] }] };
    const replies = await Promise.all([1, 2, 3, 4].map(() => slow.ask(PRODUCE, request)));
    expect(replies.map(({ topics: [topic] }) => topic?.partitions[0]?.offset)).toEqual([
      0, 1, 2, 3,
    ]);
    expect(replies.some(({ throttleMs }) => throttleMs > 0)).toBe(true);
  });
});

describe("connections", () => {
  test("a newer ApiVersions is answered in version 0 with only the versions of ApiVersions", async () => {
    const reply = await client.exchange(
      framed(Buffer.of(0, 18, 0, 99, 0, 0, 0, 7, 255, 255, 0, 1, 2)),
    );
    expect([reply.readInt32BE(0), reply.readInt16BE(4)]).toEqual([7, CODE.unsupportedVersion]);
    // One row: ApiVersions, from 0 to 3.
    expect(reply.toString("hex", 6)).toBe("00000001001200000003");
  });

  test.each([
    ["an unknown request", framed(Buffer.of(0, 99, 0, 0, 0, 0, 0, 1, 255, 255))],
    ["an unknown version", framed(Buffer.of(0, 1, 0, 99, 0, 0, 0, 1, 255, 255))],
    [
      "a request that is cut short",
      framed(Buffer.of(0, 3, 0, 1, 0, 0, 0, 1, 255, 255, 0, 0, 0, 5)),
    ],
    ["a negative length", Buffer.of(255, 255, 255, 255)],
    [
      "too many list items",
      requestFrame(METADATA, { topics: Array(100_001).fill({ name: "" }) }, 1),
    ],
    ["HTTP", Buffer.from("POST / HTTP/1.1\r\n\r\n")],
  ])("%s closes its connection and no other", async (_, bytes) => {
    using own = await KafkaClient.connect(port);
    expect(await own.exchange(bytes).catch(() => "closed")).toBe("closed");
    expect((await client.ask(METADATA, { topics: [] })).brokers).toHaveLength(1);
  });

  test("a request may arrive byte by byte", async () => {
    const frame = requestFrame(METADATA, { topics: [] }, 1, 42);
    using own = await KafkaClient.connect(port);
    for (const byte of frame.subarray(0, -1))
      await new Promise((sent) => own.socket.write(Buffer.of(byte), sent));
    expect((await own.exchange(frame.subarray(-1))).readInt32BE(0)).toBe(42);
  });

  test("no request in any version fails inside the node", async () => {
    const frames = [1, 2].flatMap((seed) => randomRequests(new Prng(seed)));
    await Promise.all(
      frames.map(async (frame) => {
        using own = await KafkaClient.connect(port);
        // A Produce may expect no reply, so another request follows it.
        await own
          .exchange(Buffer.concat([frame, requestFrame(METADATA, { topics: [] })]))
          .catch(() => undefined);
      }),
    );
    expect(await (await call(node.url, "/metrics")).text()).not.toContain('reason="failed"');
    expect(
      node.lines.filter(({ event }) => event === "request_failed" || event === "fatal"),
    ).toEqual([]);
  });
});

test("a repeated batch of an idempotent producer is stored once, also after kill -9", async () => {
  const options = { dataDir: testDirectory(), env: KAFKA_ENV };
  await using first = await startNode(options);
  await createTopic(first.url, "once", 1);
  using before = await KafkaClient.connect(await kafkaPort(first));
  const { producerId } = await before.ask(INIT_PRODUCER_ID, {});
  const records = randomRecords(new Prng(3), 4);
  await before.produce("once", 0, records.slice(0, 2), { producerId });
  await before.produce("once", 0, records.slice(2), { producerId, sequence: 2 });
  await first.kill("SIGKILL");

  await using second = await startNode(options);
  using after = await KafkaClient.connect(await kafkaPort(second));
  expect(
    await after.produce("once", 0, records.slice(2), { producerId, sequence: 2 }),
  ).toMatchObject({ error: 0, offset: 2 });
  expect((await after.produce("once", 0, [{}], { producerId, sequence: 9 })).error).toBe(
    CODE.outOfOrderSequence,
  );
  expect((await after.fetch("once", 0, 0)).records).toEqual(expected(records) as never);
  const waiting = after.fetch("once", 0, 4, { waitMs: 50_000 }).catch(() => undefined);
  expect(await second.kill("SIGTERM")).toEqual({ code: 0, signal: null });
  await waiting;
});
