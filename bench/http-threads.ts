// Compares nodes with different numbers of HTTP threads, in alternating rounds: the throughput of durable single records, and the
// processor time of each record. The requests come from `wrk`, which must be installed (`apt-get install wrk`).
// Usage: bun bench/http-threads.ts [--binary dist/ayder-linux-x64] [--threads 0,1] [--connections 64] [--rounds 10]
//        [--seconds 3] [--generators 1] [--pair]
// `--pair` also measures two separate nodes that share the connections: the throughput without any messages between threads.

import { readdirSync, readFileSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { parseArgs } from "node:util";
import { parseProcessStat } from "../src/load/mod.ts";
import { circumstances, keepResult, median, printTable } from "./load/report.ts";
import {
  benchDirectory,
  type RunningServer,
  scratchDirectory,
  startAyder,
} from "./load/servers.ts";

const { values } = parseArgs({
  options: {
    binary: { type: "string", default: "dist/ayder-linux-x64" },
    threads: { type: "string", default: "0,1" },
    connections: { type: "string", default: "64" },
    rounds: { type: "string", default: "10" },
    seconds: { type: "string", default: "3" },
    generators: { type: "string", default: "1" },
    pair: { type: "boolean", default: false },
  },
});
const SCRIPT = `wrk.method = "POST"
wrk.body = string.rep("x", 64)
wrk.headers["authorization"] = "Bearer dev"
`;

/** The results of one run of the HTTP load generator `wrk` against one node. */
interface Slice {
  readonly perSecond: number;
  readonly p50Ms: number;
  readonly p99Ms: number;
  /** Processor time per record in microseconds: of the thread that owns the log, and of all other threads together. */
  readonly logUs: number;
  readonly othersUs: number;
}

/** Reads the CPU time of each thread of process `pid`, in microseconds. */
function threadTimes(pid: number): Map<number, number> {
  const times = new Map<number, number>();
  for (const thread of readdirSync(`/proc/${pid}/task`)) {
    try {
      const cpu = parseProcessStat(readFileSync(`/proc/${pid}/task/${thread}/stat`, "latin1"));
      if (cpu !== undefined) times.set(Number(thread), cpu.user + cpu.system);
    } catch {
      // The thread has exited since its process's threads were listed.
    }
  }
  return times;
}

const inMilliseconds = (text: string): number => {
  const factor = text.endsWith("us") ? 0.001 : text.endsWith("ms") ? 1 : 1000;
  return Number.parseFloat(text) * factor;
};

async function measureOne(
  { url, pid }: RunningServer,
  script: string,
  connections: number,
): Promise<Slice> {
  const { generators, seconds } = values;
  const before = threadTimes(pid);
  const target = `${url}/broker/topics/bench/produce?partition=0`;
  const options = ["-t", generators, "-c", `${connections}`, "-d", `${seconds}s`, "--latency"];
  const run = Bun.spawn(["wrk", ...options, "-s", script, target], { stdout: "pipe" });
  const text = await run.stdout.text();
  if (text.includes("Non-2xx")) throw new Error(text);
  const found = (pattern: RegExp): string => pattern.exec(text)?.[1] ?? "";
  const records = Number(found(/(\d+) requests in/));
  const spent = [...threadTimes(pid)].map(([thread, us]) => ({
    isLog: thread === pid,
    us: (us - (before.get(thread) ?? 0)) / records,
  }));
  const sumOf = (isLog: boolean): number =>
    spent.filter((one) => one.isLog === isLog).reduce((sum, { us }) => sum + us, 0);
  return {
    perSecond: Number(found(/Requests\/sec:\s+([\d.]+)/)),
    p50Ms: inMilliseconds(found(/^\s+50%\s+(\S+)/m)),
    p99Ms: inMilliseconds(found(/^\s+99%\s+(\S+)/m)),
    logUs: sumOf(true),
    othersUs: sumOf(false),
  };
}

/** Measures the produce throughput of one node, or of several nodes at once that share the client connections. */
async function measure(servers: readonly RunningServer[], script: string): Promise<Slice> {
  const connections = Math.ceil(Number(values.connections) / servers.length);
  const parts = await Promise.all(servers.map((server) => measureOne(server, script, connections)));
  const mean = (field: keyof Slice): number =>
    parts.reduce((sum, part) => sum + part[field], 0) / parts.length;
  return {
    perSecond: mean("perSecond") * parts.length,
    p50Ms: mean("p50Ms"),
    p99Ms: mean("p99Ms"),
    logUs: mean("logUs"),
    othersUs: mean("othersUs"),
  };
}

const around = await circumstances(benchDirectory);
const script = join(scratchDirectory("wrk"), "produce.lua");
writeFileSync(script, SCRIPT);
const start = (threads: string): Promise<RunningServer> =>
  startAyder(values.binary, { RF_HTTP_THREADS: threads });
const contenders = values.threads.split(",").map((threads) => ({ threads, starting: [threads] }));
if (values.pair) contenders.push({ threads: "two nodes", starting: ["0", "0"] });
const nodes = await Promise.all(
  contenders.map(async ({ threads, starting }) => ({
    threads,
    servers: await Promise.all(starting.map(start)),
    slices: [] as Slice[],
  })),
);
// Warm-up: the first run triggers JIT compilation and creates the topic.
for (const { servers } of nodes) await measure(servers, script);
for (let round = 0; round < Number(values.rounds); round++)
  for (const node of round % 2 === 0 ? nodes : nodes.toReversed())
    node.slices.push(await measure(node.servers, script));
for (const server of nodes.flatMap(({ servers }) => servers)) await server[Symbol.asyncDispose]();

const FIELDS = ["perSecond", "p50Ms", "p99Ms", "logUs", "othersUs"] as const;
const medians = nodes.map(({ threads, slices }) => ({
  threads,
  ...(Object.fromEntries(
    FIELDS.map((field) => [field, median(slices.map((slice) => slice[field]))]),
  ) as unknown as Slice),
}));
const [first] = medians;
printTable(
  [
    "HTTP threads",
    "records/s",
    "p50 ms",
    "p99 ms",
    "log us",
    "others us",
    "rate ratio",
    "log ratio",
    "p50 ratio",
  ],
  medians.map((one) => [
    one.threads,
    ...[one.perSecond, one.p50Ms, one.p99Ms, one.logUs, one.othersUs].map((value) =>
      value.toFixed(value > 100 ? 0 : 2),
    ),
    ...(["perSecond", "logUs", "p50Ms"] as const).map((field) =>
      (one[field] / (first?.[field] ?? 1)).toFixed(2),
    ),
  ]),
);
const name = `http-threads-${values.connections}`;
console.log(
  await keepResult(name, {
    ...around,
    options: values,
    medians,
    nodes: nodes.map(({ threads, slices }) => ({ threads, slices })),
  }),
);
