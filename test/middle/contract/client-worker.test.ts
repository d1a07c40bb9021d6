// `work` of the client library, against a node.

import { afterAll, beforeAll, expect, test } from "bun:test";
import { mkdtempSync, rmSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { Ayder, type Job, type WorkOptions } from "../../../src/client/mod.ts";
import { type RunningNode, startNode, waitUntil } from "../../support/process/node.ts";

const directory = mkdtempSync(join(tmpdir(), "ayder-worker-"));
let node: RunningNode;
let ayder: Ayder;
/** A node on a busy machine must not count as silent: the jobs of a lease that is given up stay leased. */
const silenceMs = 30_000;
beforeAll(async () => {
  node = await startNode({ dataDir: directory });
  ayder = new Ayder({ nodes: [node.url], silenceMs });
});
afterAll(async () => {
  await node[Symbol.asyncDispose]();
  rmSync(directory, { recursive: true });
});

const statusOf = (topic: string) =>
  ayder.cluster.json<Record<string, number>>({ path: `/broker/groups/${topic}/w` });
const fill = (topic: string, count: number) =>
  Promise.all(
    Array.from({ length: count }, (_, i) => ayder.produce(topic, `${i}`, { partition: 0 })),
  );
const aborted = ({ signal }: Job) =>
  new Promise((resolve) => signal.addEventListener("abort", resolve));

/** Options that note what a worker reports. */
function noting(options: WorkOptions = {}) {
  const outcomes: string[] = [];
  const errors: unknown[] = [];
  const onSettled = (job: Job, outcome: string) => outcomes.push(`${job.text()} ${outcome}`);
  const onError = (error: unknown) => errors.push(error);
  return { outcomes, errors, options: { untilEmpty: true, onSettled, onError, ...options } };
}

/** A client whose requests to lease and settle pass through `through`. */
const clientWith = (through: (body: string, send: () => Promise<Response>) => Promise<Response>) =>
  new Ayder({
    nodes: [node.url],
    silenceMs,
    fetch: (url, init) =>
      /\/(lease|settle)$/.test(url)
        ? through(`${init.body}`, () => fetch(url, init))
        : fetch(url, init),
  });

test("a worker creates its queue and topic, and gets the bytes of a job", async () => {
  const got = Promise.withResolvers<Job>();
  const worker = ayder.work("new", "w", got.resolve);
  await waitUntil(
    "it waits",
    async () => (await statusOf("new").catch(() => undefined))?.["waiting_workers"] === 1,
  );
  const bytes = Uint8Array.of(0x1f, 0x8b, 0xff, 0, 0x80);
  await ayder.produce("new", bytes, { key: "k", headers: { a: "b" } });
  const job = await got.promise;
  await worker.stop();
  expect([job.bytes, job.key, job.headers, job.attempt]).toEqual([bytes, "k", { a: "b" }, 1]);
  expect(await statusOf("new")).toMatchObject({ ready: 0, leased: 0, delayed: 0 });
});

test("a worker that cannot work says why", async () => {
  const idle = () => undefined;
  await fill("plain", 1);
  await expect(ayder.work("none", "w", idle, { queue: false }).done).rejects.toMatchObject({
    code: "topic_not_found",
  });
  await expect(ayder.work("plain", "w", idle, { queue: false }).done).rejects.toMatchObject({
    code: "not_found",
  });
  await expect(ayder.work("plain", "w", idle, { leaseMs: 5 }).done).rejects.toMatchObject({
    code: "invalid_parameter",
  });
  const stranger = new Ayder({ nodes: [node.url], token: "wrong" });
  await expect(stranger.work("plain", "w", idle).done).rejects.toMatchObject({ status: 401 });
  expect(() => ayder.work("plain", "w", idle, { concurrency: 0 })).toThrow("concurrency");
});

test.each([1, 16, 2000])(
  "%d handlers do each job once, with two requests in flight at most",
  async (concurrency) => {
    const topic = `many${concurrency}`;
    await fill(topic, 3000);
    const seen = { requests: 0, flying: 0, flyingMax: 0, running: 0, runningMax: 0 };
    const client = clientWith((_, send) => {
      seen.requests += 1;
      seen.flyingMax = Math.max(seen.flyingMax, ++seen.flying);
      return send().finally(() => seen.flying--);
    });
    const { outcomes, errors, options } = noting({ concurrency });
    const handler = async ({ attempt }: Job) => {
      expect(attempt).toBe(1);
      seen.runningMax = Math.max(seen.runningMax, ++seen.running);
      await Promise.resolve();
      seen.running -= 1;
    };
    await client.work(topic, "w", handler, options).done;
    expect(errors).toEqual([]);
    expect(outcomes.sort()).toEqual(Array.from({ length: 3000 }, (_, i) => `${i} acked`).sort());
    expect(seen.flyingMax).toBeLessThanOrEqual(2);
    expect(seen.runningMax).toBeLessThanOrEqual(concurrency);
    expect(seen.requests).toBeLessThan(3000);
  },
);

test("a handler fails, rejects, delays or releases its job", async () => {
  await fill("ends", 4);
  const queue = { maxAttempts: 2, backoffMs: [0], deadLetter: "ends.dead" };
  const { outcomes, errors, options } = noting({ queue });
  let hasReleased = false;
  const handler = (job: Job) => {
    if (job.offset === 0) throw new Error("no such address");
    if (job.offset === 1) job.reject("x".repeat(1e6));
    if (job.offset === 2) job.retry({ delayMs: 3_600_000.5 });
    if (job.offset === 3 && !hasReleased) job.release();
    hasReleased ||= job.offset === 3;
  };
  await ayder.work("ends", "w", handler, options).done;
  expect(outcomes.sort()).toEqual([
    "0 retried",
    "0 retried",
    "1 rejected",
    "2 retried",
    "3 acked",
    "3 released",
  ]);
  expect(errors).toHaveLength(2);
  expect(await statusOf("ends")).toMatchObject({ ready: 0, leased: 0, delayed: 1, dead: 2 });
  const reasons: unknown[] = [];
  await ayder.work("ends.dead", "w", ({ headers }) => reasons.push(headers["reason"]), {
    untilEmpty: true,
  }).done;
  expect(reasons.sort()).toEqual(["Error: no such address", "x".repeat(1000)]);
});

test("a job is acknowledged in a transaction, of the worker or of the handler", async () => {
  await Promise.all([fill("txn", 2), fill("receipts", 1)]);
  const { outcomes, errors, options } = noting({ queue: { backoffMs: [0] } });
  await ayder.work(
    "txn",
    "w",
    async (job, txn) => {
      if (job.offset === 0) await ayder.transact((own) => own.produce("receipts", "own").ack(job));
      else txn.produce("receipts", `attempt ${job.attempt}`);
      if (job.offset === 1 && job.attempt === 1) job.retry();
    },
    options,
  ).done;
  expect([outcomes.sort(), errors]).toEqual([["0 acked", "1 acked", "1 retried"], []]);
  const receipts: string[] = [];
  await ayder.work("receipts", "w", (job) => receipts.push(job.text()), { untilEmpty: true }).done;
  expect(receipts.sort()).toEqual(["0", "attempt 2", "own"]);
});

test("a lease that cannot be extended aborts the signal, and the job is not reported as done", async () => {
  await fill("lost", 1);
  const open = Promise.withResolvers<void>();
  const client = clientWith((body, send) =>
    body.includes('"extend"') ? open.promise.then(send) : send(),
  );
  const { outcomes, errors, options } = noting({ leaseMs: 200, queue: { backoffMs: [60_000] } });
  await client.work(
    "lost",
    "w",
    async (job) => {
      await aborted(job);
      await waitUntil("the node agrees", async () => (await statusOf("lost"))["leased"] === 0);
      open.resolve();
    },
    options,
  ).done;
  expect([outcomes, errors]).toMatchObject([["0 expired"], [{ code: "lease_expired" }]]);
});

test("jobs that were leased ahead go to other workers when a handler is slow, at no cost", async () => {
  await fill("ahead", 200);
  const [stuck, free] = [Promise.withResolvers<void>(), Promise.withResolvers<void>()];
  const attempts: number[] = [];
  const slow = ayder.work("ahead", "w", ({ attempt }) => {
    if (attempts.push(attempt) < 100) return;
    stuck.resolve();
    return free.promise;
  });
  await stuck.promise;
  const other = ayder.work("ahead", "w", ({ attempt }) => attempts.push(attempt));
  await waitUntil("every job has begun", () => attempts.length === 200);
  free.resolve();
  await Promise.all([slow.stop(), other.stop()]);
  expect(attempts).toEqual(Array(200).fill(1));
});

test("stop() settles what has begun, and gives the rest back", async () => {
  await fill("stop", 500);
  const attempts: number[] = [];
  const worker = ayder.work("stop", "w", ({ attempt }) => {
    if (attempts.push(attempt) === 100) void worker.stop();
  });
  await worker.done;
  expect(await statusOf("stop")).toMatchObject({ ready: 400, leased: 0, delayed: 0 });
  await ayder.work("stop", "w", ({ attempt }) => attempts.push(attempt), { untilEmpty: true }).done;
  expect(attempts).toEqual(Array(500).fill(1));
});

test("a job on its last attempt never waits in a worker", async () => {
  await fill("last", 50);
  const limits = new Set<number>();
  const client = clientWith((body, send) => {
    limits.add(JSON.parse(body).limit ?? 1);
    return send();
  });
  await client.work("last", "w", () => undefined, { untilEmpty: true, queue: { maxAttempts: 1 } })
    .done;
  expect([...limits]).toEqual([1]);
});

test.each([1, 4])("untilEmpty works off the jobs of one key, %d at once", async (concurrency) => {
  const topic = `keyed${concurrency}`;
  await ayder.queues.put(topic, "w", { order: "key", deadLetter: `${topic}.dead` });
  await Promise.all(Array.from({ length: 20 }, () => ayder.produce(topic, "job", { key: "k" })));
  const { outcomes, options } = noting({ concurrency });

  await ayder.work(topic, "w", (job) => job.offset % 5 === 4 && job.reject(), options).done;

  expect(outcomes).toHaveLength(20);
  expect(await statusOf(topic)).toMatchObject({ ready: 0, leased: 0, delayed: 0 });
});

test("a worker leases ahead a share of what the rate has left", async () => {
  const largestLease = async (topic: string, max: number) => {
    await ayder.queues.put(topic, "w", { rate: { max, perMs: 3_600_000 } });
    await fill(topic, 60);
    let most = 0;
    const client = clientWith((body, send) => {
      most = Math.max(most, JSON.parse(body).limit ?? 0);
      return send();
    });
    await client.work(topic, "w", () => undefined, { untilEmpty: true }).done;
    return most;
  };

  expect(await largestLease("generous", 100_000)).toBeGreaterThan(8);
  expect(await largestLease("scarce", 61)).toBe(1);
});

test("jobs that are leased ahead and given back spend less than a hundredth of a rate", async () => {
  await ayder.queues.put("uneven", "w", { rate: { max: 400, perMs: 3_600_000 } });
  await fill("uneven", 400);
  let handled = 0;
  const worker = ayder.work("uneven", "w", async () => {
    if (++handled % 40 === 0) await Bun.sleep(220);
  });

  await waitUntil("nearly all jobs are handled", () => handled >= 397, 20_000);
  await worker.stop();
}, 30_000);

test("untilEmpty does not take a job without a key for one of the paused empty key", async () => {
  await ayder.topics.create("keyless", { partitions: 1 });
  await ayder.queues.put("keyless", "w", { order: "key", rate: { max: 1, perMs: 1500 } });
  await ayder.queues.pause("keyless", "w", { key: "" });
  await fill("keyless", 2);
  const { outcomes, options } = noting();

  await ayder.work("keyless", "w", () => undefined, options).done;

  expect(outcomes).toHaveLength(2);
});

test("untilEmpty waits out a rate only for jobs whose key is not paused", async () => {
  const paused = ["idle", "bob", "b".repeat(1100), Uint8Array.of(0xff)];
  const work = async (topic: string, max: number, perMs: number) => {
    await ayder.topics.create(topic, { partitions: 1 });
    await ayder.queues.put(topic, "w", { order: "key", rate: { max, perMs } });
    for (const key of paused) await ayder.queues.pause(topic, "w", { key });
    for (const key of [...paused.slice(1), "bob", "ada", "eve"])
      await ayder.produce(topic, "job", { key });
    const { outcomes, options } = noting();
    await ayder.work(topic, "w", () => undefined, options).done;
    return outcomes.length;
  };

  expect(await Promise.all([work("spent", 2, 3_600_000), work("slow", 1, 1500)])).toEqual([2, 2]);
}, 15_000);
