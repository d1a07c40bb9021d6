// Measures the processor time of joins, of a sum by key and of a group in SQL, and the peak memory of their query process. Several binaries take turns.
// Usage: bun bench/queries.ts [--binaries dist/ayder-linux-x64,dist/ayder-0.10.0] [--records 200000,2000000] [--rounds 3] [--only sum]

import { readdirSync, rmSync } from "node:fs";
import { parseArgs } from "node:util";
import { type OwnNode, startOwnNode } from "./load/own-node.ts";
import { familyOf, megabytesOf, threadMs } from "./load/proc.ts";
import { median, printTable } from "./load/report.ts";
import { scratchDirectory } from "./load/servers.ts";

const BATCH = 1000;

const { values } = parseArgs({
  options: {
    binaries: { type: "string", default: `dist/ayder-linux-${process.arch}` },
    records: { type: "string", default: "200000,2000000" },
    rounds: { type: "string", default: "3" },
    only: { type: "string", default: "" },
  },
});

const timeOf = (i: number): number => 1.7e12 + i * 50;
const RECORDS = {
  orders: (i: number) =>
    `{"id":"o${i}","user":"u${i % 5000}","sku":"s${i % 200}","qty":${1 + (i % 5)},"price":12.5,"ts":${timeOf(i)},"note":"leave it at the door"}`,
  payments: (i: number) => `{"order_id":"o${i}","cents":1250,"ts":${timeOf(i) + 20_000}}`,
  logs: (i: number) =>
    `{"at":"${new Date(timeOf(i)).toISOString()}","service":"svc${i % 12}","level":"info","status":200,"ms":${i % 997},"user":"u${(i * 7919) % 100_000}","message":"GET /api/orders/${i} served"}`,
};

/** Writes orders, their payments and log lines in turns, and then the payments again into the topic `later`. */
async function fill(binary: string, directory: string, count: number): Promise<void> {
  await using node = await startOwnNode(binary, directory);
  const store = (topic: string, record: (i: number) => string, first: number) =>
    node.call(
      "POST",
      `/broker/topics/${topic}/produce-ndjson?partition=0`,
      Array.from({ length: BATCH }, (_, i) => record(first + i)).join("\n"),
    );
  for (let first = 0; first < count; first += BATCH)
    for (const [topic, record] of Object.entries(RECORDS)) await store(topic, record, first);
  for (let first = 0; first < count; first += BATCH) await store("later", RECORDS.payments, first);
}

const joinOf = (right: string, limit: number | "all") => ({
  left: { topic: "orders", limit },
  right: { topic: right, limit },
  on: { left_key: "id", right_key: "order_id" },
  window: { size_ms: 60_000, allowed_lateness_ms: 60_000, left_field: "ts", right_field: "ts" },
  emit: { left_fields: ["id"], right_fields: ["cents"], max_rows: 10_000_000 },
});

/** Returns the last line of a reply in NDJSON. */
async function stream({ port }: OwnNode, route: string, body: object) {
  const reply = await fetch(`http://127.0.0.1:${port}/broker/${route}?timeout_ms=120000`, {
    method: "POST",
    headers: { authorization: "Bearer dev", accept: "application/x-ndjson" },
    body: JSON.stringify(body),
  });
  const text = (await reply.text()).trimEnd();
  return JSON.parse(text.slice(text.lastIndexOf("\n") + 1));
}

/** Each case returns the number of its pairs or records; undefined if it was refused. */
const CASES: Record<string, (node: OwnNode) => Promise<number | undefined>> = {
  join: async (node) => (await stream(node, "join", joinOf("payments", "all"))).stats?.rows,
  "join, right side written later": async (node) =>
    (await stream(node, "join", joinOf("later", "all"))).stats?.rows,
  "join in pages of 50,000": async (node) => {
    for (let [cursor, rows] = ["start", 0]; ; ) {
      const page = await stream(node, "join", { ...joinOf("payments", 50_000), cursor });
      if (page.cursor === undefined) return undefined;
      [cursor, rows] = [page.cursor, rows + page.stats.rows];
      if (page.stats.covers === "all") return rows;
    }
  },
  "sum by key": async (node) => {
    const aggregate = { group_by: ["user"], measures: [{ op: "sum", field: "price" }] };
    const source = { topic: "orders", limit: "all" };
    return (await stream(node, "query", { source, aggregate })).stats?.matched;
  },
  "group in SQL": async (node) => {
    const sql = "select service, count(*), avg(ms) from logs group by 1";
    return (await stream(node, "sql", { sql, records_max: 10_000_000 })).stats?.records;
  },
};

const processorMs = (pid: number): number =>
  familyOf(pid)
    .flatMap((one) => readdirSync(`/proc/${one}/task`).map((thread) => threadMs(one, thread)))
    .reduce((sum, ms) => sum + ms, 0);

/** Runs a case in a new node, whose query process has just started. */
async function measure(binary: string, directory: string, name: string, count: number) {
  await using node = await startOwnNode(binary, directory);
  await stream(node, "query", { source: { topic: "orders", limit: 1 } });
  if (name.endsWith("SQL")) await stream(node, "sql", { sql: "select 1" });
  const before = processorMs(node.pid);
  const running = CASES[name]?.(node);
  // A large process ends with its query, so it is watched meanwhile.
  const used = new Map<number, number>();
  let peak = 0;
  const watch = (): void => {
    for (const pid of familyOf(node.pid).filter((one) => one !== node.pid))
      try {
        used.set(pid, processorMs(pid));
        peak = Math.max(peak, megabytesOf(pid, "RssAnon"));
      } catch {
        // It has just ended.
      }
  };
  const timer = setInterval(watch, 10);
  const found = await running;
  clearInterval(timer);
  watch();
  if (found === undefined) return undefined;
  if (found !== count) throw new Error(`${name} has found ${found} of ${count}`);
  const ended = [...used].filter(([pid]) => !familyOf(node.pid).includes(pid));
  const ms = ended.reduce((sum, [, own]) => sum + own, processorMs(node.pid) - before);
  return { micros: (1000 * ms) / count, peak };
}

const binaries = values.binaries.split(",");
const rows: string[][] = [];
for (const count of values.records.split(",").map(Number)) {
  const directories = binaries.map(() => scratchDirectory("queries"));
  try {
    for (const [i, binary] of binaries.entries()) await fill(binary, directories[i]!, count);
    for (const name of Object.keys(CASES).filter((one) => one.includes(values.only))) {
      const runs = binaries.map(() => [] as { micros: number; peak: number }[]);
      for (let round = 0; round < Number(values.rounds); round++)
        for (const [i, binary] of binaries.entries()) {
          const run = await measure(binary, directories[i]!, name, count);
          if (run !== undefined) runs[i]!.push(run);
        }
      for (const [i, binary] of binaries.entries()) {
        const of = (figure: "micros" | "peak"): string =>
          runs[i]!.length === 0 ? "refused" : median(runs[i]!.map((run) => run[figure])).toFixed(1);
        rows.push([name, `${count}`, binary, of("micros"), of("peak")]);
      }
    }
  } finally {
    for (const directory of directories) rmSync(directory, { recursive: true, force: true });
  }
}
printTable(["case", "records", "binary", "µs each", "peak MB"], rows);
