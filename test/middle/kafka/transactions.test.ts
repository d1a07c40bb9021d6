// Kafka's transactions in the log, on the binary and request by request: what readers see, fencing, late copies, timeouts,
// changes of leader, and the requests of tools.

import { afterAll, beforeAll, describe, expect, setDefaultTimeout, test } from "bun:test";
import { randomBytes } from "node:crypto";
import { readFileSync } from "node:fs";
import { Kafka, logLevel } from "kafkajs";
import {
  DESCRIBE_PRODUCERS,
  DESCRIBE_TRANSACTIONS,
  LIST_TRANSACTIONS,
  WRITE_TXN_MARKERS,
} from "../../../src/server/kafka/admin/transactions.ts";
import { CODE } from "../../../src/server/kafka/codes.ts";
import { OFFSET_FETCH } from "../../../src/server/kafka/groups/offsets.ts";
import { METADATA } from "../../../src/server/kafka/metadata.ts";
import { PRODUCE } from "../../../src/server/kafka/produce.ts";
import {
  ADD_OFFSETS_TO_TXN,
  END_TXN,
  INIT_PRODUCER_ID,
  TXN_OFFSET_COMMIT,
} from "../../../src/server/kafka/transactions.ts";
import { temporaryDirectory } from "../../support/disk/real-disk.ts";
import { KAFKA_ENV, KafkaClient, kafkaPort, only } from "../../support/kafka.ts";
import { encodeBatch } from "../../support/kafka-batch.ts";
import { transactor } from "../../support/kafka-transactor.ts";
import { startCluster } from "../../support/process/cluster.ts";
import { type RunningNode, startNode, waitUntil } from "../../support/process/node.ts";
import { call, createTopic, metrics, produce, readAll } from "../../support/process/node-client.ts";

setDefaultTimeout(300_000);

const directory = temporaryDirectory();
let node: RunningNode;
let port = 0;
let client: KafkaClient;

async function start(): Promise<void> {
  const env = {
    ...KAFKA_ENV,
    RF_BEARER_TOKENS: "dev,shop@write=shop.*",
    RF_KAFKA_TRANSACTION_TIMEOUT_MAX_MS: "3600000",
  };
  node = await startNode({ dataDir: directory.path, env });
  port = await kafkaPort(node);
  client = await KafkaClient.connect(port);
}

async function reconnect(): Promise<void> {
  client[Symbol.dispose]();
  client = await KafkaClient.connect(port);
}

beforeAll(start);

afterAll(async () => {
  await node.kill("SIGKILL");
  directory.clean();
});

async function producer(id: string, options: Parameters<typeof transactor>[2] = {}) {
  await createTopic(node.url, id, 2);
  return transactor(() => client, id, options);
}

const values = async (
  topic: string,
  partition = 0,
  { url }: { url: string } = node,
): Promise<string[]> =>
  (await readAll(url, topic, partition)).map(({ offset, value }) => `${offset} ${value}`);

async function position(name: string, isStable = false) {
  const request = { group: name, topics: [{ name, partitions: [0] }], isStable };
  return only(only((await client.ask(OFFSET_FETCH, request, 7)).topics).partitions);
}

const metric = async (series: string): Promise<number> => only(await metrics(node.url, [series]));

test("a write outside a transaction gets an abortable error in the versions that know it", async () => {
  const { sender } = await producer("outside");
  const records = encodeBatch([{ value: "v" }], { ...sender, sequence: 0, attributes: 16 });
  const partitions = [0, 9].map((index) => ({ index, partition: index, records }));
  const topics = [{ name: sender.id, partitions }];
  const request = { ...sender, transactionalId: sender.id, group: "g", acks: -1, topics };
  const errorsIn = async (api: typeof PRODUCE | typeof TXN_OFFSET_COMMIT, version: number) => {
    // A batch for a missing partition ends its connection.
    using own = await KafkaClient.connect(port);
    const reply = await own.ask(api as typeof TXN_OFFSET_COMMIT, request, version);
    return only(reply.topics).partitions.map(({ error }) => error);
  };
  expect(await errorsIn(PRODUCE, 10)).toEqual([48, 3]);
  expect(await errorsIn(PRODUCE, 11)).toEqual([120, 3]);
  expect(await errorsIn(TXN_OFFSET_COMMIT, 3)).toEqual([48, 48]);
  expect(await errorsIn(TXN_OFFSET_COMMIT, 4)).toEqual([120, 3]);
});

describe.each([false, true])("with transaction.version 2: %p", (isVersionTwo) => {
  const begin = async (name: string, timeoutMs = 600_000) => {
    const p = await producer(`${name}-${isVersionTwo}`, { isVersionTwo, timeoutMs });
    const open = async () => expect(isVersionTwo ? 0 : await p.open()).toBe(0);
    await open();
    return { p, open, name: p.sender.id };
  };

  test("records get their offsets at once, and appear with the positions at the commit", async () => {
    const { p, open, name } = await begin("both");
    expect([await p.send(0, "no"), await p.move(9), await p.end(false)]).toEqual([0, 0, 0]);
    await open();
    expect(await p.write(isVersionTwo ? 0 : 1, "a")).toMatchObject({ error: 0, offset: 1 });
    expect([await p.send(0, "b", 1), await p.move(5)]).toEqual([0, 0]);
    expect((await produce(node.url, { topic: name, partition: 0 }, "plain")).status).toBe(200);
    expect(await values(name)).toEqual([]);
    expect(await position(name)).toMatchObject({ error: 0, nextOffset: -1 });
    expect((await position(name, true)).error).toBe(CODE.unstableOffsetCommit);

    expect(await p.end(true)).toBe(0);
    expect([await values(name), await values(name, 1)]).toEqual([["1 a", "2 plain"], ["0 b"]]);
    expect(await position(name, true)).toMatchObject({ error: 0, nextOffset: 5 });
  });

  test("a late copy of an end does not end the next transaction", async () => {
    const { p, open, name } = await begin("late");
    using stale = client;
    await p.send(0, "no");
    const copy = { ...p.sender, isCommit: false };
    client = await KafkaClient.connect(port);
    expect(await p.end(false)).toBe(0);
    await open();
    const first = isVersionTwo ? 0 : 1;
    expect(await p.send(first, "debit")).toBe(0);

    const late = await stale.ask(END_TXN, copy, isVersionTwo ? 5 : 4).catch(() => "closed");

    expect(late).toEqual(isVersionTwo ? expect.objectContaining({ error: 90 }) : "closed");
    expect([await p.send(first + 1, "credit"), await p.end(true)]).toEqual([0, 0]);
    expect(await values(name)).toEqual(["1 debit", "2 credit"]);
  });

  test("a repeated batch is stored once, and none takes the place of a refused one", async () => {
    const { p, name } = await begin("order");
    expect(await p.send(0, [{ value: randomBytes(17 << 20) }])).toBe(CODE.messageTooLarge);
    expect(await p.send(1, "b")).toBe(CODE.outOfOrderSequence);
    expect([await p.send(0, "a"), await p.send(1, "b")]).toEqual([0, 0]);
    expect(await p.write(0, "a")).toMatchObject({ error: 0, offset: 0 });
    expect([await p.send(3, "gap"), await p.end(true)]).toEqual([CODE.outOfOrderSequence, 0]);
    expect(await values(name)).toEqual(["0 a", "1 b"]);
  });

  test("a commit can be repeated, also by a fenced producer, which gets no epoch by that", async () => {
    const { p, name } = await begin("again");
    await p.send(0, "a");
    const repeat = (isCommit: boolean, sender = first) =>
      client.ask(END_TXN, { ...sender, isCommit }, isVersionTwo ? 5 : 4);
    const first = { ...p.sender };
    expect(await p.end(true)).toBe(0);
    expect(await repeat(true)).toMatchObject({ error: 0, epoch: isVersionTwo ? 1 : -1 });
    await producer(name);
    expect(await repeat(true)).toMatchObject({ error: 0, epoch: -1 });
    expect((await repeat(false)).error).toBe(CODE.producerFenced);
    expect(await values(name)).toEqual(["0 a"]);
  });

  test("a timeout aborts the transaction, fences its producer, and is logged", async () => {
    const { p, name } = await begin("slow", 1000);
    expect(await p.send(0, "a")).toBe(0);
    await produce(node.url, { topic: name, partition: 0 }, "plain");
    await waitUntil("the abort", async () => (await values(name)).length > 0);
    expect([await p.send(1, "b"), await p.end(true)]).toEqual([47, CODE.producerFenced]);
    expect(await values(name)).toEqual(["1 plain"]);
    expect(node.lines).toContainEqual(
      expect.objectContaining({ event: "transaction_aborted", transactional_id: name }),
    );
  });

  test("a transaction survives a kill of the node", async () => {
    const { p, name } = await begin("kill");
    expect([await p.send(0, "a"), await p.move(3)]).toEqual([0, 0]);
    await node.kill("SIGKILL");
    await start();
    expect([await p.send(0, "a"), await p.send(1, "b")]).toEqual([0, 0]);
    expect((await position(name, true)).error).toBe(CODE.unstableOffsetCommit);
    await reconnect();
    expect(await p.end(true)).toBe(0);
    expect([await values(name), (await position(name)).nextOffset]).toEqual([["0 a", "1 b"], 3]);
  });
});

test("a fenced producer gets the error of its request's version", async () => {
  const old = await producer("fence");
  expect([await old.open(), await old.send(0, "zombie")]).toEqual([0, 0]);
  const fresh = await producer("fence");
  const errors = async (api: typeof END_TXN | typeof ADD_OFFSETS_TO_TXN, ...versions: number[]) => {
    const request = { ...old.sender, timeoutMs: 1000, isCommit: true };
    const replies = versions.map((version) => client.ask(api as typeof END_TXN, request, version));
    return (await Promise.all(replies)).map(({ error }) => error);
  };
  expect(await errors(END_TXN, 1, 2)).toEqual([47, 90]);
  expect(await errors(ADD_OFFSETS_TO_TXN, 1, 2)).toEqual([47, 90]);
  expect(await errors(INIT_PRODUCER_ID as never, 3, 4)).toEqual([47, 90]);
  expect([await old.send(1, "x"), await old.open(), await old.move(1)]).toEqual([47, 90, 47]);
  expect([await fresh.open(), await fresh.send(0, "a"), await fresh.end(true)]).toEqual([0, 0, 0]);
  expect(await values("fence")).toEqual(["1 a"]);
});

test("new records with the sequence numbers of aborted ones are refused", async () => {
  const p = await producer("reused");
  expect([await p.open(), await p.send(0, "no"), await p.end(false)]).toEqual([0, 0, 0]);
  expect([await p.open(), await p.send(0, "new")]).toEqual([0, CODE.outOfOrderSequence]);
});

test("after a batch that it will repeat, an old client gets metadata on its connection, but writes no more", async () => {
  using old = await KafkaClient.connect(port);
  const records = encodeBatch([{ value: "v" }], { producerId: 5, epoch: 0, sequence: 0 });
  const topics = [{ name: "missing", partitions: [{ index: 0, records }] }];
  const send = () => old.ask(PRODUCE, { acks: -1, topics }, 7).catch(() => "closed");
  expect(await send()).toMatchObject({ topics: [{ partitions: [{ error: 3 }] }] });
  expect((await old.ask(METADATA, { topics: [] }, 6)).brokers).toHaveLength(1);
  expect(await send()).toBe("closed");
});

test("the longest timeout is a setting", async () => {
  const init = async (timeoutMs: number) =>
    (await client.ask(INIT_PRODUCER_ID, { id: "long", timeoutMs })).error;
  expect([await init(3_600_000), await init(3_600_001)]).toEqual([0, 50]);
});

test("a transaction commits although one of its topics was deleted", async () => {
  const p = await producer("kept");
  await createTopic(node.url, "gone", 1);
  expect([await p.open(), await p.send(0, "a"), await p.send(0, "b", 0, "gone")]).toEqual([
    0, 0, 0,
  ]);
  expect((await call(node.url, "/broker/topics/gone", { method: "DELETE" })).status).toBe(200);
  await createTopic(node.url, "gone", 1);
  expect(await p.end(true)).toBe(0);
  expect([await values("kept"), await values("gone")]).toEqual([["0 a"], []]);
});

test("tools see an open transaction within their scope, and an administrator aborts it", async () => {
  using shop = await KafkaClient.connect(port, { token: "shop" });
  const p = await producer("hung");
  expect([await p.open(), await p.send(0, "a", 1), await p.send(1, "b", 1)]).toEqual([0, 0, 0]);
  const { id, producerId, epoch } = p.sender;
  const topics = [{ name: id, partitions: [1] }];
  const describe = async (by: KafkaClient) =>
    only((await by.ask(DESCRIBE_TRANSACTIONS, { ids: [id] })).transactions);
  const list = async (by: KafkaClient) =>
    (await by.ask(LIST_TRANSACTIONS, { states: ["Ongoing"], producerIds: [producerId] }))
      .transactions;
  const abort = async (by: KafkaClient) => {
    const { markers } = await by.ask(WRITE_TXN_MARKERS, {
      markers: [{ producerId, epoch, topics }],
    });
    return only(only(only(markers).topics).partitions).error;
  };

  expect(await describe(client)).toMatchObject({ error: 0, state: "Ongoing", producerId, topics });
  expect(await list(client)).toEqual([{ id, producerId, state: "Ongoing" }]);
  const described = only(
    only((await client.ask(DESCRIBE_PRODUCERS, { topics })).topics).partitions,
  );
  expect(only(described.producers)).toMatchObject({ producerId, lastSequence: 1, openOffset: 0 });
  expect([(await describe(shop)).error, await list(shop), await abort(shop)]).toEqual([53, [], 31]);

  expect([await abort(client), await abort(client)]).toEqual([0, 0]);
  expect(await describe(client)).toMatchObject({ state: "CompleteAbort", epoch: epoch + 1 });
  expect([await p.end(true), await values(id, 1)]).toEqual([CODE.producerFenced, []]);
  expect(await metric('ayder_kafka_transactions_total{outcome="aborted_by_operator"}')).toBe(1);
});

/** 1,000 with `TRANSACTION_MB=1000`. */
const LARGE_MB = Number(process.env["TRANSACTION_MB"] ?? 60);

test(`a transaction of ${LARGE_MB} MB commits on three nodes whose leader is killed in its middle, and kafkajs commits across transfers`, async () => {
  await using cluster = await startCluster({ env: KAFKA_ENV });
  const first = await cluster.leader();
  await createTopic(first.url, "large", 1);
  let own = await KafkaClient.connect(await kafkaPort(first));
  const p = await transactor(() => own, "large", { isVersionTwo: true });
  const value = randomBytes(1_000_000);
  const survivors = await cluster.followers();
  const residentMb = (field: string) =>
    survivors.map(({ process: { pid } }) => {
      const status = readFileSync(`/proc/${pid}/status`, "utf8");
      return Math.round(Number(new RegExp(`${field}:\\s+(\\d+)`).exec(status)?.[1]) / 1000);
    });
  const beforeMb = residentMb("VmRSS");
  for (let i = 0; i < LARGE_MB; i++) {
    if (i === LARGE_MB / 2) {
      await first.kill();
      own = await KafkaClient.connect(await kafkaPort(await cluster.leader()));
    }
    expect(await p.write(i, [{ key: `${i}`, value }])).toMatchObject({ error: 0, offset: i });
  }
  expect((await own.fetch("large", 0, 0)).records).toEqual([]);
  expect(await p.end(true)).toBe(0);
  console.log(`memory of the survivors: ${beforeMb} MB before, at most ${residentMb("VmHWM")} MB`);

  for (let offset = 0; offset < LARGE_MB; ) {
    const { records } = await own.fetch("large", 0, offset, { maxBytes: 8 << 20 });
    expect(records).not.toBeEmpty();
    for (const record of records)
      expect([`${record.key}`, value.equals(record.value!)]).toEqual([`${offset++}`, true]);
  }
  own[Symbol.dispose]();
  first.start();
  await cluster.ready();
  await cluster.same();

  const kafka = new Kafka({
    brokers: [`127.0.0.1:${await kafkaPort(first)}`],
    logLevel: logLevel.NOTHING,
  });
  const writer = kafka.producer({ transactionalId: "moved", idempotent: true });
  await using _ = { [Symbol.asyncDispose]: () => writer.disconnect() };
  await writer.connect();
  const home = await cluster.leader();
  await createTopic(home.url, "moved", 1);
  for (const [from, to] of [
    [home, first],
    [first, home],
  ] as const) {
    const transaction = await writer.transaction();
    await transaction.send({ topic: "moved", messages: [{ value: "v" }] });
    await call(from.url, "/ha/transfer", {
      method: "POST",
      body: JSON.stringify({ node_id: to.id }),
    });
    await waitUntil("the transfer", async () => (await cluster.leader()) === to);
    await cluster.same();
    await transaction.commit();
  }
  expect(await values("moved", 0, home)).toEqual(["0 v", "1 v"]);
  await cluster.same();
}, 600_000);
