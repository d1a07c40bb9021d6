// Runs the simulator of small disks: a few seeds, and seeds with a planted bug, which must be found.

import { expect, test } from "bun:test";
import { DISK_PLANTED, type DiskBug } from "../../sim/disks/planted.ts";
import { runDiskSeed } from "../../sim/disks/world.ts";
import { findBug } from "../../sim/search.ts";

/** Together they have every feature. */
const SEEDS = [154, 160, 266];

test.each(SEEDS)(
  "pass: bun run sim --disks --seed %d",
  (seed) => {
    expect(runDiskSeed(seed).failure).toBeUndefined();
  },
  300_000,
);

test.each(Object.keys(DISK_PLANTED) as DiskBug[])(
  "the planted bug %s is found by its violation",
  (bug) => {
    expect(findBug(bug, DISK_PLANTED[bug], runDiskSeed).failure).toBeDefined();
  },
  300_000,
);

test.each([
  [808, "a leader with room filled the reserves of its followers"],
  [11_068, "a checkpoint kept the space of files that it had already sent"],
  [10_612, "replaced records filled a disk while their topic waited for its dirty ratio"],
])("seed %d passes: %s", (seed) =>
  expect(runDiskSeed(seed, { features: { batches: false, dying: false } }).failure).toBeUndefined(),
);
