// Runs the benchmarks that need only Ayder at a tiny size.

import { TINY_RUNS, testRuns } from "./tiny.ts";

testRuns(TINY_RUNS.alone);
