// Uses `ayder/testing` from the unpacked npm package, on Node and Bun, also under Vitest and Jest.

import { afterAll, beforeAll, describe, expect, setDefaultTimeout, test } from "bun:test";
import { cpSync, mkdirSync, mkdtempSync, readdirSync, rmSync, symlinkSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { $ } from "bun";
import { buildPackage } from "../../../packaging/npm.ts";
import { hasTools } from "../../support/available.ts";
import { waitUntil } from "../../support/process/node.ts";
import { processesOf } from "../../support/process/processes-of.ts";

setDefaultTimeout(300_000);

const ROOT = join(import.meta.dir, "../../..");
const work = mkdtempSync(join(tmpdir(), "ayder-testing-"));
const app = join(work, "an app");
const home = join(app, "node_modules/ayder");
const temporary = join(work, "temporary files");
// A node that obeyed these could not start.
const env = { PATH: process.env["PATH"], TMPDIR: temporary, RF_DISK: "nonsense", PORT: "nonsense" };
afterAll(() => rmSync(work, { recursive: true, force: true }));

const leftovers = (): unknown[] => [
  ...processesOf(home),
  ...readdirSync(temporary).filter((name) => name.startsWith("ayder")),
];
const nothingIsLeft = () => waitUntil("nothing is left", () => leftovers().length === 0, 30_000);

/** Runs a command that must succeed, and returns all that it prints. */
async function run(...command: string[]): Promise<string> {
  const { stdout, stderr, exitCode } = await $`${command}`.cwd(app).env(env).nothrow().quiet();
  expect(exitCode, `${stdout}${stderr}`).toBe(0);
  return `${stdout}${stderr}`;
}

/** Writes a program that has `assert` and `startNode`, and returns its file. */
async function program(text: string): Promise<string> {
  const imports = 'import assert from "node:assert"; import { startNode } from "ayder/testing";';
  await Bun.write(join(app, "program.mjs"), `${imports}\n${text}`);
  return "program.mjs";
}

/** Writes the block under a heading of the page into a file. */
async function copyBlock(heading: string, file: string): Promise<string> {
  const page = await Bun.file(join(ROOT, "docs/guides/testing.md")).text();
  const [, code = ""] = /```\w+\n(.*?)```/s.exec(page.split(`## ${heading}\n`)[1] ?? "") ?? [];
  await Bun.write(join(app, file), code);
  return file;
}

describe.if(hasTools("node"))("ayder/testing", () => {
  beforeAll(async () => {
    mkdirSync(temporary);
    await buildPackage(join(home, "dist"));
    cpSync(join(ROOT, "package.json"), join(home, "package.json"));
    for (const name of ["@duckdb", "bun", "kafkajs"])
      symlinkSync(join(ROOT, "node_modules", name), join(app, "node_modules", name));
    await Bun.write(join(app, "package.json"), "{}");
    await Bun.write(join(app, ".env"), "RF_HTTP_THREADS=nonsense\n");
  });

  test("the page's test passes under node:test, and stop() leaves nothing", async () => {
    const file = await copyBlock("node:test", "page.mjs");

    expect(await run("node", "--test", "--test-reporter=tap", file)).toContain("# pass 1\n");
    expect(leftovers()).toEqual([]);
  });

  describe.each([
    ["Node", "node"],
    ["Bun", process.execPath],
  ])("on %s", (_, runtime) => {
    test("nodes run side by side, and one that is not stopped ends with the process", async () => {
      const file = await program(`
        import { createRequire } from "node:module";
        import { AyderError } from "ayder/client";
        import { Kafka } from "kafkajs";
        const required = createRequire(import.meta.url)("ayder/testing");
        const [open, strict] = await Promise.all([
          startNode(),
          required.startNode({ token: "a-token-of-the-test", settings: { RF_AUTO_CREATE_TOPICS: false } }),
        ]);
        await open.client.produce("orders", 1);
        const refusal = await strict.client.produce("orders", 1).catch((error) => error);
        const admin = new Kafka({ brokers: [open.kafka], logLevel: 0 }).admin();
        const topics = await admin.listTopics();
        const name = String((await admin.describeCluster()).controller);
        const configNames = ["group.initial.rebalance.delay.ms"];
        const { resources } = await admin.describeConfigs({ resources: [{ type: 4, name, configNames }] });
        assert.equal(resources[0].configEntries[0].configValue, "0");
        await admin.disconnect();
        const asDev = { headers: { authorization: "Bearer " + open.token } };
        const { status } = await fetch(strict.url + "/broker/topics", asDev);
        await strict[Symbol.asyncDispose]();
        await assert.rejects(fetch(strict.url));
        await strict.stop();
        console.log(refusal instanceof AyderError, refusal.code, topics.join(), String(status));`);

      expect(await run(runtime, file)).toStartWith("true topic_not_found orders 401\n");
      await nothingIsLeft();
    });

    test("a node that cannot start rejects with the cause", async () => {
      const file = await program(`
        const fails = (settings, cause) => assert.rejects(startNode({ settings }), cause);
        await fails({ RF_SEGMENT_BYTES: 3 }, /cannot start.*RF_SEGMENT_BYTES.*from 1048576/s);
        await fails({ RF_SEGMENT_BITES: 3 }, /cannot start.*RF_SEGMENT_BITES/s);
        await fails({ RF_LOG_LEVEL: "error" }, /does not take the setting RF_LOG_LEVEL/);
        await fails({ PATH: "/absent" }, /cannot start.*sh/);
        process.env.TMPDIR += "/absent";
        await fails({}, /cannot start.*mktemp.*absent/s);`);

      expect(await run(runtime, file)).toBe("");
      await nothingIsLeft();
    });

    test("SIGKILL to the process group of a test run leaves no process and no file", async () => {
      const file = await program(`
        const { client } = await startNode();
        await client.sql("select 1");
        console.log("started");
        for (;;) await client.produce("orders", 1);`);
      await using child = Bun.spawn([runtime, file], { cwd: app, env, detached: true });
      await child.stdout.getReader().read();
      expect(leftovers()).toContainEqual(expect.stringMatching(/^ayder-test-/));
      expect(processesOf(home)).not.toEqual([]);

      process.kill(-child.pid, "SIGKILL");
      await nothingIsLeft();
    });
  });

  test("a node continues with a named directory, and stop() reports a node that has died", async () => {
    const file = await program(`
      import { readFileSync } from "node:fs";
      const settings = { RF_DATA_DIR: "kept" };
      const first = await startNode({ settings });
      await first.client.produce("orders", 1);
      await first.stop();
      const second = await startNode({ settings });
      await second.client.topics.get("orders");
      const childOf = (pid) => parseInt(readFileSync(\`/proc/\${pid}/task/\${pid}/children\`, "utf8"));
      process.kill(childOf(childOf(process.pid)), "SIGKILL");
      await assert.rejects(second.stop(), /has failed: exit status 137/);`);

    expect(await run("node", file)).toBe("");
    expect(leftovers()).toEqual([]);
  });

  test.each([
    // TypeScript 7 lacks this resolution.
    ["node10", "commonjs", "typescript5/bin/tsc"],
    ["node16", "node16", ".bin/tsc"],
    ["bundler", "preserve", ".bin/tsc"],
  ])("the types resolve with %s and lib ES2020, in both forms", async (resolution, module, tsc) => {
    const files = ["typed.cts", "typed.mts"];
    for (const file of files)
      await Bun.write(
        join(app, file),
        `import type { Ayder } from "ayder/client";
        import { startNode } from "ayder/testing";
        export async function typed(): Promise<Ayder> {
          await using node = await startNode();
          // @ts-expect-error
          await node.client.produce("t", 1, { delay: 5 });
          return node.client;
        }`,
      );
    const flags = `--noEmit --strict --skipDefaultLibCheck --target es2020 --module ${module} --moduleResolution ${resolution}`;

    expect(await run(join(ROOT, "node_modules", tsc), ...flags.split(" "), ...files)).toBe("");
  });

  test.if(hasTools("npm"))(
    "the page's tests pass under Vitest and Jest with their defaults",
    async () => {
      // In the folder above the application, where npm leaves the unpacked package alone.
      await Bun.write(join(work, "package.json"), "{}");
      await $`npm install --no-audit --ignore-scripts vitest@4.1.12 jest@30.5.2`.cwd(work).quiet();
      const bin = join(work, "node_modules/.bin");

      const vitest = await copyBlock("Vitest", "vitest.test.ts");
      expect(Bun.stripANSI(await run(`${bin}/vitest`, "run", vitest))).toMatch(/Tests +1 passed/);
      const jest = await copyBlock("Jest", "jest.test.js");
      expect(await run(`${bin}/jest`, jest)).toMatch(/Tests: +1 passed/);
      expect(leftovers()).toEqual([]);
    },
    600_000,
  );
});
