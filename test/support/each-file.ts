// Loaded before every test file. It tells `test/run.ts` when a file has ended, and how long it took.

import { afterAll } from "bun:test";
import { appendFileSync } from "node:fs";
import { join } from "node:path";
import { runningFile } from "../tiers.ts";

const { TEST_RUN_DIR: folder } = process.env;
let startMs = performance.now();

// In a worker of a parallel run, this runs after each file.
if (folder !== undefined)
  afterAll(() => {
    const seconds = (performance.now() - startMs) / 1000;
    appendFileSync(join(folder, "ended"), `${JSON.stringify({ file: runningFile(), seconds })}\n`);
    startMs = performance.now();
  });
