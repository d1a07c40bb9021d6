// Tasks in the JavaScript client.

import { expect, test } from "bun:test";
import { Ayder } from "../../../../src/client/mod.ts";
import { waitUntil } from "../../../support/process/node.ts";
import { startHttpNode } from "../../../support/sim/http-node.ts";

const DRAIN = { untilEmpty: true, onError: () => undefined };
const KEPT = { resultTtlMs: 60_000 };
const SOON = { timeoutMs: 20_000 };
const codeOf = (handle) => handle.result(SOON).catch(({ code }) => code);

async function started(brokerLimits = {}) {
  const node = await startHttpNode({}, undefined, undefined, { brokerLimits });
  const requests: string[] = [];
  const warnings: string[] = [];
  const ayder = new Ayder({
    nodes: [node.url],
    onWarning: (text) => warnings.push(text),
    silenceMs: 60_000,
    fetch: (url, init) => {
      requests.push(`${url}`);
      return fetch(url, init);
    },
  });
  return {
    ayder,
    requests,
    warnings,
    tasks: ayder.tasks("mail"),
    [Symbol.asyncDispose]: node.stop,
  };
}

test("sends with one id run once with the newest arguments, by priority, and the id is free afterwards", async () => {
  await using world = await started();
  const { tasks } = world;
  const runs: number[] = [];
  const square = tasks.define("square", ({ n }) => runs.push(n) && n * n, KEPT);
  const sends = [
    { priority: "low" },
    { id: "a/b" },
    {},
    { id: "a/b" },
    { priority: "high", id: "a/b" },
  ];
  const handles = await Promise.all(sends.map((options, n) => square.send({ n }, options)));
  expect(await handles[1].state()).toBe("waiting");

  await tasks.work(DRAIN).done;
  const later = await square.send({ n: 5 }, { id: "a/b" });
  await tasks.work(DRAIN).done;

  expect(runs).toEqual([4, 3, 2, 0, 5]);
  const rebuilt = [...handles, later].map((handle) => tasks.handle(`${handle}`));
  expect(await Promise.all(rebuilt.map(codeOf))).toEqual([0, 9, 4, 9, 16, 25]);
});

test("300 sends take one request, and their waiters one watch", async () => {
  await using world = await started();
  const { tasks, requests } = world;
  const echo = tasks.define("echo", ({ n }) => n, KEPT);
  const numbers = Array.from({ length: 300 }, (_, n) => n);

  const handles = await Promise.all(numbers.map((n) => echo.send({ n }, { id: `${n}` })));
  const results = Promise.all(handles.map(codeOf));
  await tasks.work({ ...DRAIN, concurrency: 8 }).done;

  expect(await results).toEqual(numbers);
  expect(
    [/produce/, /watch=1/].map((kind) => requests.filter((url) => kind.test(url)).length),
  ).toEqual([1, 1]);
});

test("a task has its own attempts and time limit, and its death reaches the handle and onDead", async () => {
  await using world = await started();
  const { ayder, tasks } = world;
  const deaths: unknown[] = [];
  const onDead = (args, { attempts, id }, txn) =>
    deaths.push([args, attempts, id]) && txn.add("stats/dead");
  const options = { attempts: 2, backoffMs: 10, timeoutMs: 50, onDead };
  const slow = tasks.define("slow", () => new Promise(() => undefined), options);
  const late = tasks.define("late", () => 1, { expiresMs: 0 });
  const handles = [await slow.send({ n: 1 }, { id: "x" }), await late.send()];
  const worker = tasks.work({ onError: () => undefined });

  const errors = await Promise.all(
    handles.map((handle) => handle.result(SOON).catch((error) => error)),
  );
  await waitUntil("onDead has run", () => ayder.keys.get("stats/dead"));
  await worker.stop();

  expect(errors).toMatchObject([
    { code: "task_failed", message: expect.stringContaining("limit of 50 ms") },
    { code: "task_failed", message: expect.stringMatching(/^Expired/) },
  ]);
  expect([deaths, await handles[0].state()]).toEqual([[[{ n: 1 }, 2, "x"]], "failed"]);
});

test("a task whose workers crash gets one more attempt, and is dead after that", async () => {
  await using world = await started();
  const { ayder, tasks } = world;
  const once = tasks.define("once", () => "ran", { ...KEPT, attempts: 1 });
  const crash = async () => {
    const body = { topic: "mail.normal", group: "tasks", lease_ms: 100, wait_ms: 5000 };
    await ayder.cluster.json({ path: "/broker/lease", body });
    await waitUntil(
      "it is back",
      async () => (await ayder.queues.get("mail.normal", "tasks")).ready,
    );
  };
  await tasks.setup();
  await ayder.queues.put("mail.normal", "tasks", { backoffMs: [0] });
  const ends: unknown[] = [];

  for (const crashes of [1, 2]) {
    const handle = await once.send();
    for (let i = 0; i < crashes; i++) await crash().then(() => Bun.sleep(150));
    await tasks.work(DRAIN).done;
    ends.push(await codeOf(handle));
  }

  expect(ends).toEqual(["ran", "task_failed"]);
});

test("records with a foreign key are each dead, and replace no task; an unknown task is dead in the end", async () => {
  await using world = await started();
  const { ayder, tasks } = world;
  const real = await tasks.define("a", () => "ran", KEPT).send({}, { id: "7" });
  for (const key of ["a/7", "7", "7"])
    await ayder.produce("mail.normal", {}, { key, headers: { task: "b" } });
  const unknown = await tasks.send("c");
  await tasks.work(DRAIN).done;
  expect(await unknown.state()).toBe("waiting");

  const worker = tasks.work({ unknownMs: 0 });
  expect(await Promise.all([real, unknown].map(codeOf))).toEqual(["ran", "task_failed"]);
  await worker.stop();

  const dead = await Array.fromAsync(ayder.queues.jobs("mail.normal", "tasks", { state: "dead" }));
  expect(dead.map(({ reason }) => reason?.slice(0, 14))).toEqual([
    ...Array(3).fill("Not a task: it"),
    "Unknown task c",
  ]);
});

test.each([
  ["is no JSON", () => 1n, {}],
  ["is too large", () => "x".repeat(2 << 20), {}],
  ["is one key too many", () => 1, { keysMax: 1 }],
  ["finds no room", () => "x".repeat(9000), { bytesMax: 5000 }],
])("a result that %s costs neither a second run nor the txn", async (_, make, limits) => {
  await using world = await started(limits);
  const { ayder, tasks } = world;
  let runs = 0;
  const handle = await tasks
    .define("big", (_args, _job, txn) => ++runs && txn.add("stats/n") && make(), KEPT)
    .send();

  await tasks.work(DRAIN).done;

  expect([runs, (await ayder.keys.get("stats/n"))?.text(), await codeOf(handle)]).toEqual([
    1,
    "1",
    "result_unavailable",
  ]);
});

test("cancel takes the running send and the waiting ones of an id, and no later one", async () => {
  await using world = await started();
  const { tasks } = world;
  const hang = tasks.define(
    "hang",
    async ({ isLast }, job) => {
      job.progress(40);
      if (!isLast) await new Promise((resolve) => job.signal.addEventListener("abort", resolve));
      return "ran";
    },
    KEPT,
  );
  const worker = tasks.work({ leaseMs: 600, onError: () => undefined });
  const first = await hang.send({}, { id: "x" });
  await waitUntil("it runs", async () => (await first.progress()) === 40);
  const second = await hang.send({}, { id: "x" });
  await expect(first.result({ timeoutMs: 20 })).rejects.toMatchObject({ code: "timed_out" });

  expect([await first.state(), await second.cancel()]).toEqual(["running", true]);
  const third = await hang.send({ isLast: true }, { id: "x" });

  expect(await Promise.all([first, second, third].map(codeOf))).toEqual([
    "cancelled",
    "cancelled",
    "ran",
  ]);
  await worker.stop();
});

test("a debounce runs once with the last arguments, and a handler sends a task with its txn", async () => {
  await using world = await started();
  const { tasks } = world;
  const seen: unknown[] = [];
  const next = tasks.define("next", (args) => seen.push(args));
  const save = tasks.define("save", (args, _job, txn) => next.send(args, { txn }));
  await tasks.setup();
  const worker = tasks.work();

  for (const n of [1, 2]) await save.debounce("page", n === 1 ? 60_000 : 50, { n });
  await waitUntil("it has run", () => seen.length > 0);
  await worker.stop();

  expect(seen).toEqual([{ n: 2 }]);
});

test("a redriven task that succeeds is no longer failed", async () => {
  await using world = await started();
  const { ayder, tasks } = world;
  const handle = await tasks.define("a", (_args, job) => job.isRedriven, { expiresMs: 0 }).send();
  await Bun.sleep(5);
  await tasks.work(DRAIN).done;
  expect(await handle.state()).toBe("failed");

  await ayder.queues.redrive("mail.normal", "tasks");
  await tasks.work(DRAIN).done;

  expect(await handle.state()).toBe("ended");
});

test("an onDead that hangs holds back no error, and a failure comes before a later send's result", async () => {
  await using world = await started();
  const { tasks } = world;
  const [held, sent] = [Promise.withResolvers(), Promise.withResolvers()];
  const options = { ...KEPT, attempts: 1, onDead: () => held.promise };
  const flip = tasks.define(
    "flip",
    async ({ n }, job) => {
      if (n === 2) return n;
      sent.resolve(await flip.send({ n: 2 }, { id: "x" }));
      return job.reject("no");
    },
    options,
  );
  const worker = tasks.work({ concurrency: 3, onError: () => undefined });

  const first = await flip.send({ n: 1 }, { id: "x" });
  const ends = [await codeOf(first), await codeOf(await sent.promise)];
  ends.push(await codeOf(await flip.send({ n: 1 }, { id: "y" })));
  held.resolve(undefined);
  await worker.stop();

  expect(ends).toEqual(["task_failed", 2, "task_failed"]);
});

test("inline tasks need no node", async () => {
  const tasks = new Ayder({ fetch: () => expect.unreachable() }).tasks("mail", { inline: true });
  const flaky = tasks.define(
    "flaky",
    ({ fails }, job) => (job.attempt > fails ? job.attempt : job.retry()),
    KEPT,
  );

  const handles = [await flaky.send({ fails: 2 }), await flaky.send({ fails: 9 })];

  expect(await Promise.all(handles.map(codeOf))).toEqual([3, "task_failed"]);
  await expect(flaky.send([1])).rejects.toThrow("must be one object");
});

test("an id is throttled, found and cancelled in all priorities and timers", async () => {
  await using world = await started();
  const task = world.tasks.define("t", () => undefined);
  expect([await task.throttle(7, 1e5), await task.throttle("7", 1e5)]).toEqual([true, false]);
  const low = await task.send({}, { id: 7, priority: "low", delayMs: 0.5 });
  await task.debounce(8, 1e5, {}, { priority: "high" });
  const all = (verb: "state" | "cancel") => Promise.all([7, 8, 9].map((id) => task[verb](id)));

  expect(await all("state")).toEqual(["waiting", "waiting", "ended"]);
  expect(await all("cancel")).toEqual([true, true, false]);
  expect([...(await all("state")), await low.state()]).toEqual([
    "cancelled",
    "ended",
    "ended",
    "cancelled",
  ]);
  expect(await task.throttle(7, 1e5)).toBe(true);
});

test("a set is counted, paused, retried and emptied, and a worker's concurrency changes", async () => {
  await using world = await started();
  const { tasks } = world;
  const gate = Promise.withResolvers<void>();
  const task = tasks.define("t", (_, job) => gate.promise.then(() => job.reject("no")));
  for (const priority of ["high", "normal", "low"] as const) await task.send({}, { priority });
  const worker = tasks.work(DRAIN);
  await waitUntil("one runs", async () => (await tasks.counts()).running === 1);
  worker.concurrency = 3;
  await waitUntil("all run", async () => (await tasks.counts()).running === 3);
  gate.resolve();
  await worker.done;
  await waitUntil("all are dead", async () => (await tasks.counts()).dead === 3);

  await tasks.pause();
  expect(await tasks.retryDead()).toBe(3);
  await task.throttle("a", 1e5);
  await task.debounce("b", 1e5);
  expect(await tasks.counts()).toEqual({
    waiting: 3,
    running: 0,
    scheduled: 1,
    dead: 0,
    isPaused: true,
  });
  expect(await tasks.empty()).toBe(5);
  await tasks.resume();
  expect(await tasks.counts()).toMatchObject({ waiting: 0, scheduled: 0, isPaused: false });
  expect(await task.throttle("a", 1e5)).toBe(true);
});

test("a later send's end is not that of a success", async () => {
  await using world = await started();
  const { tasks } = world;
  const task = tasks.define("t", ({ isBad }, job) => isBad && job.reject("no"));
  const [seen, unseen] = [await task.send({}, { id: "a" }), await task.send({}, { id: "b" })];
  await tasks.work(DRAIN).done;
  expect(await seen.state()).toBe("ended");

  const merged = await task.send({}, { id: "a" });
  await task.send({ isBad: true }, { id: "a" });
  await (await task.send({}, { id: "b" })).cancel();
  await tasks.work(DRAIN).done;
  expect(await Promise.all([seen, unseen, merged].map((one) => one.state()))).toEqual([
    "ended",
    "ended",
    "failed",
  ]);
});

test("a send shares the cancellation of the run that it was merged into, even after a release", async () => {
  await using world = await started();
  const task = world.tasks.define("t", ({ waits }, job) => waits && job.release({ delayMs: 1e5 }));
  const sends = [];
  for (const waits of [false, true]) {
    for (const id of ["a", "a", "b"]) sends.push(await task.send({ waits }, { id }));
    await world.tasks.work(DRAIN).done;
  }

  expect([await task.cancel("a"), await task.cancel("b")]).toEqual([true, true]);
  expect(`${await Promise.all(sends.map((one) => one.state()))}`).toBe(
    "ended,ended,ended,cancelled,cancelled,cancelled",
  );
});

test("hooks carry a header to the run, and cannot hide a failure", async () => {
  const tasks = new Ayder().tasks("mail", { inline: true });
  const seen: string[] = [];
  tasks.aroundSend(
    ({ headers }, next) => Object.assign(headers, { user: "u", task: "x" }) && next(),
  );
  tasks.aroundRun(({ job, name, isOnDead }, next) =>
    next()
      .catch(() => seen.push("error"))
      .then(() => seen.push(`${name} ${job.headers["user"]} ${isOnDead}`)),
  );
  const task = tasks.define("t", () => Promise.reject("no"), {
    attempts: 1,
    onDead: () => undefined,
  });

  expect(await (await task.send()).state()).toBe("failed");
  expect(seen).toEqual(["error", "t u false", "t u true"]);
});

test("an unknown task and a delay beyond the retention each warn once", async () => {
  await using world = await started();
  const { tasks, warnings } = world;
  const task = tasks.define("t", () => undefined);
  await task.send({}, { delayMs: 6 * 86_400_000 });
  await tasks.work(DRAIN).done;
  expect(warnings).toEqual([]);

  for (let i = 0; i < 2; i++) {
    await task.send({}, { delayMs: 8 * 86_400_000 });
    await tasks.send("other");
  }
  await tasks.work(DRAIN).done;
  expect(warnings).toEqual([/retention/, /unknown/].map((text) => expect.stringMatching(text)));
});

test("a handler never gets other numbers than those that were sent", async () => {
  await using world = await started();
  const { ayder, tasks } = world;
  const seen: object[] = [];
  const task = tasks.define("t", (args: object) => void seen.push(args), {
    onDead: (args) => void seen.push(args),
  });
  const exact = { a: null, b: '\\"12345678901234567891', c: 0.1 + 0.2, d: 2 ** 53, e: 2 ** 64 };

  await task.send(exact);
  await expect(task.send({ a: [Number.NaN] })).rejects.toThrow("JSON cannot hold NaN");
  await ayder.produce("mail.high", '{"a":9007199254740993}', { headers: { task: "t" } });
  await tasks.work(DRAIN).done;

  expect(seen).toEqual([exact]);
  expect((await tasks.list("dead")).tasks).toMatchObject([
    {
      error: expect.stringContaining("cannot hold the argument 9007199254740993"),
      args: undefined,
    },
  ]);
});

test("a cancellation does not wait for the search of a long backlog", async () => {
  await using world = await started();
  const handle = await world.tasks.send("t", {}, { id: "a" });
  const json = world.ayder.cluster.json.bind(world.ayder.cluster);
  world.ayder.cluster.json = async (call) => {
    if (!call.path.includes("/jobs?")) return json(call);
    await Bun.sleep(50);
    call.signal?.throwIfAborted();
    return { jobs: [], next_after: "0" };
  };
  expect([await handle.cancel(), await handle.state()]).toEqual([true, "cancelled"]);
});

test("a hook cannot run a handler twice in one transaction", async () => {
  const tasks = new Ayder().tasks("mail", { inline: true });
  tasks.aroundRun((_, next) => next().then(next));
  const handle = await tasks.define("t", () => undefined, { attempts: 1 }).send();
  await expect(handle.result()).rejects.toThrow("only once");
});

test("a sender whose watch runs does not look for a result before it waits", async () => {
  await using world = await started();
  const task = world.tasks.define("t", () => 1, KEPT);
  const worker = world.tasks.work();
  const looks = () => world.requests.filter((url) => url.includes("mail.results/")).length;
  await waitUntil("a task needs no look", async () => {
    const before = looks();
    expect(await (await task.send()).result(SOON)).toBe(1);
    return looks() === before || undefined;
  });
  await worker.stop();
});

test.each([
  ["its set-up", () => undefined],
  ["an operator", (ayder) => ayder.topics.create("mail.high", { partitions: 1, ttlMs: 1e9 })],
])("a topic that %s creates again has none of the earlier results", async (_, create) => {
  await using world = await started();
  const { ayder, tasks } = world;
  const one = tasks.define("one", () => 1, KEPT);
  const [kept, lost] = [await one.send(), await one.send({}, { priority: "high" })];
  await tasks.work(DRAIN).done;
  await ayder.topics.delete("mail.high");
  await create(ayder);

  const again = await ayder.tasks("mail").send("one", {}, { priority: "high" });

  expect([`${again}`, await again.state(), await kept.result()]).toEqual([`${lost}`, "waiting", 1]);
});

test("a set-up keeps the results of tasks that cannot run again", async () => {
  await using world = await started();
  const { ayder, tasks } = world;
  const handle = await tasks.define("one", () => 1, KEPT).send();
  await tasks.work(DRAIN).done;
  const body = { topic: "mail.normal", partition: 0, before_offset: 1 };
  await ayder.cluster.json({ path: "/broker/delete-before", body });
  await ayder.cluster.json({ method: "DELETE", path: "/broker/groups/mail.normal/tasks" });

  await tasks.setup();

  expect((await ayder.queues.get("mail.normal", "tasks")).ready).toBe(0);
  expect(await handle.result(SOON)).toBe(1);
});

test("a set-up that another overtakes deletes no result", async () => {
  await using node = await startHttpNode().then((it) => ({
    ...it,
    [Symbol.asyncDispose]: it.stop,
  }));
  const tasks = new Ayder({ nodes: [node.url] }).tasks("mail");
  const one = tasks.define("one", () => 1, KEPT);
  let handle: Awaited<ReturnType<typeof one.send>> | undefined;
  const late = new Ayder({
    nodes: [node.url],
    fetch: async (url, init) => {
      const reply = await fetch(url, init);
      if (handle === undefined && `${url}`.includes("/groups/mail.normal/")) {
        handle = await one.send();
        await tasks.work(DRAIN).done;
      }
      return reply;
    },
  });

  await late.tasks("mail").setup();

  expect(await handle?.result({ timeoutMs: 1000 })).toBe(1);
});
