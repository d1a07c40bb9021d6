// Measures the published scenario: three nodes, single records of 64 bytes over HTTP/1.1 on 400 connections, at full rate and
// then at a fixed half of it. Reports the client's latency and the leader's own timings (`timing=1`).
// Usage: bun bench/published.ts [--rounds 3] [--seconds 5] [--connections 400] [--bytes 64] [--url A,B,C [--token T] [--topic N]]
// With --url it writes to the leader of a running cluster, leaves the records there, and only prints its figures.

import { parseArgs } from "node:util";
import { NODES, startMeasured, TARGET } from "./cluster-nodes.ts";
import { circumstances, keepResult, median, milliseconds, printTable } from "./load/report.ts";
import { benchDirectory, createTopic } from "./load/servers.ts";
import { demandCounts, findLeader, type Leader, timedWrites } from "./load/timed-writes.ts";

const { values } = parseArgs({
  options: {
    rounds: { type: "string", default: "3" },
    seconds: { type: "string", default: "5" },
    connections: { type: "string", default: "400" },
    bytes: { type: "string", default: "64" },
    url: { type: "string" },
    token: { type: "string", default: TARGET.token },
    topic: { type: "string", default: TARGET.topic },
  },
});
const { url: urls, token, topic, ...settings } = values;
const target = { ...TARGET, token, topic };
const HEADER = ["", "full rate", "half rate"];

const round = (leader: Leader, ratePerSecond?: number) =>
  timedWrites(leader, target, settings, ratePerSecond);

type Round = Awaited<ReturnType<typeof round>>;

async function rounds(leader: Leader, ratePerSecond?: number): Promise<Round[]> {
  const found = [];
  for (let i = 0; i < Number(settings.rounds); i++) found.push(await round(leader, ratePerSecond));
  return found;
}

/** Measures both rates, and prints and returns the rows of medians. */
async function measure(leader: Leader): Promise<string[][]> {
  // An uncounted round lets the nodes compile their code.
  await round(leader);
  const full = await rounds(leader);
  const rate = median(full.map(({ result }) => result.recordsPerSecond));
  const half = await rounds(leader, Math.ceil(rate / 2));
  const row = (name: string, of: (round: Round) => number, format = milliseconds): string[] => [
    name,
    ...[full, half].map((found) => format(median(found.map(of)))),
  ];
  const whole = (value: number): string => value.toFixed(0);
  const rows = [
    row("records/s", ({ result }) => result.recordsPerSecond, whole),
    row("client, p50 ms", ({ result }) => result.latency.p50),
    row("client, p99 ms", ({ result }) => result.latency.p99),
    row("client, p99.9 ms", ({ result }) => result.latency.p99_9),
    row("client, slowest ms", ({ result }) => result.latency.max),
    row("in the leader (`server_us`), p50 ms", ({ server }) => server.p50),
    row("in the leader, p99 ms", ({ server }) => server.p99),
    row("in the leader, p99.9 ms", ({ server }) => server.p99_9),
    row("wait for the syncs (`sync_wait_us`), p50 ms", ({ sync }) => sync.p50),
    row("wait for the syncs, p99 ms", ({ sync }) => sync.p99),
  ];
  if (leader.serverPids !== undefined)
    rows.push(
      row("CPU µs per record, all nodes", ({ result }) => result.server?.microseconds ?? 0),
    );
  printTable(HEADER, rows);
  return rows;
}

try {
  demandCounts(settings);
  if (urls === undefined) {
    const about = await circumstances(benchDirectory);
    await using measured = await startMeasured({ nodes: NODES });
    const serverPids = measured.cluster.nodes.map((node) => node.process.pid);
    const rows = await measure({ url: measured.leader.url, serverPids });
    await keepResult("published", { ...about, settings, header: HEADER, rows });
  } else {
    const url = await findLeader(urls, token);
    await createTopic(url, target);
    await measure({ url });
  }
} catch (error) {
  console.error(error instanceof Error ? error.message : error);
  process.exitCode = 1;
}
