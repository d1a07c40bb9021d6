// Compares `work` of the client library with one worker of BullMQ, on Redis with `appendfsync always`: jobs per second from a
// full queue, with a handler call per job. The two take turns. `--tasks` measures tasks instead, and the time from a
// send to its result. Needs redis-server and the npm registry.
// Usage: bun bench/workers.ts [--jobs 3000] [--rounds 3] [--concurrency 1,16,64] [--handler-ms 0] [--prefetch N] [--tasks]

import { mkdtempSync, rmSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { parseArgs } from "node:util";
import { Ayder } from "../src/client/mod.ts";
import { startNode } from "../test/support/process/node.ts";
import { bullmq, type Candidate } from "./bullmq.ts";
import { circumstances, keepResult, median, printTable } from "./load/report.ts";

const { values } = parseArgs({
  options: {
    jobs: { type: "string", default: "3000" },
    rounds: { type: "string", default: "3" },
    concurrency: { type: "string", default: "1,16,64" },
    /** How long each handler waits, as for another service. */
    "handler-ms": { type: "string", default: "0" },
    prefetch: { type: "string" },
    tasks: { type: "boolean", default: false },
    name: { type: "string", default: "workers" },
  },
});
const JOBS = Number(values.jobs);
const HANDLER_MS = Number(values["handler-ms"]);
const CALLS = 300;
const HEADER = ["concurrency", "ayder jobs/s", "bullmq jobs/s", "ratio"];

const directory = mkdtempSync(join(tmpdir(), "ayder-workers-"));

async function ayder(): Promise<Candidate> {
  const node = await startNode({ dataDir: join(directory, "ayder") });
  const client = new Ayder({ nodes: [node.url] });
  const prefetch = values.prefetch === undefined ? undefined : Number(values.prefetch);
  const close = { [Symbol.asyncDispose]: () => node[Symbol.asyncDispose]() };
  if (values.tasks) {
    const tasks = client.tasks("bench");
    let taker: (name: string) => unknown = () => undefined;
    const job = tasks.define("job", ({ name }: { name: string }) => taker(name));
    const call = tasks.define("call", () => 1, { resultTtlMs: 60_000 });
    return {
      add: async (names) => void (await Promise.all(names.map((name) => job.send({ name })))),
      work: async (_workers, concurrency, take) => {
        taker = take;
        const worker = tasks.work({ concurrency, prefetch });
        return () => worker.stop();
      },
      call: async () => (await call.send()).result(),
      ...close,
    };
  }
  return {
    add: async (names) =>
      void (await Promise.all(names.map((name) => client.produce("jobs", name)))),
    work: async (_workers, concurrency, take) => {
      const worker = client.work("jobs", "g", (job) => take(job.text()), { concurrency, prefetch });
      return () => worker.stop();
    },
    ...close,
  };
}

/** Jobs per second, from the start of the worker until its last handler has ended. */
async function measure(candidate: Candidate, concurrency: number): Promise<number> {
  await candidate.add(Array.from({ length: JOBS }, (_, i) => `job-${i}`));
  const seen = new Set<string>();
  const over = Promise.withResolvers<void>();
  const startedMs = performance.now();
  const stop = await candidate.work(1, concurrency, async (name) => {
    if (HANDLER_MS > 0) await Bun.sleep(HANDLER_MS);
    if (seen.add(name).size === JOBS) over.resolve();
  });
  await over.promise;
  const tookMs = performance.now() - startedMs;
  await stop();
  return (JOBS / tookMs) * 1000;
}

/** The median milliseconds from a send to its result, one at a time. */
async function roundTrip(candidate: Candidate): Promise<number> {
  const stop = await candidate.work(1, 16, () => 1);
  const times: number[] = [];
  for (let i = 0; i < CALLS; i++) {
    const startedMs = performance.now();
    await candidate.call?.();
    times.push(performance.now() - startedMs);
  }
  await stop();
  return median(times);
}

try {
  await using ours = await ayder();
  await using theirs = await bullmq(directory);
  // An uncounted round warms both up.
  for (const candidate of [ours, theirs]) await measure(candidate, 64);
  const rows: (readonly string[])[] = [];
  for (const concurrency of values.concurrency.split(",").map(Number)) {
    const found: Record<"ayder" | "bullmq", number[]> = { ayder: [], bullmq: [] };
    for (let round = 0; round < Number(values.rounds); round++) {
      found.ayder.push(await measure(ours, concurrency));
      found.bullmq.push(await measure(theirs, concurrency));
    }
    const [our, their] = [median(found.ayder), median(found.bullmq)];
    rows.push([`${concurrency}`, our.toFixed(0), their.toFixed(0), (our / their).toFixed(2)]);
  }
  const trips: Record<"ayder" | "bullmq", number[]> = { ayder: [], bullmq: [] };
  // Single tasks take other paths, which both compilers must have seen too.
  for (let round = 0; values.tasks && round < 5; round++)
    for (const candidate of [ours, theirs]) await roundTrip(candidate);
  for (let round = 0; values.tasks && round < Number(values.rounds); round++) {
    trips.ayder.push(await roundTrip(ours));
    trips.bullmq.push(await roundTrip(theirs));
  }
  const resultMs = values.tasks
    ? { ayder: median(trips.ayder), bullmq: median(trips.bullmq) }
    : undefined;
  if (resultMs) console.log("from a send to its result, ms", resultMs);
  printTable(HEADER, rows);
  const facts = await circumstances(directory);
  await keepResult(values.name, { ...facts, settings: values, header: HEADER, rows, resultMs });
} finally {
  rmSync(directory, { recursive: true, force: true });
}
process.exit(0);
