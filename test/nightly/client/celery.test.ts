// Celery with the installed wheel: a Django application under kills, its usual neighbours, and the oldest Celery.

import { expect, test } from "bun:test";
import { openSync, readFileSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { $ } from "bun";
import {
  celeryPackages,
  oldestPackages,
  PACKAGE,
  pathWithWheel,
} from "../../support/celery/install.ts";
import { testDirectory } from "../../support/disk/test-directory.ts";
import { python } from "../../support/packages.ts";
import { startCluster } from "../../support/process/cluster.ts";
import { freePorts } from "../../support/process/network.ts";
import { program, startNode, waitUntil } from "../../support/process/node.ts";

const LEASE = 10;
const packages = await celeryPackages();

async function shopOn(urls: string[], more = {}) {
  const cwd = testDirectory();
  const env = {
    PYTHONPATH: await pathWithWheel(cwd, packages),
    DJANGO_SETTINGS_MODULE: "shop",
    URL: `ayder://:dev@${urls.map((url) => new URL(url).host)}/shop?lease=${LEASE}`,
    ...more,
  };
  writeFileSync(join(cwd, "notes"), "");
  const groups = new Set<number>();
  const kill = (pid: number) => groups.delete(pid) && process.kill(-pid, "SIGKILL");
  return {
    kill,
    run: (words: string) => $`${python} -m ${words.split(" ")}`.cwd(cwd).env(env).text(),
    start(words: string) {
      const command = [python, ..."-m celery -A shop".split(" "), ...words.split(" ")];
      const stderr = openSync(join(cwd, "log"), "a");
      const { pid } = Bun.spawn(command, { cwd, env, detached: true, stdout: "ignore", stderr });
      groups.add(pid);
      return pid;
    },
    notes: () =>
      readFileSync(join(cwd, "notes"), "utf8")
        .split("\n")
        .slice(0, -1)
        .map((line) => JSON.parse(line)),
    [Symbol.dispose]: () => groups.forEach(kill),
  };
}

test.if(packages !== "")(
  "3,000 tasks and 100 chords outlast kills of leaders, children and workers",
  async () => {
    await using cluster = await startCluster();
    using shop = await shopOn(cluster.nodes.map(({ url }) => url));
    // A free place and a second worker would take the long task, if it came back.
    for (const name of ["c", "d"]) shop.start(`worker -c2 -Q calm -n ${name}`);
    const workers = ["a", "b"].map((name) => shop.start(`worker -c2 -n ${name}`));
    const checked = shop.run(`shop 3000 100 ${5 * LEASE}`);
    const killedAt = new Map<number, number>();
    async function progress() {
      const count = shop.notes().length;
      await waitUntil("tasks run", () => shop.notes().length > count + 150, 90_000);
    }

    for (let round = 0; round < 5; round++) {
      await progress();
      const leader = await cluster.leader();
      await leader.kill();
      leader.start();
      await progress();
      const { pid, parent } = shop.notes().findLast((it) => workers.includes(it.parent));
      process.kill(pid, "SIGKILL");
      killedAt.set(pid, Date.now());
      if (round % 2 === 0) continue;
      await progress();
      shop.kill(parent);
      killedAt.set(parent, Date.now());
      workers[workers.indexOf(parent)] = shop.start(`worker -c2 -n new${round}`);
    }

    expect(Number(await checked)).toBe(3102);
    const runs = Map.groupBy(shop.notes(), ({ tag }) => tag);
    const repeated = [...runs.values()].flatMap((same) => same.slice(0, -1));
    const wasKilled = ({ pid, parent, at }) =>
      [pid, parent].some((it) => killedAt.get(it) - at < 3000);
    expect(runs.size).toBe(3602);
    expect(repeated.filter((run) => !wasKilled(run))).toEqual([]);
    expect(runs.get("late")[0].at - runs.get("long")[0].at).toBeGreaterThan(3 * LEASE * 1000);
    const response = await fetch(`${(await cluster.leader()).url}/broker/topics/shop.q1.celery`, {
      headers: { authorization: "Bearer dev" },
    });
    // No task and no body of a chord was stored twice.
    expect((await response.json()).partition_details[0].next_offset).toBe(3600);
    console.log(`ran twice: ${repeated.map(({ tag }) => tag)}`);
  },
  600_000,
);

test.if(packages !== "")(
  "beat, Flower and results in Django's database work",
  async () => {
    await using node = await startNode({ dataDir: testDirectory() });
    using shop = await shopOn([node.url], {
      RESULTS: "django-db",
      FLOWER_UNAUTHENTICATED_API: "1",
    });
    const [port] = freePorts("127.0.0.1", 1);
    const flower = (path: string) =>
      fetch(`http://127.0.0.1:${port}/api/${path}`).then(
        (it) => it.text(),
        () => "",
      );
    await shop.run("django migrate");
    shop.start("worker -c1 -E -n one@shop");
    shop.start(`flower --address=127.0.0.1 --port=${port}`);

    expect(Number(await shop.run("shop 4 2 0"))).toBe(6);
    shop.start("beat -S django");

    await waitUntil(
      "Flower shows a tick",
      async () => /tick/.test(await flower("tasks?state=SUCCESS")),
      60_000,
    );
    expect(await flower("workers?refresh=1")).toContain("one@shop");
  },
  180_000,
);

test.if(packages !== "")(
  "the client's tests pass with the oldest Celery",
  async () => {
    const PYTHONPATH = await pathWithWheel(testDirectory(), await oldestPackages());
    const { stdout, exitCode } =
      await $`${python} -m pytest -q --tb=short ${PACKAGE}/tests/test_celery.py`
        .env({ ...process.env, PYTHONPATH, AYDER_BIN: program[0] })
        .nothrow()
        .quiet();

    expect(exitCode, `${stdout}`).toBe(0);
  },
  600_000,
);
