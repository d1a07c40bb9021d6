// Preloaded into a node. At SIGUSR2 it collects the main thread's garbage, and writes the bytes that remain to `HEAP_FILE`: those of
// the heap's objects, and those of the allocator's small blocks, which native objects take.

import { heapStats } from "bun:jsc";
import { renameSync, writeFileSync } from "node:fs";

/** From this size on, blocks are the heap's own pages and buffers that come and go. */
const LARGE_BYTES = 16_384;

process.on("SIGUSR2", async () => {
  Bun.gc(true);
  // Native objects are freed after their wrappers.
  await Bun.sleep(20);
  Bun.gc(true);
  const { heapSize, mimallocDump } = heapStats({ dump: true });
  const native = mimallocDump.heaps
    .flatMap(({ pages }) => pages)
    .reduce(
      (sum, page) => sum + (page.block_size < LARGE_BYTES ? page.used * page.block_size : 0),
      0,
    );
  const path = process.env["HEAP_FILE"];
  writeFileSync(`${path}.new`, JSON.stringify({ heap: heapSize, native }));
  renameSync(`${path}.new`, path);
});
