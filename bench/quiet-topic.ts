// Measures what it costs to read 100 records of a quiet topic of 8 partitions by consume, lease and SQL, when 100 MB and when
// 1 GB of another topic lie between them. Each request is the first of its kind after a start, so nothing of the log is in memory.
// Usage: bun bench/quiet-topic.ts [--binary dist/ayder-linux-x64] [--rounds 5] [--mb 100,1000]

import { readdirSync, rmSync } from "node:fs";
import { parseArgs } from "node:util";
import { type OwnNode, startOwnNode } from "./load/own-node.ts";
import { familyOf, megabytesOf, threadMs } from "./load/proc.ts";
import { circumstances, keepResult, median, printTable } from "./load/report.ts";
import { benchDirectory, scratchDirectory } from "./load/servers.ts";

const RECORDS = 100;
const BATCH = `${"x".repeat(3999)}\n`.repeat(250);

const { values } = parseArgs({
  options: {
    binary: { type: "string", default: `dist/ayder-linux-${process.arch}` },
    rounds: { type: "string", default: "5" },
    mb: { type: "string", default: "100,1000" },
  },
});

/** Each reader gets all records of a topic. Returns how many it got. */
const READERS: Record<string, (node: OwnNode, topic: string, round: number) => Promise<number>> = {
  consume: async ({ call }, topic) => {
    const next: Record<string, number> = {};
    for (let count = 0; ; ) {
      const offsets = Object.entries(next).map((pair) => pair.join(":"));
      const page = JSON.parse(await call("GET", `/broker/consume/${topic}/g?offsets=${offsets}`));
      count += page.count;
      if (!page.truncated) return count;
      Object.assign(next, page.next_offsets);
    }
  },
  lease: async ({ call }, topic, round) => {
    const queue = { topic, group: `w${round}`, limit: RECORDS, lease_ms: 43_200_000 };
    await call("PUT", `/broker/groups/${topic}/${queue.group}`, { mode: "queue" });
    let count = 0;
    while (count < RECORDS) count += JSON.parse(await call("POST", "/broker/lease", queue)).count;
    return count;
  },
  sql: async ({ call }, topic) =>
    JSON.parse(await call("POST", "/broker/sql", `select count(*) from ${topic}`)).rows[0][0],
};

async function fill(directory: string, megabytes: number): Promise<void> {
  await using node = await startOwnNode(values.binary, directory);
  for (const name of ["quiet", "warm"])
    await node.call("POST", "/broker/topics", { name, partitions: 8 });
  for (let i = 0; i < RECORDS; i++) await node.call("POST", "/broker/topics/warm/produce", "job");
  for (let i = 0; i < RECORDS; i++) {
    await node.call("POST", "/broker/topics/quiet/produce", "job");
    for (let batch = 0; batch < megabytes / RECORDS; batch++)
      await node.call("POST", "/broker/topics/busy/produce-ndjson?partition=0", BATCH);
  }
}

const processorMs = (pid: number): number =>
  familyOf(pid)
    .flatMap((one) => readdirSync(`/proc/${one}/task`).map((thread) => threadMs(one, thread)))
    .reduce((sum, ms) => sum + ms, 0);

const peakMegabytes = (pid: number): number =>
  familyOf(pid).reduce((sum, one) => sum + megabytesOf(one, "VmHWM"), 0);

async function measure(directory: string, reader: string, round: number) {
  await using node = await startOwnNode(values.binary, directory);
  const read = READERS[reader]!;
  // Load the code and start the query process first, which would hide the cost of the read.
  await read(node, "warm", round);
  await Bun.sleep(500);
  const [ms, megabytes] = [processorMs(node.pid), peakMegabytes(node.pid)];
  const count = await read(node, "quiet", round);
  if (count !== RECORDS) throw new Error(`${reader} returned ${count} records`);
  return { ms: processorMs(node.pid) - ms, grownMB: peakMegabytes(node.pid) - megabytes };
}

const about = await circumstances(benchDirectory);
const logs = values.mb.split(",").map((mb) => ({ mb: +mb, directory: scratchDirectory("quiet") }));
try {
  for (const { directory, mb } of logs) await fill(directory, mb);
  const rows = [];
  for (const reader of Object.keys(READERS)) {
    const runs = logs.map(() => [] as Awaited<ReturnType<typeof measure>>[]);
    for (let round = 0; round < Number(values.rounds); round++)
      for (const [i, { directory }] of logs.entries())
        runs[i]!.push(await measure(directory, reader, round));
    for (const [i, { mb }] of logs.entries()) {
      const of = (name: "ms" | "grownMB") => +median(runs[i]!.map((run) => run[name])).toFixed(1);
      rows.push({ reader, betweenMB: mb, processorMs: of("ms"), grownMB: of("grownMB") });
    }
  }
  printTable(
    ["reader", "MB between", "processor ms", "MB grown"],
    rows.map((row) => Object.values(row).map(String)),
  );
  console.log(`saved to ${await keepResult("quiet-topic", { ...about, settings: values, rows })}`);
} finally {
  for (const { directory } of logs) rmSync(directory, { recursive: true, force: true });
}
