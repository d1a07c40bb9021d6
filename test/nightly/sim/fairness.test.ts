// The simulator of busy work queues finds each planted bug.

import { expect, test } from "bun:test";
import { FAIRNESS_PLANTED } from "../../sim/fairness/planted.ts";
import { runFairnessSeed } from "../../sim/fairness/world.ts";
import { findBug } from "../../sim/search.ts";

test.each(Object.entries(FAIRNESS_PLANTED))(
  "the planted bug %s is found by its violation",
  (bug, planted) => {
    expect(findBug(bug, planted, runFairnessSeed).failure).toBeDefined();
  },
  300_000,
);
