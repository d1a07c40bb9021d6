// Checks that the nightly job of the benchmarks leaves none out.

import { expect, test } from "bun:test";
import { readFileSync } from "node:fs";
import { join } from "node:path";
import { choose } from "../../../../bench/plan.ts";
import { TINY_RUNS } from "../../../nightly/bench/tiny.ts";

const ROOT = join(import.meta.dir, "../../../..");

test("the night runs exactly the benchmarks that a page, an npm script or the plan names", () => {
  const pages = ["*.md", "docs/**/*.md", "bench/*.md", "test/*.md", "package.json"]
    .flatMap((pattern) => [...new Bun.Glob(pattern).scanSync(ROOT)])
    .filter((path) => path !== "CHANGELOG.md")
    .map((path) => readFileSync(join(ROOT, path), "utf8"));
  const planned = choose().flatMap(({ commands }) => commands.map((command) => `bun ${command}`));
  const named = [...pages, ...planned].join("\n").match(/(?<=bun bench\/)[\w/-]+\.ts/g);
  const run = Object.values(TINY_RUNS)
    .flat()
    .map(([command]) => command.split(" ")[0]);
  expect(new Set(run)).toEqual(new Set(named));
});
