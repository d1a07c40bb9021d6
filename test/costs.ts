// The recorded costs of the test files (`costs.json`). The budgets judge these, never a live run, so a busy machine fails nothing.

import { readFileSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { BUDGETS, filesOf, LARGE_QUICK_FILES, QUICK_FILE_SECONDS_MAX } from "./tiers.ts";

/** By test file, in seconds: its processor time with that of its child processes, and how long it took. */
export type Costs = Readonly<Record<string, readonly [processor: number, wall: number]>>;

const PATH = join(import.meta.dir, "costs.json");

export const readCosts = (): Costs => JSON.parse(readFileSync(PATH, "utf8"));

/** Replaces the costs of the measured files. A file that has changed its tier keeps its cost, and a deleted one loses it. */
export function recordCosts(measured: Costs): void {
  const withoutTier = (file: string): string => file.replace(/^test\/\w+\//, "");
  const before = readCosts();
  const moved = new Map(Object.entries(before).map(([file, cost]) => [withoutTier(file), cost]));
  const lines = filesOf("test").flatMap((file) => {
    const cost = measured[file] ?? before[file] ?? moved.get(withoutTier(file));
    return cost === undefined ? [] : [`  "${file}": [${cost.join(", ")}]`];
  });
  writeFileSync(PATH, `{\n${lines.join(",\n")}\n}\n`);
}

/** What breaks the rules of the tiers, each with its remedy. */
export function budgetProblems(files: readonly string[], costs: Costs): string[] {
  const problems: string[] = [];
  const sums = new Map(Object.keys(BUDGETS).map((tier) => [tier, 0]));
  for (const file of files) {
    const tier = file.split("/")[1] ?? "";
    const [sum, seconds] = [sums.get(tier), costs[file]?.[0]];
    if (sum === undefined) problems.push(`${file} is in no tier: move it to one`);
    else if (seconds === undefined) problems.push(`${file} has no cost: npm run costs ${file}`);
    else {
      sums.set(tier, sum + seconds);
      if (tier === "quick" && seconds > QUICK_FILE_SECONDS_MAX && !LARGE_QUICK_FILES.includes(file))
        problems.push(`${file} takes ${seconds} s: make it cheaper, or move it to test/middle`);
    }
  }
  for (const [tier, budget] of Object.entries(BUDGETS)) {
    const sum = sums.get(tier) ?? 0;
    if (sum > budget)
      problems.push(`test/${tier} takes ${sum.toFixed(1)} of ${budget} s: move something out`);
  }
  return problems;
}

/** Divides files into `count` parts that take about equally long. */
export function divide(files: readonly string[], count: number, costs: Costs): string[][] {
  const wallOf = (file: string): number => costs[file]?.[1] ?? 1;
  const parts = Array.from({ length: count }, () => ({ files: [] as string[], seconds: 0 }));
  for (const file of files.toSorted((a, b) => wallOf(b) - wallOf(a))) {
    const shortest = parts.reduce((a, b) => (b.seconds < a.seconds ? b : a));
    shortest.files.push(file);
    shortest.seconds += wallOf(file);
  }
  return parts.map((part) => part.files);
}
