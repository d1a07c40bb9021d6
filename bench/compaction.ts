// Updates the keys of a compacted topic, checks that a replay has the last value of each, and prints the size of the data
// directory. Then compares the p99 of produce requests beside such updates with a node whose topic is not compacted, by turns.
// Usage: bun bench/compaction.ts [--updates 10000000] [--keys 100000] [--rounds 5] [--seconds 4]

import { readdirSync, rmSync, statSync } from "node:fs";
import { join } from "node:path";
import { parseArgs } from "node:util";
import { produceWork, runLoad } from "../src/tools/load/mod.ts";
import { startNode } from "../test/support/process/node.ts";
import { call, createTopic } from "../test/support/process/node-client.ts";
import { circumstances, keepResult, median } from "./load/report.ts";
import { scratchDirectory } from "./load/servers.ts";

const { values } = parseArgs({
  options: {
    updates: { type: "string", default: "10000000" },
    keys: { type: "string", default: "100000" },
    rounds: { type: "string", default: "5" },
    seconds: { type: "string", default: "4" },
  },
});
const KEYS = Number(values.keys);
const BATCH_RECORDS = 500;
const VALUE_BYTES = 100;
const PARTITIONS = 4;
const UPDATES_PER_SECOND = 100_000;
const MIB = 2 ** 20;
const directory = scratchDirectory("compaction");

async function post(url: string, path: string, body: string): Promise<void> {
  const reply = await call(url, path, { method: "POST", body });
  const text = await reply.text();
  if (!reply.ok || text.includes('"error"')) throw new Error(text.slice(0, 300));
}

async function start(name: string, policy: string) {
  const node = await startNode({ dataDir: join(directory, name) });
  const topic = { name: "state", partitions: PARTITIONS, settings: { "cleanup.policy": policy } };
  await post(node.url, "/broker/topics", JSON.stringify(topic));
  await createTopic(node.url, "bench", 1);
  return node;
}

/** A batch that gives random keys the numbers from `first` on as values, and notes them in `last`. */
function batchOf(first: number, last: Map<string, number>): string {
  const records = Array.from({ length: BATCH_RECORDS }, (_, i) => {
    const key = `key-${Math.floor(Math.random() * KEYS)}`;
    last.set(key, first + i);
    return `{"key":"${key}","value":"${`${first + i}`.padEnd(VALUE_BYTES)}"}`;
  });
  return `{"records":[${records.join()}]}`;
}
const BATCH_PATH = "/broker/topics/state/produce-batch";

/** The bytes of the data directory, and those of its log segments. */
function sizes(): { readonly all: number; readonly segments: number } {
  const data = join(directory, "compacted");
  const sumOf = (names: readonly string[]): number =>
    names.reduce(
      (sum, name) => sum + (statSync(join(data, name), { throwIfNoEntry: false })?.size ?? 0),
      0,
    );
  const names = readdirSync(data);
  return { all: sumOf(names), segments: sumOf(names.filter((name) => name.endsWith(".log"))) };
}

/** Replays the topic, and throws unless it ends with exactly the expected values. Returns the number of records. */
async function replay(url: string, expected: ReadonlyMap<string, number>): Promise<number> {
  const found = new Map<string, number>();
  let records = 0;
  for (let partition = 0; partition < PARTITIONS; partition++) {
    for (let offset = 0, hasMore = true; hasMore; ) {
      const path = `/broker/consume/state/g/${partition}?limit=1000&offset=${offset}`;
      const page = (await (await call(url, path)).json()) as {
        readonly messages: readonly { readonly key: string; readonly value: string }[];
        readonly next_offset: number;
        readonly truncated: boolean;
      };
      for (const { key, value } of page.messages) found.set(key, Number(value));
      records += page.messages.length;
      [offset, hasMore] = [page.next_offset, page.truncated];
    }
  }
  if (!Bun.deepEquals(found, expected)) throw new Error("The replay has other values");
  return records;
}

/** Waits until the directory has not changed for some seconds, and replays the topic. */
async function atRest(url: string, expected: ReadonlyMap<string, number>) {
  for (let before = -1; before !== sizes().all; await Bun.sleep(5000)) before = sizes().all;
  const { all, segments } = sizes();
  const records = await replay(url, expected);
  return { directoryMiB: all / MIB, segmentsMiB: segments / MIB, records };
}

async function p99Of(url: string, bodies: readonly string[]): Promise<number> {
  const durationMs = Number(values.seconds) * 1000;
  const startMs = performance.now();
  const update = async (): Promise<void> => {
    for (let i = 0; performance.now() < startMs + durationMs; i++) {
      await post(url, BATCH_PATH, bodies[i % bodies.length] ?? "");
      await Bun.sleep(
        startMs + (1000 * i * BATCH_RECORDS) / UPDATES_PER_SECOND - performance.now(),
      );
    }
  };
  const work = produceWork({ topic: "bench", partition: 0, token: "dev" }, 64);
  const load = { url, work, durationMs, connections: 32, warmupMs: 0, ratePerSecond: 1000 };
  const [{ latency }] = await Promise.all([runLoad(load), update()]);
  return latency.p99;
}

try {
  await using compacted = await start("compacted", "compact");
  const last = new Map<string, number>();
  for (let n = 0; n < Number(values.updates); n += BATCH_RECORDS)
    await post(compacted.url, BATCH_PATH, batchOf(n, last));
  const liveMiB = [...last.keys()].reduce((sum, key) => sum + key.length + VALUE_BYTES, 0) / MIB;
  const byItself = await atRest(compacted.url, last);
  await post(compacted.url, "/admin/compact", "");
  const whenAsked = await atRest(compacted.url, last);
  console.log({ keys: last.size, liveMiB, byItself, whenAsked });

  await using plain = await start("plain", "delete");
  const bodies = Array.from({ length: 400 }, (_, i) => batchOf(i * BATCH_RECORDS, new Map()));
  const p99 = { compacted: [] as number[], plain: [] as number[] };
  await p99Of(plain.url, bodies);
  for (let round = 0; round < Number(values.rounds); round++) {
    p99.compacted.push(await p99Of(compacted.url, bodies));
    p99.plain.push(await p99Of(plain.url, bodies));
  }
  const medians = { compacted: median(p99.compacted), plain: median(p99.plain) };
  const ratio = medians.compacted / medians.plain;
  console.log({ p99, ratio });
  const figures = { settings: values, liveMiB, byItself, whenAsked, p99: medians, ratio };
  await keepResult("compaction", { ...(await circumstances(directory)), ...figures });
} finally {
  rmSync(directory, { recursive: true, force: true });
}
