// Loaded before every test file: random tests draw the same cases in every run, unless `SEED` names others.

import fc from "fast-check";

export const SEED = Number(process.env["SEED"] ?? 1);

/** Whether random tests draw all their cases, as they do at night. */
export const hasAllCases = process.env["ALL_CASES"] === "1";

/** How many of its `count` cases a random test draws: an eighth, or all with `ALL_CASES=1`. */
export const runs = (count: number): number => Math.ceil(hasAllCases ? count : count / 8);

/** The seeds of a test's `count` cases, which differ for each `SEED`. `CASES=5000` draws so many in every test. */
export const seeds = (count: number): number[] =>
  Array.from(
    { length: Number(process.env["CASES"] ?? count) },
    (_, i) => ((SEED - 1) * 10_007 + i + 1) % 2 ** 31,
  );

fc.configureGlobal({ seed: SEED, numRuns: runs(100) });
