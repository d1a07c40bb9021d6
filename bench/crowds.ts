// Sends every route its largest request from many clients at once: first on an empty node, which warms it up, and then beside a
// full pool. Prints the replies and the peak of memory of each crowd.
// Usage: bun build.ts && bun bench/crowds.ts [--mib 512] [--only ingest] [--threads 2]; `AYDER_BINARY` selects another release.

import { rmSync } from "node:fs";
import { parseArgs } from "node:util";
import { metrics } from "../test/support/process/node-client.ts";
import { scratchDirectory } from "./load/servers.ts";
import { crowds, fillPool, routesOf } from "./memory/crowds.ts";
import { storeLargest } from "./memory/largest.ts";
import { startLimited } from "./memory/limited.ts";

const { values } = parseArgs({
  options: {
    mib: { type: "string", default: "512" },
    only: { type: "string", default: "." },
    threads: { type: "string", default: "auto" },
  },
});
const dataDir = scratchDirectory("crowds");
const env = { RF_MEMORY_BYTES: `${values.mib}MiB`, RF_HTTP_THREADS: values.threads };

try {
  await using node = await startLimited(Number(values.mib), { dataDir, wrapper: [], env });
  // Beside a full pool, the node may refuse so large a reply.
  const routes = await routesOf(node);
  await storeLargest(node);
  for (const state of ["empty", "full"]) {
    if (state === "full") await fillPool(node);
    let highestMib = 0;
    for await (const { name, wanted, replies, largestReplyBytes, peakMib, ms } of crowds(
      node,
      new RegExp(values.only),
      routes,
    )) {
      highestMib = Math.max(highestMib, peakMib);
      const odd = wanted === undefined || wanted in replies ? "" : `, none with ${wanted}`;
      console.log(
        `${state} ${name}: ${peakMib} MiB, ${ms} ms, ${JSON.stringify(replies)}, up to ${largestReplyBytes} bytes${odd}`,
      );
    }
    const names = [
      "memory_pool_bytes",
      "memory_process_bytes",
      "gc_pauses_total",
      "gc_pause_seconds_total",
      "code_drops_total",
    ];
    const figures = await metrics(
      node.url,
      names.map((name) => `ayder_${name}`),
    );
    console.log(
      `${state}: ${highestMib} MiB at most;`,
      names.map((name, i) => `${name} ${figures[i]}`).join(", "),
    );
  }
} finally {
  rmSync(dataDir, { recursive: true, force: true });
}
