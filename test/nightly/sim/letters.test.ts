// Dead jobs across new queues and topics of the same name: some seeds, and seeds with a planted bug, which must be found.

import { expect, test } from "bun:test";
import { LETTER_PLANTED, runLetterSeed } from "../../sim/letters/world.ts";
import { findBug } from "../../sim/search.ts";
import { seedTests } from "../../sim/seed-tests.ts";
import { SEED } from "../../support/seeded.ts";

seedTests("letters", 100 * SEED, 60);

test.each(Object.keys(LETTER_PLANTED))(
  "the planted bug %s is found by its violation",
  (bug) => {
    expect(findBug(bug, LETTER_PLANTED[bug], runLetterSeed).failure).toBeDefined();
  },
  300_000,
);
