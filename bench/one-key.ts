// Measures the processor time for reading the 20 records of one key among 2 million, in a topic of 8 and of 256 partitions.
// The records are loaded in batches of 5,000, and the node has compressed and sorted what it will before the first read.
// Usage: bun bench/one-key.ts [--binary dist/ayder-linux-x64] [--rounds 5] [--records 2000000] [--partitions 8,256] [--rest-ms 35000]

import { readdirSync, rmSync } from "node:fs";
import { parseArgs } from "node:util";
import { type OwnNode, startOwnNode } from "./load/own-node.ts";
import { familyOf, threadMs } from "./load/proc.ts";
import { circumstances, keepResult, median, printTable } from "./load/report.ts";
import { benchDirectory, scratchDirectory } from "./load/servers.ts";

const EVENTS = 20;
const BATCH_RECORDS = 5000;

const { values } = parseArgs({
  options: {
    binary: { type: "string", default: `dist/ayder-linux-${process.arch}` },
    rounds: { type: "string", default: "5" },
    records: { type: "string", default: "2000000" },
    partitions: { type: "string", default: "8,256" },
    "rest-ms": { type: "string", default: "35000" },
  },
});
const ACCOUNTS = Number(values.records) / EVENTS;

/** Each reader gets all records that a query selects. Returns how many it got. */
const READERS: Record<string, (node: OwnNode, query: string) => Promise<number>> = {
  tail: async ({ call }, query) =>
    (await call("GET", `/broker/tail/wallet?until=end&${query}`)).split("\n").filter(Boolean)
      .length,
  consume: async ({ call }, query) => {
    for (let [count, offsets] = [0, ""]; ; ) {
      const page = JSON.parse(
        await call("GET", `/broker/consume/wallet/g?offset=0&${query}${offsets}`),
      );
      count += page.count;
      if (!page.truncated) return count;
      offsets = `&offsets=${Object.entries(page.next_offsets).map((pair) => pair.join(":"))}`;
    }
  },
  messages: async ({ call }, query) => {
    for (let [count, cursor] = [0, ""]; ; ) {
      const page = JSON.parse(
        await call("GET", `/broker/topics/wallet/messages?${query}${cursor}`),
      );
      count += page.count;
      if (page.older === 0) return count;
      cursor = `&cursor=${page.older_cursor}`;
    }
  },
};

/** An event of about 150 bytes. */
const recordOf = (i: number): object => ({
  key: `account-${i % ACCOUNTS}`,
  value: JSON.stringify({
    type: i % 3 === 0 ? "withdrawn" : "deposited",
    id: crypto.randomUUID(),
    account: `account-${i % ACCOUNTS}`,
    cents: (i * 7919) % 100_000,
    currency: "EUR",
    at: 1_750_000_000_000 + i * 13,
  }),
});

const processorMs = (pid: number): number =>
  familyOf(pid)
    .flatMap((one) => readdirSync(`/proc/${one}/task`).map((thread) => threadMs(one, thread)))
    .reduce((sum, ms) => sum + ms, 0);

async function fill(node: OwnNode, partitions: number): Promise<void> {
  await node.call("POST", "/broker/topics", { name: "wallet", partitions });
  for (let first = 0; first < ACCOUNTS * EVENTS; first += BATCH_RECORDS) {
    const length = Math.min(BATCH_RECORDS, ACCOUNTS * EVENTS - first);
    const records = Array.from({ length }, (_, i) => recordOf(first + i));
    await node.call("POST", "/broker/topics/wallet/produce-batch", { records });
  }
  await Bun.sleep(Number(values["rest-ms"]));
  // Background work on the files would count as the cost of the reads.
  for (let before = -Infinity; processorMs(node.pid) - before > 50; await Bun.sleep(1000))
    before = processorMs(node.pid);
}

async function measure(node: OwnNode, reader: string, more: string): Promise<number> {
  const runs: number[] = [];
  for (let round = 0; round < Number(values.rounds); round++) {
    const before = processorMs(node.pid);
    const count = await READERS[reader]!(node, `key=account-${(round * 7919) % ACCOUNTS}${more}`);
    if (count !== EVENTS) throw new Error(`${reader} returned ${count} records`);
    runs.push(processorMs(node.pid) - before);
  }
  return Math.round(median(runs));
}

const about = await circumstances(benchDirectory);
const rows = [];
for (const partitions of values.partitions.split(",").map(Number)) {
  const directory = scratchDirectory("one-key");
  try {
    await using node = await startOwnNode(values.binary, directory);
    await fill(node, partitions);
    const files = readdirSync(directory).filter((name) => /\.(log|archive)/.test(name));
    console.log(`${partitions} partitions: ${files.sort().join(" ")}`);
    for (const reader of Object.keys(READERS)) {
      const allMs = await measure(node, reader, "");
      rows.push({
        reader,
        partitions,
        ownMs: await measure(node, reader, "&key_partition=1"),
        allMs,
      });
    }
  } finally {
    rmSync(directory, { recursive: true, force: true });
  }
}
printTable(
  ["reader", "partitions", "processor ms, own partition", "processor ms, all"],
  rows.map((row) => Object.values(row).map(String)),
);
console.log(`saved to ${await keepResult("one-key", { ...about, settings: values, rows })}`);
