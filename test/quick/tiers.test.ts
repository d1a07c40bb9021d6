// Every test runs in some workflow, and none is retried.

import { expect, test } from "bun:test";
import { spawnNode } from "../support/process/node.ts";
import { startHttpNode } from "../support/sim/http-node.ts";
import { filesOf, filesOfJob, JOBS } from "../tiers.ts";

test("every test file lies in a tier, and belongs to exactly one job", () => {
  expect(Object.keys(JOBS).flatMap(filesOfJob).sort()).toEqual(filesOf("test"));
});

test("the nightly workflow runs all jobs", async () => {
  const workflow = Bun.YAML.parse(await Bun.file(".github/workflows/nightly.yml").text());
  expect(workflow.jobs.job.strategy.matrix.job).toEqual(Object.keys(JOBS));
});

test("a quick test cannot start a node", async () => {
  expect(() => spawnNode({ dataDir: "/nonexistent" })).toThrow("move test/quick/tiers.test.ts");
  await expect(startHttpNode()).rejects.toThrow("to test/middle");
});

test("no test is retried", async () => {
  const retried: string[] = [];
  for (const file of [...filesOf("test"), "bunfig.toml"])
    if (/\bretry(: | = )\d/.test((await Bun.file(file).text()).replaceAll(/'.*'/g, "")))
      retried.push(file);
  expect(retried).toEqual([]);
});

test("every path that a script gives to bun test has test files", async () => {
  const { scripts } = await Bun.file("package.json").json();
  const calls = Object.values<string>(scripts).flatMap((script) =>
    script.split("bun test ").slice(1),
  );
  const paths = calls.flatMap((call) => call.split(" ")).filter((word) => word.includes("/"));
  const isFound = (path: string): boolean =>
    filesOf("test").some((file) => new Bun.Glob(`{${path},${path}/**}`).match(file));
  expect(paths.length).toBeGreaterThan(0);
  expect(paths.filter((path) => !isFound(path))).toEqual([]);
});
