// Measures on the binary whether work grows faster than its job, and how long single requests hold the main thread. All times
// are processor times, so it needs Linux. It exits with 1 if a figure misses its target, unless --no-targets is given.
// Usage: bun build.ts && bun bench/growth.ts [--only jobs|requests|groups|parsers] [--name <part of a row's name>] [--no-targets]

import { readdirSync, readFileSync, rmSync } from "node:fs";
import { join } from "node:path";
import { parseArgs } from "node:util";
import { HOOKS } from "../test/support/hooks.ts";
import { KAFKA_ENV, KafkaClient, kafkaPort } from "../test/support/kafka.ts";
import { startNode } from "../test/support/process/node.ts";
import { call } from "../test/support/process/node-client.ts";
import { GROUPS } from "./growth/groups.ts";
import { JOBS } from "./growth/jobs.ts";
import { PARSERS } from "./growth/parsers.ts";
import { REQUESTS } from "./growth/requests.ts";
import type { Subject } from "./growth/subject.ts";
import { circumstances, keepResult, printTable } from "./load/report.ts";
import { scratchDirectory } from "./load/servers.ts";

const GROWTH_MAX = 15;
const HELD_MS_MAX = 100;
const ENV = {
  ...KAFKA_ENV,
  RF_HOOKS: JSON.stringify(HOOKS),
  RF_KAFKA_CONSUMER_SESSION_MS: "300000",
};
const MIB = 2 ** 20;

const { values } = parseArgs({
  options: {
    only: { type: "string" },
    name: { type: "string" },
    "no-targets": { type: "boolean" },
  },
});
const directory = scratchDirectory("growth");
const chosen = <T extends { readonly name: string }>(kind: string, rows: readonly T[]): T[] =>
  rows.filter(({ name }) => (values.only ?? kind) === kind && name.includes(values.name ?? ""));

const threadMs = (pid: number, thread: number | string): number =>
  Number.parseInt(readFileSync(`/proc/${pid}/task/${thread}/schedstat`, "utf8"), 10) / 1e6;
const processMs = (pid: number): number =>
  readdirSync(`/proc/${pid}/task`).reduce((sum, thread) => sum + threadMs(pid, thread), 0);
const figureOf = (pid: number, file: string, name: string): number =>
  Number(readFileSync(`/proc/${pid}/${file}`, "utf8").match(`${name}:\\s+(\\d+)`)?.[1]);

/** Runs a task with a node of its own. */
async function withNode<T>(task: (subject: Subject, pid: number) => Promise<T>): Promise<T> {
  const dataDir = join(directory, "data");
  try {
    await using node = await startNode({ dataDir, env: ENV });
    const port = await kafkaPort(node);
    using clients = new DisposableStack();
    const connect = async (): Promise<KafkaClient> => clients.use(await KafkaClient.connect(port));
    return await task({ url: node.url, kafka: await connect(), connect }, node.pid);
  } finally {
    rmSync(dataDir, { recursive: true, force: true });
  }
}

/** The longest time that the main thread has worked between two health checks. */
async function longestHold(url: string, pid: number, work: () => Promise<unknown>) {
  let isDone = false;
  let heldMs = 0;
  const probe = async (): Promise<void> => {
    for (let before = threadMs(pid, pid); !isDone; ) {
      await (await call(url, "/health")).text();
      const after = threadMs(pid, pid);
      heldMs = Math.max(heldMs, after - before);
      before = after;
      await Bun.sleep(1);
    }
  };
  const ended = work().finally(() => {
    isDone = true;
  });
  await Promise.all([probe(), ended]);
  return heldMs;
}

try {
  const jobs = [];
  for (const { name, prepare } of chosen("jobs", JOBS)) {
    const measure = (scale: number) =>
      withNode(async (subject, pid) => {
        const work = await prepare(subject, scale);
        const before = { ms: processMs(pid), bytes: figureOf(pid, "io", "rchar") };
        await work();
        const readMiB = (figureOf(pid, "io", "rchar") - before.bytes) / MIB;
        return { ms: processMs(pid) - before.ms, readMiB };
      });
    const [usual, tenfold] = [await measure(1), await measure(10)];
    jobs.push({ name, usual, tenfold, growth: tenfold.ms / usual.ms });
  }
  printTable(
    ["job", "usual ms", "tenfold ms", "growth", "usual MiB read", "tenfold MiB read"],
    jobs.map(({ name, usual, tenfold, growth }) => [
      name,
      ...[usual.ms, tenfold.ms, growth, usual.readMiB, tenfold.readMiB].map((n) => n.toFixed(1)),
    ]),
  );

  const requests = [];
  for (const { name, prepare } of [
    ...chosen("requests", REQUESTS),
    ...chosen("groups", GROUPS),
    ...chosen("parsers", PARSERS),
  ])
    requests.push(
      await withNode(async (subject, pid) => {
        const work = await prepare(subject);
        const beforeKiB = figureOf(pid, "status", "VmHWM");
        const heldMs = await longestHold(subject.url, pid, work);
        const addedMiB = (figureOf(pid, "status", "VmHWM") - beforeKiB) / 1024;
        console.error(`${name}: ${heldMs.toFixed(0)} ms, ${addedMiB.toFixed(0)} MiB`);
        return { name, heldMs, addedMiB };
      }),
    );
  printTable(
    ["request", "longest hold ms", "added peak MiB"],
    requests.map(({ name, heldMs, addedMiB }) => [name, heldMs.toFixed(0), addedMiB.toFixed(0)]),
  );

  if (values.only === undefined && values.name === undefined)
    await keepResult("growth", { ...(await circumstances(directory)), jobs, requests });
  const isMet =
    jobs.every(({ growth }) => growth <= GROWTH_MAX) &&
    requests.every(({ heldMs }) => heldMs <= HELD_MS_MAX);
  process.exitCode = isMet || values["no-targets"] ? 0 : 1;
} finally {
  rmSync(directory, { recursive: true, force: true });
}
