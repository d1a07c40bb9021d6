// `ayder task`, and the searches and actions that it shares with the console, through a follower.

import { afterAll, beforeAll, expect, setDefaultTimeout, test } from "bun:test";
import * as board from "../../../src/client/board/mod.ts";
import { FaultyProxy } from "../../support/clients/faulty-proxy.ts";
import { fillTasks, patientClient } from "../../support/console-data.ts";
import { Prng } from "../../support/prng.ts";
import { startCluster } from "../../support/process/cluster.ts";
import { program, runCommand } from "../../support/process/node.ts";
import { SEED } from "../../support/seeded.ts";

setDefaultTimeout(120_000);

const it = {};
const ONCE = { untilEmpty: true, onError: () => undefined };

beforeAll(async () => {
  it.cluster = await startCluster({});
  const leader = await it.cluster.leader();
  it.url = it.cluster.running.find((node) => node !== leader).url;
  it.ayder = patientClient([leader.url]);
});
afterAll(() => it.cluster[Symbol.asyncDispose]());

const run = (...words) => runCommand(["task", ...words, "--url", it.url]);

async function lines(...words) {
  const { code, out, err } = await run(...words);
  expect(code, err).toBe(0);
  return Bun.JSONL.parse(out);
}

test("the commands find a cause, run it again, cancel, pause and empty", async () => {
  const worker = await fillTasks(it.ayder);
  const causes = await lines("jobs", "mail", "--causes", "--name", "receipt");
  expect(causes.map(({ count }) => count)).toEqual([1200, 40]);
  expect((await lines("show", "mail", causes[0].newest))[0].error).toContain("console-data.ts");
  expect(await lines("list")).toMatchObject([
    { set: "mail", waiting: 14, running: 2, scheduled: 8, dead: 1243, has_worker: true },
  ]);
  await lines("pause", "mail");
  expect(await lines("retry", "mail", "--cause", causes[1].cause)).toMatchObject([
    { redriven: 40 },
  ]);
  const [{ task }] = await lines("jobs", "mail", "--state", "running");
  expect(await lines("cancel", "mail", task)).toMatchObject([{ cancelled: true }]);
  expect(await lines("show", "mail", task)).toMatchObject([
    { state: expect.stringMatching(/^cancel/), progress: '{"rows":1200}' },
  ]);
  expect((await run("empty", "mail", "--name", "x")).err).toContain("--name does not go with");
  expect((await run("pause", "mial")).err).toContain("no set of tasks named mial");
  expect(await lines("empty", "mail")).toMatchObject([{ discarded: 14 + 40 + 7 }]);
  expect(await lines("jobs", "mail", "--state", "scheduled")).toMatchObject([
    { cron: "0 9 * * 1" },
  ]);
  await worker.stop({ timeoutMs: 100 }).catch(() => undefined);
});

test("a repeated discard does not count tasks that were retried since the search", async () => {
  const tasks = it.ayder.tasks("stale");
  tasks.define("a", (_, job) => job.reject("No"));
  for (let n = 0; n < 5; n++) await tasks.send("a");
  await tasks.work(ONCE).done;
  const { all } = (await Array.fromAsync(board.searchCauses(it.ayder, "stale", {}))).at(-1);
  for (const address of ["normal:0", "normal:1"]) await tasks.retry(address);
  using proxy = await FaultyProxy.start([it.url]);
  proxy.failOnce({ kind: "cut", upTo: /^/ }, ({ path }) => path.includes("discard-dead"));

  const done = await board.discardDead(patientClient(proxy.urls), "stale", all);

  expect(all.count).toBe(5);
  expect(board.discardedText(done)).toBe(
    "A request was repeated, so at least 0 tasks are discarded",
  );
  expect(await tasks.counts()).toMatchObject({ dead: 0, waiting: 2 });
});

test("send waits for the result, and a terminal gets no escape of a task", async () => {
  const [tasks, evil] = [it.ayder.tasks("calc"), "\x1b]0;x\x07"];
  tasks.define("double", ({ n }) => 2 * n, { resultTtlMs: 60_000 });
  tasks.define("silent", () => 1);
  tasks.define(evil, () => Promise.reject(new Error(evil)), { attempts: 1 });
  const worker = tasks.work({ onError: () => undefined });
  expect(await lines("send", "calc", "double", '{"n":21}', "--wait")).toEqual([42]);
  await tasks.send("silent");
  for (const words of [
    ["send", "calc", evil, "--wait"],
    ["jobs", "calc", "--causes"],
    ["show", "calc", "normal:2"],
  ]) {
    let text = "";
    const { promise, resolve } = Promise.withResolvers();
    const terminal = { data: (_, bytes) => (text += Buffer.from(bytes)), exit: resolve };
    await Promise.all([
      Bun.spawn([...program, "task", ...words, "--url", it.url], { terminal }).exited,
      promise,
    ]);
    expect([text.includes("\\u001b]"), text.includes("\x1b]")], text).toEqual([true, false]);
  }
  await worker.stop();
  const finished = await lines("jobs", "calc", "--state", "finished");
  expect(finished.map(({ state }) => state)).toEqual(["failed", "ended", "done"]);
});

test("a retry leaves what has died since its count, and can be repeated", async () => {
  const tasks = it.ayder.tasks("again");
  const bad = tasks.define("bad", () => Promise.reject(new Error("no")), { attempts: 1 });
  const kill = () => bad.send().then(() => tasks.work(ONCE).done);
  await kill();
  const [{ items }] = await Array.fromAsync(board.searchCauses(it.ayder, "again", {}));
  for (const redriven of [1, 0]) {
    await kill();
    expect(await board.retryCauses(it.ayder, "again", items[0])).toMatchObject({
      redriven,
      exact: true,
    });
  }
});

test("emptying takes the earlier sends that wait, and no later, running or dead one", async () => {
  const [tasks, queue] = [it.ayder.tasks("outage"), { topic: "outage.normal", group: "tasks" }];
  const post = (verb, body) =>
    it.ayder.cluster.json({ path: `/broker/${verb}`, body: { ...queue, ...body } });
  await Promise.all([1, 2, 3].map(() => tasks.send("a")));
  const [first, second] = (await post("lease", { limit: 2 })).messages.map(({ lease }) => [
    { lease },
  ]);
  await post("settle", { reject: first });
  const plan = await board.planEmptying(it.ayder, "outage");
  await tasks.send("later");
  expect([plan.count, await plan.run()]).toEqual([1, 1]);
  await post("settle", { release: second });
  expect(await tasks.counts()).toMatchObject({ waiting: 2, dead: 1 });
  expect((await run("pause", "outage", "--curl")).out.match(/outage\.\w+/g)).toHaveLength(3);
});

test.each([0, 1, 2])("cancelling send %i of an id leaves the others their result", async (at) => {
  const tasks = it.ayder.tasks(`same${at}`);
  const echo = tasks.define("echo", ({ n }) => n, { resultTtlMs: 60_000 });
  const handles = await Promise.all([0, 1, 2].map((n) => echo.send({ n }, { id: "a" })));
  const task = await board.readTask(
    it.ayder,
    `same${at}`,
    board.refIn(`same${at}`, `${handles[at]}`),
  );
  expect(await board.cancelTask(it.ayder, `same${at}`, task)).toBe(true);
  await tasks.work(ONCE).done;
  for (const handle of handles.toSpliced(at, 1))
    expect(await handle.result()).toBe(at === 2 ? 1 : 2);
});

test("pages of any size list each task once, in the tab of its state", async () => {
  const [random, tasks] = [new Prng(SEED), it.ayder.tasks("mixed")];
  const pick = (items) => items[random.below(items.length)];
  tasks.define("finished", () => undefined);
  tasks.define("dead", () => Promise.reject(new Error("no")), { attempts: 1 });
  const sent = [];
  const send = (count, names) =>
    Promise.all(
      Array.from({ length: count }, async () => {
        const name = pick(names);
        const options = {
          priority: pick(board.PRIORITIES),
          delayMs: name === "scheduled" ? 1e7 : undefined,
        };
        const ref = board.refIn("mixed", `${await tasks.send(name, {}, options)}`);
        sent.push({ ...ref, tab: name });
      }),
    );
  await send(600, ["finished", "finished", "dead", "scheduled"]);
  await tasks.work({ ...ONCE, concurrency: 50 }).done;
  await send(15_000, [...Array(500).fill("waiting"), "scheduled"]);
  for (const one of [sent.at(-1), pick(sent.slice(600, -1))]) {
    await board.cancelTask(it.ayder, "mixed", await board.readTask(it.ayder, "mixed", one));
    one.tab = "finished";
  }
  await tasks.counts();
  for (const tab of Object.keys(board.TABS)) {
    const [found, filter] = [[], {}];
    do
      for await (const { items, after } of board.searchTasks(
        it.ayder,
        "mixed",
        tab,
        { ...filter },
        pick([1, 7, 50, 2500]),
      )) {
        found.push(...items);
        filter.after = after;
      }
    while (filter.after !== undefined);
    const wanted = sent.filter(
      (one) => one.tab === tab || (tab === "finished" && one.tab === "dead"),
    );
    expect(found.map(board.refText).sort(), tab).toEqual(wanted.map(board.refText).sort());
  }
});
