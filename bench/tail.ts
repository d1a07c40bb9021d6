// Measures the tail latency of single writes at a fixed rate, on one warm node and on three.
// Usage: bun bench/tail.ts [--rate 2000] [--seconds 60] [--connections 400] [--bytes 64] [--url A,B,C [--token T] [--topic N]]
// With --url it writes to the leader of a running cluster, leaves the records there, and only prints its figures.

import { parseArgs } from "node:util";
import { program } from "../test/support/process/node.ts";
import { NODES, startMeasured, TARGET } from "./cluster-nodes.ts";
import { circumstances, keepResult, milliseconds, printTable } from "./load/report.ts";
import { benchDirectory, createTopic, startAyder } from "./load/servers.ts";
import { demandCounts, findLeader, timedWrites } from "./load/timed-writes.ts";

const { values } = parseArgs({
  options: {
    rate: { type: "string", default: "2000" },
    seconds: { type: "string", default: "60" },
    connections: { type: "string", default: "400" },
    bytes: { type: "string", default: "64" },
    url: { type: "string" },
    token: { type: "string", default: TARGET.token },
    topic: { type: "string", default: TARGET.topic },
  },
});
const { url: urls, token, topic, ...settings } = values;
const target = { ...TARGET, token, topic };
const PERCENTILES = ["p50", "p90", "p99", "p99_9", "p99_99", "p99_999"] as const;
const header = ["ms", "measured by", ...PERCENTILES.map((name) => name.replace("_", "."))];

async function measure(name: string, url: string): Promise<string[][]> {
  await createTopic(url, target);
  const run = () => timedWrites({ url }, target, settings, Number(settings.rate));
  // An uncounted run lets the nodes compile their code.
  await run();
  const { result, server } = await run();
  return Object.entries({ client: result.latency, server }).map(([side, times]) => [
    name,
    side,
    ...PERCENTILES.map((percentile) => milliseconds(times[percentile])),
  ]);
}

async function oneNode(): Promise<string[][]> {
  await using node = await startAyder(program.length === 1 ? program[0] : undefined);
  return await measure("one node", node.url);
}

async function threeNodes(): Promise<string[][]> {
  await using measured = await startMeasured({ nodes: NODES });
  return await measure("three nodes", measured.leader.url);
}

try {
  demandCounts(settings);
  if (urls === undefined) {
    const about = await circumstances(benchDirectory);
    const rows = [...(await oneNode()), ...(await threeNodes())];
    printTable(header, rows);
    await keepResult("tail", { ...about, settings, header, rows });
  } else printTable(header, await measure("cluster", await findLeader(urls, token)));
} catch (error) {
  console.error(error instanceof Error ? error.message : error);
  process.exitCode = 1;
}
