// The memory gate: its rules, its classs, and how both protocols ask it.

import { expect, spyOn, test } from "bun:test";
import { deflateSync, gzipSync, zstdCompressSync } from "node:zlib";
import { loadConfig } from "../../../../src/base/config/mod.ts";
import { succeed } from "../../../../src/base/lib/result.ts";
import { silentLogger } from "../../../../src/base/lib/runtime/logger.ts";
import { Shares } from "../../../../src/base/model/shares.ts";
import { unpackBody } from "../../../../src/server/http/body/read-body.ts";
import { readTransaction } from "../../../../src/server/http/body/transaction-reader.ts";
import { QueryBody } from "../../../../src/server/http/schemas/streams.ts";
import { withJson } from "../../../../src/server/http/with-json.ts";
import { chargeOf } from "../../../../src/server/kafka/charge.ts";
import { Connection } from "../../../../src/server/kafka/connection.ts";
import { DELETE_GROUPS } from "../../../../src/server/kafka/groups/directory.ts";
import { KafkaListener } from "../../../../src/server/kafka/mod.ts";
import { PRODUCE } from "../../../../src/server/kafka/produce.ts";
import { Admission } from "../../../../src/server/serving/admission.ts";
import { MemoryGate } from "../../../../src/server/serving/memory-gate.ts";
import { PUBLIC_GRANT, Serving } from "../../../../src/server/serving/mod.ts";
import { KAFKA_ENV, requestFrame } from "../../../support/kafka.ts";
import { subscriptionOf } from "../../../support/kafka-consumer-bytes.ts";
import { SimNode, simDisk } from "../../../support/sim/node.ts";

const MIB = 1 << 20;
const nothing = (): void => undefined;
const pass = () => new Promise((resolve) => setImmediate(resolve));

/** A gate in 512 MiB, whose ceiling is 480. `used` is what it measures, in MiB. */
function gateAt(used, config = {}) {
  const settings = { memoryBytes: 512 * MIB, refusesForMemory: true, httpThreads: 1, ...config };
  const gate = new MemoryGate(settings, new Shares());
  const node = { gate, used, settings, turns: [] };
  gate.measure = () => node.used * MIB;
  node.ask = (mib, kind = "a") =>
    gate.ask(kind, "", mib * MIB, (refusal) => node.turns.push(refusal?.code ?? kind));
  return node;
}

/** Stops the clock, so that only the test moves it. */
function frozenClock() {
  const clock = { ms: performance.now() };
  const spy = spyOn(performance, "now").mockImplementation(() => clock.ms);
  clock.after = async (ms) => {
    clock.ms += ms;
    await Bun.sleep(60);
  };
  return Object.assign(clock, { [Symbol.dispose]: () => spy.mockRestore() });
}

const running = (steps) => steps.filter(({ isWaiting }) => !isWaiting).length;

test.each([
  [100, 8, 16],
  [100, 100, 3],
  [430, 8, 1],
  [475, 8, 0],
  [600, 1, 1],
])("at %d MiB, of twenty steps of %d MiB %d begin", (used, mib, count) => {
  using _clock = frozenClock();
  const { ask, gate } = gateAt(used);
  const steps = Array.from({ length: 20 }, () => ask(mib));
  expect(running(steps)).toBe(count);
  for (const step of steps) step.end();
  expect([gate.heldBytes, gate.waiting]).toEqual([0, 0]);
});

test("a wrong estimate costs one step", async () => {
  using clock = frozenClock();
  const node = gateAt(100);
  const outcomes = Array.from({ length: 40 }, () =>
    node.gate.run("a", "", 2 * MIB, () => {
      node.used += 60;
      return succeed(node.used);
    }),
  );
  await clock.after(2100);
  const codes = (await Promise.all(outcomes)).map((one) => one.error?.code ?? "ok");
  expect(codes).toEqual([...Array(7).fill("ok"), ...Array(33).fill("overloaded")]);
  expect(node.used).toBe(520);
});

test("a step without room begins when memory has gone, of which nothing tells the gate", async () => {
  using clock = frozenClock();
  const node = gateAt(478);
  const step = node.ask(8);
  node.used = 400;
  await clock.after(100);
  expect([step.isWaiting, node.turns]).toEqual([false, ["a"]]);
});

test("steps that hang hold up only their own class", () => {
  using _clock = frozenClock();
  const { ask } = gateAt(100);
  const hanging = Array.from({ length: 100 }, () => ask(8));
  expect([running(hanging), ask(48, "b").isWaiting]).toEqual([16, false]);
  for (const step of hanging) step.end();
});

test("a pass of the event loop has a time limit, and classs take turns", async () => {
  using clock = frozenClock();
  const { gate } = gateAt(100);
  const order = [];
  const run = (kind) =>
    gate.run(kind, "", MIB, () => {
      clock.ms += 11;
      return succeed(order.push(kind));
    });
  const all = [..."aaaabb"].map(run);
  expect(order).toEqual(["a"]);
  await pass();
  expect(order).toEqual(["a", "a"]);
  await Promise.all(all);
  expect(order.join("")).toBe("aababa");
});

test("a stall refuses nothing, a line that is 15 s old refuses new steps, and none waits beyond 30 s", async () => {
  using clock = frozenClock();
  const node = gateAt(430);
  for (let i = 0; i < 100; i++) node.ask(8);
  await clock.after(14_000);
  node.ask(8);
  await clock.after(2000);
  expect([node.gate.waiting, node.turns]).toEqual([100, []]);
  node.ask(8);
  await clock.after(0);
  expect([node.gate.waiting, node.turns]).toEqual([100, ["overloaded"]]);
  await clock.after(15_000);
  expect(node.gate.waiting).toBe(1);
  await clock.after(15_000);
  expect(node.gate.waiting).toBe(0);
});

test("queries are promised only what a step has estimated itself", () => {
  const { gate, ask } = gateAt(100);
  const steps = [ask(8), ask(20, "b")];
  expect(gate.promisedBytes).toBe(20 * MIB);
  for (const step of steps) step.end();
  expect(gate.promisedBytes).toBe(0);
});

test.each([
  ["gzip", gzipSync],
  ["deflate", deflateSync],
  ["zstd", zstdCompressSync],
])("a small body in %s does not come to the gate", async (packing, pack) => {
  const { gate } = gateAt(100);
  const account = { scope: "", admit: nothing, release: nothing };
  const stepsFor = async (...texts) => {
    const before = gate.counts.begun;
    const bytes = Buffer.concat(texts.map((text) => pack(text)));
    const held = await unpackBody({ memoryGate: gate }, bytes, account, MIB, packing);
    if (held.ok) expect(Buffer.from(held.value.bytes).toString()).toBe(texts.join(""));
    return held.ok ? gate.counts.begun - before : held.error.code;
  };
  expect([await stepsFor("x".repeat(65_536)), await stepsFor("x".repeat(65_537))]).toEqual([0, 1]);
  expect(await stepsFor("a", "b")).toBeOneOf(
    packing === "deflate" ? ["invalid_parameter"] : [0, 1],
  );
});

test("a node that lives above its ceiling keeps room to be drained", () => {
  const { gate, ask } = gateAt(500);
  gate.publish(498 * MIB, 0);
  expect(ask(8).isWaiting).toBe(false);
  expect(gate.headroomBytes()).toBe(6 * MIB);
});

test("without refusals for memory, a step beyond the limit begins", () => {
  expect(gateAt(600, { refusesForMemory: false }).ask(100).isWaiting).toBe(false);
});

test("query processes give way to a step that leaves little room", () => {
  const { gate, ask } = gateAt(100);
  const promised = [];
  gate.makeRoom = () => promised.push(gate.heldBytes / MIB);
  ask(40).end();
  gate.publish(0, 300 * MIB);
  ask(40).end();
  expect(promised).toEqual([40]);
});

test("a step waits for the memory of a killed query process", () => {
  const { gate, ask } = gateAt(300);
  gate.publish(0, 0, 150 * MIB);
  expect(gate.headroomBytes()).toBe(30 * MIB);
  const step = ask(40);
  expect(step.isWaiting).toBe(true);
  step.end();
});

test("a task that throws gives back its room", async () => {
  const { gate } = gateAt(100);
  const broken = () => {
    throw new Error("broken");
  };
  expect(() => gate.run("a", "", 8 * MIB, broken)).toThrow("broken");
  await expect(gate.run("a", "", 8 * MIB, async () => broken())).rejects.toThrow("broken");
  expect(gate.heldBytes).toBe(0);
});

test("a transaction asks for memory before a value with many items, not before a long text", () => {
  const asked = (value: unknown) =>
    [
      ...readTransaction(Buffer.from(JSON.stringify({ produce: [{ topic: "t", value }] })), MIB),
    ].filter(Boolean);
  expect(asked("x".repeat(500_000))).toEqual([]);
  expect(asked(Array(50_000).fill(0))).toHaveLength(1);
});

/** A listener without sockets, of a node that does not lead yet, whose room for requests is taken. */
function fullListener() {
  const loaded = loadConfig({
    argv: [],
    env: { ...KAFKA_ENV, RF_HTTP_ADDR: "127.0.0.1:0" },
    readFile: () => undefined,
  });
  if (!loaded.ok) throw new Error(JSON.stringify(loaded.error));
  const { config } = loaded.value;
  const serving = new Serving(config, undefined as never, silentLogger);
  serving.liveBroker = new SimNode(simDisk()).broker;
  serving.shares.pool.requestBytes = () => 4 * MIB;
  const { memoryGate } = serving;
  memoryGate.headroomBytes = () => 32 * MIB - memoryGate.heldBytes;
  const listener = new KafkaListener(serving, config.kafka!, {
    logger: silentLogger,
    connectionsMax: () => 100,
    die: nothing,
  });
  const taken = memoryGate.ask("other", "", 30 * MIB, nothing);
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
    free: () => taken.end(),
    held: () => [memoryGate.heldBytes, serving.admission.bytes, listener.kept.total],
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
  const services = { ...node.serving, arrivals: { watch: nothing, leave: nothing } };
  const post = (length: number) => {
    const filter = [{ field: "a", op: "eq", value: Array(length).fill(0) }];
    const body = JSON.stringify({ source: { topic: "t" }, filter });
    const request = new Request("http://127.0.0.1/", { method: "POST", body });
    const call = { doc: {}, request, grant: PUBLIC_GRANT, gate: nothing };
    return withJson(services as never, call as never, QueryBody, () =>
      succeed(Response.json(node.held())),
    );
  };
  expect(await post(50_000)).toMatchObject({ error: { code: "payload_too_large" } });
  const long = post(20_000);
  expect((await post(1)).ok).toBe(true);
  expect(Bun.peek.status(long)).toBe("pending");

  node.free();

  const outcome = await long;
  expect(outcome.ok ? await outcome.value.json() : outcome).toEqual([0, 0, 0]);
});

test("a large body is refused if the bodies of all threads have no room for their copies", () => {
  const beside = (others: number, ...pieces: number[]) => {
    const { gate, settings } = gateAt(380);
    const config = { ...settings, inflightBytesMax: 1e9 };
    const shares = new Shares();
    const main = new Admission(config, shares, gate);
    const thread = new Admission(config, new Shares(), gate, { thread: 1, memory: main.memory });
    main.of(shares.scopes[0]!).reserve(others * MIB);
    const account = thread.of(shares.scopes[0]!);
    const codes = pieces.map((mib, i) => account.admit(mib * MIB, i * mib * MIB)?.code ?? "ok");
    return `${codes} ${main.bytes / MIB}`;
  };
  expect([beside(0, 33), beside(20, 10, 10), beside(20, 20), beside(90, 1 / 16)]).toEqual([
    "ok 33",
    "ok,overloaded 30",
    "overloaded 20",
    "ok 90.0625",
  ]);
});

test("a gate counts the steps of other threads", () => {
  const { gate, settings, ask } = gateAt(100);
  const other = new MemoryGate(settings, new Shares(), { thread: 1, memory: gate.memory });
  other.measure = gate.measure;
  ask(300);
  expect(other.headroomBytes()).toBe(80 * MIB);
});
