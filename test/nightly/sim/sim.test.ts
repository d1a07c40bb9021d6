// Runs the simulator of one node: a few seeds, the seeds that once failed, and seeds with a planted bug, which must be found.

import { describe, expect, test } from "bun:test";
import { BROKER_TUNING } from "../../../src/engine/broker/tuning.ts";
import { KV_TUNING } from "../../../src/engine/kv/tuning.ts";
import { LOG_TUNING } from "../../../src/engine/log/tuning.ts";
import { RAFT_TUNING } from "../../../src/engine/raft/tuning.ts";
import { REPLICA_TUNING } from "../../../src/engine/replica/tuning.ts";
import { TOPICS_TUNING } from "../../../src/engine/topics/tuning.ts";
import { NODE_FEATURES } from "../../sim/plan.ts";
import { BUGS, PLANTED } from "../../sim/planted.ts";
import { passQuickSeeds } from "../../sim/quick-seeds.ts";
import { runSeed } from "../../sim/run-seed.ts";
import { findBug } from "../../sim/search.ts";
import { CHOICES } from "../../sim/tuning.ts";

const QUICK_SEEDS = 80;

const permanent = (await Bun.file(new URL("../../sim/seeds.txt", import.meta.url)).text())
  .split("\n")
  .filter((line) => line !== "" && !line.startsWith("#"))
  .map((line): [number, string] => [Number.parseInt(line, 10), line.replace(/^\d+ /, "")]);

/** Simulates one seed. On failure, the error says how to reproduce the run. */
function live(seed: number): void {
  const { failure } = runSeed(seed);
  if (failure !== undefined) throw new Error(`bun run sim --seed ${seed}`, { cause: failure });
}

test.each([
  ["REPLICA", REPLICA_TUNING],
  ["BROKER", BROKER_TUNING],
  ["RAFT", RAFT_TUNING],
  ["TOPICS", TOPICS_TUNING],
  ["KV", KV_TUNING],
  ["LOG", LOG_TUNING],
] as const)("every threshold of %s has values for the simulators", (name, tuning) => {
  expect(Object.keys(CHOICES[name]).sort()).toEqual(Object.keys(tuning).sort());
});

describe("simulations", () => {
  test("violate no invariant in the quick seeds, in which all features meet", () => {
    expect(passQuickSeeds(QUICK_SEEDS, NODE_FEATURES, runSeed)).toBeGreaterThan(20 * QUICK_SEEDS);
  }, 300_000);

  test.each(permanent)("violate no invariant in seed %d: %s", (seed) => live(seed));

  test("are the same when a seed runs twice", () => {
    for (let seed = 1; seed <= 12; seed++) {
      const first = runSeed(seed, { keepTrace: true });
      const again = runSeed(seed, { keepTrace: true });
      expect(again.lines).toEqual([...first.lines]);
      expect(again.hash).toBe(first.hash);
    }
    expect(new Set([1, 2, 3, 4, 5].map((seed) => runSeed(seed).hash)).size).toBe(5);
  });
});

test.each(BUGS)(
  "the planted bug %s is found by its violation",
  (bug) => {
    expect(findBug(bug, PLANTED[bug], runSeed).failure).toBeDefined();
  },
  300_000,
);
