// Builds the binary, runs the benchmarks of `plan.ts` one after the other, and rewrites the figures of the README and of the
// benchmark pages. A benchmark that fails or lacks a program keeps its old summary. Exits with 1 if one has failed.
// Usage: npm run bench -- [--only a,b] [--without a,b]
//        npm run bench -- --pages                    only rewrites the pages from bench/results
//        npm run bench -- --url A,B,C [--token T]    runs published.ts, with any of its options, on a running cluster
//        npm run bench -- --against-previous         runs previous/run.ts, with any of its options

import { join } from "node:path";
import { parseArgs } from "node:util";
import { renderFiles } from "./pages/files.ts";
import { type Benchmark, choose } from "./plan.ts";

const ROOT = join(import.meta.dir, "..");
/** A script that hangs must not hold up the others. */
const SCRIPT_MS_MAX = 20 * 60_000;

let child: Bun.Subprocess | undefined;
process.on("exit", () => child?.kill());
for (const signal of ["SIGINT", "SIGTERM"] as const) process.on(signal, () => process.exit(1));

/** Runs a script with its arguments. Returns whether it has succeeded. */
async function run(words: readonly string[], timeout?: number): Promise<boolean> {
  child = Bun.spawn([process.execPath, ...words], {
    cwd: ROOT,
    stdio: ["ignore", "inherit", "inherit"],
    ...(timeout !== undefined && { timeout }),
  });
  return (await child.exited) === 0;
}

async function measure({ name, commands, missing }: Benchmark) {
  const lacking = missing();
  if (lacking.length > 0) {
    const line = `${name}: skipped, needs ${lacking.join("; ")}`;
    console.log(`\n${line}`);
    return { line, hasFailed: false };
  }
  const startedMs = performance.now();
  let hasFailed = false;
  for (const command of commands) {
    console.log(`\n${name}: bun ${command}`);
    if (!(await run(command.split(" "), SCRIPT_MS_MAX))) hasFailed = true;
  }
  const seconds = Math.round((performance.now() - startedMs) / 1000);
  return { line: `${name}: ${hasFailed ? "FAILED after" : "measured in"} ${seconds} s`, hasFailed };
}

async function main(args: string[]): Promise<boolean> {
  if (args.some((word) => /^--url(=|$)/.test(word))) return run(["bench/published.ts", ...args]);
  if (args.includes("--against-previous")) return run(["bench/previous/run.ts", ...args]);
  const { values } = parseArgs({
    args,
    options: { only: { type: "string" }, without: { type: "string" }, pages: { type: "boolean" } },
  });
  const chosen = choose(values.only?.split(","), values.without?.split(","));
  const outcomes = [];
  if (!values.pages) {
    if (!(await run(["build.ts"]))) return false;
    for (const benchmark of chosen) outcomes.push(await measure(benchmark));
    console.log(["", ...outcomes.map(({ line }) => line)].join("\n"));
  }
  for (const [path, text] of renderFiles()) {
    await Bun.write(join(ROOT, path), text);
    console.log(`wrote ${path}`);
  }
  return !outcomes.some(({ hasFailed }) => hasFailed);
}

try {
  if (!(await main(process.argv.slice(2)))) process.exitCode = 1;
} catch (error) {
  console.error(error instanceof Error ? error.message : error);
  process.exitCode = 2;
}
