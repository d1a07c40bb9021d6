// Measures the processor time of SQL over a topic beside that of plain DuckDB, with one thread, over the same lines in a file.
// Usage: bun bench/sql.ts [--binaries dist/ayder-linux-x64,dist/ayder-0.10.0] [--records 1000000] [--rounds 3]

import { appendFileSync, readdirSync, rmSync } from "node:fs";
import { parseArgs } from "node:util";
import { DuckDBInstance } from "@duckdb/node-api";
import { type OwnNode, startOwnNode } from "./load/own-node.ts";
import { familyOf, threadMs } from "./load/proc.ts";
import { median, printTable } from "./load/report.ts";
import { scratchDirectory } from "./load/servers.ts";

const BATCH = 1000;

const { values } = parseArgs({
  options: {
    binaries: { type: "string", default: `dist/ayder-linux-${process.arch}` },
    records: { type: "string", default: "1000000" },
    rounds: { type: "string", default: "3" },
  },
});

const lineOf = (i: number): string =>
  `{"ts":"${new Date(1.7e12 + i * 50).toISOString()}","service":"svc${i % 12}","level":"${i % 50 === 0 ? "error" : "info"}","status":200,"ms":${i % 997},"uid":"u${(i * 7919) % 100_000}","message":"GET /api/orders/${i} served"}`;

const QUESTIONS = {
  "percentile by service": "select service, quantile_cont(ms, 0.95) from logs group by 1",
  "errors per minute":
    "select date_trunc('minute', ts), count(*) from logs where level = 'error' group by 1 order by 1",
  "gaps between sessions":
    "select count(*) from (select ts - lag(ts) over (partition by uid order by ts) as gap from logs) where gap > interval 30 minutes",
};

/** The processor time of each process of a node. */
const timesOf = ({ pid }: OwnNode): Map<number, number> =>
  new Map(
    familyOf(pid).map((one) => [
      one,
      readdirSync(`/proc/${one}/task`).reduce((sum, thread) => sum + threadMs(one, thread), 0),
    ]),
  );

async function ofAyder(node: OwnNode, sql: string): Promise<number> {
  await node.call("POST", "/broker/sql", "select 1");
  const before = timesOf(node);
  const after = new Map<number, number>();
  // A large process ends with its statement, so it is watched meanwhile.
  const watch = (): void => {
    try {
      for (const [pid, ms] of timesOf(node)) after.set(pid, Math.max(ms, after.get(pid) ?? 0));
    } catch {
      // It has just ended.
    }
  };
  const timer = setInterval(watch, 10);
  await node.call("POST", "/broker/sql?timeout_ms=120000", sql);
  clearInterval(timer);
  watch();
  return [...after].reduce((sum, [pid, ms]) => sum + ms - (before.get(pid) ?? 0), 0);
}

async function ofDuckDb(file: string, sql: string): Promise<number> {
  const options = { threads: "1", autoinstall_known_extensions: "false" };
  const database = await DuckDBInstance.create(":memory:", options);
  const connection = await database.connect();
  const before = process.cpuUsage();
  await connection.runAndReadAll(`with logs as (from read_ndjson('${file}')) ${sql}`);
  const { user, system } = process.cpuUsage(before);
  connection.closeSync();
  database.closeSync();
  return (user + system) / 1000;
}

const binaries = values.binaries.split(",");
const directories = [...binaries, "file"].map(() => scratchDirectory("sql"));
const file = `${directories.at(-1)}/logs.ndjson`;
try {
  await using stack = new AsyncDisposableStack();
  const nodes: OwnNode[] = [];
  for (const [i, binary] of binaries.entries())
    nodes.push(stack.use(await startOwnNode(binary, directories[i] as string)));
  for (let first = 0; first < Number(values.records); first += BATCH) {
    const lines = Array.from({ length: BATCH }, (_, i) => `${lineOf(first + i)}\n`).join("");
    appendFileSync(file, lines);
    for (const node of nodes)
      await node.call("POST", "/broker/topics/logs/produce-ndjson?partition=0", lines);
  }
  const rows: string[][] = [];
  for (const [name, sql] of Object.entries(QUESTIONS)) {
    const plain: number[] = [];
    const own = nodes.map((): number[] => []);
    for (let round = 0; round < Number(values.rounds); round++) {
      plain.push(await ofDuckDb(file, sql));
      for (const [i, node] of nodes.entries()) own[i]?.push(await ofAyder(node, sql));
    }
    for (const [i, binary] of binaries.entries()) {
      const ms = median(own[i] ?? []);
      rows.push([
        name,
        binary,
        ms.toFixed(0),
        median(plain).toFixed(0),
        (ms / median(plain)).toFixed(2),
      ]);
    }
  }
  printTable(["question", "binary", "ms", "DuckDB's ms", "ratio"], rows);
} finally {
  for (const directory of directories) rmSync(directory, { recursive: true, force: true });
}
