// Keeps each tier within its budget of processor time, and keeps retries out of all of them.

import { expect, test } from "bun:test";
import { budgetProblems, divide, readCosts } from "../costs.ts";
import { spawnNode } from "../support/process/node.ts";
import { startHttpNode } from "../support/sim/http-node.ts";
import { BUDGETS, filesOf } from "../tiers.ts";

test("every test file has a tier and a recorded cost, and every tier keeps its budget", () => {
  expect(budgetProblems(filesOf("test"), readCosts())).toEqual([]);
});

test("a file without a tier or a cost, a costly quick file and a full tier are named", () => {
  const costs = {
    "test/unit/a.test.ts": [1, 1],
    "test/quick/b.test.ts": [5.1, 1],
    "test/quick/c.test.ts": [5, 900],
    "test/middle/d.test.ts": [BUDGETS.middle, 1],
    "test/middle/e.test.ts": [1, 1],
  } as const;
  expect(budgetProblems([...Object.keys(costs), "test/nightly/f.test.ts"], costs)).toEqual([
    expect.stringContaining("a.test.ts is in no tier"),
    expect.stringContaining("b.test.ts takes 5.1 s"),
    expect.stringContaining("npm run costs test/nightly/f.test.ts"),
    expect.stringContaining(`test/middle takes ${BUDGETS.middle + 1}.0 of`),
  ]);
});

test("the parts of a run have every file once, also one without a cost", () => {
  const costs = { a: [0, 9], b: [0, 5], c: [0, 3] } as const;
  expect(divide(["d", "c", "b", "a"], 2, costs)).toEqual([["a"], ["b", "c", "d"]]);
});

test("a quick test cannot start a node", async () => {
  expect(() => spawnNode({ dataDir: "/nonexistent" })).toThrow("move test/quick/budget.test.ts");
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
