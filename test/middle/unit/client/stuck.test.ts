// No consumer or worker is stuck in silence: not by a backlog, a bad record or a handler that hangs.

import { expect, test } from "bun:test";
import {
  Ayder,
  type AyderOptions,
  type BadRecord,
  type Job,
  type PageHandler,
} from "../../../../src/client/mod.ts";
import { waitUntil } from "../../../support/process/node.ts";
import { startHttpNode } from "../../../support/sim/http-node.ts";

async function started(options: AyderOptions = {}, settings = {}) {
  const node = await startHttpNode(settings);
  const ayder = new Ayder({ nodes: [node.url], silenceMs: 60_000, ...options });
  await ayder.topics.create("in", { partitions: 4 });
  await ayder.topics.create("out", { partitions: 1 });
  const count = async (topic: string) =>
    (await ayder.topics.get(topic)).partitions.reduce((sum, one) => sum + one.nextOffset, 0);
  return {
    ayder,
    count,
    fill: (partition: number, values: readonly (string | number)[]) =>
      Promise.all(values.map((value) => ayder.produce("in", value, { partition }))),
    reaches: (wanted: number) =>
      waitUntil(`${wanted} results`, async () => (await count("out")) === wanted),
    [Symbol.asyncDispose]: node.stop,
  };
}

const numbers = (count: number) => Array.from({ length: count }, (_, i) => i);
const copy: PageHandler = (messages, txn) => {
  for (const message of messages) txn.produce("out", message.json<number>());
};
const never = () => new Promise<never>(() => undefined);
function noted() {
  const errors: unknown[] = [];
  const bad: string[] = [];
  const onError = (error: unknown, record?: BadRecord) => {
    errors.push(error);
    if (record)
      bad.push(
        `${record.message.partition}/${record.message.offset} ${record.attempt} ${record.outcome}`,
      );
  };
  return { errors, bad, onError };
}

test.each([
  ["parts", 30, "x"],
  ["bytes", 1, "x".repeat(30_000)],
])("a page whose transaction has too many %s is halved", async (_, copies, value) => {
  await using world = await started(
    {},
    { RF_BODY_BYTES_MAX: "1MiB", RF_RECORD_BYTES_MAX: "64KiB" },
  );
  await world.fill(0, numbers(100));
  const { errors, onError } = noted();
  const fanOut: PageHandler = (messages, txn) => {
    for (const _ of numbers(messages.length * copies)) txn.produce("out", value);
  };

  const consumer = world.ayder.consume("in", "g", fanOut, { onError });
  await world.reaches(100 * copies);
  await consumer.stop();

  expect(errors).toEqual([]);
});

test("a bad record is named, and holds back only the rest of its partition", async () => {
  await using world = await started();
  await world.fill(0, [1, 2, 3, "not json", ...numbers(200)]);
  for (const partition of [1, 2, 3]) await world.fill(partition, numbers(100));
  const { bad, onError } = noted();

  const consumer = world.ayder.consume("in", "g", copy, { onError });
  await world.reaches(303);
  await waitUntil("it has failed twice", () => bad.length >= 2);
  const status = await world.ayder.groups.get("in", "g");
  await consumer.seek(0, 4);
  await world.reaches(503);
  await consumer.stop();

  expect(bad.slice(0, 2)).toEqual(["0/3 1 held", "0/3 2 held"]);
  expect(status).toMatchObject({ members: 1, lag: 201 });
  expect(status.partitions.map((one) => one.committedOffset)).toEqual([2, 99, 99, 99]);
});

test("with maxAttempts, a record is skipped if it fails, hangs or has a refused result", async () => {
  await using world = await started();
  await world.fill(0, [1, "not json", 2, "hang", 3, "lost", 4]);
  const { bad, onError } = noted();
  const signals: AbortSignal[] = [];
  const handler: PageHandler = (messages, txn, signal) => {
    const texts = messages.map((message) => message.text());
    if (texts.includes("hang")) return signals.push(signal) && never();
    return texts.includes("lost") ? txn.produce("missing", 1) : copy(messages, txn, signal);
  };

  const consumer = world.ayder.consume("in", "g", handler, {
    onError,
    maxAttempts: 1,
    timeoutMs: 50,
  });
  await world.reaches(4);
  await consumer.stop();

  expect(bad).toEqual(["0/1 1 skipped", "0/3 1 skipped", "0/5 1 skipped"]);
  expect(signals[0]?.reason).toMatchObject({ code: "handler_timeout" });
});

test.each([
  ["its reply is lost", false],
  ["its outcome stays unknown", true],
])("a dead letter is stored once, with its commit, if %s", async (_, isLasting) => {
  let losses = 0;
  await using world = await started({
    fetch: async (url, init) => {
      const isLetter = `${init.body}`.includes("origin_offset");
      if (isLetter && isLasting && losses === 1 && ++losses)
        return Response.json({ error: "partition_reassigned", message: "" }, { status: 409 });
      const reply = await fetch(url, init);
      if (isLetter && reply.ok && losses === 0 && ++losses) throw new Error("lost");
      return reply;
    },
  });
  await world.ayder.produce("in", "not json", {
    partition: 2,
    key: "k",
    headers: { reason: "mine", origin_stack_trace: "earlier" },
  });
  await world.fill(2, [1]);

  const consumer = world.ayder.consume("in", "g", copy, {
    onError: () => undefined,
    deadLetter: "dead",
    maxAttempts: 2,
  });
  await world.reaches(1);
  await consumer.stop();

  expect([losses, await world.count("dead")]).toEqual([isLasting ? 2 : 1, 1]);
  for await (const letter of world.ayder.tail("dead", { from: "earliest" })) {
    expect([letter.text(), letter.key]).toEqual(["not json", "k"]);
    expect(letter.headers).toEqual({
      origin_header_reason: "mine",
      origin_header_origin_stack_trace: "earlier",
      origin_topic: "in",
      origin_partition: "2",
      origin_offset: "0",
      origin_group: "g",
      attempts: "2",
      reason: expect.stringContaining("SyntaxError"),
    });
    break;
  }
});

test("a record whose letter is refused stays", async () => {
  await using world = await started();
  await world.ayder.topics.create("dead", { mode: "rocket" });
  await world.fill(0, ["not json"]);
  const { bad, onError } = noted();

  const consumer = world.ayder.consume("in", "g", copy, {
    onError,
    deadLetter: "dead",
    maxAttempts: 1,
  });
  await waitUntil("it has failed twice", () => bad.includes("0/0 2 held"));

  expect((await world.ayder.groups.get("in", "g")).lag).toBe(1);
  await consumer.stop();
});

test("a consumer whose commits can never pass ends, and blames no record", async () => {
  const refusal = { error: "limit_exceeded", message: "", failed: { commit: 0 } };
  await using world = await started({
    fetch: async (url, init) =>
      url.endsWith("/txn") ? Response.json(refusal, { status: 422 }) : fetch(url, init),
  });
  await world.fill(0, [1]);
  const { bad, onError } = noted();

  const { done } = world.ayder.consume("in", "g", copy, { onError, maxAttempts: 1 });

  expect([await done.catch((error) => error.code), bad]).toEqual(["limit_exceeded", []]);
});

test("a consumer pauses, resumes and seeks back", async () => {
  await using world = await started();
  const consumer = world.ayder.consume("in", "g", copy, { limit: 2 });
  consumer.pause();
  consumer.resume([1]);
  await world.fill(0, numbers(5));
  await world.fill(1, numbers(3));

  await world.reaches(3);
  expect((await world.ayder.groups.get("in", "g")).lag).toBe(5);
  consumer.resume();
  await world.reaches(8);
  await consumer.seek(1, "earliest");
  await world.reaches(11);
  const elsewhere = consumer.seek(9, 0).catch((error) => error.code);
  await consumer.stop();

  expect(await elsewhere).toBe("partition_reassigned");
});

test("the node leaves paused partitions out, and lets only their holder move them", async () => {
  await using world = await started();
  const { cluster } = world.ayder;
  for (const partition of [0, 1]) await world.fill(partition, [1]);
  const reset = (fields: object) =>
    cluster
      .json({
        path: "/broker/groups/in/g/reset",
        body: JSON.stringify({ to: "latest", partition: 0, ...fields }),
      })
      .catch((error) => error.code);

  const page = await cluster.json<{ generation: number }>({
    path: "/broker/consume/in/g?member=a&paused=0",
  });
  const { generation } = page;

  expect(page).toMatchObject({ count: 1, commit: { 1: 0 }, partitions: [0, 1, 2, 3] });
  expect(await reset({})).toBe("wrong_group_mode");
  expect(await reset({ member: "a" })).toBe("missing_fields");
  expect(await reset({ member: "b", generation })).toBe("partition_reassigned");
  expect(await reset({ member: "a", generation })).toMatchObject({
    partitions: [{ committed_offset: 0 }],
  });
  expect(await reset({ if_new: true, partition: 1 })).toMatchObject({ partitions: [] });
});

test.each([0, 5])("from: latest skips the %d old records only for a new group", async (old) => {
  await using world = await started();
  await world.fill(0, numbers(old));
  const start = () => world.ayder.consume("in", "g", copy, { from: "latest" });
  const first = start();
  await waitUntil(
    "it has joined",
    async () => (await world.ayder.groups.get("in", "g").catch(() => undefined))?.members === 1,
  );
  await first.stop();
  await world.fill(0, [1]);
  await world.fill(1, [1]);

  const second = start();
  await waitUntil(
    "it has caught up",
    async () => (await world.ayder.groups.get("in", "g")).lag === 0,
  );
  await second.stop();

  expect(await world.count("out")).toBe(2);
  await world.ayder.groups.reset("in", "g", "earliest");
  expect((await world.ayder.groups.get("in", "g")).lag).toBe(old + 2);
});

test("stop with a time limit ends a consumer, also from its own handler", async () => {
  await using world = await started();
  await world.fill(0, [1]);
  let told: AbortSignal | undefined;

  const consumer = world.ayder.consume("in", "g", async (messages, txn, signal) => {
    told = signal;
    copy(messages, txn, signal);
    await consumer.stop({ timeoutMs: 10 });
  });
  await consumer.done;

  expect(told?.reason).toMatchObject({ code: "stopped" });
  expect(await world.count("out")).toBe(0);
});

test.each([
  ["worker", { timeoutMs: 200 }, {}],
  ["queue", {}, { timeoutMs: 1000 }],
])("the time limit of the %s ends an attempt that hangs", async (_, options, settings) => {
  await using world = await started();
  await world.fill(0, [1]);
  const jobs: Job[] = [];
  const errors: unknown[] = [];

  const worker = world.ayder.work(
    "in",
    "q",
    (job, txn) => {
      txn.produce("out", job.attempt);
      if (jobs.push(job) > 1) return undefined;
      // Too late to count.
      job.signal.addEventListener("abort", () => job.reject());
      return never();
    },
    { ...options, queue: { ...settings, backoffMs: [0] }, onError: (error) => errors.push(error) },
  );
  await world.reaches(1);
  await worker.stop();

  expect(jobs[0]?.signal.aborted).toBe(true);
  expect(jobs[1]?.attempt).toBe(2);
  expect(errors[0]).toMatchObject({ code: "handler_timeout" });
});

test("a worker that stops keeps its lease, and gives the job back when its time is over", async () => {
  const extended = Promise.withResolvers<void>();
  let isStopping = false;
  await using world = await started({
    fetch: (url, init) => {
      if (isStopping && `${init.body}`.includes('"extend":[{')) extended.resolve();
      return fetch(url, init);
    },
  });
  await world.fill(0, [1]);
  const begun = Promise.withResolvers<Job>();
  const hang = (job: Job) => {
    begun.resolve(job);
    return never();
  };
  const worker = world.ayder.work("in", "q", hang, { leaseMs: 4500, onError: () => undefined });
  const job = await begun.promise;

  isStopping = true;
  void worker.stop();
  await extended.promise;
  await worker.stop({ timeoutMs: 0 });

  expect(job.signal.reason).toMatchObject({ code: "stopped" });
  const attempts: number[] = [];
  await world.ayder.work("in", "q", (again) => attempts.push(again.attempt), { untilEmpty: true })
    .done;
  expect(attempts).toEqual([1]);
});

test("stop with a time limit does not wait for a node that never answers", async () => {
  await using world = await started({
    timeoutMs: 600_000,
    fetch: (url, init) =>
      url.endsWith("/settle")
        ? new Promise((_, reject) => init.signal?.addEventListener("abort", reject))
        : fetch(url, init),
  });
  await world.fill(0, [1]);
  const unsettled: unknown[] = [];

  const worker = world.ayder.work("in", "q", () => void worker.stop({ timeoutMs: 0 }), {
    onError: (error, job) => job && unsettled.push(error),
  });
  await worker.done;

  expect(unsettled).toMatchObject([{ isOutcomeUnknown: true }]);
});

test("jobs are settled whatever their handlers throw", async () => {
  await using world = await started();
  const circle: Record<string, unknown> = {};
  circle["self"] = circle;
  const revoked = Proxy.revocable({}, {});
  revoked.revoke();
  const thrown = [
    ...[
      "x".repeat(5_000_000),
      `${"x".repeat(999)}😀`,
      "\0".repeat(2000),
      "€".repeat(2000),
      "\ud800",
      "",
    ],
    ...[
      circle,
      revoked.proxy,
      Symbol("s"),
      1n,
      null,
      undefined,
      Object.create(null),
      { toJSON: () => undefined },
    ],
  ];
  await world.fill(0, numbers(thrown.length));

  await world.ayder.work("in", "q", (job) => Promise.reject(thrown[job.offset]), {
    concurrency: 100,
    untilEmpty: true,
    queue: { maxAttempts: 1, deadLetter: "dead" },
    onError: () => undefined,
  }).done;

  await waitUntil("all are dead", async () => (await world.count("dead")) === thrown.length);
  expect(await world.ayder.queues.get("in", "q")).toMatchObject({
    ready: 0,
    leased: 0,
    dead: thrown.length,
  });
});

test("a queue is set, paused, discarded from and redriven", async () => {
  await using world = await started();
  const { queues } = world.ayder;
  const settings = {
    order: "key",
    deadLetter: "dead",
    timeoutMs: 60_000,
    rate: { max: 1000, perMs: 100 },
  } as const;
  const drain = async () => {
    const keys: unknown[] = [];
    await world.ayder.work("in", "q", (job) => keys.push(job.key) && job.reject(), {
      untilEmpty: true,
    }).done;
    return keys.sort();
  };
  await queues.put("in", "q", settings);
  for (const key of ["a", "b", "c"]) await world.ayder.produce("in", 1, { key });

  await queues.pause("in", "q");
  await queues.pause("in", "q", { key: "a" });
  expect(await queues.get("in", "q")).toMatchObject({
    settings,
    isPaused: true,
    pausedKeys: [Uint8Array.of(97)],
  });
  expect(await drain()).toEqual([]);
  expect(await queues.discard("in", "q", { key: "b" })).toEqual({
    discarded: 1,
    leased: 0,
    more: false,
  });
  await queues.resume("in", "q");
  expect(await drain()).toEqual(["c"]);
  await waitUntil("it is dead", async () => (await world.count("dead")) === 1);
  expect(await queues.redrive("in", "q", { key: "c" })).toEqual({
    redriven: 1,
    skipped: 0,
    more: false,
  });
  expect(await drain()).toEqual(["c"]);

  expect(
    await queues.pause("in", "q", { keys: "a" } as object).catch((error) => error),
  ).toBeInstanceOf(TypeError);
  expect(await queues.put("in", "q", { timeoutMs: 1 }).catch((error) => error.code)).toBe(
    "invalid_parameter",
  );
  expect(await world.ayder.groups.get("in", "q").catch((error) => error.code)).toBe(
    "wrong_group_mode",
  );
});
