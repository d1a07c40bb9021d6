// Measures the processor time of each feature through each interface, beside a baseline, at a usual size and at ten times that.
// Needs curl, jq, kcat, and in `AYDER_PYTHON` a Python with the client's dependencies.
// Usage: bun bench/breadth/run.ts [--binary F] [--items 20000,200000]

import { mkdirSync, rmSync } from "node:fs";
import { join, resolve } from "node:path";
import { parseArgs } from "node:util";
import { familyMs } from "../load/proc.ts";
import { printTable } from "../load/report.ts";
import { createTopic, freePort, scratchDirectory, startAyder } from "../load/servers.ts";
import { JOBS } from "./jobs.ts";

const BATCH_LINES = 5000;
const SETTLE_MS = 2000;

const { values } = parseArgs({
  options: {
    binary: { type: "string", default: `dist/ayder-linux-${process.arch}` },
    items: { type: "string", default: "20000,200000" },
  },
});

/** Microseconds of processor time for each item. */
interface Cost {
  readonly node: number;
  readonly client: number;
}

const random = (below: number): number => Math.floor(Math.random() * below);

async function writeInputs(directory: string, count: number): Promise<void> {
  const orders = Array.from({ length: count }, (_, i) => ({
    id: crypto.randomUUID(),
    user: `u${random(count / 10)}`,
    sku: `s${random(500)}`,
    cents: random(100_000),
    ts: 1.7e12 + 50 * i,
    note: "Grüße an Zoë ".repeat(random(4)).trim(),
  }));
  const rows = [Object.keys(orders[0] ?? {}), ...orders.map(Object.values)];
  await Bun.write(join(directory, "orders.csv"), `${rows.join("\n")}\n`);
  const text = orders.map((order) => `${JSON.stringify(order)}\n`).join("");
  await Bun.write(join(directory, "orders.ndjson"), text);
  await Bun.$`split -l ${BATCH_LINES} orders.ndjson batch-`.cwd(directory);
}

/** Runs all jobs on one new node. */
async function costsAt(count: number): Promise<Map<string, Cost>> {
  const [directory, kafka] = [scratchDirectory("breadth"), `127.0.0.1:${freePort()}`];
  using ending = new DisposableStack();
  mkdirSync(directory, { recursive: true });
  ending.defer(() => rmSync(directory, { recursive: true }));
  await writeInputs(directory, count);
  await using node = await startAyder(resolve(values.binary), { RF_KAFKA_ADDR: kafka });
  await createTopic(node.url, { topic: "kcat", token: "dev" });
  // The work that follows a start must not count for the first job.
  await Bun.sleep(SETTLE_MS);
  const env = {
    ...process.env,
    A: resolve(values.binary),
    AYDER_URL: node.url,
    AYDER_TOKEN: "dev",
    KAFKA: kafka,
    JS: `${process.execPath} ${join(import.meta.dir, "client.ts")}`,
    PYTHON: `${process.env["AYDER_PYTHON"] ?? "python3"} ${join(import.meta.dir, "client.py")}`,
    PYTHONPATH: resolve(import.meta.dir, "../../clients/python/src"),
  };
  const costs = new Map<string, Cost>();
  for (const { name, command, share = 1 } of JOBS) {
    const [items, beforeMs] = [count * share, familyMs(node.pid)];
    const run = Bun.spawnSync(["sh", "-ec", command], {
      cwd: directory,
      env: { ...env, N: `${items}` },
      stdout: "ignore",
    });
    if (!run.success) throw new Error(`"${name}" has failed: ${run.stderr}`);
    costs.set(name, {
      node: (1000 * (familyMs(node.pid) - beforeMs)) / items,
      client: Number(run.resourceUsage.cpuTime.total) / items,
    });
  }
  return costs;
}

function cellsOf(costs: Map<string, Cost>, name: string, baseline = name): string[] {
  const [own, other] = [name, baseline].map((one) => costs.get(one)) as [Cost, Cost];
  const ratio = (own.node + own.client) / (other.node + other.client);
  return [`${own.node.toFixed(1)} + ${own.client.toFixed(1)}`, ratio.toFixed(1)];
}

const counts = values.items.split(",").map(Number);
const runs: Map<string, Cost>[] = [];
for (const count of counts) runs.push(await costsAt(count));
printTable(
  ["µs an item, node + client", ...counts.flatMap((count) => [`${count}`, "ratio"]), "baseline"],
  JOBS.map(({ name, baseline }) => [
    name,
    ...runs.flatMap((costs) => cellsOf(costs, name, baseline)),
    baseline ?? "",
  ]),
);
