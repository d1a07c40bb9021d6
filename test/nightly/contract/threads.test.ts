// The tests of the HTTP API on a node with two HTTP threads. `RF_HTTP_THREADS=3 npm run test:all` runs all tests on such nodes.

import { contractSuite } from "../../suites/http.ts";
import { startHttpNode } from "../../support/sim/http-node.ts";

contractSuite("HTTP on two threads", (settings) =>
  startHttpNode({ ...settings, RF_HTTP_THREADS: "2" }),
);
