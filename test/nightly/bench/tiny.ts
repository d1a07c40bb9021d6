// Every documented benchmark at a tiny size. The figures mean nothing: a run shows that the benchmark still works.

import { expect, test } from "bun:test";
import { existsSync } from "node:fs";
import { join } from "node:path";
import { missingForKafka, missingNamespace, missingPeers, programs } from "../../../bench/plan.ts";
import { isAvailable } from "../../support/available.ts";
import { testDirectory } from "../../support/disk/test-directory.ts";

const ROOT = join(import.meta.dir, "../../..");
/** Some benchmarks build the binary unless they are given one, and other tests are running it. */
const BINARY = `dist/ayder-linux-${process.arch}`;
const BRIEF = "--rounds 1 --seconds 0.5";
/** `memory-load.ts` has no tiny size: it takes six minutes alone, and more beside the other files. */
const RUN_MS_MAX = 1_200_000;

/** A script of `bench` with its arguments, and a check for what it needs. */
type Run = readonly [command: string, missing?: () => readonly string[]];

const missingRedis = programs("redis-server");
const missingForCelery = programs("redis-server", "python3");
const missingMinio = programs("minio");

/** The runs, by the test file that has them. */
export const TINY_RUNS = {
  alone: [
    [`run.ts --against-previous --rounds 1 --scale 0.25 --binary ${BINARY}`],
    ["tail.ts --rate 100 --seconds 1 --connections 8"],
    ["floor.ts --rate 100 --seconds 1 --rounds 1"],
    ["ceiling.ts --seconds 1 --connections 8"],
    ["garbage.ts --requests 50"],
    ["published.ts --rounds 1 --seconds 1 --connections 8"],
    [`cluster-delay.ts ${BRIEF} --delays 1 --in-flight 8`],
    ["cluster-failover.ts --kills 1 --clients 2"],
    [`ratios.ts ${BRIEF}`],
    ["idle.ts --connections 100 --seconds 0.1 --starts 1"],
    ["quiet-topic.ts --rounds 1 --mb 1,2"],
    [`many-topics.ts ${BRIEF} --scale 0.01 --churn-seconds 2 --binary ${BINARY}`, programs("cc")],
    ["one-key.ts --rounds 1 --records 2000 --rest-ms 0"],
    ["queries.ts --rounds 1 --records 2000"],
    ["breadth/run.ts --items 2000"],
    ["otlp.ts --batches 100 --records 1000"],
    [`compaction.ts ${BRIEF} --updates 10000 --keys 1000`],
    ["import.ts --mb 10"],
    ["growth.ts --name transactional --no-targets"],
    [`load/run.ts --duration 1s --warmup 0s --binary ${BINARY}`],
    ["micro/run.ts --tiny"],
    [
      `reads/run.ts --rounds 1 --seconds 0.02 --live-seconds 0.2 --scale 0.02 --binary ${BINARY}`,
      programs("cc"),
    ],
  ],
  memory: [
    ["large-node.ts --seconds 1 --gib 0.01", missingNamespace],
    ["memory.ts --mib 256 --only keys", missingNamespace],
    ["memory-load.ts --mib 512", missingNamespace],
    ["crowds.ts --mib 256 --only getKey"],
  ],
  bucket: [
    ["bucket-costs.ts 2"],
    // With less, all records are in the newest log files, and none in a pack.
    ["bucket.ts replay --local-mib 32", missingMinio],
    ["bucket.ts latency --local-mib 8 --rounds 1 --seconds 1", missingMinio],
    ["bucket.ts history restore disk --local-mib 8 --disk-mib 8 --rounds 1", missingMinio],
  ],
  brokers: [
    [
      "availability.ts --rounds 1 --seconds 0.5 --mb 1 --only slow,stall,pause,restart,kcat,kill,silence",
      programs("cc", "etcd", "kcat"),
    ],
    [
      `kafka/run.ts --rounds 1 --scale 0.01 --only read-100,latency --binary ${BINARY}`,
      missingForKafka,
    ],
    [`kafka/disk.ts --mb 1 --wait 0 --binary ${BINARY}`, missingForKafka],
    ["peers/run.ts --rounds 1 --seconds 2 --in-flight 8", missingPeers],
    [`rivals/run.ts ${BRIEF} --warm 0.1 --scale 0.05 --binary ${BINARY}`, programs("cc")],
  ],
  clients: [
    [`sql.ts --rounds 1 --records 2000 --binaries ${BINARY}`, programs()],
    [`catch-up.ts --rounds 1 --records 2000 --binary ${BINARY}`, programs("node", "git")],
    [`client.ts ${BRIEF}`, missingRedis],
    ["workers.ts --rounds 1 --jobs 50 --concurrency 4 --prefetch 0", missingRedis],
    ["workers.ts --rounds 1 --jobs 50 --concurrency 4 --tasks", missingRedis],
    ["python-workers.ts --rounds 1 --jobs 1000 --concurrency 1", missingForCelery],
    ["celery.ts --rounds 1 --tasks 50", missingForCelery],
    [
      `task-workers.ts --rounds 1 --seconds 2 --scale 0.3 --binary ${BINARY}`,
      programs("redis-server", "python3", "node"),
    ],
  ],
} satisfies Record<string, readonly Run[]>;

/** Declares a test for each run. Its data and summaries go to a temporary directory. */
export function testRuns(runs: readonly Run[]): void {
  const hasBinary = isAvailable("npm run build", existsSync(join(ROOT, BINARY)));
  for (const [command, missing] of runs) {
    const lacking = missing?.() ?? [];
    for (const need of lacking) isAvailable(need, false);
    test.skipIf(!hasBinary || lacking.length > 0)(
      `bench/${command} prints its figures`,
      async () => {
        const directory = testDirectory();
        const child = Bun.spawn([process.execPath, ...`bench/${command}`.split(" ")], {
          cwd: ROOT,
          env: { ...process.env, BENCH_DIR: directory, BENCH_RESULTS: directory },
          stderr: "pipe",
          timeout: RUN_MS_MAX,
        });
        const [output, errors] = await Promise.all([child.stdout.text(), child.stderr.text()]);
        expect(await child.exited, output + errors).toBe(0);
        expect(output).toMatch(/\d/);
        expect(output).not.toMatch(/NaN|undefined/);
      },
      RUN_MS_MAX + 10_000,
    );
  }
}
