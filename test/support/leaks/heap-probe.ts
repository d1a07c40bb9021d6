// Preloaded into a node. At SIGUSR2 it collects the main thread's garbage, and writes the bytes that remain to `HEAP_FILE`.

import { heapStats } from "bun:jsc";
import { writeFileSync } from "node:fs";

process.on("SIGUSR2", () => {
  Bun.gc(true);
  writeFileSync(process.env["HEAP_FILE"], `${heapStats().heapSize}`);
});
