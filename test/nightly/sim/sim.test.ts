// The simulator of one node reaches its cases, and finds each planted bug.

import { expect, test } from "bun:test";
import { NODE_FEATURES } from "../../sim/plan.ts";
import { BUGS, PLANTED } from "../../sim/planted.ts";
import { passQuickSeeds } from "../../sim/quick-seeds.ts";
import { runSeed } from "../../sim/run-seed.ts";
import { findBug } from "../../sim/search.ts";

const QUICK_SEEDS = 80;

test("the first seeds violate no invariant, and all features meet in them", () => {
  expect(passQuickSeeds(QUICK_SEEDS, NODE_FEATURES, runSeed)).toBeGreaterThan(20 * QUICK_SEEDS);
}, 300_000);

test.each(BUGS)(
  "the planted bug %s is found by its violation",
  (bug) => {
    expect(findBug(bug, PLANTED[bug], runSeed).failure).toBeDefined();
  },
  300_000,
);
