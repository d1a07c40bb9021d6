// `npm test`: builds the binary, lints and type-checks the code, and runs `test/quick`, several files at a time.
//   test/PATH …   runs these files or folders instead, without the checks
//   --job=JOB     runs a nightly job instead, with all cases of the random tests
//   --all         runs all cases, and without a path all tiers
//   --list        only prints the files
//   --built       uses the binary that is there
//   --complete    fails if a test is skipped for lack of a program or a right
// Other arguments are options of `bun test`. `FILE_MINUTES` is the time limit of a file.

import { readFileSync, statSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { temporaryDirectory } from "./support/disk/real-disk.ts";
import { filesOf, filesOfJob, JOBS, SERIAL_JOBS } from "./tiers.ts";

/** The files that run at once. Many start a cluster, which misses its deadlines on a quarter of two processors. */
const WORKERS = 3;
const SLOWEST_SHOWN = 10;

const secondsSince = (startMs: number): string =>
  `${Math.round((performance.now() - startMs) / 1000)} s`;

/** Runs a step. Its report is one line, and its output if it has failed. */
async function step(name: string, ...args: string[]) {
  const startMs = performance.now();
  const env = { ...process.env, AYDER_IS_SET_UP: "1" };
  const child = Bun.spawn([process.execPath, ...args], { env, stdout: "pipe", stderr: "pipe" });
  const output = (await Promise.all([child.stdout.text(), child.stderr.text()])).join("");
  const isPassed = (await child.exited) === 0;
  const line = `${name}: ${isPassed ? "ok" : "FAILED"}, ${secondsSince(startMs)}`;
  return { isPassed, report: isPassed ? line : `${line}\n${output}` };
}

function orExit(files: string[], complaint: string): string[] {
  if (files.length > 0) return files;
  console.error(complaint);
  process.exit(64);
}

/** Runs groups of test files, one after the other. The files of a group run in parallel. */
async function runTests(groups: readonly string[][], options: readonly string[], limitMs: number) {
  const { path, clean } = temporaryDirectory();
  const linesOf = (name: string): string[] =>
    readFileSync(join(path, name), "utf8").split("\n").filter(Boolean);
  const ended = (): { file: string; seconds: number }[] =>
    linesOf("ended").map((line) => JSON.parse(line));
  for (const name of ["missing", "ended"]) writeFileSync(join(path, name), "");
  let isPassed = true;
  for (const [group, files] of groups.entries()) {
    const startMs = Date.now();
    const run = Bun.spawn(
      [
        ...[process.execPath, "test", "--dots", "--timeout", "300000"],
        // Test files share the modules of their worker process, so that each module is loaded and compiled once.
        ...[`--parallel=${WORKERS}`, "--no-isolate"],
        // Each group writes a report of its own.
        ...options.map((word) => (group > 0 ? word.replace(/\.xml$/, `-${group}.xml`) : word)),
        ...files.map((file) => `./${file}`),
      ],
      { env: { ...process.env, TEST_RUN_DIR: path }, stdio: ["ignore", "inherit", "inherit"] },
    );
    // A test's own timeout ends neither an endless loop nor the loading of its file.
    const watchdog = setInterval(() => {
      if (Date.now() - Math.max(startMs, statSync(join(path, "ended")).mtimeMs) < limitMs) return;
      const done = new Set(ended().map(({ file }) => file));
      console.log(`\nOut of time: ${files.filter((file) => !done.has(file)).join(", ")}`);
      clearInterval(watchdog);
      run.kill();
    }, 1000);
    if ((await run.exited) !== 0) isPassed = false;
    clearInterval(watchdog);
  }
  console.log("The slowest files:");
  const slowest = ended().sort((one, other) => other.seconds - one.seconds);
  for (const { file, seconds } of slowest.slice(0, SLOWEST_SHOWN))
    console.log(`${seconds.toFixed(0).padStart(6)} s  ${file}`);
  const needs = [...new Set(linesOf("missing"))].sort();
  for (const need of needs) console.log(`Skipped tests need ${need}`);
  clean();
  return { isPassed, isComplete: needs.length === 0 };
}

/** Each file of a serial job is a group of its own. */
function groupsOf(files: readonly string[]): string[][] {
  const serial = new Set(SERIAL_JOBS.flatMap(filesOfJob));
  const isAlone = (file: string): boolean => serial.has(file) && file.startsWith("test/nightly/");
  return [...Map.groupBy(files, (file) => (isAlone(file) ? file : "")).values()];
}

process.chdir(join(import.meta.dir, ".."));
const startMs = performance.now();
const given = process.argv.slice(2);
const isPath = (word: string): boolean => /^(\.\/)?test($|\/)/.test(word);
const options = given.filter(
  (word) => !isPath(word) && !/^--(all|built|complete|job=.*)$/.test(word),
);
const job = given.find((word) => word.startsWith("--job="))?.slice("--job=".length);
const isAll = given.includes("--all") || job !== undefined;
if (isAll) process.env["ALL_CASES"] = "1";
const named =
  job === undefined
    ? given.filter(isPath).flatMap((path) => orExit(filesOf(path), `${path} has no test files`))
    : orExit(filesOfJob(job), `The jobs are ${Object.keys(JOBS).join(", ")}`);
const files = named.length > 0 ? [...new Set(named)] : filesOf(isAll ? "test" : "test/quick");
if (given.includes("--list")) {
  console.log(files.join("\n"));
  process.exit(0);
}
const isNight = isAll || files.some((file) => file.startsWith("test/nightly/"));
const limitMs = Number(process.env["FILE_MINUTES"] ?? (isNight ? 40 : 10)) * 60_000;

const checks = Object.entries(named.length > 0 ? {} : { lint: "lint", types: "types" }).map(
  ([name, script]) => step(name, "run", "--silent", script),
);
let isPassed = true;
if (!given.includes("--built")) {
  console.log(`Building the binary${checks.length > 0 ? "; lint and types run meanwhile" : ""}`);
  const build = await step("build", "build.ts");
  console.log(build.report);
  isPassed = build.isPassed;
}
if (isPassed) {
  console.log(`tests: ${files.length} files, SEED=${process.env["SEED"] ?? 1}`);
  const tests = await runTests(groupsOf(files), options, limitMs);
  isPassed = tests.isPassed && (tests.isComplete || !given.includes("--complete"));
}
for (const check of await Promise.all(checks)) {
  console.log(check.report);
  isPassed &&= check.isPassed;
}
console.log(`${isPassed ? "Passed" : "FAILED"} in ${secondsSince(startMs)}`);
process.exit(isPassed ? 0 : 1);
