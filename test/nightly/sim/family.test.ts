// Runs the simulator of clusters that share a bucket: a few seeds, and seeds with a planted bug, which must be found.

import { expect, test } from "bun:test";
import { COMPRESSION } from "../../sim/compression.ts";
import { FAMILY_BUGS, FAMILY_PLANTED, runFamilySeed } from "../../sim/family/world.ts";
import { passQuickSeeds } from "../../sim/quick-seeds.ts";
import { findBug } from "../../sim/search.ts";

const QUICK_SEEDS = 15;

test("no cluster deletes what the owner of a folder needs", () => {
  const deletedPacks = passQuickSeeds(QUICK_SEEDS, COMPRESSION, runFamilySeed);
  expect(deletedPacks).toBeGreaterThan(QUICK_SEEDS);
}, 300_000);

test.each(FAMILY_BUGS)(
  "the planted bug %s is found by its violation",
  (bug) => {
    expect(findBug(bug, FAMILY_PLANTED[bug], runFamilySeed).failure).toBeDefined();
  },
  300_000,
);
