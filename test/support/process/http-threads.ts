// Draws how many HTTP threads each node of a test cluster has, because a node with four processors starts them by default.

import { relative } from "node:path";
import { Prng } from "../../../src/base/lib/prng.ts";

const THREADS_MAX = 2;
/** How many clusters each test file has started. */
const started = new Map<string, number>();

/**
 * The settings of each node, from `SEED`, the test file and the clusters that it has started before. `NODE_THREADS=0,2,1`
 * names the numbers instead. Nothing is drawn with `RF_HTTP_THREADS`, or for a program that is no test, such as a benchmark.
 */
export function drawThreads(nodes: number): Readonly<Record<string, string>>[] {
  const { SEED = "1", NODE_THREADS, RF_HTTP_THREADS } = process.env;
  const file = relative(import.meta.dir, Bun.main);
  if (RF_HTTP_THREADS !== undefined || !file.endsWith(".test.ts")) return [];
  const before = started.get(file) ?? 0;
  started.set(file, before + 1);
  const random = new Prng(Bun.hash.crc32(`${SEED} ${file} ${before}`));
  const named = NODE_THREADS?.split(",");
  const counts = Array.from(
    { length: nodes },
    (_, node) => named?.[node % named.length] ?? String(random.below(THREADS_MAX + 1)),
  );
  console.log(`SEED=${SEED} NODE_THREADS=${counts.join()}`);
  return counts.map((count) => ({ RF_HTTP_THREADS: count }));
}
