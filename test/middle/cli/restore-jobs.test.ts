// `ayder restore --topic` brings back queues with their settled jobs, and schedules.

import { expect, setDefaultTimeout, test } from "bun:test";
import { readdirSync } from "node:fs";
import { testDirectory } from "../../support/disk/test-directory.ts";
import { runCommand, SMALL_SEGMENTS, startNode, waitUntil } from "../../support/process/node.ts";
import { call, createTopic } from "../../support/process/node-client.ts";
import { startRelay } from "../../support/process/relay.ts";

setDefaultTimeout(240_000);

interface Job {
  readonly value: string;
  readonly lease: string;
}
const numbers = (from: number, to: number) => Array.from({ length: to - from }, (_, i) => from + i);

/** A node with the topic `t`, and the requests of these tests. */
async function start(env = {}) {
  const dataDir = testDirectory();
  const node = await startNode({ dataDir, env });
  const file = `${testDirectory()}/backup`;
  const send = async (method: string, path: string, body?: object) => {
    const reply = await call(node.url, `/broker${path}`, { method, body: JSON.stringify(body) });
    return (await reply.json()) as { readonly messages?: readonly Job[] };
  };
  const lease = async (group: string, limit = 1000, topic = "t") =>
    (await send("POST", "/lease", { topic, group, limit, wait_ms: 200 })).messages ?? [];
  const settle = async (group: string, how: object, topic = "t") =>
    expect(await send("POST", "/settle", { topic, group, ...how })).toMatchObject({ ok: true });
  await createTopic(node.url, "t", 2);
  return {
    ...{ url: node.url, dataDir, send, lease, settle },
    add: (values: readonly number[], partition = 0, key?: string) =>
      send("POST", "/topics/t/produce-batch", {
        records: values.map((value) => ({ value: `${value}`, partition, key })),
      }),
    /** Finishes all jobs that the queue hands out, and returns their numbers. */
    async drain(group: string, topic = "t") {
      const done: number[] = [];
      for (;;) {
        const jobs = await lease(group, 1000, topic);
        if (jobs.length === 0) return done.sort((one, other) => one - other);
        await settle(group, { ack: jobs.map((job) => job.lease) }, topic);
        done.push(...jobs.map(({ value }) => Number(value)));
      }
    },
    async backUpAndDelete() {
      expect((await runCommand(["backup", node.url, file])).code).toBe(0);
      await send("DELETE", "/topics/t");
    },
    restore: (more: readonly string[] = [], url = node.url, topic = "t") =>
      runCommand(["restore", file, url, "--topic", topic, "--json", ...more]),
    [Symbol.asyncDispose]: () => node[Symbol.asyncDispose](),
  };
}

test.each(["log", "saved state"])(
  "queues run exactly their unfinished jobs, from the %s",
  async (source) => {
    await using node = await start(SMALL_SEGMENTS);
    await node.add(numbers(0, 20));
    await node.send("POST", "/delete-before", { topic: "t", partition: 0, before_offset: 4 });
    // So many jobs of one key become a backlog, which the queue does not track.
    for (const from of [100, 700]) await node.add(numbers(from, from + 600), 1, "stuck");
    await node.add([1300], 1, "free");
    await node.send("PUT", "/groups/t/keyed", { mode: "queue", order: "key", max_attempts: 9 });
    await node.send("PUT", "/groups/t/late", { mode: "queue", from: "latest" });
    const leased: Job[] = [];
    await waitUntil("the queue has read past the backlog", async () => {
      leased.push(...(await node.lease("keyed")));
      return leased.some(({ value }) => value === "1300");
    });
    const done = leased.filter(({ value }) => !["7", "12", "100"].includes(value));
    await node.settle("keyed", { ack: done.map(({ lease }) => lease) });
    await node.add([20, 21]);
    for (const [partition, offset] of [
      [0, 20],
      [1, 1150],
    ])
      await node.send("POST", "/groups/t/keyed/discard", { partition, offset });
    await node.send("POST", "/groups/t/keyed/discard", {
      partition: 0,
      offset: 12,
      state: "leased",
    });
    await node.send("POST", "/groups/t/keyed/pause", { key: "other" });
    await node.send("POST", "/groups/t/late/pause", {});
    if (source === "saved state")
      await waitUntil("a base", async () => {
        await call(node.url, `/kv/filler/${Math.random()}`, {
          method: "POST",
          body: "x".repeat(2e5),
        });
        return readdirSync(node.dataDir, { recursive: true }).some((name) =>
          `${name}`.endsWith(".base"),
        );
      });
    await node.backUpAndDelete();

    const { code, out } = await node.restore();

    expect([code, JSON.parse(out)]).toMatchObject([0, { ok: true, queues: 2 }]);
    expect(await node.send("GET", "/groups/t/keyed")).toMatchObject({
      max_attempts: 9,
      paused_keys: [{ key: "other" }],
    });
    const stuck = await node.send("POST", "/groups/t/keyed/discard", { key: "stuck", limit: 2000 });
    expect(stuck).toMatchObject({ discarded: 1199 });
    expect(await node.drain("keyed")).toEqual([7, 21]);
    expect(await node.drain("late")).toEqual([]);
    await node.send("POST", "/groups/t/late/resume", {});
    expect(await node.drain("late")).toEqual([20, 21]);
  },
);

test("a restore that is interrupted at each request in turn runs every unfinished job once", async () => {
  await using node = await start();
  await node.send("PUT", "/groups/t/q", { mode: "queue" });
  await node.add(numbers(0, 5));
  const done = (await node.lease("q")).filter(({ value }) => value !== "2");
  await node.settle("q", { ack: done.map(({ lease }) => lease) });
  await node.send("POST", "/groups/t/q/pause", {});
  await node.send("PUT", "/topics/t/schedules/a", { at_ms: Date.now() + 1e9 });
  await node.send("POST", "/topics/t/schedules/a/pause");
  await node.send("PUT", "/topics/t/schedules/a", { at_ms: 1, value: "9" });
  await node.send("PUT", "/topics/t/schedules/b", { every_ms: 1e9 });
  await node.send("POST", "/groups/t/q/resume", {});
  await node.backUpAndDelete();
  const ran: number[] = [];
  let passed = 0;
  // A reply that is no JSON ends the command, as a crash would.
  let left = 0;
  using relay = startRelay(node.url, () => (left-- > 0 ? undefined : new Response("cut")));

  for (let code = 1; code !== 0 && code !== 3; passed++) {
    left = passed;
    ({ code } = await node.restore([], relay.url));
    // As a worker does at its start.
    await node.send("PUT", "/groups/t/q", { mode: "queue" });
    ran.push(...(await node.drain("q")));
    expect(passed).toBeLessThan(50);
  }

  expect(ran).toEqual([2]);
  expect(await node.send("GET", "/topics/t/schedules/a")).toMatchObject({ at_ms: 1, paused: true });
  await node.send("POST", "/topics/t/schedules/a/resume");
  await waitUntil("the timer has fired", async () => (await node.drain("q")).includes(9));
  expect((await node.restore()).err).toMatch(/the queue q: it exists/);
  expect(await node.drain("q")).toEqual([]);
});

test("schedules come back running, and with --as paused", async () => {
  await using node = await start();
  const cron = { cron: "0 3 1 1 *", time_zone: "Europe/Oslo", key: "k", value: "v", partition: 1 };
  await node.send("PUT", "/topics/t/schedules/a%2Fb", cron);
  await node.send("PUT", "/groups/t/q", { mode: "queue" });
  await node.backUpAndDelete();

  expect(JSON.parse((await node.restore()).out)).toMatchObject({ ok: true, schedules: 1 });
  expect((await node.restore(["--as", "copy"])).code).toBe(0);

  const restored = await node.send("GET", "/topics/t/schedules/a%2Fb");
  expect(restored).toMatchObject(cron);
  expect(restored).not.toHaveProperty("paused");
  expect(await node.send("GET", "/topics/copy/schedules/a%2Fb")).toMatchObject({
    ...cron,
    paused: true,
  });
  expect(await node.send("GET", "/groups/copy/q")).toMatchObject({ dead_letter: "copy.dead" });
});

test("what cannot be restored is named, and the exit status is 3", async () => {
  await using node = await start();
  await node.send("PUT", "/groups/t/q", { mode: "queue", dead_letter: null });
  await node.add([0, 1]);
  const [dead, waiting] = await node.lease("q");
  await node.settle("q", {
    reject: [{ lease: dead?.lease }],
    retry: [{ lease: waiting?.lease, delay_ms: 3_600_000 }],
  });
  await node.backUpAndDelete();

  const { code, out, err } = await node.restore();

  expect([code, JSON.parse(out).ok]).toEqual([3, false]);
  expect(err).toMatch(/1 dead jobs that the queue q kept.* at 0:0\n.*the wait of 1 jobs.* at 0:1/);
  expect(await node.drain("q")).toEqual([1]);
});

test("dead letters are named until the cluster has them", async () => {
  await using node = await start();
  await node.send("PUT", "/groups/t/q", { mode: "queue" });
  await node.add([0, 1, 2]);
  await node.settle("q", { reject: (await node.lease("q")).map(({ lease }) => ({ lease })) });
  await node.send("POST", "/groups/t/q/redrive", { partition: 0, offset: 1 });
  expect(await node.drain("q")).toEqual([1]);
  await node.backUpAndDelete();
  await node.send("DELETE", "/topics/t.dead");

  const { code, err } = await node.restore();

  expect(code).toBe(3);
  expect(err).toMatch(/2 dead jobs of the queue q.*ayder restore \S+ \S+ --topic t\.dead/);
  await node.restore([], node.url, "t.dead");
  expect((await node.restore()).err).not.toMatch(/dead jobs/);
  expect((await node.restore(["--as", "copy"])).code).toBe(3);
});

test("a queue that was created beside all records is named, and restored once it is deleted", async () => {
  await using node = await start();
  await node.send("PUT", "/groups/t/q", { mode: "queue" });
  await node.add([0, 1, 2]);
  await node.drain("q");
  await node.add([3]);
  await node.backUpAndDelete();
  await node.restore();
  await node.send("DELETE", "/groups/t/q");
  await node.send("PUT", "/groups/t/q", { mode: "queue", from: "latest" });

  const { code, err } = await node.restore();

  expect([code, err]).toEqual([3, expect.stringMatching(/the queue q: it exists/)]);
  await node.send("DELETE", "/groups/t/q");
  expect([(await node.restore()).code, await node.drain("q")]).toEqual([0, [3]]);
});

test("a queue that was resumed after an interruption is named", async () => {
  await using node = await start();
  await node.send("PUT", "/groups/t/q", { mode: "queue" });
  await node.add([0, 1, 2]);
  await node.drain("q");
  await node.backUpAndDelete();
  using relay = startRelay(node.url, (path) =>
    path.endsWith("/discard") ? new Response("cut") : undefined,
  );
  await node.restore([], relay.url);
  await node.send("POST", "/groups/t/q/resume", {});

  const { code, err } = await node.restore();

  expect([code, err]).toEqual([3, expect.stringMatching(/the queue q: it exists/)]);
});

test("jobs that were leased between two halves of the records are named", async () => {
  await using node = await start();
  await node.send("PUT", "/groups/t/q", { mode: "queue" });
  for (const from of [0, 1, 2])
    await node.add(numbers(0, 10).map((n) => `${from}${n}`.padEnd(90_000)));
  await node.drain("q");
  await node.backUpAndDelete();
  let writes = 0;
  using relay = startRelay(node.url, (path) =>
    path.includes("/txn") && ++writes > 1 ? new Response("cut") : undefined,
  );
  await node.restore([], relay.url);
  await node.send("POST", "/groups/t/q/resume", {});
  expect((await node.lease("q")).length).toBeWithin(1, 30);

  const { code, err } = await node.restore();

  expect([code, err]).toEqual([3, expect.stringMatching(/the queue q: workers have got/)]);
});

test("new jobs that equal the finished ones of the backup are not discarded", async () => {
  await using node = await start();
  await node.send("PUT", "/groups/t/q", { mode: "queue" });
  await node.add([7, 7, 7]);
  await node.drain("q");
  await node.backUpAndDelete();
  await createTopic(node.url, "t", 2);
  await node.send("PUT", "/groups/t/q", { mode: "queue" });
  await node.add([7, 7]);

  expect((await node.restore()).err).toMatch(/not from this backup/);
  expect(await node.drain("q")).toEqual([7, 7]);
});

test("a second run keeps a job that was redriven after the first", async () => {
  await using node = await start();
  await node.send("PUT", "/groups/t/q", { mode: "queue" });
  await node.add([0, 1, 2]);
  const [first, dead, last] = await node.lease("q");
  await node.settle("q", { ack: [first?.lease, last?.lease], reject: [{ lease: dead?.lease }] });
  await node.backUpAndDelete();
  expect((await node.restore()).code).toBe(0);
  await node.send("POST", "/groups/t/q/redrive", { partition: 0, offset: 1 });

  await node.send("POST", "/groups/t/q/pause", {});

  const { code } = await node.restore();

  await node.send("POST", "/groups/t/q/resume", {});
  // The restored record is another one than that of the letter, so the redrive has appended a copy, which the backup lacks.
  expect([code, await node.drain("q")]).toEqual([1, [1]]);
});

test("a group that retention had passed is named, unlike one below a deletion on request", async () => {
  await using node = await start();
  await node.add([0, 1, 2]);
  await node.send("POST", "/commit", { topic: "t", group: "behind", offsets: { 0: 1 } });
  await node.send("POST", "/commit", { topic: "t", group: "level", offsets: { 0: 2 } });
  await node.add([8], 1);
  await node.send("POST", "/commit", { topic: "t", group: "behind", offsets: { 1: 0 } });
  await node.send("POST", "/retention", { topic: "t", ttl_ms: 1 });
  await waitUntil("retention has passed the group", async () =>
    Object.hasOwn(await node.send("GET", "/consume/t/behind/0"), "lost_from"),
  );
  await waitUntil("retention has passed the other group", async () =>
    Object.hasOwn(await node.send("GET", "/consume/t/level/1"), "lost_from"),
  );
  await node.send("POST", "/retention", { topic: "t", ttl_ms: 0 });
  await node.add([3, 4]);
  await node.send("POST", "/delete-before", { topic: "t", partition: 0, before_offset: 4 });
  await node.backUpAndDelete();

  const { code, out } = await node.restore();

  expect([code, JSON.parse(out).left_out]).toEqual([
    3,
    [
      expect.stringMatching(/group behind in partition 0.* 2 to 2/),
      expect.stringMatching(/group level in partition 1.* 0 to 0/),
    ],
  ]);
});
