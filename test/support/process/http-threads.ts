// Draws how many HTTP threads the nodes of tests have, because a node with four processors starts them by default.

import { runningFile } from "../../tiers.ts";
import { Prng } from "../prng.ts";

const THREADS_MAX = 2;
/** The files that test a node's contract, which must hold with and without threads. */
const CONTRACT = new Bun.Glob(
  "test/*/{contract/{node,node-rest,tls,transport,published,sql-answers,foreign-page,queue-workers,samples,client-{commands,library,worker}},http/rights,kafka/{admin,groups,records}}.test.ts",
);
/** How many clusters each test file has started. */
const started = new Map<string, number>();

/**
 * The settings of each node, from `SEED`, the test file and the clusters that it has started before. `NODE_THREADS=0,2,1`
 * names the numbers instead. Nothing is drawn with `RF_HTTP_THREADS`, or for a program that is no test, such as a benchmark.
 */
export function drawThreads(nodes: number): Readonly<Record<string, string>>[] {
  const { SEED = "1", NODE_THREADS, RF_HTTP_THREADS } = process.env;
  const file = runningFile();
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

/** The settings of a node outside a cluster. The contract's nodes have two threads at night and if `SEED` is even; others have none. */
export function singleNodeThreads(): Readonly<Record<string, string>> {
  const { SEED = "1", ALL_CASES, RF_HTTP_THREADS } = process.env;
  const hasThreads = ALL_CASES === "1" || Number(SEED) % 2 === 0;
  const drawn = hasThreads && CONTRACT.match(runningFile()) ? THREADS_MAX : 0;
  return { RF_HTTP_THREADS: RF_HTTP_THREADS ?? String(drawn), RF_HTTP_THREADS_FROM: "0" };
}
