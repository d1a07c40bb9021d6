// Readers beside writers. Every turn has a node of its own.

import { rmSync } from "node:fs";
import { shownLimit } from "../../test/support/process/memory.ts";
import { startOwnNode } from "../load/own-node.ts";
import { megabytesOf } from "../load/proc.ts";
import { scratchDirectory, startAyder } from "../load/servers.ts";
import { inBatches, type Lanes, openWire, type Plan, portOf, stampedValue } from "../load/wire.ts";
import { rawPass } from "./forms.ts";
import { askOf, call, HEADLINE, startStored, TOPIC } from "./stored.ts";

/** Measures one turn. `scale` multiplies its readers, topics and stored records. @returns its figures by their units. */
type Live = (binary: string, seconds: number, scale: number) => Promise<Record<string, number>>;

const CROWD = { readers: 10_000, writesPerSecond: 10, limitBytes: 512 << 20 };
const TOPICS = { count: 1000, writesPerSecond: 2000, warmPerSecond: 8000, warmRuns: 4 };
const WRITERS = 64;
const CATCH_UP_READERS = 4;

function listeners(port: number, topic: string, connections: number): Lanes {
  const ask = askOf(port, `/broker/tail/${topic}`);
  const headers = { ...ask.headers, accept: "text/event-stream" };
  return { role: "listen", connections, asks: [{ ...ask, headers }] };
}

function writers(role: Lanes["role"], port: number, topics: string[], valueBytes: number): Lanes {
  const asks = topics.map((topic) =>
    askOf(port, `/broker/topics/${topic}/produce`, stampedValue(valueBytes)),
  );
  return { role, connections: WRITERS, asks };
}

async function warmAndRun(plan: Plan, warmSeconds: number, seconds: number) {
  await using wire = await openWire(plan);
  await wire.run(warmSeconds);
  return await wire.run(seconds);
}

const crowd: Live = async (binary, seconds, scale) => {
  const directory = scratchDirectory("crowd");
  using _ = { [Symbol.dispose]: () => rmSync(directory, { recursive: true, force: true }) };
  await using node = await startOwnNode(binary, directory, shownLimit(CROWD.limitBytes));
  const { port, pid } = node;
  await call(port, "/broker/topics", { name: TOPIC, partitions: 1 });
  const readers = Math.ceil(CROWD.readers * scale);
  const lanes = [listeners(port, TOPIC, readers), writers("paced", port, [TOPIC], 100)];
  const { writesPerSecond } = CROWD;
  const plan = { lanes, pids: [pid], writesPerSecond, readersPerWrite: readers };
  const run = await warmAndRun(plan, 1.5 * seconds, 1.5 * seconds);
  return {
    "p50 ms": run.p50Ms,
    "p99 ms": run.p99Ms,
    "CPU µs per delivery": run.cpuMicroseconds / run.deliveries,
    "peak resident MiB": (megabytesOf(pid, "VmHWM") * 1e6) / 2 ** 20,
    "generator's cores": run.generatorCores,
  };
};

const topics: Live = async (binary, seconds, scale) => {
  await using node = await startAyder(binary);
  const port = portOf(node.url);
  const names = Array.from({ length: Math.ceil(TOPICS.count * scale) }, (_, i) => `t${i}`);
  await inBatches(names, (name) => call(port, "/broker/topics", { name, partitions: 1 }));
  const writing = writers("paced", port, names, 100);
  const plan = { lanes: [writing], pids: [node.pid], writesPerSecond: TOPICS.writesPerSecond };
  const lanes = [...names.map((name) => listeners(port, name, 1)), writing];
  const followed = { ...plan, lanes, readersPerWrite: 1 };
  // At the measured rate, compiling the code would take most of the processor time for a minute.
  for (let i = 0; i < TOPICS.warmRuns; i++)
    await warmAndRun({ ...followed, writesPerSecond: TOPICS.warmPerSecond }, seconds, seconds);
  const read = await warmAndRun(followed, seconds / 2, seconds);
  const unread = await warmAndRun(plan, seconds / 4, seconds);
  const both = read.cpuMicroseconds / read.deliveries;
  const write = unread.cpuMicroseconds / unread.records;
  return {
    "CPU µs per delivery, with its write": both,
    "CPU µs per write without readers": write,
    "CPU µs per delivery, less its write": both - write,
    "p99 ms": read.p99Ms,
  };
};

const writes: Live = async (binary, seconds, scale) => {
  await using node = await startStored(binary, HEADLINE, scale);
  const { port } = node;
  const pids = [node.pid];
  await call(port, "/broker/topics", { name: "written", partitions: 1 });
  const asks = await rawPass(node);
  await using writing = await openWire({ lanes: [writers("repeat", port, ["written"], 64)], pids });
  const lanes = [{ role: "pass", connections: CATCH_UP_READERS, asks }] as const;
  await using reading = await openWire({ lanes, pids });
  await Promise.all([writing.run(seconds / 4), reading.run(seconds / 4)]);
  await writing.run(seconds / 2);
  const alone = await writing.run(seconds);
  const [beside, read] = await Promise.all([writing.run(seconds), reading.run(seconds)]);
  return {
    "alone, writes/s": alone.records / alone.seconds,
    "alone, p99 ms": alone.p99Ms,
    "beside readers, writes/s": beside.records / beside.seconds,
    "beside readers, p99 ms": beside.p99Ms,
    "the readers' records/s": read.records / read.seconds,
  };
};

/** The live loads by the names that `--only` takes. */
export const LIVE: Readonly<Record<string, Live>> = { crowd, topics, writes };
