// Runs the benchmarks beside other brokers at a tiny size.

import { TINY_RUNS, testRuns } from "./tiny.ts";

testRuns(TINY_RUNS.brokers);
