// What a Kafka client can cost a node: strangers, bombs, clients that never read, floods and idle connections. Also TLS
// and tokens that end.

import { expect, test } from "bun:test";
import { copyFileSync, readFileSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { gzipSync, zstdCompressSync } from "node:zlib";
import { CODE } from "../../../src/server/kafka/codes.ts";
import { FETCH } from "../../../src/server/kafka/fetch.ts";
import { METADATA } from "../../../src/server/kafka/metadata.ts";
import { SASL_HANDSHAKE } from "../../../src/server/kafka/session.ts";
import { isLongRun } from "../../support/available.ts";
import { testDirectory } from "../../support/disk/test-directory.ts";
import { framed, KAFKA_ENV, KafkaClient, kafkaPort, requestFrame } from "../../support/kafka.ts";
import { encodeBatch } from "../../support/kafka-batch.ts";
import {
  refusedStart,
  runCommand,
  spawnNode,
  startNode,
  waitUntil,
} from "../../support/process/node.ts";
import { call, createTopic, metrics, produce } from "../../support/process/node-client.ts";
import { resident } from "../../support/process/resources.ts";

const MIB = 1 << 20;
const SMALL_BUDGET = { ...KAFKA_ENV, RF_INFLIGHT_BYTES: `${32 * MIB}` };
const isServed = (client: KafkaClient): Promise<boolean> =>
  client.ask(METADATA, { topics: [] }).then(
    () => true,
    () => false,
  );
const connectMany = (port: number, count: number) =>
  Array.fromAsync({ length: count }, () => KafkaClient.connect(port));

test("without a token a client gets nothing, little room and little time", async () => {
  await using node = await startNode({
    dataDir: testDirectory(),
    env: { ...KAFKA_ENV, RF_HTTP_ADDR: "127.0.0.1", RF_BEARER_TOKENS: "a-token-of-our-own" },
  });
  const port = await kafkaPort(node);
  using silent = await KafkaClient.connect(port);
  using asking = await KafkaClient.connect(port);
  expect(await isServed(asking)).toBe(false);
  using large = await KafkaClient.connect(port);
  expect(await large.exchange(Buffer.of(0, 0, 64, 1)).catch(() => "closed")).toBe("closed");
  using other = await KafkaClient.connect(port);
  expect(await other.ask(SASL_HANDSHAKE, { mechanism: "GSSAPI" })).toEqual({
    error: 33,
    mechanisms: ["PLAIN"],
  });
  using old = await KafkaClient.connect(port);
  await old.ask(SASL_HANDSHAKE, { mechanism: "PLAIN" }, 0);
  expect(await old.exchange(framed(Buffer.from("\0me\0a-token-of-our-own")))).toHaveLength(0);
  await silent.closed;
  expect(await isServed(old)).toBe(true);
  expect(await node.line("kafka_connection_closed")).toMatchObject({
    why: expect.stringContaining("SASL PLAIN"),
  });
});

test("a connection ends when its token is removed or expires", async () => {
  const file = join(testDirectory(), "ayder.toml");
  writeFileSync(file, 'bearer_tokens = "dev,the-token-that-goes"');
  await using node = await startNode({
    dataDir: testDirectory(),
    env: KAFKA_ENV,
    args: ["--config", file],
  });
  const port = await kafkaPort(node);
  const issued = await call(node.url, "/auth/token", {
    method: "POST",
    body: '{"access":"read","topics":"*","ttl_s":5}',
  });
  using signed = await KafkaClient.connect(port, (await issued.json()) as { token: string });
  using going = await KafkaClient.connect(port, { token: "the-token-that-goes" });
  using staying = await KafkaClient.connect(port);
  writeFileSync(file, 'bearer_tokens = "dev"');
  await Promise.all([going.closed, signed.closed]);
  expect(await isServed(staying)).toBe(true);
});

test("the known token keeps the listener on this machine", async () => {
  const { fatal, lines } = await refusedStart({
    dataDir: testDirectory(),
    args: ["--kafka", "0.0.0.0:0"],
  });
  expect(JSON.stringify([fatal, lines])).toContain("publicly known");
});

test("TLS uses the certificate of HTTPS, and a renewed one without a restart", async () => {
  const path = testDirectory();
  const [cert, key] = [join(path, "node.pem"), join(path, "node.key")];
  const renew = async (name: string): Promise<string> => {
    const out = join(path, name);
    await runCommand(["certs", "--out", out, "--nodes", "node1"]);
    copyFileSync(join(out, "node1.pem"), cert);
    copyFileSync(join(out, "node1.key"), key);
    return readFileSync(join(out, "ca.pem"), "utf8");
  };
  const former = await renew("former");
  await using node = spawnNode({
    dataDir: join(path, "data"),
    env: { ...KAFKA_ENV, RF_TLS_CERT: cert, RF_TLS_KEY: key, RF_INFLIGHT_BYTES: `${256 * MIB}` },
  });
  const port = await kafkaPort(node);
  using earlier = await KafkaClient.connect(port, { ca: former, token: "dev" });
  await earlier.ask(METADATA, { topics: [{ name: "secret" }] });
  const records = Array.from({ length: 8 }, (_, i) => ({ value: Buffer.alloc(MIB, i) }));
  expect((await earlier.produce("secret", 0, records)).error).toBe(CODE.none);
  const { records: read } = await earlier.fetch("secret", 0, 0, { maxBytes: 16 * MIB });
  expect(read.map(({ value }, i) => value?.equals(Buffer.alloc(MIB, i)))).toEqual(
    Array(8).fill(true),
  );
  using plain = await KafkaClient.connect(port);
  expect(await isServed(plain)).toBe(false);

  const ca = await renew("next");
  await node.line("certificate_renewed");
  using later = await KafkaClient.connect(port, { ca });
  using outdated = await KafkaClient.connect(port, { ca: former });
  expect(await Promise.all([earlier, later, outdated].map(isServed))).toEqual([true, true, false]);
});

test("bombs of 512 MiB from many connections are refused within the memory of one", async () => {
  await using node = await startNode({ dataDir: testDirectory(), env: SMALL_BUDGET });
  await createTopic(node.url, "t", 1);
  const zeros = Buffer.alloc(64 * MIB);
  const bombs = [
    [1, gzipSync(zeros)],
    [4, zstdCompressSync(zeros)],
  ] as const;
  const clients = await connectMany(await kafkaPort(node), 40);
  const before = resident(node.pid);
  const replies = await Promise.all(
    clients.map((client, i) => {
      const [attributes, packed] = bombs[i % 2] ?? bombs[0];
      return client.produce("t", 0, [{}], {
        attributes,
        pack: () => Buffer.concat(Array(8).fill(packed)),
      });
    }),
  );
  expect(new Set(replies.map(({ error }) => error))).toEqual(new Set([CODE.messageTooLarge]));
  expect(resident(node.pid, "VmHWM") - before).toBeLessThan(300);
});

test("clients that never read are cut off, and others are served", async () => {
  const env = { ...KAFKA_ENV, RF_INFLIGHT_BYTES: `${4 * MIB}`, RF_BODY_BYTES_MAX: `${4 * MIB}` };
  await using node = await startNode({ dataDir: testDirectory(), env });
  await createTopic(node.url, "t", 1);
  const port = await kafkaPort(node);
  using good = await KafkaClient.connect(port);
  for (let i = 0; i < 16; i++) await good.produce("t", 0, [{ value: Buffer.alloc(MIB - 100, i) }]);
  const before = resident(node.pid);
  const maxBytes = 16 * MIB;
  const fetch = requestFrame(FETCH, {
    maxBytes,
    topics: [{ name: "t", partitions: [{ maxBytes }] }],
  });
  const deaf = await connectMany(port, isLongRun ? 100 : 30);
  for (const { socket } of deaf) socket.pause().write(Buffer.concat(Array(50).fill(fetch)));
  expect((await good.produce("t", 0, [{ value: "written" }])).offset).toBe(16);
  await waitUntil(
    "some are cut off",
    async () =>
      ((await metrics(node.url, ["ayder_kafka_closed_connections_total"]))[0] ?? 0) > 0 ||
      undefined,
    120_000,
  );
  expect((await produce(node.url, { topic: "t" }, "by HTTP")).status).toBe(200);
  expect((await good.fetch("t", 0, 16)).records).toHaveLength(2);
  expect(resident(node.pid, "VmHWM") - before).toBeLessThan(400);
  for (const { socket } of deaf) socket.destroy();
  await waitUntil(
    "the memory is free",
    async () => (await metrics(node.url, ["ayder_http_reply_bytes"]))[0] === 0 || undefined,
  );
});

test("producers beyond the memory budget wait, and none is refused", async () => {
  await using node = await startNode({ dataDir: testDirectory(), env: SMALL_BUDGET });
  await createTopic(node.url, "t", 1);
  const clients = await connectMany(await kafkaPort(node), 20);
  const batch = encodeBatch(Array(4).fill({ value: Buffer.alloc(1_000_000) }));
  const replies = await Promise.all(
    clients.flatMap((client) => [1, 2, 3].map(() => client.produce("t", 0, batch))),
  );
  expect(replies.map(({ offset }) => offset).sort((a, b) => a - b)).toEqual(
    replies.map((_, i) => 4 * i),
  );
  expect(
    await metrics(node.url, ["ayder_http_inflight_bytes", "ayder_kafka_closed_connections_total"]),
  ).toEqual([0, 0]);
});

test("thousands of idle and half-sent connections cost little", async () => {
  await using node = await startNode({ dataDir: testDirectory(), env: SMALL_BUDGET });
  await createTopic(node.url, "t", 1);
  const port = await kafkaPort(node);
  const before = resident(node.pid);
  const idle = await connectMany(port, 3000);
  const half = framed(Buffer.alloc(16_000)).subarray(0, 15_000);
  for (const { socket } of idle.slice(1000)) socket.write(half);
  await waitUntil("the memory of input is bounded", () =>
    node.lines.find(({ reason }) => reason === "memory"),
  );
  using good = await KafkaClient.connect(port);
  expect((await good.produce("t", 0, [{ value: "x" }])).error).toBe(CODE.none);
  expect(await isServed(idle[0] as KafkaClient)).toBe(true);
  expect(resident(node.pid) - before).toBeLessThan(100);
  expect(await node.kill("SIGTERM")).toEqual({ code: 0, signal: null });
});
