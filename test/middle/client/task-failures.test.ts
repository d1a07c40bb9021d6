// What both clients show of failed tasks, and do with dead ones.

import { afterAll, beforeAll, describe, expect, setDefaultTimeout, test } from "bun:test";
import { join } from "node:path";
import { $ } from "bun";
import { Ayder } from "../../../src/client/mod.ts";
import { PYTHON } from "../../support/clients/drivers.ts";
import { FaultyProxy } from "../../support/clients/faulty-proxy.ts";
import { temporaryDirectory } from "../../support/disk/real-disk.ts";
import { testDirectory } from "../../support/disk/test-directory.ts";
import { python } from "../../support/packages.ts";
import { runCommand, startNode, waitUntil } from "../../support/process/node.ts";

setDefaultTimeout(120_000);
const ROOT = join(import.meta.dir, "../../..");
const quiet = () => undefined;
const folder = temporaryDirectory();
let node: Awaited<ReturnType<typeof startNode>>;
let ayder: Ayder;
beforeAll(async () => {
  node = await startNode({ dataDir: folder.path });
  ayder = new Ayder({ nodes: [node.url] });
});
afterAll(() => node[Symbol.asyncDispose]().then(folder.clean));

/** The same as task_calls.py. */
function inJavaScript(url, set) {
  const tasks = new Ayder({ nodes: [url], onWarning: quiet }).tasks(set);
  const onDead = (_args, _death, txn) => txn.add(`${set}/deaths`);
  const handler = async ({ n = 0, fails = 0, pause, fire }, job) => {
    job.progress(n);
    if (fire && job.offset < 5) await ayder.schedules.run(job.topic, "job/s");
    if (pause) job.retry({ reason: "No password", delayMs: pause });
    else if (job.attempt <= fails) throw new Error("No password");
    return n;
  };
  const task = tasks.define("job", handler, {
    attempts: 3,
    backoffMs: 0,
    resultTtlMs: 600_000,
    progressTtlMs: 60_000,
    onDead,
  });
  const own = {
    work: () => tasks.work({ untilEmpty: true, onError: quiet }).done,
    send: (args, more) => task.send(args, more).then(String),
    schedule: (args, more) => task.schedule("s", { everyMs: 3_600_000 }, args, more),
    unschedule: (more) => task.unschedule("s", more),
  };
  return (verb, ...args) => (own[verb] ?? tasks[verb]).apply(tasks, args);
}

const inPython =
  (url, set) =>
  async (verb, ...args) => {
    const done =
      await $`${python} ${ROOT}/test/support/clients/task_calls.py ${url} ${set} ${verb} ${JSON.stringify(args)}`
        .env({ PYTHONPATH: `${ROOT}/clients/python/src` })
        .nothrow()
        .quiet();
    if (done.exitCode !== 0) throw new Error(`${done.stderr}`);
    return done.json() ?? undefined;
  };

let sets = 0;
const errorsOf = (set) => Array.fromAsync(ayder.keys.list(`${set}.results/e/`));
const numbersOf = ({ tasks }) => tasks.map(({ args }) => args.n).sort();
const NO_PASSWORD = expect.stringContaining("No password");

test("a firing's retry waits no longer than its schedule, and the failures still count", async () => {
  const [tasks, attempts] = [ayder.tasks("outage"), []];
  const fail = (_, job) => {
    attempts.push(job.attempt);
    throw new Error("The service is down");
  };
  await tasks
    .define("sync", fail, { attempts: 3, backoffMs: 600_000 })
    .schedule("often", { everyMs: 200 });
  const worker = tasks.work({ onError: quiet });
  await waitUntil("a run has died, and the next has begun", () => attempts.length > 3);
  await worker.stop();
  await ayder.schedules.cancel("outage.normal", "sync/often");
  expect(attempts.slice(0, 4)).toEqual([1, 2, 3, 1]);
});

test("a handle has the address of its task, whose key a consume can read alone", async () => {
  const tasks = ayder.tasks("placed");
  const { address } = await tasks.send("job", { n: 1 }, { id: "a", priority: "high" });
  expect([address, (await tasks.get(address)).id]).toEqual(["high:0", "a"]);
  const { messages } = await ayder.cluster.json({
    path: "/broker/consume/placed.high/g/0?only=keys",
  });
  expect(messages).toEqual([
    { offset: 0, partition: 0, timestamp_ms: expect.any(Number), key: "job/a" },
  ]);
});

test("a bulk retry says why the user's rights leave tasks out", async () => {
  const [folder, warnings] = [testDirectory(), []];
  const user = (name) =>
    `[users.${name}]\nsecret = "${name}-secret-of-some-length"\nadmin = ["*"]\n`;
  await Bun.write(`${folder}/ayder.toml`, `${user("all")}${user("narrow")}groups = ["other"]\n`);
  await using own = await startNode({
    dataDir: `${folder}/data`,
    args: ["--config", `${folder}/ayder.toml`],
  });
  const [all, narrow] = ["all", "narrow"].map((name) =>
    new Ayder({
      nodes: [own.url],
      token: `${name}-secret-of-some-length`,
      onWarning: (one) => warnings.push(`${one}`),
    }).tasks("app"),
  );
  await all.define("job", () => Promise.reject(new Error("No")), { attempts: 1 }).send({});
  await all.work({ untilEmpty: true, onError: quiet }).done;
  expect(await narrow.retry({})).toEqual({ retried: 0, superseded: 0 });
  expect(warnings).toEqual([expect.stringContaining("rights exclude their topic or the group")]);
});

for (const [title, open, isThere] of [
  ["JavaScript", inJavaScript, true],
  ["Python", inPython, PYTHON[0].isAvailable],
])
  describe.if(isThere)(title, () => {
    function scene(url = node.url) {
      const set = `set${sets++}`;
      return { set, call: open(url, set), tasks: ayder.tasks(set) };
    }

    test("a schedule dies at its attempts, although each retry meets the next firing", async () => {
      const { set, call } = scene();
      await call("schedule", { fails: 99, fire: true }, {});
      await ayder.schedules.run(`${set}.normal`, "job/s");

      await call("work");

      expect((await call("list", "dead")).tasks).toMatchObject([
        { address: "normal:5", attempts: 3, error: NO_PASSWORD },
        { address: "normal:2", attempts: 3 },
      ]);
      expect((await ayder.keys.get(`${set}/deaths`)).json()).toBe(2);
      expect(await errorsOf(set)).toEqual([]);
    });

    test("a schedule has one priority", async () => {
      const { set, call } = scene();
      const topics = async () =>
        (await ayder.cluster.json({ path: "/broker/schedules" })).schedules
          .map(({ topic }) => topic)
          .filter((topic) => topic.startsWith(`${set}.`));
      await call("schedule", {}, {});
      await call("schedule", {}, { priority: "high" });
      expect(await topics()).toEqual([`${set}.high`]);
      await call("unschedule", { priority: "normal" });
      expect(await topics()).toEqual([`${set}.high`]);
      await call("unschedule", {});
      expect(await topics()).toEqual([]);
    });

    test("a retrying task shows its error until it ends", async () => {
      const { set, call, tasks } = scene();
      for (const id of [undefined, "a/b é"]) await tasks.send("job", { pause: 600_000 }, { id });
      await tasks.send("job", { fails: 1 });
      await call("work");

      const retrying = { state: "scheduled", attempts: 1, error: NO_PASSWORD };
      expect((await call("list", "scheduled")).tasks).toMatchObject([retrying, retrying]);
      expect(await call("get", "normal:0")).toMatchObject(retrying);
      expect((await runCommand(["task", "show", set, "normal:1", "--url", node.url])).out).toEqual(
        NO_PASSWORD,
      );
      await call("cancel", "job", "a/b é");
      expect(await errorsOf(set)).toHaveLength(1);
      await call("empty");
      expect(await errorsOf(set)).toEqual([]);
    });

    test("a send that replaces a failed one has its own attempts, and ends its error", async () => {
      const { set, call, tasks } = scene();
      await tasks.send("job", { pause: 1500 }, { id: "a", attempts: 99 });
      await call("work");
      await tasks.send("job", {}, { id: "a" });
      await waitUntil("the retry is due", async () => (await tasks.counts()).waiting > 0);

      await call("work");

      for (const address of ["normal:0", "normal:1"])
        expect(await call("get", address)).toMatchObject({ state: "done", attempts: 1, result: 0 });
      expect(await errorsOf(set)).toEqual([]);
    });

    test("a set that has 1,000 last errors gets no more", async () => {
      const { set, call, tasks } = scene();
      await ayder.transact((txn) => {
        for (let n = 0; n < 998; n++) txn.put(`${set}.results/e/${n}`, "x");
      });
      for (let n = 0; n < 5; n++) await tasks.send("job", { pause: 600_000 });

      await call("work");

      expect(await errorsOf(set)).toHaveLength(1000);
    });

    test("of two priorities in one transaction, neither passes for the newer", async () => {
      const { call, tasks } = scene();
      await ayder.transact(async (txn) => {
        for (const priority of ["low", "high"])
          await tasks.send("job", { fails: 9 }, { id: 1, priority, txn });
      });
      await call("work");

      expect(await call("retry", {})).toEqual({ retried: 0, superseded: 2 });
    });

    test("full keys hold no retry up", async () => {
      await using full = await startNode({
        dataDir: testDirectory(),
        env: { RF_SHARED_ENTRIES: "1" },
      });
      await new Ayder({ nodes: [full.url] }).keys.put("other/key", 1);
      const { call } = scene(full.url);
      const handle = await call("send", { fails: 2 }, {});

      await call("work");

      expect(await call("get", handle)).toMatchObject({ state: "ended" });
    });

    test("a send chooses its attempts, and an outcome has them with its times", async () => {
      const { set, call, tasks } = scene();
      const raised = await call("send", { n: 7, fails: 4 }, { attempts: 5, priority: "low" });
      const lowered = await call("send", { fails: 1 }, { attempts: 1 });
      await call("work");

      const [done, dead] = [await call("get", raised), await call("get", lowered)];
      expect(done).toMatchObject({
        handle: raised,
        state: "done",
        attempts: 5,
        args: { n: 7 },
        result: 7,
        progress: 7,
      });
      expect(dead).toMatchObject({ state: "dead", attempts: 1, error: NO_PASSWORD });
      for (const task of [done, dead]) {
        expect(task.sentMs <= task.startedMs && task.startedMs <= task.endedMs).toBe(true);
        expect(await tasks.get(task.address)).toEqual(task);
      }
      expect((await call("list", "finished")).tasks).toMatchObject([
        { state: "failed" },
        { state: "done" },
      ]);
      const { keys } = await ayder.cluster.json({ path: `/kv/${set}.results?prefix=p/` });
      expect(keys[0].ttl_ms).toBeLessThanOrEqual(60_000);
      expect(await call("get", "low:9")).toBeUndefined();
    });

    test("a bulk retry leaves out what a later send has replaced", async () => {
      const { call, tasks } = scene();
      const ids = ["done", undefined, "urgent", "alone", "dead", "waiting"];
      for (const [n, id] of ids.entries()) await tasks.send("job", { n, fails: 9 }, { id });
      await call("work");
      await tasks.send("job", {}, { id: "done" });
      await tasks.send("job", {}, { id: "urgent", priority: "high" });
      await tasks.send("job", { n: 6, fails: 9 }, { id: "dead" });
      await call("work");
      await tasks.send("job", {}, { id: "waiting" });

      expect(await call("retry", {})).toEqual({ retried: 3, superseded: 4 });
      expect(numbersOf(await call("list", "dead"))).toEqual([0, 2, 4, 5]);
      expect(await call("retryDead")).toBe(0);
      expect(await call("retry", "normal:0")).toEqual({ retried: 1, superseded: 0 });
      expect(await call("retry", { includeSuperseded: true })).toEqual({
        retried: 3,
        superseded: 0,
      });
    });

    test("lists have pages and counts, and a discard takes only what is chosen", async () => {
      const { call, tasks } = scene();
      const send = (name, n) => tasks.send(name, { n }, { id: n });
      for (const name of ["a", "b"]) tasks.define(name, (_, job) => job.reject("No"));
      await Promise.all(Array.from({ length: 1200 }, (_, n) => send(n % 3 ? "a" : "b", n)));
      const { after } = await call("list", "waiting", { name: "b", limit: 2 });
      expect(numbersOf(await call("list", "waiting", { name: "b", limit: 2, after }))).toEqual([
        6, 9,
      ]);
      await tasks.work({ untilEmpty: true, concurrency: 50, onError: quiet }).done;

      expect(await call("count", "dead", { name: "a" })).toBe(800);
      for (const wrong of [null, { nmae: "a" }, { name: "" }, { id: 1 }])
        await expect(call("discardDead", wrong)).rejects.toThrow(
          /no handle|nmae|not empty|needs name/,
        );
      expect(await call("discardDead", "normal:1")).toBe(1);
      expect(await call("discardDead", { name: "a", id: 2 })).toBe(1);
      expect(await call("discardDead", { name: "b" })).toBe(400);
      expect(await call("retryDead")).toBe(798);
      expect(await tasks.counts()).toMatchObject({ dead: 0, waiting: 798 });
    });

    test("a retry and a discard count the tasks of a lost reply", async () => {
      using proxy = await FaultyProxy.start([node.url]);
      const { call, tasks } = scene(proxy.urls[0]);
      const send = (name, n) => tasks.send(name, { n }, { id: n });
      for (const name of ["a", "b"]) tasks.define(name, (_, job) => job.reject("No"));
      await Promise.all(Array.from({ length: 1200 }, (_, n) => send(n % 3 ? "a" : "b", n)));
      await tasks.work({ untilEmpty: true, concurrency: 50, onError: quiet }).done;
      await send("a", 4);
      proxy.failOnce({ kind: "cut", upTo: /^/ }, ({ path }) => /redrive|discard-dead/.test(path));

      expect(await call("retry", "normal:1")).toEqual({ retried: 1, superseded: 0 });
      expect(await call("discardDead", "normal:2")).toBe(1);
      expect(await call("retry", { name: "a" })).toEqual({ retried: 797, superseded: 1 });
      expect(await call("discardDead", { name: "b" })).toBe(400);

      expect(await tasks.counts()).toMatchObject({ dead: 1, waiting: 799 });
      expect(proxy.faults).toBeGreaterThanOrEqual(6);
    });
  });

test("what only looks like a choice of all tasks is refused", async () => {
  const tasks = ayder.tasks("strict");
  const sending = tasks.send("a");
  const handles = [await sending];
  for (const wrong of [{ name: "a", id: undefined }, sending, handles, new Set(handles)])
    await expect(tasks.discardDead(wrong)).rejects.toThrow(TypeError);
});
