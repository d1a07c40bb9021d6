// Runs a large node as in a container with little memory: 20,000 partitions, 200 work queues and 5 GiB of log, with writers,
// consumers, workers, SQL and scrapes. Reports the peak memory of its processes together, and the most processor time that
// its main thread spent while one health check waited. Needs root, to show the node a memory limit.
// Usage: bun bench/large-node.ts [--binary dist/ayder-linux-x64] [--seconds 300] [--gib 5] [--limit-gib 2]

import { rmSync } from "node:fs";
import { parseArgs } from "node:util";
import { Prng } from "../test/support/prng.ts";
import { shownLimit } from "../test/support/process/memory.ts";
import { type OwnNode, startOwnNode } from "./load/own-node.ts";
import { familyOf, megabytesOf, threadMs } from "./load/proc.ts";
import { circumstances, keepResult } from "./load/report.ts";
import { benchDirectory, scratchDirectory } from "./load/servers.ts";

const TOPICS = 2500;
const QUEUES = 200;
const BATCH = `${"x".repeat(3999)}\n`.repeat(250);

const { values } = parseArgs({
  options: {
    binary: { type: "string", default: `dist/ayder-linux-${process.arch}` },
    seconds: { type: "string", default: "300" },
    gib: { type: "string", default: "5" },
    "limit-gib": { type: "string", default: "2" },
  },
});
const limitBytes = Number(values["limit-gib"]) * 2 ** 30;
const random = new Prng(1);

const CONTAINER = shownLimit(limitBytes);

/** Writes small records to random partitions of the first `topics` topics. */
const writeQuiet = ({ call }: OwnNode, topics: number, count: number): Promise<string> =>
  call("POST", "/broker/txn", {
    produce: Array.from({ length: count }, () => ({
      topic: `t${random.below(topics)}`,
      partition: random.below(8),
      value: { user: random.below(1000), text: "x".repeat(60) },
    })),
  });

const writeBusy = ({ call }: OwnNode): Promise<string> =>
  call("POST", "/broker/topics/busy/produce-ndjson", BATCH);

async function fill(directory: string): Promise<void> {
  await using node = await startOwnNode(values.binary, directory, CONTAINER);
  for (let i = 0; i < TOPICS; i++)
    await node.call("POST", "/broker/topics", { name: `t${i}`, partitions: 8 });
  for (let i = 0; i < QUEUES; i++)
    await node.call("PUT", `/broker/groups/t${i}/workers`, { mode: "queue" });
  for (let bytes = 0; bytes < Number(values.gib) * 2 ** 30; bytes += BATCH.length)
    await Promise.all([writeQuiet(node, TOPICS, 50), writeBusy(node)]);
}

async function consume({ call }: OwnNode, topic: string): Promise<void> {
  const { count, commit } = JSON.parse(await call("GET", `/broker/consume/${topic}/readers`));
  if (count > 0) await call("POST", "/broker/commit", { topic, group: "readers", offsets: commit });
}

async function work({ call }: OwnNode): Promise<void> {
  const queue = { topic: `t${random.below(QUEUES)}`, group: "workers" };
  const { messages } = JSON.parse(await call("POST", "/broker/lease", { ...queue, limit: 10 }));
  const ack = messages.map(({ lease }: { lease: string }) => lease);
  if (ack.length > 0) await call("POST", "/broker/settle", { ...queue, ack });
}

/** The clients: how many of each kind, their pause in milliseconds, and one step. */
const CLIENTS: Record<string, [number, number, (node: OwnNode) => Promise<unknown>]> = {
  writers: [2, 20, (node) => writeQuiet(node, QUEUES, 5)],
  "busy writer": [1, 500, writeBusy],
  consumers: [4, 50, (node) => consume(node, `t${random.below(TOPICS)}`)],
  "busy consumer": [1, 50, (node) => consume(node, "busy")],
  workers: [8, 50, work],
  status: [1, 200, ({ call }) => call("GET", `/broker/groups/t${random.below(QUEUES)}/workers`)],
  listings: [1, 5000, ({ call }) => call("GET", "/broker/topics")],
  "group listings": [1, 5000, ({ call }) => call("GET", "/broker/groups")],
  sql: [1, 2000, ({ call }) => call("POST", "/broker/sql", "select count(*) from t7")],
  scrapes: [1, 1000, ({ call }) => call("GET", "/metrics")],
};

async function serve(directory: string) {
  await using node = await startOwnNode(values.binary, directory, CONTAINER);
  const endMs = performance.now() + 1000 * Number(values.seconds);
  const repeat = async (pauseMs: number, step: () => Promise<unknown>): Promise<void> => {
    for (; performance.now() < endMs; await Bun.sleep(pauseMs)) await step();
  };
  const result = { peakMB: 0, longestHoldMs: 0, steps: {} as Record<string, number> };
  const clients = Object.entries(CLIENTS).flatMap(([name, [count, pauseMs, step]]) =>
    Array.from({ length: count }, () =>
      repeat(pauseMs, async () => {
        await step(node);
        result.steps[name] = (result.steps[name] ?? 0) + 1;
      }),
    ),
  );
  let beforeMs = threadMs(node.pid);
  const watch = repeat(2, async () => {
    await node.call("GET", "/health");
    const afterMs = threadMs(node.pid);
    result.longestHoldMs = Math.max(result.longestHoldMs, Math.round(afterMs - beforeMs));
    beforeMs = afterMs;
    const megabytes = familyOf(node.pid).reduce((sum, pid) => sum + megabytesOf(pid, "VmRSS"), 0);
    result.peakMB = Math.max(result.peakMB, Math.round(megabytes));
  });
  await Promise.all([...clients, watch]);
  return result;
}

const about = await circumstances(benchDirectory);
const directory = scratchDirectory("large");
try {
  await fill(directory);
  const result = await serve(directory);
  console.log(result);
  console.log(
    `saved to ${await keepResult("large-node", { ...about, settings: values, ...result })}`,
  );
} finally {
  rmSync(directory, { recursive: true, force: true });
}
