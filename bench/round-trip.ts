// The time from a task's send to its result on three nodes, beside another build. The two clusters take turns.
// Usage: bun build.ts && bun bench/round-trip.ts BINARY

import { rmSync } from "node:fs";
import { Ayder } from "../src/client/client/mod.ts";
import { program, startNode } from "../test/support/process/node.ts";
import { median } from "./load/report.ts";
import { freePort, scratchDirectory } from "./load/servers.ts";

const [WARM_ROUNDS, ROUNDS, ROUND_MS] = [6, 7, 1000];
const directory = scratchDirectory("round-trip");
await using stack = new AsyncDisposableStack();
stack.defer(() => rmSync(directory, { recursive: true }));

/** Starts a cluster. Returns a function that measures the median of one round. */
async function open(binary: readonly string[]) {
  const ports = [freePort(), freePort(), freePort()];
  const env = {
    RF_HA_ENABLED: "1",
    RF_HA_NODES: ports.map((port) => `n${port}:127.0.0.1:${port}`).join(),
  };
  const nodes = await Promise.all(
    ports.map(
      async (port) =>
        stack.use(
          await startNode({
            dataDir: `${directory}/${port}`,
            program: binary,
            env: { ...env, RF_HA_NODE_ID: `n${port}` },
          }),
        ).url,
    ),
  );
  const tasks = new Ayder({ nodes }).tasks("bench");
  const call = tasks.define("call", () => 1, { resultTtlMs: 60_000 });
  await tasks.setup();
  const worker = tasks.work({ concurrency: 16 });
  stack.defer(() => worker.stop());
  return async () => {
    const [times, endMs] = [[] as number[], performance.now() + ROUND_MS];
    for (let startMs = performance.now(); startMs < endMs; startMs = performance.now()) {
      await (await call.send()).result();
      times.push(performance.now() - startMs);
    }
    return median(times);
  };
}

const [own, other] = await Promise.all([open(program), open(process.argv.slice(2))]);
for (let round = -WARM_ROUNDS; round < ROUNDS; round++) {
  const [ms, otherMs] = [await own(), await other()];
  if (round >= 0) console.log(`${ms.toFixed(2)} ms, ${(ms / otherMs).toFixed(2)} of the other's`);
}
