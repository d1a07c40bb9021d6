// Seeds of one node, from `SEED` on. The night draws it.

import { seedTests } from "../../sim/seed-tests.ts";
import { runs, SEED } from "../../support/seeded.ts";

seedTests("node", SEED, runs(160));
seedTests("usage", SEED, runs(24));
seedTests("fairness", SEED, runs(16));
seedTests("disks", SEED, runs(8));
