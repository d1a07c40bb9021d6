// Runs the simulator of the listeners: a few seeds, and seeds with a planted bug, which must be found.

import { expect, test } from "bun:test";
import { LISTENER_FEATURES } from "../../sim/listeners/features.ts";
import { LISTENER_BUGS, LISTENER_PLANTED } from "../../sim/listeners/planted.ts";
import { runListenerSeed } from "../../sim/listeners/run-seed.ts";
import { passQuickSeeds } from "../../sim/quick-seeds.ts";
import { findBug } from "../../sim/search.ts";

const QUICK_SEEDS = 60;

test("every drawn request gets an answer, leaves nothing behind, and changes nothing of another team", () => {
  const succeeded = passQuickSeeds(QUICK_SEEDS, LISTENER_FEATURES, runListenerSeed);
  expect(succeeded).toBeGreaterThan(20 * QUICK_SEEDS);
}, 300_000);

test.each(LISTENER_BUGS)(
  "the planted bug %s is found by its violation",
  (bug) => {
    expect(findBug(bug, LISTENER_PLANTED[bug], runListenerSeed).failure).toBeDefined();
  },
  300_000,
);
