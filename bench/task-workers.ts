// Acknowledged empty tasks per second from a full queue, on Node and Python: `ayder-worker --processes` against BullMQ's sandboxed
// processors and Celery's prefork pool, on Redis with `appendfsync always`. The two of a pair take turns.
// Needs node, redis-server, python3 with venv, npm's registry and PyPI.
// Usage: bun bench/task-workers.ts [--rounds 3] [--seconds 1] [--scale 1] [--processes 2] [--binary FILE] [--name RESULT]

import { cpSync, rmSync } from "node:fs";
import { join } from "node:path";
import { parseArgs } from "node:util";
import { Ayder } from "../src/client/mod.ts";
import { type Installation, ON_NODE, onPython } from "../test/support/workers/clients.ts";
import { installBullmq } from "./bullmq.ts";
import { circumstances, keepResult, median, printTable } from "./load/report.ts";
import { benchDirectory, scratchDirectory, startAyder, startProcess } from "./load/servers.ts";
import { installPython, startRedis } from "./python-peers.ts";

const { values } = parseArgs({
  options: {
    rounds: { type: "string", default: "3" },
    /** The longest measurement of one turn. */
    seconds: { type: "string", default: "1" },
    /** Multiplies the tasks in each queue. */
    scale: { type: "string", default: "1" },
    processes: { type: "string", default: "2" },
    /** The tasks that Celery fetches ahead for each process. */
    prefetch: { type: "string", default: "64" },
    binary: { type: "string" },
    name: { type: "string", default: "task-workers" },
  },
});
const POLL_MS = 20;
const PROGRAMS = join(import.meta.dir, "tasks");
const HEADER = ["worker", "tasks/s", "against", "its tasks/s", "ratio", "ratio by round"];
const scaled = (jobs: number): number => Math.ceil(jobs * Number(values.scale));

/** A full queue, and its worker. */
interface Filled extends Installation {
  /** Asks the server how many tasks are not acknowledged yet. */
  left(): Promise<number>;
}
type Fill = () => Promise<Filled>;

/** Tasks per second while the queue goes from 85 % to 10 %, which leaves out the worker's start and its last fetch. */
async function measure({ folder, command, env = {}, left }: Filled): Promise<number> {
  const jobs = await left();
  await using _ = await startProcess({
    command: ["env", "-C", folder, ...command],
    environment: env,
    directory: scratchDirectory("worker"),
    isReady: async () => (await left()) <= jobs * 0.85,
  });
  const first = { jobs: await left(), ms: performance.now() };
  let last = first;
  while (last.jobs > jobs * 0.1 && last.ms - first.ms < Number(values.seconds) * 1000) {
    await Bun.sleep(POLL_MS);
    last = { jobs: await left(), ms: performance.now() };
  }
  if (last === first) throw new Error(`${command.join(" ")} is too fast: raise --scale`);
  if (last.jobs >= first.jobs) throw new Error(`${command.join(" ")} has stopped working`);
  return ((first.jobs - last.jobs) / (last.ms - first.ms)) * 1000;
}

const work = scratchDirectory("clients");
using _work = { [Symbol.dispose]: () => rmSync(work, { recursive: true }) };
const PYTHON = await installPython();
const peers = join(work, "peers");
await installBullmq(peers);
cpSync(PROGRAMS, peers, { recursive: true });
const facts = await circumstances(benchDirectory);

await using node = await startAyder(values.binary);
const client = new Ayder({ nodes: [node.url] });
let sets = 0;

function ours({ folder, env }: Installation, command: readonly string[], jobs: number): Fill {
  cpSync(PROGRAMS, folder, { recursive: true });
  return async () => {
    const set = `tasks-${sets++}`;
    const tasks = client.tasks(set);
    await Promise.all(
      Array.from({ length: scaled(jobs) }, (_, i) => tasks.send("empty", { name: `job-${i}` })),
    );
    const left = async () => {
      const { ready, leased, delayed, dead } = await client.queues.get(`${set}.normal`, "tasks");
      return ready + leased + delayed + dead;
    };
    return { folder, command, env: { ...env, NODES: node.url, SET: set }, left };
  };
}

await using server = await startRedis();
const { url: redisUrl, client: redis } = server;

/**
 * Enqueues the tasks once, and restores them for each turn.
 * @param count A Lua expression for the tasks that are not acknowledged.
 */
async function theirs(
  program: string[],
  words: string[],
  jobs: number,
  count: string,
): Promise<Fill> {
  await redis.flushall();
  await redis.config("SET", "appendfsync", "no");
  await Bun.$`${program} fill ${scaled(jobs)}`.cwd(peers);
  await redis.config("SET", "appendfsync", "always");
  const keys = await redis.keys("*");
  const dumps = await Promise.all(
    keys.map(async (key) => [key, await redis.dumpBuffer(key)] as const),
  );
  return async () => {
    await redis.flushall();
    await Promise.all(dumps.map(([key, dump]) => redis.restore(key, 0, dump)));
    const left = async () => Number(await redis.eval(`return ${count}`, 0));
    return { folder: peers, command: [...program, ...words], left };
  };
}

const { processes, prefetch } = values;
const LANGUAGES = [
  {
    title: "Node",
    install: ON_NODE,
    peer: "BullMQ, sandboxed",
    fillPeer: await theirs(
      ["node", "sandboxed.cjs", new URL(redisUrl).port],
      ["work", processes],
      4000,
      "redis.call('llen', 'bull:jobs:wait') + redis.call('llen', 'bull:jobs:active') + redis.call('zcard', 'bull:jobs:failed')",
    ),
  },
  {
    title: "Python",
    install: onPython(PYTHON),
    peer: "Celery, prefork",
    fillPeer: await theirs(
      [PYTHON, join(import.meta.dir, "python/with_celery.py"), redisUrl],
      ["prefork", processes, prefetch],
      1500,
      "redis.call('llen', 'celery') + redis.call('hlen', 'unacked')",
    ),
  },
];

/** A row of the table. The one that goes first changes with each round. */
async function compare(
  name: string,
  fill: Fill,
  other: string,
  fillOther: Fill,
): Promise<string[]> {
  const rounds: (readonly [number, number])[] = [];
  for (let round = 0; round < Number(values.rounds); round++) {
    const early = round % 2 === 0 ? await measure(await fillOther()) : undefined;
    rounds.push([await measure(await fill()), early ?? (await measure(await fillOther()))]);
  }
  const rate = (side: 0 | 1): string => median(rounds.map((pair) => pair[side])).toFixed(0);
  const ratios = rounds.map(([own, its]) => own / its);
  const byRound = ratios.map((ratio) => ratio.toFixed(2)).join(" ");
  return [name, rate(0), other, rate(1), median(ratios).toFixed(2), byRound];
}

const rows: string[][] = [];
for (const { title, install, peer, fillPeer } of LANGUAGES) {
  const installed = await install.sources(join(work, title));
  const pool = ours(installed, [...installed.command, "--processes", processes], 4000);
  // The node's code is compiled during its first load, which therefore does not count.
  if (rows.length === 0) await measure(await pool());
  rows.push(await compare(`${title}, ${processes} processes`, pool, peer, fillPeer));
}
printTable(HEADER, rows);
await keepResult(values.name, { ...facts, settings: values, header: HEADER, rows });
