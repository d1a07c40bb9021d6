// Compares a worker of the Python client with Celery and Dramatiq, on Redis with `appendfsync always`: acknowledged jobs per
// second from a full queue, with one process and empty handlers. All take turns. It also measures the time from a
// send to its result. Needs redis-server, python3 with venv, and PyPI.
// Usage: bun bench/python-workers.ts [--jobs 3000] [--rounds 3] [--concurrency 1,16] [--prefetch 64] [--seconds 2]

import { join } from "node:path";
import { parseArgs } from "node:util";
import { Ayder } from "../src/client/mod.ts";
import { circumstances, keepResult, median, printTable } from "./load/report.ts";
import { benchDirectory, scratchDirectory, startAyder, startProcess } from "./load/servers.ts";
import { installPython, startRedis } from "./python-peers.ts";

const { values } = parseArgs({
  options: {
    jobs: { type: "string", default: "3000" },
    rounds: { type: "string", default: "3" },
    concurrency: { type: "string", default: "1,16" },
    /** The jobs that Celery and Dramatiq fetch ahead for each handler. Ayder keeps its default, which is at most 16. */
    prefetch: { type: "string", default: "64" },
    /** The longest measurement of one turn. */
    seconds: { type: "string", default: "2" },
    name: { type: "string", default: "python-workers" },
  },
});
const JOBS = Number(values.jobs);
const POLL_MS = 10;
const PROGRAMS = join(import.meta.dir, "python");
const HEADER = ["worker", "concurrency", "jobs/s", "ratio to Celery", "ratio to Dramatiq"];

/** A queue that is full of jobs. */
interface Filled {
  /** The program in `bench/python` that works on it, with its arguments. */
  readonly worker: readonly [string, ...string[]];
  /** Asks the server how many jobs are not acknowledged yet. */
  left(): Promise<number>;
}

type Fill = (concurrency: string) => Promise<Filled>;

/** Jobs per second while the queue goes from 90 % to 10 %, which leaves out the worker's start and its last fetch. */
async function measure({ worker: [program, ...words], left }: Filled): Promise<number> {
  await using _ = await startProcess({
    command: [PYTHON, join(PROGRAMS, program), ...words],
    environment: { PYTHONPATH: join(import.meta.dir, "../clients/python/src") },
    directory: scratchDirectory("worker"),
    isReady: async () => (await left()) <= JOBS * 0.9,
  });
  const first = { jobs: await left(), ms: performance.now() };
  let last = first;
  while (last.jobs > JOBS * 0.1 && last.ms - first.ms < Number(values.seconds) * 1000) {
    await Bun.sleep(POLL_MS);
    last = { jobs: await left(), ms: performance.now() };
  }
  if (last === first) throw new Error(`${program} is too fast for ${JOBS} jobs: raise --jobs`);
  if (last.jobs >= first.jobs) throw new Error(`${program} has stopped working`);
  return ((first.jobs - last.jobs) / (last.ms - first.ms)) * 1000;
}

const PYTHON = await installPython();
const facts = await circumstances(benchDirectory);

await using node = await startAyder(undefined);
const client = new Ayder({ nodes: [node.url] });
let topics = 0;

const ours =
  (kind: "blocking" | "asyncio"): Fill =>
  async (concurrency) => {
    const topic = `jobs-${topics++}`;
    await client.queues.put(topic, "g", {});
    await Promise.all(Array.from({ length: JOBS }, (_, i) => client.produce(topic, `job-${i}`)));
    return {
      worker: ["with_ayder.py", kind, node.url, topic, concurrency],
      left: async () => {
        const { ready, leased } = await client.queues.get(topic, "g");
        return ready + leased;
      },
    };
  };

const ourTasks: Fill = async (concurrency) => {
  const name = `tasks-${topics++}`;
  const tasks = client.tasks(name);
  await Promise.all(
    Array.from({ length: JOBS }, (_, i) => tasks.send("empty", { name: `job-${i}` })),
  );
  return {
    worker: ["with_ayder.py", "tasks", node.url, name, concurrency],
    left: async () => {
      const { ready, leased } = await client.queues.get(`${name}.normal`, "tasks");
      return ready + leased;
    },
  };
};

await using server = await startRedis();
const { url: redisUrl, client: redis } = server;

/**
 * Enqueues the jobs once, and restores them for each turn, which is much faster.
 * @param count A Lua expression for the jobs that are not acknowledged.
 */
async function theirs(program: string, count: string): Promise<Fill> {
  await redis.flushall();
  await redis.config("SET", "appendfsync", "no");
  await Bun.$`${PYTHON} ${join(PROGRAMS, program)} ${redisUrl} fill ${JOBS}`;
  await redis.config("SET", "appendfsync", "always");
  const dumps = new Map<string, Buffer>();
  for (const key of await redis.keys("*")) dumps.set(key, await redis.dumpBuffer(key));
  return async (concurrency) => {
    await redis.flushall();
    for (const [key, dump] of dumps) await redis.restore(key, 0, dump);
    return {
      worker: [program, redisUrl, "work", concurrency, values.prefetch],
      left: async () => Number(await redis.eval(`return ${count}`, 0)),
    };
  };
}

const CANDIDATES: Readonly<Record<string, Fill>> = {
  Ayder: ours("blocking"),
  AsyncAyder: ours("asyncio"),
  "Ayder's tasks": ourTasks,
  Celery: await theirs(
    "with_celery.py",
    "redis.call('llen', 'celery') + redis.call('hlen', 'unacked')",
  ),
  Dramatiq: await theirs("with_dramatiq.py", "redis.call('hlen', 'dramatiq:default.msgs')"),
};

const rows: (readonly string[])[] = [];
for (const concurrency of values.concurrency.split(",")) {
  const found: Record<string, number[]> = {};
  for (let round = 0; round < Number(values.rounds); round++)
    for (const [name, fill] of Object.entries(CANDIDATES))
      found[name] = [...(found[name] ?? []), await measure(await fill(concurrency))];
  const rate = (name: string): number => median(found[name] ?? []);
  for (const name of Object.keys(CANDIDATES)) {
    const ratios = ["Celery", "Dramatiq"].map((other) => (rate(name) / rate(other)).toFixed(2));
    rows.push([name, concurrency, rate(name).toFixed(0), ...ratios]);
  }
}
printTable(HEADER, rows);

/** The median milliseconds from a send to its result, with the sender and the worker in two processes. */
async function roundTrip(program: string, worker: string[], sender: string[]): Promise<number> {
  const [command, environment] = [
    [PYTHON, join(PROGRAMS, program)],
    { PYTHONPATH: join(import.meta.dir, "../clients/python/src") },
  ];
  await using _ = await startProcess({
    command: [...command, ...worker],
    environment,
    directory: scratchDirectory("worker"),
    isReady: async () => true,
  });
  return Number(await Bun.$`${command} ${sender}`.env(environment).text());
}

await redis.flushall();
const trips: Record<"ayder" | "celery", number[]> = { ayder: [], celery: [] };
for (let round = 0; round < Number(values.rounds); round++) {
  const ofAyder = (kind: string): string[] => [kind, node.url, "calls", "16"];
  trips.ayder.push(await roundTrip("with_ayder.py", ofAyder("tasks"), ofAyder("calls")));
  trips.celery.push(
    await roundTrip(
      "with_celery.py",
      [redisUrl, "work", "16", values.prefetch],
      [redisUrl, "calls"],
    ),
  );
}
const resultMs = { ayder: median(trips.ayder), celery: median(trips.celery) };
console.log("from a send to its result, ms", resultMs);
const pins = await Bun.file(join(PROGRAMS, "requirements.txt")).text();
const versionOf = (name: string): string | undefined =>
  new RegExp(`^${name}==(.*)$`, "m").exec(pins)?.[1];
const settings = {
  ...values,
  python: (await Bun.$`${PYTHON} --version`.text()).trim(),
  celery: versionOf("celery"),
  dramatiq: versionOf("dramatiq"),
};
await keepResult(values.name, { ...facts, settings, header: HEADER, rows, resultMs });
