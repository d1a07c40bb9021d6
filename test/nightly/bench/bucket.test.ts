// Runs the benchmarks of a bucket at a tiny size.

import { TINY_RUNS, testRuns } from "./tiny.ts";

testRuns(TINY_RUNS.bucket);
