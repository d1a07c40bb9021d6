// Compares Ayder with a route that stores nothing, and with itself in other settings. Both sides of
// a comparison run by turns, and its ratio is that of their medians.
// Usage: bun bench/ratios.ts [--only single,backend,limit,threads,forward,cluster,p99,ingest] [--rounds 7] [--seconds 1]
//        [--binary dist/ayder-linux-x64] [--name ratios]
// With `--only`, the result is saved only if `--name` is given.

import { join, resolve } from "node:path";
import { parseArgs } from "node:util";
import { circumstances, keepResult, printTable } from "./load/report.ts";
import { benchDirectory } from "./load/servers.ts";
import { HEADER, type Measure, type Row } from "./ratios/turns.ts";

const built = join(import.meta.dir, `../dist/ayder-linux-${process.arch}`);
const { values } = parseArgs({
  options: {
    only: { type: "string" },
    rounds: { type: "string", default: "7" },
    seconds: { type: "string", default: "1" },
    binary: { type: "string", default: process.env["AYDER_BINARY"] || built },
    name: { type: "string" },
  },
});
const numbers = {
  rounds: Number(values.rounds),
  seconds: Number(values.seconds),
};
for (const [name, value] of Object.entries(numbers))
  if (!(value > 0)) throw new Error(`--${name} must be a number above 0`);
const settings = { ...numbers, binary: resolve(values.binary) };

// The code that starts clusters reads this variable when it is imported.
process.env["AYDER_BINARY"] = settings.binary;
const { cluster, forward } = await import("./ratios/cluster.ts");
const { ingest } = await import("./ratios/ingest.ts");
const { backend, p99, single } = await import("./ratios/single.ts");
const { limit, threads } = await import("./ratios/threads.ts");
const MEASURES: Record<string, Measure> = {
  single,
  backend,
  limit,
  threads,
  forward,
  cluster,
  p99,
  ingest,
};

const chosen = (values.only?.split(",") ?? Object.keys(MEASURES)).map((name) => {
  const measure = MEASURES[name];
  if (measure === undefined)
    throw new Error(`--only takes ${Object.keys(MEASURES).join(", ")}, not "${name}"`);
  return measure;
});
const around = await circumstances(benchDirectory);
const rows: Row[] = [];
for (const measure of chosen) rows.push(...(await measure(settings)));
printTable(HEADER, rows);
if (values.only === undefined || values.name !== undefined) {
  const result = { ...around, settings: numbers, header: HEADER, rows };
  console.log(`saved to ${await keepResult(values.name ?? "ratios", result)}`);
}
