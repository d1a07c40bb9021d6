// `npm test`: builds the binary, checks the code, and runs the quick tests, several files in parallel. Prints failures in
// full, and at the end what skipped tests need. `--all` adds the slow tests, `--rest` runs only those, `--threads` the
// contract with HTTP threads, and `--java` the programs in Java (`tiers.ts`). `--built` uses the binary that is there.
// Other arguments are options of `bun test`.

import { readFileSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { temporaryDirectory } from "./support/disk/real-disk.ts";
import { filesOf, type Tier } from "./tiers.ts";

const secondsSince = (startMs: number): string =>
  `${Math.round((performance.now() - startMs) / 1000)} s`;

/** Runs a step and prints one line for it, and its output if it fails. */
async function step(name: string, command: readonly string[]): Promise<boolean> {
  const startMs = performance.now();
  const child = Bun.spawn([...command], { stdout: "pipe", stderr: "pipe" });
  const output = (await Promise.all([child.stdout.text(), child.stderr.text()])).join("");
  const isPassed = (await child.exited) === 0;
  console.log(`${name}: ${isPassed ? "ok" : "FAILED"}, ${secondsSince(startMs)}`);
  if (!isPassed) console.log(output);
  return isPassed;
}

const script = (name: string): string[] => [process.execPath, "run", "--silent", name];

/** The files that run at once. Most slow ones start a cluster, which misses its deadlines on a quarter of two processors. */
const WORKERS: Record<Tier, number> = { quick: 4, threads: 4, rest: 3, all: 3, java: 1 };

/** Runs test files. Returns whether all passed. */
async function runTests(tier: Tier, options: readonly string[]): Promise<boolean> {
  const files = filesOf(tier);
  const { path, clean } = temporaryDirectory();
  const missing = join(path, "missing");
  writeFileSync(missing, "");
  console.log(`tests: running ${files.length} files`);
  const run = Bun.spawn(
    [
      ...[process.execPath, "test", "--only-failures", "--timeout", "300000"],
      // Test files share the modules of their worker process, so that each module is loaded and compiled once.
      ...[`--parallel=${WORKERS[tier]}`, "--no-isolate", "--timings=test/timings.json"],
      ...options,
      ...files.map((file) => `./${file}`),
    ],
    {
      env: { ...process.env, MISSING_NEEDS_FILE: missing },
      stdio: ["ignore", "inherit", "inherit"],
    },
  );
  const status = await run.exited;
  const needs = new Set(readFileSync(missing, "utf8").split("\n").filter(Boolean));
  clean();
  for (const need of [...needs].sort()) console.log(`Skipped tests need ${need}`);
  return status === 0;
}

process.chdir(join(import.meta.dir, ".."));
const given = process.argv.slice(2);
const TIERS = ["rest", "threads", "java", "all"] as const;
const tier: Tier = TIERS.find((name) => given.includes(`--${name}`)) ?? "quick";
if (tier === "threads") process.env["RF_HTTP_THREADS"] ??= "2";
const options = given.filter((word) => ![...TIERS, "built"].some((name) => word === `--${name}`));
const startMs = performance.now();

const [isBuilt, ...checks] = await Promise.all([
  given.includes("--built") || step("build", [process.execPath, "build.ts"]),
  ...(tier !== "quick" && tier !== "all"
    ? []
    : [
        step("lint", script("format")),
        step("types", script("types")),
        step("unused code", script("knip")),
      ]),
]);
const isPassed = isBuilt && (await runTests(tier, options)) && checks.every(Boolean);
console.log(`${isPassed ? "Passed" : "FAILED"} in ${secondsSince(startMs)}`);
process.exit(isPassed ? 0 : 1);
