// Measures what Ayder adds to the least that a durable write costs on its HTTP server. Both servers keep their data in memory
// (`/dev/shm`), so that no disk hides their own delays. They take turns, and the other one is stopped meanwhile.
// Usage: bun bench/floor.ts [--rate 1000] [--seconds 5] [--rounds 7]

import { mkdtempSync, rmSync } from "node:fs";
import { join } from "node:path";
import { parseArgs } from "node:util";
import { produceWork, runLoad } from "../src/tools/load/mod.ts";
import { program } from "../test/support/process/node.ts";
import { TARGET } from "./cluster-nodes.ts";
import { threadMs } from "./load/proc.ts";
import { circumstances, keepResult, milliseconds, printTable } from "./load/report.ts";
import { demandGood } from "./load/rounds.ts";
import {
  benchDirectory,
  createTopic,
  type RunningServer,
  startAyder,
  startNoop,
} from "./load/servers.ts";
import { demandCounts } from "./load/timed-writes.ts";

const { values: settings } = parseArgs({
  options: {
    rate: { type: "string", default: "1000" },
    seconds: { type: "string", default: "5" },
    rounds: { type: "string", default: "7" },
  },
});
const [rate, seconds, rounds] = [settings.rate, settings.seconds, settings.rounds].map(Number) as [
  number,
  number,
  number,
];
const WARMING_FACTOR = 5;

/** Returns p50, p99 and p99.9 in µs, and the main thread's µs per write. */
async function measure(
  server: RunningServer,
  ratePerSecond: number,
  durationMs: number,
): Promise<number[]> {
  process.kill(server.pid, "SIGCONT");
  try {
    await Bun.sleep(400);
    const beforeMs = threadMs(server.pid);
    const work = produceWork(TARGET, 64);
    const load = {
      url: server.url,
      work,
      connections: 400,
      ratePerSecond,
      durationMs,
      warmupMs: 0,
    };
    const { service, latency, replies } = demandGood(await runLoad(load));
    const { p50, p99, p99_9: rare } = service ?? latency;
    return [p50, p99, rare, (1000 * (threadMs(server.pid) - beforeMs)) / replies];
  } finally {
    process.kill(server.pid, "SIGSTOP");
  }
}

demandCounts(settings);
const memory = mkdtempSync("/dev/shm/ayder-floor-");
try {
  const about = await circumstances(benchDirectory);
  await using floor = await startNoop({}, join(memory, "log"));
  await using ayder = await startAyder(
    program.length === 1 ? program[0] : undefined,
    {},
    join(memory, "data"),
  );
  await createTopic(ayder.url, TARGET);
  const sides = [floor, ayder].map((server) => ({ server, runs: [] as number[][] }));
  try {
    for (const { server } of sides) await measure(server, WARMING_FACTOR * rate, 2000 * seconds);
    for (let round = 0; round < rounds; round++)
      for (const { server, runs } of sides) runs.push(await measure(server, rate, 1000 * seconds));
  } finally {
    for (const { server } of sides) process.kill(server.pid, "SIGCONT");
  }
  // Other work on the machine only ever adds time, so the lower quartile is steadier than the median.
  const figures = (at: number): number[] =>
    sides.map(
      ({ runs }) => runs.map((run) => run[at] ?? 0).sort((a, b) => a - b)[rounds >> 2] ?? 0,
    );
  const header = ["", "the floor", "Ayder", "ratio"];
  const rows = ["p50 ms", "p99 ms", "p99.9 ms", "main thread, µs per write"].map((name, at) => {
    const [least = 0, ours = 0] = figures(at);
    const shown = at < 3 ? milliseconds : (micros: number): string => micros.toFixed(0);
    return [name, shown(least), shown(ours), (ours / least).toFixed(1)];
  });
  printTable(header, rows);
  await keepResult("floor", { ...about, settings, header, rows });
} finally {
  rmSync(memory, { recursive: true, force: true });
}
