// Measures what a single write costs the leader's main thread on three nodes. More cores cannot help that thread, so its time sets
// the highest rate of a cluster.
// Usage: bun bench/ceiling.ts [--seconds 10] [--connections 400]

import { setPriority } from "node:os";
import { parseArgs } from "node:util";
import { produceWork, runLoad } from "../src/tools/load/mod.ts";
import { call } from "../test/support/process/node-client.ts";
import { NODES, startMeasured, TARGET } from "./cluster-nodes.ts";
import { threadMs } from "./load/proc.ts";
import { circumstances, keepResult, printTable } from "./load/report.ts";
import { demandGood } from "./load/rounds.ts";
import { benchDirectory } from "./load/servers.ts";
import { demandCounts } from "./load/timed-writes.ts";

const { values: settings } = parseArgs({
  options: {
    seconds: { type: "string", default: "10" },
    connections: { type: "string", default: "400" },
  },
});
const LOWEST_PRIORITY = 19;
const whole = (value: number): string => Math.round(value).toLocaleString("en-US");

async function measure(name: string, url: string, pid: number): Promise<string[]> {
  const lastEntry = async (): Promise<number> => {
    const reply = await call(url, `/broker/topics/${TARGET.topic}/produce`, {
      method: "POST",
      body: "x",
    });
    return ((await reply.json()) as { batch_id: number }).batch_id;
  };
  const [firstEntry, beforeMs] = [await lastEntry(), threadMs(pid)];
  const load = { url, work: produceWork(TARGET, 64), connections: Number(settings.connections) };
  const durationMs = 1000 * Number(settings.seconds);
  const { replies } = demandGood(await runLoad({ ...load, durationMs, warmupMs: 0 }));
  const micros = (1000 * (threadMs(pid) - beforeMs)) / replies;
  const entries = (await lastEntry()) - firstEntry;
  return [
    name,
    whole(replies / entries),
    micros.toFixed(1),
    whole(Math.round(1000 / micros) * 1000),
  ];
}

async function rowsWith(threads: number): Promise<string[][]> {
  await using measured = await startMeasured({
    nodes: NODES,
    env: { RF_HTTP_THREADS: `${threads}` },
  });
  const {
    url,
    process: { pid },
  } = measured.leader;
  // An uncounted run lets the nodes compile their code.
  await measure("", url, pid);
  if (threads === 0) return [await measure("no HTTP threads", url, pid)];
  const rows = [await measure("two HTTP threads", url, pid)];
  // On Linux this concerns the main thread alone. Starved of time, it makes entries as large as it would at its limit.
  setPriority(pid, LOWEST_PRIORITY);
  return [...rows, await measure("the same, with the main thread saturated", url, pid)];
}

demandCounts(settings);
const about = await circumstances(benchDirectory);
const header = [
  "",
  "writes per log entry",
  "leader's main thread, µs per write",
  "writes/s that it allows (computed)",
];
const rows = [...(await rowsWith(0)), ...(await rowsWith(2))];
printTable(header, rows);
await keepResult("ceiling", { ...about, settings, header, rows });
