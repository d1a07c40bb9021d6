// Saves and prints benchmark results. Each saved result names its machine and commit, because figures of different machines or
// versions are not comparable.

import { mkdtempSync, rmSync } from "node:fs";
import { cpus, release, totalmem } from "node:os";
import { join } from "node:path";
import packageFile from "../../package.json" with { type: "json" };
import { openDisk } from "../../src/adapters/io/mod.ts";
import type { LatencySummary, LoadResult } from "../../src/tools/load/mod.ts";

const ROOT = join(import.meta.dir, "../../");
const { BENCH_RESULTS = join(ROOT, "bench/results") } = process.env;

/** The machine, the software and the command that produced a benchmark result. */
export interface Circumstances {
  readonly time: string;
  readonly machine: string;
  readonly cores: number;
  readonly memoryGiB: number;
  readonly kernel: string;
  /** File system and device of the directory in which the benchmarked servers keep their data. */
  readonly disk: string;
  /** The disk backend that a node chooses there. */
  readonly backend: string;
  readonly version: string;
  readonly bun: string;
  readonly commit: string;
  readonly command: string;
  /** The load average before the benchmark run. Above 0, other processes were using the machine. */
  readonly loadBefore: number;
}

async function backendIn(directory: string): Promise<string> {
  const path = mkdtempSync(join(directory, "ayder-bench-backend-"));
  const { disk } = await openDisk(path);
  await disk.close();
  rmSync(path, { recursive: true });
  return disk.kind === "uring" ? "io_uring" : "a worker thread";
}

/** Describes the machine, software and command of this benchmark run. @param directory Where the servers keep their data. */
export async function circumstances(directory: string): Promise<Circumstances> {
  const said = async (...command: string[]): Promise<string> => {
    const child = Bun.spawnSync(command, {
      cwd: import.meta.dir,
      stdout: "pipe",
      stderr: "ignore",
    });
    return child.stdout.toString().trim();
  };
  // The files that benchmarks write are no change of the measured program.
  const written = [
    "bench/results",
    "bench/README.md",
    "README.md",
    "docs/start/comparison.md",
    "docs/operating/sizing.md",
  ];
  const paths = [":/", ...written.map((path) => `:(top,exclude)${path}`)];
  const changes = await said("git", "status", "--porcelain", "--untracked-files=no", ...paths);
  const commit = await said("git", "rev-parse", "--short", "HEAD");
  const mount = (await said("df", "-T", directory)).split("\n").at(-1)?.split(/\s+/) ?? [];
  const load = await Bun.file("/proc/loadavg")
    .text()
    .catch(() => "0");
  return {
    time: new Date().toISOString(),
    machine: cpus()[0]?.model ?? "unknown",
    cores: cpus().length,
    memoryGiB: Math.round(totalmem() / 2 ** 30),
    kernel: release(),
    disk: `${mount[1]} on ${mount[0]}`,
    backend: await backendIn(directory),
    version: packageFile.version,
    bun: Bun.version,
    commit: changes === "" ? commit : `${commit} with changes`,
    command: ["bun", ...process.argv.slice(1)].join(" ").replaceAll(ROOT, ""),
    loadBefore: Number(load.split(" ")[0]),
  };
}

/** Saves a benchmark result as `<name>.json` in `BENCH_RESULTS`, by default `bench/results`. @returns the path of the file. */
export async function keepResult(name: string, result: unknown): Promise<string> {
  const path = join(BENCH_RESULTS, `${name}.json`);
  // Results are committed, so they do not say where this clone is.
  const text = JSON.stringify(result, null, 2)
    .replaceAll(process.execPath, "bun")
    .replaceAll(ROOT, "");
  await Bun.write(path, `${text}\n`);
  return path;
}

/** Prints a table. The first column is left-aligned, the other columns are right-aligned. */
export function printTable(header: readonly string[], rows: readonly (readonly string[])[]): void {
  const all = [header, ...rows];
  const widths = header.map((_, i) => Math.max(...all.map((row) => (row[i] ?? "").length)));
  for (const row of all) {
    console.log(
      row
        .map((cell, i) => (i === 0 ? cell.padEnd(widths[i]!) : cell.padStart(widths[i]!)))
        .join("  "),
    );
  }
}

/** Returns the median of `values`, or 0 if the array is empty. */
export function median(values: readonly number[]): number {
  const sorted = [...values].sort((a, b) => a - b);
  const middle = sorted.length >> 1;
  return sorted.length % 2 === 1
    ? sorted[middle]!
    : ((sorted[middle - 1] ?? 0) + (sorted[middle] ?? 0)) / 2;
}

/** Formats a latency in milliseconds. */
export const milliseconds = (value: number): string => value.toFixed(value < 10 ? 2 : 1);

/** Prints the result of one run of the load generator. */
export function printLoad(result: LoadResult): void {
  const rate = (value: number): string => value.toLocaleString("en-US");
  console.log(
    `${result.work}: ${rate(result.repliesPerSecond)} replies/s, ${rate(result.recordsPerSecond)} records/s`,
  );
  console.log(
    `  in ${result.seconds} s: statuses ${JSON.stringify(result.statuses)}, errors ${result.errors}`,
  );
  if (result.firstError !== undefined) console.log(`  first error: ${result.firstError}`);
  if (result.unanswered > 0)
    console.log(`  unanswered: ${rate(result.unanswered)}: the server did not reach the rate`);
  printTable(
    ["latency ms", "mean", "p50", "p90", "p99", "p99.9", "p99.99", "p99.999", "max"],
    [
      ["from intended send", ...latencyCells(result.latency)],
      ...(result.service === undefined
        ? []
        : [["from actual send", ...latencyCells(result.service)]]),
    ],
  );
  for (const [name, cpu] of [
    ["server", result.server],
    ["client", result.client],
  ] as const) {
    if (cpu === undefined) continue;
    const parts = `${cpu.userMicroseconds} user + ${cpu.systemMicroseconds} system`;
    console.log(`${name} CPU: ${cpu.microseconds} us per reply (${parts}), ${cpu.cores} cores`);
  }
}

const latencyCells = (latency: LatencySummary): string[] =>
  [
    latency.mean,
    latency.p50,
    latency.p90,
    latency.p99,
    latency.p99_9,
    latency.p99_99,
    latency.p99_999,
    latency.max,
  ].map(milliseconds);
