// How `ayder-worker` starts, ends a task, and treats children that fail: one table for Node and Python.

import { afterAll, beforeAll, describe, expect, setDefaultTimeout, test } from "bun:test";
import { join } from "node:path";
import { temporaryDirectory } from "../../support/disk/real-disk.ts";
import { testDirectory } from "../../support/disk/test-directory.ts";
import { type RunningNode, startNode } from "../../support/process/node.ts";
import type { Installation } from "../../support/workers/clients.ts";
import { expectGivenBack, PATIENT, startWatched } from "../../support/workers/probes.ts";
import { LANGUAGES, Scene } from "../../support/workers/scene.ts";

setDefaultTimeout(180_000);
const { path, clean } = temporaryDirectory();
let node: RunningNode;
beforeAll(async () => {
  node = await startNode({ dataDir: join(path, "data") });
});
afterAll(async () => {
  await node[Symbol.asyncDispose]();
  clean();
});

const CASES: Record<string, (scene: Scene, client: Installation) => Promise<void>> = {
  async "children that crash after loading end the worker, and cost no attempt"(scene) {
    await scene.sendQuick("waiting", 2);
    const worker = scene.start("--processes 2", { CRASH_MS: "30" });

    expect(await worker.exited()).toBe(1);

    expect(worker.printed.stderr).toContain("The port is taken");
    expect(scene.notes("startup", "child").length).toBeLessThanOrEqual(6);
    await expectGivenBack(scene, "waiting", "waiting");
  },

  async "failed starts let a running task finish, beyond --stop-timeout"(scene) {
    await scene.tasks.send("hold", { tag: "long" });
    const worker = startWatched(scene, "--processes 2 --stop-timeout 0.1");
    await scene.noted("begun", "long");
    await scene.call("quick");

    scene.touch("broken");
    process.kill((await scene.noted("begun", "quick")).pid, "SIGKILL");
    await worker.stopping();
    await Bun.sleep(1000);
    scene.touch("open-long");

    expect([await worker.exited(), await scene.count("long")]).toEqual([1, 1]);
  },

  async "children that die before their handler begins cost no attempt, however often"(scene) {
    const worker = scene.start("--processes 1");
    await scene.call("quick");
    for (const round of [1, 2, 3]) {
      const { pid } = await scene.noted("begun", "quick", round - 1);
      process.kill(pid, "SIGSTOP");
      await scene.sendQuick("quick");
      await scene.until("it is leased", async () => (await scene.tasks.counts()).running === 1);
      process.kill(pid, "SIGKILL");
      await scene.stored("quick", round + 1);
    }
    expect([scene.attempts("quick"), await worker.stop()]).toEqual([[1, 1, 1, 1], 0]);
  },

  async "an uncaught error is stored with its stack, and a time limit lets finally run"(scene) {
    for (const tag of ["uncaught", "sleep"]) await scene.tasks.send(tag, { tag });
    scene.start("--processes 2");

    expect((await scene.noted("dead", "uncaught")).reason).toMatch(/Error: .*app\.(mjs|py)/s);
    expect((await scene.noted("dead", "sleep")).reason).toContain("The handler has not ended");
    expect(scene.notes("notice", "sleep")).toHaveLength(1);
  },

  async "an overdue task keeps its lease in the grace, and has failed although it returns"(scene) {
    await scene.tasks.send("tidy-late", { tag: "late", program: true });
    scene.start("--processes 2 --lease 3 --grace 600", { SHUTDOWN_MS: "1500" });
    const { pid } = await scene.noted("notice", "late");
    await scene.call("block", { ms: 4500 });
    expect(scene.attempts("late")).toEqual([1]);

    scene.touch("open-late");

    await scene.noted("begun", "late", 1);
    expect(scene.processes()).not.toContain(pid);
    expect((await scene.noted("dead", "late")).reason).toContain("The handler has not ended");
    expect([scene.attempts("late"), await scene.count("late")]).toEqual([[1, 2], 0]);
    await scene.gone(await scene.noted("begun", "late"));
  },

  async "a stop gives notice, and its grace lies within --stop-timeout"(scene) {
    await scene.tasks.send("tidy", { tag: "tidy" });
    await scene.tasks.send("spin", { tag: "spin" });
    const worker = scene.start("--processes 2 --lease 600 --grace 600 --stop-timeout 6");
    for (const tag of ["tidy", "spin"]) await scene.noted("begun", tag);

    expect(await worker.stop()).toBe(0);

    expect(scene.notes("notice")).toHaveLength(1);
    await expectGivenBack(scene, "spin", "tidy");
  },

  async "no grace outlasts the queue's own time limit"(scene) {
    await scene.tasks.send("spin", { tag: "spin" });
    await scene.ayder.queues.put(`${scene.set}.normal`, "tasks", { timeoutMs: 1500 });
    scene.start("--processes 1 --grace 600");

    await scene.gone(await scene.noted("begun", "spin"));
  },

  async "it is ready after a node's first reply, and stays so in an outage"(scene) {
    await using own = await startNode({ dataDir: testDirectory() });
    const early = startWatched(scene, "", { NODES: own.url });
    await early.ready();

    process.kill(own.pid, "SIGKILL");
    const late = startWatched(scene, "", { NODES: own.url });
    await scene.until("it answers", () => late.health().catch(() => undefined));
    await Bun.sleep(1000);

    expect([await early.health(), await late.health(), late.printed.stdout]).toEqual([
      200,
      503,
      "",
    ]);
  },

  async "it serves several sets until all are empty, and starts their module once"(scene, client) {
    for (const [mode, role] of [
      ["--concurrency 1", "single"],
      ["--processes 1", "parent"],
    ] as const) {
      await scene.ayder.tasks(`${scene.set}-other`).send("relay", { tag: role });
      const worker = scene.start(`${client.command.at(-1)}:other ${mode} --until-empty`);

      expect([await worker.exited(), await scene.count(role)]).toEqual([0, 1]);
      expect(scene.notes("startup", role)).toHaveLength(1);
      expect(scene.notes("shutdown").filter(({ pid }) => pid === worker.pid)).toHaveLength(1);
    }
  },

  async "it finishes its task and stops when npm has ended"(_, client) {
    const command = ["sh", "-c", 'npm_lifecycle_event=worker "$@"; exit', "npm", ...client.command];
    await using scene = new Scene({ ...client, command }, [node.url]);
    await scene.tasks.send("hold", { tag: "held" });
    const npm = startWatched(scene, PATIENT);
    await scene.noted("begun", "held");

    npm.signal("SIGKILL");
    await npm.stopping();
    scene.touch("open-held");

    await scene.gone();
    expect(await scene.count("held")).toBe(1);
  },
};

for (const { title, isThere, install } of LANGUAGES)
  describe.if(isThere)(title, () => {
    let client: Installation;
    beforeAll(async () => {
      client = await install.sources(join(path, title));
    });
    for (const [name, run] of Object.entries(CASES))
      test(name, async () => {
        await using scene = new Scene(client, [node.url]);
        await run(scene, client);
      });
  });
