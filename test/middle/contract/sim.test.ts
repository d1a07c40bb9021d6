// Tests of the HTTP API and the broker on a simulated disk, without a separate process.

import { contractSuite } from "../../suites/http.ts";
import { startHttpNode } from "../../support/sim/http-node.ts";

// Every read returns a promise, like a read from the disk.
contractSuite("HTTP on a simulated disk with slow reads", async (settings) => {
  const node = await startHttpNode(settings);
  const { records } = node.broker;
  const readSet = records.readSet.bind(records);
  records.readSet = async (requests, limits) => readSet(requests, limits);
  return node;
});
