// What the comparison with a release measures. Every turn has a node of its own: two processes of one binary differ for as long
// as they live, so rounds with the same pair would take that for a change.

import { rmSync } from "node:fs";
import { Ayder } from "../../src/client/mod.ts";
import {
  batchWork,
  consumeWork,
  produceWork,
  readProcessesCpu,
  runLoad,
  type Work,
} from "../../src/tools/load/mod.ts";
import { megabytesOf, threadMs } from "../load/proc.ts";
import { demandGood } from "../load/rounds.ts";
import {
  createTopic,
  type RunningServer,
  scratchDirectory,
  startAyder,
  timeStart,
} from "../load/servers.ts";
import { call, IN_FLIGHT, TARGET } from "../ratios/turns.ts";

/** Figures by their units. Lower is better for all. */
export type Costs = Readonly<Record<string, number>>;

/** Measures one turn. `scale` multiplies its durations and its numbers of records, tasks and queues. */
export type Subject = (binary: string, scale: number) => Promise<Costs>;

const WARMUP_MS = 1500;
const MEASURED_MS = 2000;
const BATCH_RECORDS = 1000;
const BATCH_VALUE_BYTES = 100;
/** More than the node's tail in memory holds, so that reads reach the files. */
const STORED_BATCHES = 500;
const TASKS = 8000;
const QUEUES = 1000;
const QUEUES_AT_ONCE = 50;
/** Lets the compiler and the collector finish what the creation of the queues has caused. */
const SETTLE_MS = 4000;

function cpuMicroseconds(pid: number): number {
  const { user, system } = readProcessesCpu([pid]);
  return user + system;
}

async function load(
  node: RunningServer,
  work: Work,
  connections: number,
  scale: number,
): Promise<Costs> {
  const { server, replies, records, recordsPerSecond } = await runLoad({
    url: node.url,
    serverPids: [node.pid],
    work,
    connections,
    warmupMs: WARMUP_MS * scale,
    durationMs: MEASURED_MS * scale,
  }).then(demandGood);
  return {
    "CPU µs per record": (server!.microseconds * replies) / records,
    // A new wait costs no processor time.
    "elapsed µs per record": 1e6 / recordsPerSecond,
  };
}

function writes(work: Work, connections: number): Subject {
  return async (binary, scale) => {
    await using node = await startAyder(binary);
    await createTopic(node.url, TARGET);
    return await load(node, work, connections, scale);
  };
}

async function reads(binary: string, scale: number): Promise<Costs> {
  await using node = await startAyder(binary);
  await createTopic(node.url, TARGET);
  const { path, body } = batchWork(TARGET, BATCH_VALUE_BYTES, BATCH_RECORDS).request;
  const lines = new TextDecoder().decode(body);
  for (let batch = 0; batch < STORED_BATCHES * scale; batch++) await call(node.url + path, lines);
  return await load(node, consumeWork(TARGET, BATCH_RECORDS), 4, scale);
}

async function tasks(binary: string, scale: number): Promise<Costs> {
  await using node = await startAyder(binary);
  const set = new Ayder({ nodes: [node.url] }).tasks("bench");
  const count = Math.ceil(TASKS * scale);
  let left = 0;
  const task = set.define("empty", () => {
    left -= 1;
  });
  const sendAndWork = async (): Promise<void> => {
    left = count;
    await Promise.all(Array.from({ length: count }, () => task.send()));
    const worker = set.work({ concurrency: 16 });
    while (left > 0) await Promise.race([Bun.sleep(5), worker.done]);
    await worker.stop();
  };
  // The first pass warms the node up.
  await sendAndWork();
  const cpuBefore = cpuMicroseconds(node.pid);
  const startedMs = performance.now();
  await sendAndWork();
  return {
    "CPU µs per task": (cpuMicroseconds(node.pid) - cpuBefore) / count,
    "elapsed µs per task": ((performance.now() - startedMs) * 1000) / count,
    "peak MB": megabytesOf(node.pid, "VmHWM"),
  };
}

/** Creates a queue and passes one job through it, so that the node holds all that a queue in use has. */
async function addQueue(url: string, topic: string): Promise<void> {
  const queue = { topic, group: "workers" };
  await createTopic(url, { ...TARGET, topic });
  await call(`${url}/broker/groups/${topic}/${queue.group}`, { mode: "queue" }, "PUT");
  await call(`${url}/broker/topics/${topic}/produce`, "job");
  const leased = (await call(`${url}/broker/lease`, queue)) as { messages: { lease: string }[] };
  await call(`${url}/broker/settle`, { ...queue, ack: leased.messages.map(({ lease }) => lease) });
}

async function idleQueues(binary: string, scale: number): Promise<Costs> {
  await using node = await startAyder(binary);
  const topics = Array.from({ length: Math.ceil(QUEUES * scale) }, (_, number) => `t${number}`);
  while (topics.length > 0)
    await Promise.all(topics.splice(0, QUEUES_AT_ONCE).map((topic) => addQueue(node.url, topic)));
  await Bun.sleep(SETTLE_MS * scale);
  // The other threads of so young a node still prepare its next log file.
  const cpuBeforeMs = threadMs(node.pid);
  const startedMs = performance.now();
  await Bun.sleep(MEASURED_MS * scale);
  const seconds = (performance.now() - startedMs) / 1000;
  return {
    "main thread's CPU ms per second": (threadMs(node.pid) - cpuBeforeMs) / seconds,
    "private MB": megabytesOf(node.pid, "RssAnon"),
  };
}

async function start(binary: string): Promise<Costs> {
  const directory = scratchDirectory("start");
  try {
    const { readyMs, mainThreadMs, privateMB } = await timeStart(binary, directory);
    return {
      "main thread's CPU ms": mainThreadMs,
      "elapsed ms": readyMs,
      "private MB": privateMB,
    };
  } finally {
    rmSync(directory, { recursive: true, force: true });
  }
}

/** The subjects by the names that `--only` takes. */
export const SUBJECTS: ReadonlyMap<string, Subject> = new Map([
  ["single", writes(produceWork(TARGET, 64), IN_FLIGHT)],
  ["batch", writes(batchWork(TARGET, BATCH_VALUE_BYTES, BATCH_RECORDS), 16)],
  ["reads", reads],
  ["tasks", tasks],
  ["idle-queues", idleQueues],
  ["start", start],
]);
