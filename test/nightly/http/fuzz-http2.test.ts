// A short run of the HTTP/2 fuzzer: the node keeps running, answers normal clients, and ends in its initial state. For a
// long run: `FUZZ_STORIES=20000 FUZZ_SEED=7`, or test/fuzz/http2.ts.

import { expect, setDefaultTimeout, test } from "bun:test";
import { testDirectory } from "../../support/disk/test-directory.ts";
import { FUZZ_SETTINGS } from "../../support/fuzz/http-run.ts";
import { runHttp2Fuzz } from "../../support/fuzz/http2-run.ts";
import { startNode } from "../../support/process/node.ts";

const { FUZZ_STORIES = "500", FUZZ_SEED = "1" } = process.env;
const STORIES = Number(FUZZ_STORIES);
setDefaultTimeout(240_000 + STORIES * 40);
/** Allowed growth of the fuzzed node's memory while its caches fill up. */
const GROWTH_MIB_MAX = 150;
/** Limit for the node's peak memory. Each streamed reply that the client does not read uses 128 KiB, and a connection can have 256 streams. */
const PEAK_MIB_MAX = 1024;
const DESCRIPTORS_MAX = 20;

test(`${STORIES} invalid and unusual HTTP/2 connections do not harm the node`, async () => {
  const dataDir = testDirectory();
  await using node = await startNode({ dataDir, env: FUZZ_SETTINGS });

  const outcome = await runHttp2Fuzz({
    url: node.url,
    pid: node.pid,
    seed: Number(FUZZ_SEED),
    stories: STORIES,
    workers: 8,
    isAlive: node.isAlive,
  });

  expect(outcome.faults, `seed ${FUZZ_SEED}`).toEqual([]);
  expect(node.lines.filter(({ event }) => event === "request_failed")).toEqual([]);
  // Most fuzzed connections get no reply, and on a busy machine many clients disconnect before a reply arrives.
  expect(outcome.replies).toBeGreaterThan(STORIES / 100);
  expect(outcome.records).toBeGreaterThan(0);
  expect(outcome.canaryRecords).toBeGreaterThan(0);
  expect(outcome.neighbourRequests).toBeGreaterThan(0);
  expect(outcome.endMebibytes - outcome.startMebibytes).toBeLessThan(GROWTH_MIB_MAX);
  expect(outcome.peakMebibytes).toBeLessThan(PEAK_MIB_MAX);
  expect(outcome.endDescriptors - outcome.startDescriptors).toBeLessThan(DESCRIPTORS_MAX);
  expect((await node.kill("SIGTERM")).code).toBe(0);
});
