// Runs the benchmarks of memory limits at a tiny size.

import { TINY_RUNS, testRuns } from "./tiny.ts";

testRuns(TINY_RUNS.memory);
