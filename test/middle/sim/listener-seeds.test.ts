// Seeds of the listeners, from `SEED` on. CI derives it from the commit, and the night draws it.

import { seedTests } from "../../sim/seed-tests.ts";
import { runs, SEED } from "../../support/seeded.ts";

seedTests("listeners", SEED, runs(64));
