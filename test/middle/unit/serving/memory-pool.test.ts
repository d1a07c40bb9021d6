// A node whose memory pool is full: what it refuses, what goes on, and who is told.

import { expect, setDefaultTimeout, test } from "bun:test";
import { POOLED } from "../../../../src/base/model/memory-classes.ts";
import { problemsOfMemory } from "../../../../src/server/monitor/memory-problems.ts";
import { commit, joining, member, startScene } from "../../../suites/shares/scene.ts";
import { transactor } from "../../../support/kafka-transactor.ts";
import { waitUntil } from "../../../support/process/node.ts";

setDefaultTimeout(60_000);
const MIB = 1 << 20;
const range = <T>(length: number, make: (i: number) => T) =>
  Array.from({ length }, (_, i) => make(i));
const QUEUE = { topic: "a.t", group: "q" };
const until = (isSo: () => unknown) =>
  waitUntil(`${isSo}`, async () => (await isSo()) || undefined);

/** A node of 64 MiB, whose unit of reserves has 128 KiB. `leave` lets another owner take all but so many bytes. */
async function start(
  env: Record<string, string> = { RF_BEARER_TOKENS: "dev" },
  brokerLimits = {},
  settings = { idempotencyTtlMs: 1e9, idempotencyKeysMax: 1e6 },
) {
  const scene = await startScene({
    env: { RF_MEMORY_BYTES: "64MiB", ...env },
    brokerLimits,
    settings,
  });
  const { pool } = scene.node.serving.shares;
  let ballast = 10 * MIB;
  pool.count({ ballast: () => ballast });
  // The gate would measure the process of the tests, which the ballast stands for.
  scene.node.serving.memoryGate.headroomBytes = () => pool.requestBytes();
  const leave = (bytes: number) => {
    pool.check();
    ballast += pool.fullBytes - pool.usedBytes - bytes;
    pool.check();
  };
  const ask = async (method: string, path: string, body?: string | object) =>
    (await scene.http("dev", method, path, body)).json;
  const post = (path: string, body: string | object) => ask("POST", `/broker/${path}`, body);
  const send = (count: number, more = "", topic = "a.t") =>
    post(`topics/${topic}/produce-ndjson?partition=0${more}`, "1\n".repeat(count));
  const lease = async (queue = QUEUE): Promise<string[]> =>
    (await post("lease", { ...queue, limit: 500, wait_ms: 200 })).messages.map(
      (job: { lease: string }) => job.lease,
    );
  const keyed = (topic: string, from: number, count: number, length = 0) =>
    post(`topics/${topic}/produce-batch`, {
      records: range(count, (i) => ({
        value: 1,
        partition: 0,
        idempotency_key: `${from + i}`.padEnd(length, "x"),
      })),
    });
  for (const topic of ["a.t", "b.t"])
    await ask("PUT", `/broker/groups/${topic}/q`, { mode: "queue", dead_letter: null });
  const { state } = scene.node.broker.replica;
  const told = async (wanted) =>
    (await ask("GET", "/admin/problems")).problems.find(({ code }) => code === wanted)?.message;
  const parts = { told, scene, pool, state, leave, ask, post, send, lease, keyed };
  return { ...parts, [Symbol.asyncDispose]: scene[Symbol.asyncDispose] };
}

test("growth gets the refusal of its own budget, and the rest goes on", async () => {
  await using node = await start();
  const { ask, post, scene } = node;
  const timer = { topic: "a.t", name: "t", at_ms: Date.now() + 1e6, value: "v" };
  const grow = async () => [
    await ask("PUT", "/kv/n/new", "v"),
    await post("txn", { schedule: [timer] }),
    await post("topics", { name: "c", partitions: 256 }),
    await ask("PUT", "/broker/groups/a.t/other", { mode: "queue" }),
  ];
  await ask("PUT", "/kv/n/old", "v");
  // Each table has a little room of its own.
  await ask("PUT", "/kv/n/large", "v".repeat(70_000));
  await post("txn", {
    schedule: range(7, (i) => ({ ...timer, name: `t${i}`, value: "v".repeat(10_000) })),
  });
  await post("topics", { name: "wide", partitions: 200 });
  await ask("PUT", "/broker/groups/a.t/third", { mode: "queue" });
  node.leave(-100_000);

  const memory = {
    memory_limit_bytes: 64 * MIB,
    message: expect.stringContaining("64 MiB is full"),
  };
  expect(await grow()).toMatchObject([
    { ...memory, error: "overloaded", setting: "RF_KV_BYTES", limit: "key_bytes" },
    { ...memory, error: "limit_exceeded", setting: "RF_SCHEDULE_BYTES", max: 64 * MIB },
    { ...memory, error: "limit_exceeded", limit: "topics", max: 250_000 },
    { ...memory, error: "limit_exceeded", limit: "queues" },
  ]);
  const others = [
    await ask("PUT", "/kv/n/old", "w"),
    await ask("DELETE", "/kv/n/old"),
    await node.send(1, "", "new"),
  ];
  expect(others.map(({ ok }) => ok)).toEqual([true, true, true]);
  const kafka = await scene.kafka("dev");
  const { self } = await member(kafka, joining("app", ["a.t"]));
  const producer = await transactor(() => kafka, "id");
  expect([
    await commit(kafka, self, "a.t", { metadata: "m" }),
    await producer.open("a.t"),
    await producer.send(0, "v", 0, "a.t"),
    await producer.end(true),
  ]).toEqual([0, 0, 0, 0]);

  node.leave(8 * MIB);
  expect((await grow()).map(({ ok }) => ok)).toEqual([true, true, true, true]);
  const tables = Array.from(scene.node.serving.shares.limits(), ({ table }) => table.name);
  expect(tables).toEqual(expect.arrayContaining([...POOLED.keys()]));
});

test("delayed jobs and another queue's retries leave the reserve of leases", async () => {
  await using node = await start();
  const [other, failing] = [
    { topic: "b.t", group: "q" },
    { topic: "b.t", group: "failing" },
  ];
  await node.ask("PUT", "/broker/groups/b.t/failing", { mode: "queue" });
  const troubleOf = async ({ topic, group }: typeof QUEUE) =>
    JSON.stringify(await node.ask("GET", `/broker/groups/${topic}/${group}`)).includes(
      "too_many_messages",
    );
  await node.send(250, "&delay_ms=1000000", "b.t");
  await node.lease(other);
  node.leave(-5 * MIB);
  await node.send(3000, "&delay_ms=1000000");
  await node.send(1);
  await node.send(3000, "", "b.t");

  await until(async () => (await node.lease()).length === 0 && troubleOf(QUEUE));
  for (
    let leases = await node.lease(failing);
    leases.length > 0;
    leases = await node.lease(failing)
  )
    await node.post("settle", {
      ...failing,
      retry: leases.map((lease) => ({ lease, delay_ms: 1e6 })),
    });
  expect(await troubleOf(failing)).toBe(true);
  let done = 0;
  await until(async () => {
    const ack = await node.lease(other);
    if (ack.length > 0) await node.post("settle", { ...other, ack });
    done += ack.length;
    return done === 3000;
  });

  node.leave(5 * MIB);
  await until(async () => (await node.lease()).length === 1);
  expect(await troubleOf(QUEUE)).toBe(false);
});

test("a few keys of mixed sizes take little of the pool", async () => {
  await using node = await start();
  const { kv } = node.scene.node.broker.replica;
  node.leave(100 * MIB);
  const puts = range(150, (i) => ({ op: "put", key: `n/${i}`, value: "v".repeat(10 * 1.06 ** i) }));
  expect((await node.post("txn", { kv: puts })).ok).toBe(true);
  expect(kv.memoryBytes).toBeWithin(MIB, 10 * MIB);
});

test("delayed jobs are still tracked when keys are refused", async () => {
  await using node = await start();
  node.leave(-1);
  await node.send(5000, "&delay_ms=1000000");
  await node.send(1);
  await until(async () => (await node.lease()).length === 1);
  expect((await node.ask("PUT", "/kv/n/k", "v".repeat(70_000))).error).toBe("overloaded");
});

test("a queue's merges leave room for another's leases and for its few delayed jobs", async () => {
  await using node = await start();
  const merging = { topic: "b.t", group: "merging" };
  await node.ask("PUT", "/broker/groups/b.t/merging", {
    mode: "queue",
    order: "key",
    coalesce: true,
  });
  node.leave(-5 * MIB);
  const records = range(5000, (i) => ({
    value: 1,
    partition: 0,
    key: `${i}`,
    ...(i > 0 && { delay_ms: 1e6 }),
  }));
  await node.post("topics/b.t/produce-batch", { records });
  await until(async () => (await node.lease(merging)).length === 1);
  await node.lease(merging);

  await node.send(10, "&delay_ms=1000000");
  await node.send(500);
  expect((await node.lease()).length).toBeGreaterThanOrEqual(190);
});

test("however many queues hold their leases, another has its own", async () => {
  await using node = await start();
  const groups = range(16, (i) => `g${i}`);
  for (const group of groups)
    await node.ask("PUT", `/broker/groups/b.t/${group}`, { mode: "queue" });
  node.leave(-5 * MIB);
  await node.send(500, "", "b.t");
  for (const group of groups) await node.lease({ topic: "b.t", group });

  await node.send(100, "&delay_ms=1000000");
  await node.send(500);
  expect(await node.lease()).toHaveLength(100);
});

test("dead jobs are announced, and forgotten only for further dead jobs", async () => {
  await using node = await start();
  const kill = async (count: number) => {
    await node.send(count);
    for (let left = count; left > 0; ) {
      const reject = (await node.lease()).map((lease) => ({ lease, reason: "x".repeat(100) }));
      if (reject.length > 0) await node.post("settle", { ...QUEUE, reject });
      left -= reject.length;
    }
  };
  const codes = async () =>
    (await node.ask("GET", "/admin/problems")).problems.map(({ code }: { code: string }) => code);
  await kill(1600);
  node.leave(4 * MIB);
  await until(async () => (await codes()).includes("dead_jobs_near_limit"));
  node.leave(-MIB);
  await until(async () => (await codes()).includes("memory_full"));
  expect(node.state.queues.dead.size).toBe(1600);

  await kill(500);
  await until(() => node.state.queues.dead.size === 1600);
});

test("idempotency keys are evicted through the log, and spare a quiet team", async () => {
  await using node = await start({});
  const { state, keyed } = node;
  await keyed("a.t", 0, 10);
  for (let from = 0; from < 8000; from += 1000) await keyed("b.t", from, 1000);
  node.leave(-MIB);
  await until(() => state.idempotencyKeysMax < 9000);
  // The ticks after the lower limit must evict no young key either.
  await Bun.sleep(500);
  expect(state.keysDroppedEarly).toBe(0);
  const bytes = state.keys.usedBytes;

  // Longer keys take the place of several short ones.
  for (let from = 0; from < 10_000; from += 100)
    expect((await keyed("b.t", from, 100, 200)).ok).toBe(true);
  await until(
    async () => (await keyed("b.t", Math.random(), 1, 200)) && state.keys.usedBytes < 1.1 * bytes,
  );
  await keyed("a.t", 0, 10);
  expect(state.byName("a.t")?.nextOffset[0]).toBe(10);

  const { size } = state.keys;
  node.leave(7 * MIB);
  await until(() => state.idempotencyKeysMax > 2 * size);
  await node.scene.restart();
  expect(node.scene.node.broker.replica.state.keys.size).toBe(size);
});

test("in-memory records leave room for keys, and give their memory back", async () => {
  await using node = await start();
  await node.post("topics", { name: "r", partitions: 1, mode: "rocket" });
  node.leave(6.5 * MIB);
  for (let i = 0; i < 40; i++)
    expect((await node.post("topics/r/produce", "x".repeat(100_000))).ok).toBe(true);
  const { rocket } = node.scene.node.broker;
  expect(rocket.counts.bytes).toBeWithin(MIB, 2.7 * MIB);
  expect((await node.ask("PUT", "/kv/n/k", "v")).ok).toBe(true);
  await node.ask("DELETE", "/broker/topics/r");
  expect(rocket.counts.bytes).toBeLessThan(MIB / 2);
});

test("a team has its reserve in a full pool, and sees no other's memory", async () => {
  await using node = await start({});
  const put = async (key: string) => (await node.ask("PUT", `/kv/${key}`, "v".repeat(100_000))).ok;
  node.leave(-1);
  expect([await put("b.n/1"), await put("b.n/2"), await put("a.n/1")]).toEqual([true, false, true]);
  const { tables } = await node.ask("GET", "/admin/shares");
  expect(tables).toContainEqual(expect.objectContaining({ name: "key_bytes", full: true }));
  expect(tables).toContainEqual(expect.objectContaining({ name: "dead_jobs", reserve: 6250 }));
  expect((await node.ask("GET", "/admin/shares")).memory.owners[0].owner).toBe("ballast");
  expect((await node.scene.http("a", "GET", "/admin/shares")).json.memory).toBeUndefined();
});

test("the operator is told at three quarters, and of a larger leader", async () => {
  await using node = await start();
  const told = (leaderMib = 65) => [...problemsOfMemory("n", node.pool, leaderMib * MIB)];
  expect(told()).toEqual([]);
  expect(told(128)).toMatchObject([{ code: "memory_below_leader" }]);
  node.leave(4 * MIB);
  expect(told()).toMatchObject([
    { code: "memory_filling", message: expect.stringContaining("18 MiB of 22 MiB: ballast") },
  ]);
});

test("RF_MEMORY_BYTES=off refuses nothing", async () => {
  await using node = await start({ RF_MEMORY_BYTES: "off" });
  node.pool.count({ ballast: () => 2 ** 40 });
  node.pool.check();
  expect((await node.post("topics", { name: "c", partitions: 256 })).ok).toBe(true);
  expect((await node.ask("GET", "/admin/shares")).memory.max_bytes).toBeNull();
});

test.each([
  ["without teams", { RF_BEARER_TOKENS: "dev" }],
  ["with teams", {}],
])("%s, only idempotency keys older than an hour give way to state", async (_, env) => {
  await using node = await start(env);
  const { state, keyed, scene } = node;
  node.leave(12 * MIB);
  // Those of a quiet topic are renewed.
  await keyed("a.t", 0, 1000);
  for (let from = 0; from < 10_000; from += 1000) await keyed("b.t", from, 1000);
  const { clock } = scene.node.broker.replica.consensus;
  const laterMs = 3_700_000;
  Object.assign(clock, {
    wallMs: () => Date.now() + laterMs,
    monotonicMs: () => performance.now() + laterMs,
  });
  for (let from = 10_000; from < 20_000; from += 1000) await keyed("b.t", from, 1000);
  node.leave(2.5 * MIB);
  await Promise.all(
    range(150, (i) => node.ask("GET", `/broker/consume/none/g?wait_ms=${2000 + i}`)),
  );
  expect([state.keysDroppedEarly, await node.told("idempotency_window_short")]).toEqual([
    0,
    undefined,
  ]);

  node.leave(-100_000);
  await until(() => state.keys.size < 13_000);
  await until(async () => (await node.ask("PUT", "/kv/n/k", "v".repeat(200_000))).ok);
  expect(await until(() => node.told("idempotency_window_short"))).toContain("the last 61 minutes");
  node.leave(-MIB);
  await Bun.sleep(300);
  await keyed("b.t", 10_000, 1000);
  await keyed("a.t", 0, 1000);
  expect(["a.t", "b.t"].map((name) => state.byName(name).nextOffset[0])).toEqual([1000, 20_000]);
});

test("keys that are evicted within a minute are a problem for a while, also with free memory", async () => {
  await using node = await start(
    undefined,
    {},
    { idempotencyTtlMs: 1e9, idempotencyKeysMax: 1000 },
  );
  const { clock } = node.scene.node.broker.replica.consensus;
  const told = () => node.told("idempotency_window_short");
  const passTo = (ms: number) =>
    Object.assign(clock, {
      wallMs: () => Date.now() + ms,
      monotonicMs: () => performance.now() + ms,
    });
  await node.keyed("a.t", 0, 1000);
  passTo(61_000);
  await node.keyed("a.t", 1000, 1000);
  expect([node.state.keysDroppedEarly, await told()]).toEqual([1000, undefined]);

  await node.keyed("a.t", 2000, 10);
  passTo(300_000);
  expect(await until(told)).toContain("1000 of RF_IDEMPOTENCY_KEYS_MAX");
  passTo(700_000);
  await until(async () => (await told()) === undefined);
});

test("beyond a quarter of the memory, keys leave room for timers, and warn by namespace", async () => {
  await using node = await start({ RF_BEARER_TOKENS: "dev" }, { keysMax: 1e6, bytesMax: 32 * MIB });
  node.leave(20 * MIB);
  await node.ask("PUT", "/kv/small/k", "v");
  let count = 0;
  const put = async () => (await node.ask("PUT", `/kv/results/${count++}`, "v".repeat(60_000))).ok;
  while (node.pool.usedBytes < node.pool.fullBytes - 1.8 * MIB) {
    expect(await put()).toBe(true);
    node.pool.check();
  }
  expect(await until(() => node.told("table_full"))).toMatch(
    /namespace is results, .*(room lasts for|No room)/,
  );
  while (await put()) node.pool.check();
  await until(() => node.told("memory_full"));
  const schedule = range(60, (i) => ({
    topic: "a.t",
    name: `t${i}`,
    at_ms: Date.now() + 1e6,
    value: "v".repeat(10_000),
  }));
  expect((await node.post("txn", { schedule })).ok).toBe(true);
});
