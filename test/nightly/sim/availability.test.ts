// Clusters on slow machines: some seeds, and seeds with a planted bug, which must be found.

import { expect, test } from "bun:test";
import { AVAILABILITY_PLANTED } from "../../sim/availability/planted.ts";
import { runAvailabilitySeed } from "../../sim/availability/world.ts";
import { findBug } from "../../sim/search.ts";
import { seedTests } from "../../sim/seed-tests.ts";

seedTests("availability", 100 * Number(process.env["SEED"] ?? 1), 40);
// All disks stall when only the leader still writes.
seedTests("availability", 2_191_823);
// Of five nodes, one saves its vote a little later than another.
seedTests("availability", 1_661_089_527);
// A hand-over on capped disks, while all nodes write a snapshot and prepare a segment.
seedTests("availability", 1_167_405_930);
// A successor saves its vote too late.
seedTests("availability", 5_500_406);
// A hand-over to a higher priority begins just before a fault.
seedTests("availability", 5_600_570);

test.each(Object.keys(AVAILABILITY_PLANTED))(
  "the planted bug %s is found by its violation",
  (bug) => {
    expect(findBug(bug, AVAILABILITY_PLANTED[bug], runAvailabilitySeed).failure).toBeDefined();
  },
  300_000,
);
