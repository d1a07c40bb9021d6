// A blocked event loop: the node ends itself and logs the last request. A process that was only paused continues.

import { expect, test } from "bun:test";
import { join } from "node:path";
import { testDirectory } from "../../support/disk/test-directory.ts";
import { program, startNode, within } from "../../support/process/node.ts";

const ROOT = join(import.meta.dir, "../../..");
/** The command for a node with a blocked event loop. It runs from source, because a compiled program cannot preload a file. */
const STUCK = [
  process.execPath,
  "--preload",
  join(ROOT, "test/support/defects/stuck-loop.ts"),
  join(ROOT, "src/main.ts"),
];
const STALL_MS = 1500;

test.each([{}, { RF_DISK: "worker" }])(
  "a node with a blocked event loop ends with status 13 and logs its last request (%o)",
  async (env) => {
    const dataDir = testDirectory();
    await using node = await startNode({
      dataDir,
      program: STUCK,
      env: { ...env, RF_STALL_MS_MAX: String(STALL_MS) },
    });

    const stuck = performance.now();
    process.kill(node.pid, "SIGUSR2");

    expect(await within(15_000, "the node ends itself", node.exited)).toEqual({
      code: 13,
      signal: null,
    });
    expect(performance.now() - stuck).toBeGreaterThan(STALL_MS * 0.9);
    expect(node.lines.at(-1)).toMatchObject({
      event: "fatal",
      reason: "event_loop_stalled",
      last_request: "GET /ready",
      turn_part: "",
      thread: "running",
    });
  },
);

test("a process that was paused for longer continues", async () => {
  const dataDir = testDirectory();
  await using node = await startNode({
    dataDir,
    program,
    env: { RF_STALL_MS_MAX: String(STALL_MS) },
  });

  for (let i = 0; i < 2; i++) {
    process.kill(node.pid, "SIGSTOP");
    await Bun.sleep(STALL_MS * 1.5);
    process.kill(node.pid, "SIGCONT");
    expect((await fetch(`${node.url}/ready`)).status).toBe(200);
    await Bun.sleep(STALL_MS / 2);
  }

  expect(node.isAlive()).toBeTrue();
});
