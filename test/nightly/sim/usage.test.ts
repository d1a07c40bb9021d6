// Runs everyday load on one simulated node with small thresholds: a few seeds, and seeds with a planted bug, which must be
// found.

import { describe, expect, test } from "bun:test";
import { passQuickSeeds } from "../../sim/quick-seeds.ts";
import { findBug } from "../../sim/search.ts";
import { runUsageSeed, USAGE_BUGS, USAGE_FEATURES, USAGE_PLANTED } from "../../sim/usage.ts";

const QUICK_SEEDS = 20;

describe("everyday load", () => {
  test("keeps totals and turns within bounds", () => {
    expect(passQuickSeeds(QUICK_SEEDS, USAGE_FEATURES, runUsageSeed)).toBeGreaterThan(
      100 * QUICK_SEEDS,
    );
  }, 300_000);
});

test.each(USAGE_BUGS)(
  "the planted bug %s is found by its violation",
  (bug) => {
    expect(findBug(bug, USAGE_PLANTED[bug], runUsageSeed).failure).toBeDefined();
  },
  300_000,
);
