// Celery's integration tests and Kombu's transport tests, from their source packages, beside Redis as the control.

import { expect, test } from "bun:test";
import { existsSync, readFileSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { $ } from "bun";
import { hasTools } from "../../support/available.ts";
import { celeryPackages, NEWEST, pathWithWheel } from "../../support/celery/install.ts";
import { testDirectory } from "../../support/disk/test-directory.ts";
import { python } from "../../support/packages.ts";
import { freePorts } from "../../support/process/network.ts";
import { startNode } from "../../support/process/node.ts";

/** The tests that pass only on Redis, with the reason. */
const DIFFERENCES: Record<string, string> = {
  "test_BasePriority::test_simple_buffer": "a temporary queue has no priorities",
  test_failover_switches_to_alternate_url: "the client fails over itself, so Kombu's URL stays",
  "test_redis_backend.py": "they use Redis's own client and options",
  test_chord_on_error: "it looks into Redis's keys",
  _cancels_subscription: "they look into Redis's channels",
  "test_connection_recovery.py": "they skip every other broker",
  test_fixture_teardown_releases: "it skips every other backend",
  fail_multiple_on_body_failure:
    "they want 42 errbacks within about 2 s, which a busy machine can miss",
  "test_Inspect::test_scheduled": "delayed tasks wait in the node",
  test_mem_leak_: "they use no broker, and count the allocations of every thread",
};

const SUITES = [
  { name: "kombu", words: ["--pyargs", "kombu_mixins"], shares: 1, least: 35 },
  // They mostly wait, so many run side by side.
  {
    name: "celery",
    words: ["-p", "celery.contrib.pytest", "t/integration"],
    shares: 8,
    least: 350,
  },
];

/** The races in Celery's tests, each with the text that ends it on both brokers. */
const RACES = [
  // Two tests send a task right behind a broadcast, which it can overtake.
  [
    "result.revoke_by_stamped_headers(",
    "assert manager.app.control.revoke_by_stamped_headers(reply=True, limit=1, timeout=10, ",
  ],
  // One resets its flag after the send, when the worker may have set it already.
  [
    "res = non_replaced_task.delay()\n        assertion_result = False",
    "assertion_result = False\n        res = non_replaced_task.delay()",
  ],
];

function endRaces(file: string): void {
  let text = readFileSync(file, "utf8");
  for (const [racing, safe] of RACES) {
    expect(text).toContain(racing);
    text = text.replaceAll(racing, safe);
  }
  writeFileSync(file, text);
}

const packages = await celeryPackages();

for (const { name, words, shares, least } of SUITES)
  test.if(packages !== "" && hasTools("redis-server"))(
    `what passes of ${name}'s tests on Redis passes on Ayder`,
    async () => {
      const folder = testDirectory();
      const pin = NEWEST.split(" ").find((it) => it.startsWith(name)) ?? "";
      const archive = join(packages, `${pin.replace("==", "-")}.tar.gz`);
      if (!existsSync(archive))
        await $`${python} -m pip download -q --no-deps --no-binary ${name} -d ${packages} ${pin}`.quiet();
      await $`tar xf ${archive} --strip-components=1`.cwd(folder);
      if (name === "celery") endRaces(join(folder, "t/integration/test_tasks.py"));
      const PYTHONPATH = await pathWithWheel(folder, packages);
      // Also for the workers that tests start. Many tests run only if the backend's URL begins with "redis".
      writeFileSync(
        join(folder, "site/sitecustomize.py"),
        `import ayder.celery, celery.app.backends as it\nit.BACKEND_ALIASES["redislike"] = "ayder.celery:Backend"`,
      );
      // The cached command names the Python that installed it, which may be gone.
      const command = `#!/bin/sh\nexec '${python}' -m celery "$@"`;
      writeFileSync(join(folder, "site/bin/celery"), command, { mode: 0o755 });
      const free = [...freePorts("127.0.0.1", 2 * shares)];
      await using node = await startNode({ dataDir: testDirectory() });

      async function run(system: string, share: number, port: number): Promise<string> {
        // The tests' tasks write to Redis, whatever the broker is.
        await using _redis = Bun.spawn(
          ["redis-server", "--bind", "127.0.0.1", "--port", `${port}`, "--save", ""],
          { cwd: folder, stdout: "ignore" },
        );
        const isRedis = system === "redis";
        const url = isRedis
          ? `redis://127.0.0.1:${port}/0`
          : `ayder://:dev@${new URL(node.url).host}/s${share}`;
        const env = {
          PATH: `${folder}/site/bin:${process.env["PATH"]}`,
          PYTHONPATH,
          // Room for the cause in the line of a failure.
          COLUMNS: "300",
          REDIS_PORT: `${port}`,
          TEST_BROKER: url,
          TEST_BACKEND: isRedis ? url : `redislike+${url}`,
          SHARE: `${share}/${shares}`,
          PASSED: join(folder, `${system}.passed`),
        };
        const options =
          "-p shard -q --tb=native --show-capture=no --timeout=300 --force-reruns=1 -o python_classes=test_* --continue-on-collection-errors";
        const log = join(folder, `${system}-${share}.log`);
        // One node serves all shares, and would otherwise get no more processor time than each of their processes.
        const pytest = ["nice", python, "-m", "pytest", ...options.split(" "), ...words];
        const { exitCode } = await $`${pytest} &> ${log}`.cwd(folder).env(env).nothrow();
        const output = readFileSync(log, "utf8");
        // The tests that a broken run never reached would look like differences, without a cause.
        if (exitCode > 1) return `pytest has ended with ${exitCode}:\n${output.slice(-4000)}\n`;
        return output.match(/^(SUBFAILED|FAILED |ERROR ).*\n/gm)?.join("") ?? "";
      }
      async function passing(system: string): Promise<Set<string>> {
        const file = join(folder, `${system}.passed`);
        writeFileSync(file, "");
        const ports = free.splice(0, shares);
        const failures = await Promise.all(ports.map((port, share) => run(system, share, port)));
        const passed = new Set(readFileSync(file, "utf8").trim().split("\n"));
        console.log(`${name} on ${system}: ${passed.size} passed\n${failures.join("")}`);
        return passed;
      }

      const [ours, theirs] = await Promise.all([passing("ayder"), passing("redis")]);

      const isListed = (id: string) => Object.keys(DIFFERENCES).some((it) => id.includes(it));
      console.log("only on Redis:", [...theirs.difference(ours)]);
      expect([...theirs.difference(ours)].filter((id) => !isListed(id))).toEqual([]);
      if (name === "celery") expect([...ours].join()).toContain("test_revoked_by_headers_simple");
      // A known failure proves that failures are seen.
      expect([...theirs.difference(ours)].join()).toMatch(/test_scheduled|switches_to_alternate/);
      expect(theirs.size).toBeGreaterThanOrEqual(least);
    },
    1_800_000,
  );
