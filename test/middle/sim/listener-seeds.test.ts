// Seeds of the listeners, from `SEED` on. The night draws it.

import { seedTests } from "../../sim/seed-tests.ts";
import { runs, SEED } from "../../support/seeded.ts";

seedTests("listeners", SEED, runs(64));
