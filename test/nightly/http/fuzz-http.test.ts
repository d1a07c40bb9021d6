// A short run of the HTTP fuzzer: no request hangs, runs twice or gets another request's reply, and the node ends in its
// initial state. For a long run: `FUZZ_REQUESTS=1000000 FUZZ_SEED=7`, or test/fuzz/http.ts.

import { expect, setDefaultTimeout, test } from "bun:test";
import { testDirectory } from "../../support/disk/test-directory.ts";
import { FUZZ_SETTINGS, runHttpFuzz } from "../../support/fuzz/http-run.ts";
import { startNode } from "../../support/process/node.ts";

const { FUZZ_REQUESTS = "3000", FUZZ_SEED = "1" } = process.env;
const REQUESTS = Number(FUZZ_REQUESTS);
setDefaultTimeout(240_000 + REQUESTS * 20);
/** Allowed growth of the fuzzed node's memory while its caches fill up. */
const GROWTH_MIB_MAX = 150;
const DESCRIPTORS_MAX = 20;

test(`${REQUESTS} invalid and unusual requests do not harm the node`, async () => {
  const dataDir = testDirectory();
  await using node = await startNode({ dataDir, env: FUZZ_SETTINGS });

  const outcome = await runHttpFuzz({
    url: node.url,
    pid: node.pid,
    seed: Number(FUZZ_SEED),
    requests: REQUESTS,
    workers: 16,
    slowClients: 16,
    isAlive: node.isAlive,
  });

  expect(outcome.faults, `seed ${FUZZ_SEED}`).toEqual([]);
  expect(node.lines.filter(({ event }) => event === "request_failed")).toEqual([]);
  expect(outcome.replies).toBeGreaterThan(REQUESTS / 2);
  expect(outcome.canaryRecords).toBeGreaterThan(0);
  expect(outcome.endMebibytes - outcome.startMebibytes).toBeLessThan(GROWTH_MIB_MAX);
  expect(outcome.endDescriptors - outcome.startDescriptors).toBeLessThan(DESCRIPTORS_MAX);
  expect((await node.kill("SIGTERM")).code).toBe(0);
});
