// The memory for what requests decode to: its line, and how both protocols charge it.

import { expect, test } from "bun:test";
import { loadConfig } from "../../../../src/base/config/mod.ts";
import { silentLogger } from "../../../../src/base/lib/logger.ts";
import { succeed } from "../../../../src/base/lib/result.ts";
import { Shares } from "../../../../src/base/model/shares.ts";
import { WAITING_BROKER } from "../../../../src/engine/broker/mod.ts";
import { readTransaction } from "../../../../src/server/http/body/transaction-reader.ts";
import { withJson } from "../../../../src/server/http/route.ts";
import { QueryBody } from "../../../../src/server/http/schemas/streams.ts";
import { chargeOf } from "../../../../src/server/kafka/charge.ts";
import { Connection } from "../../../../src/server/kafka/connection.ts";
import { DELETE_GROUPS } from "../../../../src/server/kafka/groups/directory.ts";
import { KafkaListener } from "../../../../src/server/kafka/mod.ts";
import { PRODUCE } from "../../../../src/server/kafka/produce.ts";
import { Admission } from "../../../../src/server/serving/admission.ts";
import { PUBLIC_GRANT, Serving } from "../../../../src/server/serving/mod.ts";
import { WorkMemory } from "../../../../src/server/serving/work-memory.ts";
import { KAFKA_ENV, requestFrame } from "../../../support/kafka.ts";
import { subscriptionOf } from "../../../support/kafka-consumer-bytes.ts";

const MIB = 1 << 20;
const nothing = (): void => undefined;
const pass = () => new Promise((resolve) => setImmediate(resolve));

test("large requests take turns in order, and small ones pass them", async () => {
  const memory = new WorkMemory(
    1000,
    () => 100,
    () => 0,
  );
  const claims = [60, 60, 30, 10, 10].map((bytes) => memory.claim(bytes, nothing));
  const states = () => claims.map(({ state }) => state);
  expect(states()).toEqual(["inTurn", "waiting", "waiting", "passing", "waiting"]);

  memory.release(claims[0]!);
  memory.release(claims[3]!);
  await pass();

  expect(states()).toEqual(["ended", "inTurn", "inTurn", "ended", "passing"]);
  expect(memory.bytes).toBe(100);
});

test("bodies keep out a second request, never the first, and only what cannot fit is refused", () => {
  const memory = new WorkMemory(
    1000,
    () => 100,
    () => 90,
  );
  expect([20, 20].map((bytes) => memory.claim(bytes, nothing).state)).toEqual([
    "inTurn",
    "waiting",
  ]);
  expect(memory.refusal(100)).toBeUndefined();
  expect(memory.refusal(101)).toMatchObject({
    code: "payload_too_large",
    fields: { memory_limit_bytes: 1000 },
  });
});

test("a transaction asks for memory before a value with many items, not before a long text", () => {
  const asked = (value: unknown) =>
    [
      ...readTransaction(Buffer.from(JSON.stringify({ produce: [{ topic: "t", value }] })), MIB),
    ].filter(Boolean);
  expect(asked("x".repeat(500_000))).toEqual([]);
  expect(asked(Array(50_000).fill(0))).toHaveLength(1);
});

/** A listener without sockets or a log, whose 4 MiB for requests are taken. */
function fullListener() {
  const loaded = loadConfig({
    argv: [],
    env: { ...KAFKA_ENV, RF_HTTP_ADDR: "127.0.0.1:0" },
    readFile: () => undefined,
  });
  if (!loaded.ok) throw new Error(JSON.stringify(loaded.error));
  const { config } = loaded.value;
  const serving = new Serving(config, WAITING_BROKER, undefined as never, silentLogger);
  serving.shares.pool.requestBytes = () => 4 * MIB;
  const listener = new KafkaListener(serving, config.kafka!, {
    logger: silentLogger,
    connectionsMax: () => 100,
    die: nothing,
  });
  const taken = serving.workMemory.claim(4 * MIB, nothing);
  const send = (...frames: Buffer[]) => {
    const replies: number[] = [];
    const write = (bytes: Buffer): number => {
      for (let at = 0; at < bytes.length; at += 4 + bytes.readInt32BE(at))
        replies.push(bytes.readInt32BE(at + 4));
      return bytes.length;
    };
    const socket = { write, end: nothing, terminate: nothing, pause: nothing, resume: nothing };
    const connection = new Connection(socket as never, listener);
    connection.receive(Buffer.concat(frames));
    return { connection, replies };
  };
  return {
    send,
    serving,
    closed: listener.stats.closed,
    free: () => serving.workMemory.release(taken),
    held: () => [serving.workMemory.bytes, serving.admission.bytes, listener.kept.total],
    [Symbol.dispose]: () => serving.alarms.stop(),
  };
}

const deletion = (length: number, id = 1) =>
  requestFrame(DELETE_GROUPS, { groups: Array.from({ length }, (_, i) => `group-${i}`) }, 1, id);
/** Its invalid `acks` gets it an answer without a log. */
const produce = (length: number, id = 1) =>
  requestFrame(
    PRODUCE,
    { acks: 2, topics: [{ name: "t", partitions: Array(length).fill({}) }] },
    7,
    id,
  );

test.each([
  ["DeleteGroups", deletion],
  ["Produce", produce],
])(
  "a long %s waits for memory and keeps its order, while other clients go on",
  async (_, frame) => {
    using node = fullListener();
    const [long, short] = [node.send(frame(3000, 1), frame(1, 2)), node.send(frame(1000))];
    while (short.replies.length === 0) await pass();
    expect(long.replies).toEqual([]);

    node.free();
    while (long.replies.length < 2) await pass();

    expect(long.replies).toEqual([1, 2]);
    expect(node.held()).toEqual([0, 0, 0]);
  },
);

test("a connection that is refused, or closes while it waits, keeps nothing", async () => {
  using node = fullListener();
  node.send(deletion(3000)).connection.close();
  node.send(deletion(5000));
  node.free();
  await pass();

  expect([...node.closed]).toEqual([["memory", 1]]);
  expect(node.held()).toEqual([0, 0, 0]);
});

test("the names of settings are not charged as topics", () => {
  const reader = { items: 10_000, textBytes: 0 } as never;
  expect(chargeOf("DescribeConfigs", { resources: { length: 2000 } }, reader)).toBe(7_000_000);
});

test("a join is charged for the topics in a consumer's subscription", () => {
  const protocols = [{ metadata: subscriptionOf(Array(10_000).fill("t")) }];
  const charge = (protocolType: string) =>
    chargeOf("JoinGroup", { protocolType, protocols }, { items: 1, textBytes: 0 } as never);
  expect(charge("consumer")).toBeGreaterThan(MIB);
  expect(charge("connect")).toBeLessThan(MIB);
});

test("a JSON body with many items waits or is refused, and its handler holds nothing", async () => {
  using node = fullListener();
  const post = (length: number) => {
    const filter = [{ field: "a", op: "eq", value: Array(length).fill(0) }];
    const body = JSON.stringify({ source: { topic: "t" }, filter });
    const request = new Request("http://127.0.0.1/", { method: "POST", body });
    const call = { doc: {}, request, grant: PUBLIC_GRANT, gate: nothing };
    return withJson(node.serving as never, call as never, QueryBody, () =>
      succeed(Response.json(node.held())),
    );
  };
  expect(await post(50_000)).toMatchObject({ error: { code: "payload_too_large" } });
  const long = post(20_000);
  expect((await post(1)).ok).toBe(true);
  expect(await post(30_000)).toMatchObject({ error: { code: "overloaded" } });
  expect(Bun.peek.status(long)).toBe("pending");

  node.free();

  const outcome = await long;
  expect(outcome.ok ? await outcome.value.json() : outcome).toEqual([0, 0, 0]);
});

test("a large body is refused only beside others that leave no room for its copies", () => {
  const config = { inflightBytesMax: 1e9, httpThreads: 1, memoryBytes: 1e9 };
  const beside = (others: number, ...pieces: number[]) => {
    const shares = new Shares();
    const main = new Admission(config, shares);
    const thread = new Admission(config, new Shares(), { thread: 1, memory: main.memory });
    main.setRoom(100e6);
    main.of(shares.scopes[0]!).reserve(others * 1e6);
    const account = thread.of(shares.scopes[0]!);
    return pieces.map((mb, i) => account.admit(mb * 1e6, i * mb * 1e6)?.code ?? "ok").join();
  };
  expect([beside(5, 90, 90), beside(20, 10, 10), beside(20, 20), beside(90, 1)]).toEqual([
    "ok,ok",
    "ok,overloaded",
    "overloaded",
    "ok",
  ]);
});
