// Runs the simulator of a cluster with a faulty bucket: a few seeds, and seeds with a planted bug, which must be found.

import { expect, test } from "bun:test";
import { COMPRESSION } from "../../sim/compression.ts";
import { passQuickSeeds } from "../../sim/quick-seeds.ts";
import { findBug } from "../../sim/search.ts";
import { PLANTS, WATCH_BUGS } from "../../sim/watch/planted.ts";
import { runWatchSeed } from "../../sim/watch/world.ts";

const QUICK_SEEDS = 10;

test("a restore has what the lag promises, or a problem shows in time", () => {
  const restores = passQuickSeeds(QUICK_SEEDS, COMPRESSION, runWatchSeed);
  expect(restores).toBeGreaterThan(QUICK_SEEDS);
}, 300_000);

test.each(WATCH_BUGS)(
  "the planted bug %s is found by its violation",
  (bug) => {
    expect(findBug(bug, PLANTS[bug], runWatchSeed).failure).toBeDefined();
  },
  300_000,
);
