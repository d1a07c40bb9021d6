// Seeds of clusters, from `SEED` on. The night draws it.

import { seedTests } from "../../sim/seed-tests.ts";
import { runs, SEED } from "../../support/seeded.ts";

seedTests("cluster", SEED, runs(96));
seedTests("availability", SEED, runs(48));
seedTests("watch", SEED, runs(16));
seedTests("family", SEED, runs(16));
