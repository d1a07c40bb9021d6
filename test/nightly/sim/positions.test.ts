// Readers across restores and new topics of the same name: some seeds, and seeds with a planted bug, which must be found.

import { expect, test } from "bun:test";
import { POSITION_PLANTED, runPositionSeed } from "../../sim/positions/world.ts";
import { findBug } from "../../sim/search.ts";
import { seedTests } from "../../sim/seed-tests.ts";
import { SEED } from "../../support/seeded.ts";

seedTests("positions", 100 * SEED, 60);

test.each(Object.keys(POSITION_PLANTED))(
  "the planted bug %s is found by its violation",
  (bug) => {
    expect(findBug(bug, POSITION_PLANTED[bug], runPositionSeed).failure).toBeDefined();
  },
  300_000,
);
