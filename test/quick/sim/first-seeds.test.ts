// One seed of each simulator.

import { seedTests } from "../../sim/seed-tests.ts";
import { SIMULATORS } from "../../sim/simulators.ts";

for (const simulator of Object.keys(SIMULATORS)) seedTests(simulator, 3);
