// Runs all tests, several files in parallel, and finally lists the missing prerequisites of skipped tests. Arguments are
// options of `bun test`.

import { readFileSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { temporaryDirectory } from "./support/disk/real-disk.ts";

const { path, clean } = temporaryDirectory();
const missing = join(path, "missing");
writeFileSync(missing, "");
// Test files share the modules of their worker process, so that each module is loaded and compiled once.
const options = [
  "--parallel=4",
  "--no-isolate",
  "--timings=test/timings.json",
  "--timeout",
  "300000",
];
const run = Bun.spawn([process.execPath, "test", ...options, ...process.argv.slice(2)], {
  env: { ...process.env, MISSING_NEEDS_FILE: missing },
  stdio: ["inherit", "inherit", "inherit"],
});
const status = await run.exited;
const needs = [...new Set(readFileSync(missing, "utf8").split("\n"))].filter((need) => need !== "");
clean();
if (needs.length > 0) console.log(`Skipped tests need: ${needs.sort().join(", ")}`);
process.exit(status);
