// Checks that a produce request never calls back into a source file, to keep the code readable. Traces the calls of a single node during writes.

import { afterAll, expect, test } from "bun:test";
import { temporaryDirectory } from "../../support/disk/real-disk.ts";
import type { CallCounts } from "../../support/process/call-trace.ts";
import { SMALL_SEGMENTS, startNode } from "../../support/process/node.ts";

const REQUESTS = 200;
const directory = temporaryDirectory();
afterAll(directory.clean);

/** The source files that most of the traced produce requests ran through. Files of background work occur less often. */
const usualFiles = (counts: Record<string, number>): string[] =>
  Object.keys(counts).filter((file) => (counts[file] ?? 0) > REQUESTS / 2);

test("no call of a produce request leads back into a file", async () => {
  await using node = await startNode({
    dataDir: directory.path,
    // Use small segments, so that preallocation ends before tracing begins. Disable the stall watchdog, because tracing stops all timers.
    env: { ...SMALL_SEGMENTS, RF_STALL_MS_MAX: "0" },
    program: [process.execPath, "--preload", "./test/support/process/call-trace.ts", "src/main.ts"],
  });
  const post = async (path: string, body: string): Promise<void> => {
    const headers = { authorization: "Bearer dev" };
    const reply = await fetch(node.url + path, { method: "POST", headers, body });
    expect(reply.ok, await reply.text()).toBe(true);
  };
  await post("/broker/topics", '{"name":"t","partitions":1}');
  process.kill(node.pid, "SIGUSR2");
  await node.line("calls_1");
  for (let i = 0; i < REQUESTS; i++) await post("/broker/topics/t/produce?partition=0", "x");
  process.kill(node.pid, "SIGUSR2");
  const { calls, reentries } = (await node.line("calls_2")) as CallCounts;

  expect(usualFiles(calls)).toContainValues([
    "server/http/routes/produce.ts",
    "engine/raft/step.ts",
    "engine/topics/state.ts",
  ]);
  expect(usualFiles(reentries)).toEqual([]);
});
