// Changes of rights on one simulated node: some seeds, and seeds with a planted bug, which must be found.

import { expect, test } from "bun:test";
import { RIGHTS_PLANTED } from "../../sim/rights/planted.ts";
import { runRightsSeed } from "../../sim/rights/world.ts";
import { findBug } from "../../sim/search.ts";
import { seedTests } from "../../sim/seed-tests.ts";

seedTests("rights", 100 * Number(process.env["SEED"] ?? 1), 40);

test.each(Object.keys(RIGHTS_PLANTED))(
  "the planted bug %s is found by its violation",
  (bug) => {
    expect(findBug(bug, RIGHTS_PLANTED[bug], runRightsSeed).failure).toBeDefined();
  },
  300_000,
);
