// Runs the benchmarks of the client libraries at a tiny size.

import { TINY_RUNS, testRuns } from "./tiny.ts";

testRuns(TINY_RUNS.clients);
