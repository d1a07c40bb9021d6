// One table of cases for `ayder-worker` on Node and on Python, beside one node. The tasks are those of `test/support/workers`.
// Most have one attempt, so that one which is lost shows.

import { afterAll, beforeAll, describe, expect, setDefaultTimeout, test } from "bun:test";
import { join } from "node:path";
import { hasTools, isAvailable } from "../../support/available.ts";
import { temporaryDirectory } from "../../support/disk/real-disk.ts";
import { type RunningNode, startNode } from "../../support/process/node.ts";
import { RELEASES } from "../../support/process/releases.ts";
import type { Installation } from "../../support/workers/clients.ts";
import { expectGivenBack, PATIENT, startWatched } from "../../support/workers/probes.ts";
import { LANGUAGES, Scene, signalIfAlive } from "../../support/workers/scene.ts";

const PREVIOUS = RELEASES.at(-1);

setDefaultTimeout(180_000);
const HOUR_MS = 3_600_000;
/** Longer than a client waits for a silent node. */
const STALL_MS = 4000;
const hasHistory =
  hasTools("git") &&
  isAvailable(
    "a git checkout with the previous release",
    Bun.spawnSync(["git", "cat-file", "-e", PREVIOUS.commit], { cwd: import.meta.dir }).success,
  );

const { path, clean } = temporaryDirectory();
let node: RunningNode;
beforeAll(async () => {
  node = await startNode({ dataDir: join(path, "data") });
});
afterAll(async () => {
  await node[Symbol.asyncDispose]();
  clean();
});

/** These run in one process, and with one child. */
const IN_BOTH_MODES: Record<string, (scene: Scene, mode: string) => Promise<void>> = {
  async "SIGTERM to every process finishes what has begun, and gives the rest back"(scene, mode) {
    // After quick tasks, a worker leases ahead.
    await scene.sendQuick("early", 20);
    await scene.tasks.send("hold", { tag: "held" }, { id: "a b" });
    await scene.sendQuick("late", 3);
    const worker = startWatched(scene, `${mode} ${PATIENT}`);
    const { pid } = await scene.noted("begun", "held");
    expect(await worker.health()).toBe(200);

    if (pid !== worker.pid) process.kill(pid, "SIGINT");
    for (const one of scene.processes()) signalIfAlive(one, "SIGTERM");
    await worker.stopping();
    scene.touch("open-held");

    expect(await worker.exited()).toBe(0);
    expect([await scene.count("early"), await scene.count("held")]).toEqual([20, 1]);
    await expectGivenBack(scene, "late", "late", "late");
    const lines = worker.printed.stdout.replace(
      /^\d{4}-\S+T\S+Z (.*?)( ms=\d+)?$/gm,
      (_, text, ms) => `TIME ${text}${ms ? " MS" : ""}`,
    );
    expect(lines.trim().split("\n").sort()).toEqual([
      `TIME ready set=${scene.set}`,
      'TIME task=hold id="a b" attempt=1 outcome=acked MS',
      ...Array(20).fill("TIME task=quick attempt=1 outcome=acked MS"),
    ]);
    expect(
      scene
        .notes("shutdown")
        .map((note) => note.pid)
        .sort(),
    ).toEqual([...new Set([pid, worker.pid])].sort());
    await scene.gone();
  },

  async "the deadline ends a handler, and gives its task back"(scene, mode) {
    await scene.tasks.send("hold", { tag: "held" });
    const worker = scene.start(`${mode} --lease 600 --stop-timeout 0.3`);
    await scene.noted("begun", "held");

    expect(await worker.stop()).toBe(0);

    await expectGivenBack(scene, "held");
    await scene.gone();
  },

  async "a second signal ends a handler, and gives its task back"(scene, mode) {
    await scene.tasks.send("hold", { tag: "held" });
    const worker = startWatched(scene, `${mode} ${PATIENT}`);
    await scene.noted("begun", "held");
    worker.signal("SIGINT");
    // A repeat that follows at once counts as a copy of the first.
    await Bun.sleep(1000);
    await worker.stopping();

    expect(await worker.stop("SIGINT")).toBe(0);

    await expectGivenBack(scene, "held");
    await scene.gone();
  },

  async "a handler has its txn, sends, progress, result, onDead and hooks"(scene, mode) {
    const handle = await scene.tasks.send("hold", { tag: "first", next: "second" });
    const worker = scene.start(mode);
    const { pid, hooks } = await scene.noted("begun", "first");
    expect(pid !== worker.pid).toBe(mode.includes("processes"));
    expect(hooks).toEqual(["outer hold", "inner hold"]);
    expect(await scene.until("it shows progress", () => handle.progress())).toEqual({
      next: "second",
    });
    expect(await scene.tasks.counts()).toMatchObject({ waiting: 0, running: 1 });

    scene.touch("open-first");
    expect(await handle.result()).toEqual({ é: ["first", null] });
    expect(await scene.count("first")).toBe(1);
    expect((await scene.noted("begun", "second")).hooks).toEqual([
      "outer quick/outer/inner",
      "inner quick/outer/inner",
    ]);

    const failing = await scene.tasks.send("throw", { tag: "bad", next: "never" });
    await scene.stored("dead-bad");
    const reason = expect.stringMatching(/^(?=.*No such address)(?=.*app\.(mjs|py))/s);
    expect(scene.notes("dead")).toMatchObject([
      { pid, attempt: 1, reason, hooks: ["outer dead throw", "inner dead throw"] },
    ]);
    expect(await failing.state()).toBe("failed");
    await scene.call("quick");
    expect([await scene.count("bad"), scene.attempts("never")]).toEqual([0, []]);
    expect(await worker.stop()).toBe(0);
    expect(worker.printed.stdout).toMatch(
      /task=throw attempt=1 outcome=rejected ms=\d+ reason=".*No such address/,
    );
  },
};

const CASES: Record<string, (scene: Scene) => Promise<void>> = {
  async "a crash costs only its own task an attempt, and is its reason"(scene) {
    await scene.tasks.send("hold", { tag: "neighbour" });
    await scene.tasks.send("exit", { tag: "exit", program: true });
    await scene.tasks.send("kill", { tag: "kill" });
    await scene.sendQuick("behind", 5);
    const worker = scene.start(`--processes 2 ${PATIENT}`);

    expect((await scene.noted("dead", "exit")).reason).toContain("Its process exited with code 3");
    expect((await scene.noted("dead", "kill")).reason).toContain(
      "Its process was killed by SIGKILL",
    );
    await scene.gone(await scene.noted("begun", "exit"));
    scene.touch("open-neighbour");
    await scene.stored("neighbour");
    await scene.stored("behind", 5);
    expect(["exit", "kill", "neighbour", "behind"].map((tag) => scene.attempts(tag))).toEqual([
      [1, 2],
      [1],
      [1],
      [1, 1, 1, 1, 1],
    ]);
    expect(await worker.stop()).toBe(0);
  },

  async "a time limit kills a spinning child and its program"(scene) {
    await scene.tasks.send("overrun", { tag: "slow", program: true });
    const worker = scene.start("--processes 1 --grace 0.2");

    await scene.gone(await scene.noted("begun", "slow"));

    expect((await scene.noted("dead", "slow")).reason).toMatch(/The handler has not ended/);
    expect([scene.attempts("slow"), await scene.count("slow")]).toEqual([[1], 0]);
    expect(await worker.stop()).toBe(0);
  },

  async "a blocked child keeps its lease, and a cancellation kills it and its program"(scene) {
    const worker = scene.start("--processes 1 --lease 3 --grace 0.2");
    await scene.call("block", { ms: 4500 });
    expect(scene.attempts("block")).toEqual([1]);
    const args = { tag: "stuck", ms: 600_000, program: true };
    const handle = await scene.tasks.send("block", args, { id: "x" });
    const begun = await scene.noted("begun", "stuck");

    expect(await scene.tasks.cancel("block", "x")).toBe(true);

    await scene.gone(begun);
    await scene.call("quick");
    expect([await handle.state(), scene.attempts("stuck"), scene.notes("dead")]).toEqual([
      "cancelled",
      [1],
      [],
    ]);
    expect(await worker.stop()).toBe(0);
  },

  async "spinning and idle children, and their programs, die with a killed parent"(scene) {
    await scene.tasks.send("spin", { tag: "spin", program: true });
    const worker = scene.start("--processes 2");
    await scene.noted("begun", "spin");
    await scene.call("quick");

    worker.signal("SIGKILL");

    await scene.gone();
  },

  async "--max-tasks and --max-memory replace a child between tasks"(scene) {
    for (const name of ["quick", "quick", "quick", "grow", "quick", "quick"])
      await scene.tasks.send(name, { tag: name });

    const worker = scene.start("--processes 1 --max-tasks 3 --max-memory 180MiB --until-empty");

    expect(await worker.exited()).toBe(0);
    const byChild = [...Map.groupBy(scene.notes("begun"), ({ pid }) => pid).values()];
    // A task that finds its child gone is given back, and the next one can overtake it.
    expect(byChild.map((notes) => notes.map(({ tag }) => tag).join()).join(" | ")).toBeOneOf([
      "quick,quick,quick | grow | quick,quick",
      "quick,quick,quick | quick,grow | quick",
    ]);
    expect([scene.attempts("quick"), scene.attempts("grow")]).toEqual([Array(5).fill(1), [1]]);
    expect([await scene.count("quick"), await scene.count("grow")]).toEqual([5, 1]);
    expect(scene.notes("shutdown")).toHaveLength(4);
  },

  async "a module that does not load, in a later child or at once, ends the command and costs no attempt"(
    scene,
  ) {
    await scene.tasks.send("hold", { tag: "held" });
    await scene.sendQuick("late");
    const running = scene.start(`--processes 1 --max-tasks 1 ${PATIENT}`);
    await scene.noted("begun", "held");

    scene.touch("broken");
    scene.touch("open-held");

    for (const worker of [running, scene.start()]) {
      expect(await worker.exited()).toBe(1);
      expect(worker.printed.stderr).toContain("The application is broken");
    }
    await expectGivenBack(scene, "late");
    expect(await scene.count("held")).toBe(1);
    await scene.gone();
  },

  async "wrong usage exits with 2"(scene) {
    for (const options of ["--max-tasks 1", "--processes 2 --concurrency 2", "--processes 0"])
      expect([options, await scene.start(options).exited()]).toEqual([options, 2]);
  },

  async "a stall of the node costs no attempt"(scene) {
    // A node leases nothing to a client that has hung up. The proxy puts the stall between a lease and its reply.
    let stall: Promise<unknown> | undefined;
    const proxy = Bun.serve({
      hostname: "127.0.0.1",
      port: 0,
      idleTimeout: 0,
      async fetch(request) {
        const { pathname, search } = new URL(request.url);
        const { method, headers } = request;
        const body = (await request.text()) || undefined;
        const reply = await fetch(node.url + pathname + search, { method, headers, body });
        const text = await reply.text();
        if (stall === undefined && text.includes('"lease":')) {
          process.kill(node.pid, "SIGSTOP");
          stall = Bun.sleep(STALL_MS).then(() => process.kill(node.pid, "SIGCONT"));
        }
        await stall;
        return new Response(text, reply);
      },
    });
    using _ = { [Symbol.dispose]: () => void proxy.stop(true) };
    await scene.sendQuick("stalled", 5);

    scene.start("--concurrency 2", { NODES: proxy.url.origin });

    await scene.until("the node has stalled", () => stall);
    await scene.stored("stalled", 5);
    expect(scene.attempts("stalled")).toEqual(Array(5).fill(1));
  },

  async "the tasks of a killed worker run one at a time, beside the rest"(scene) {
    const tags = ["a", "b", "c"];
    for (const tag of tags) await scene.tasks.send("hold", { tag });
    const killed = scene.start("--concurrency 3 --lease 2");
    for (const tag of tags) await scene.noted("begun", tag);
    await scene.tasks.send("hold", { tag: "long" });
    scene.start("--concurrency 8");
    await scene.noted("begun", "long");

    await killed.stop("SIGKILL");

    const suspects = () => scene.notes("begun").filter(({ attempt }) => attempt > 1);
    for (const round of tags.keys()) {
      const { tag } = await scene.until("a suspect runs", () => suspects()[round]);
      await scene.sendQuick(`beside-${tag}`, 20);
      await scene.stored(`beside-${tag}`, 20);
      expect(suspects()).toHaveLength(round + 1);
      scene.touch(`open-${tag}`);
      await scene.stored(tag);
      expect(scene.attempts(tag)).toEqual([1, 2]);
    }
  },

  async "its throttle, cancel and state agree with those of another process in JavaScript"(scene) {
    const [id, quick] = ["a/b ü'(*)~%", scene.tasks.define("quick", () => undefined)];
    const throttle = (next: string, ms = HOUR_MS) => scene.call("throttle", { id, ms, next });
    const worker = scene.start("--processes 1");
    expect(await scene.call("state", { id })).toBe("ended");

    expect(await throttle("never")).toBe(true);
    expect(await quick.throttle(id, HOUR_MS, { tag: "never" })).toBe(false);
    expect([await quick.state(id), await quick.cancel(id)]).toEqual(["waiting", true]);
    expect(await scene.call("state", { id })).toBe("cancelled");

    expect(await quick.throttle(id, HOUR_MS, { tag: "never" })).toBe(true);
    expect(await throttle("never")).toBe(false);
    const low = await quick.send({ tag: "never" }, { id, priority: "low", delayMs: HOUR_MS });
    await quick.debounce(id, HOUR_MS, { tag: "never" });
    expect(await scene.call("state", { id })).toBe("waiting");
    expect(await scene.call("cancel", { id })).toBe(true);
    expect([await low.state(), await quick.state(id), await quick.cancel(id)]).toEqual([
      "cancelled",
      "cancelled",
      false,
    ]);

    expect(await throttle("once", 100)).toBe(true);
    await scene.stored("once");
    expect([await scene.call("state", { id }), scene.attempts("never")]).toEqual(["done", []]);
    await scene.until("a new period begins", () => quick.throttle(id, HOUR_MS, { tag: "never" }));
    expect(await worker.stop()).toBe(0);
  },
};

for (const { title, isThere, install } of LANGUAGES)
  describe.if(isThere)(title, () => {
    let client: Installation;
    beforeAll(async () => {
      client = await install.sources(join(path, title));
    });
    const inScene = (run: (scene: Scene) => Promise<void>) => async () => {
      await using scene = new Scene(client, [node.url]);
      await run(scene);
    };

    for (const [name, run] of Object.entries(IN_BOTH_MODES))
      for (const mode of ["--concurrency 1", "--processes 1"])
        test(
          `${mode}: ${name}`,
          inScene((scene) => run(scene, mode)),
        );
    for (const [name, run] of Object.entries(CASES)) test(name, inScene(run));

    test.if(hasHistory)(
      `a worker of ${PREVIOUS.version} shares a set, and takes over at a stop`,
      async () => {
        await using scene = new Scene(client, [node.url]);
        const released = await install.released(join(path, `previous-${title}`), PREVIOUS.commit);
        await using old = new Scene(released, [node.url], { SET: scene.set });
        await scene.tasks.send("hold", { tag: "old" });
        old.start("--processes 1");
        await old.noted("begun", "old");
        const handle = await scene.tasks.send("hold", { tag: "moved" });
        const worker = scene.start("--processes 2 --stop-timeout 0.3");
        await scene.noted("begun", "moved");
        await scene.sendQuick("shared", 100);
        old.touch("open-old");
        await scene.stored("shared", 100);

        expect(await worker.stop()).toBe(0);

        old.touch("open-moved");
        expect(await handle.result()).toEqual({ é: ["moved", null] });
        await scene.tasks.define("quick", () => undefined).throttle("x", 10, { tag: "throttled" });
        await old.stored("throttled");
        expect(old.attempts("moved")).toEqual([1]);
        expect([...old.attempts("shared"), ...scene.attempts("shared")]).toEqual(
          Array(100).fill(1),
        );
      },
    );
  });
