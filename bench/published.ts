// Measures the published scenario: three nodes, single records of 64 bytes over HTTP/1.1 on 400 connections, at full rate and
// then at a fixed half of it. Reports the client's latency and the leader's own timings (`timing=1`).
// Usage: bun bench/published.ts [--rounds 3] [--seconds 5] [--connections 400] [--bytes 64] [--url A,B,C [--token T] [--topic N]]
// With --url it writes to the leader of a running cluster, leaves the records there, and only prints its figures.

import { parseArgs } from "node:util";
import { LatencyHistogram, produceWork, runLoad, type Work } from "../src/tools/load/mod.ts";
import { NODES, startMeasured, TARGET } from "./cluster-nodes.ts";
import { circumstances, keepResult, median, milliseconds, printTable } from "./load/report.ts";
import { demandGood } from "./load/rounds.ts";
import { benchDirectory, createTopic } from "./load/servers.ts";

/** A time in the last fields of a reply to a request with `timing=1`; 0 if the reply has none. */
function timeIn(ending: string, field: string): number {
  const at = ending.lastIndexOf(field);
  return at < 0 ? 0 : Number.parseInt(ending.slice(at + field.length), 10);
}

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
const WARMUP_MS = 500;
const ASK_MS_MAX = 5000;
const ONE_RECORD = { records: 1 };

/** Where the load goes. The processes are known only on this machine. */
interface Leader {
  readonly url: string;
  readonly serverPids?: readonly number[];
}

async function round(leader: Leader, ratePerSecond?: number) {
  const [server, sync] = [new LatencyHistogram(), new LatencyHistogram()];
  const plain = produceWork(target, Number(settings.bytes));
  let warmMs: number | undefined;
  const work: Work = {
    ...plain,
    request: { ...plain.request, path: `${plain.request.path}&timing=1` },
    readReply: (ending, { sent, now }) => {
      warmMs ??= sent + WARMUP_MS;
      if (now < warmMs) return ONE_RECORD;
      server.record(timeIn(ending, '"server_us":'));
      sync.record(timeIn(ending, '"sync_wait_us":'));
      return ONE_RECORD;
    },
  };
  const result = await runLoad({
    ...leader,
    ...(ratePerSecond !== undefined && { ratePerSecond }),
    work,
    connections: Number(settings.connections),
    durationMs: Number(settings.seconds) * 1000,
    warmupMs: WARMUP_MS,
  });
  // The latencies omit unanswered requests, and would look better than they are.
  if (demandGood(result).unanswered > 0)
    throw new Error(`${result.unanswered} requests at ${ratePerSecond} a second got no reply`);
  return { result, server: server.summary(), sync: sync.summary() };
}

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

interface Membership {
  readonly leader_id: string | null;
  readonly nodes: readonly { readonly node_id: string; readonly lag_entries: number | null }[];
}

/** Returns the leader's URL, which may differ from the address that the cluster advertises. Throws with each node's answer. */
async function findLeader(candidates: readonly string[]): Promise<string> {
  const answers = [];
  for (const url of candidates) {
    try {
      const reply = await fetch(`${url}/ha/membership`, {
        headers: { authorization: `Bearer ${token}` },
        signal: AbortSignal.timeout(ASK_MS_MAX),
      });
      if (!reply.ok) throw new Error(`${reply.status} ${await reply.text()}`);
      const { leader_id, nodes } = ((await reply.json()) as { membership: Membership }).membership;
      // Only the leader reports a lag for the leader.
      if (nodes.some((node) => node.node_id === leader_id && node.lag_entries !== null)) {
        console.log(`${url} leads a cluster of ${nodes.length}`);
        return url;
      }
      answers.push(`${url}: the leader is ${leader_id || "unknown"}`);
    } catch (error) {
      answers.push(`${url}: ${error instanceof Error ? error.message.trim() : error}`);
    }
  }
  throw new Error(`None of the nodes in --url answers as the leader\n${answers.join("\n")}`);
}

const urlOf = (text: string): string =>
  (text.includes("://") ? text : `http://${text}`).replace(/\/+$/, "");

try {
  for (const [name, value] of Object.entries(settings))
    if (!/^[1-9]\d*$/.test(value))
      throw new Error(`--${name} needs a positive integer, not "${value}"`);
  if (urls === undefined) {
    const about = await circumstances(benchDirectory);
    await using measured = await startMeasured({ nodes: NODES });
    const serverPids = measured.cluster.nodes.map((node) => node.process.pid);
    const rows = await measure({ url: measured.leader.url, serverPids });
    await keepResult("published", { ...about, settings, header: HEADER, rows });
  } else {
    const url = await findLeader(
      urls
        .split(/[\s,]+/)
        .filter(Boolean)
        .map(urlOf),
    );
    await createTopic(url, target);
    await measure({ url });
  }
} catch (error) {
  console.error(error instanceof Error ? error.message : error);
  process.exitCode = 1;
}
