// The benchmarks that `npm run bench` runs, with their arguments and the programs that they need. The arguments keep the
// whole run at about an hour on two cores.

import { PEERS } from "./peers/systems.ts";

/** A benchmark whose figures the README or a benchmark page shows. */
export interface Benchmark {
  readonly name: string;
  /** Scripts with their arguments. Each writes one summary to `bench/results`. */
  readonly commands: readonly string[];
  /** Names what the benchmark needs and this machine lacks. */
  readonly missing: () => readonly string[];
}

/** Returns a check that names those of the programs that are not installed. */
export const programs =
  (...names: readonly string[]) =>
  (): string[] =>
    names.filter((name) => Bun.which(name) === null);

/** What the comparisons with Kafka lack here. */
export const missingForKafka: Benchmark["missing"] = programs(
  "go",
  "java",
  ...(process.env["KAFKA_LIBS"] ? [] : ["mvn"]),
);

/** The other systems that are not installed, each with advice. */
export const missingPeers = (): string[] =>
  PEERS.flatMap((peer) => {
    const advice = peer.missing();
    return advice === undefined ? [] : [`${peer.name} (${advice})`];
  });

const missingRivals = (): string[] => [
  ...programs("cc")(),
  ...(process.env["DS_BIN"] ? [] : ["Durable Streams (DS_BIN)"]),
];

/** What this machine lacks to show a node a memory limit. */
export const missingNamespace = (): string[] =>
  Bun.which("unshare") !== null && Bun.spawnSync(["unshare", "--mount", "true"]).success
    ? []
    : ["unshare, run as root"];

const entry = (name: string, missing: Benchmark["missing"], ...commands: string[]): Benchmark => ({
  name,
  missing,
  commands,
});

const PLAN: readonly Benchmark[] = [
  entry("kafka", missingForKafka, "bench/kafka/run.ts"),
  entry("kafka-disk", missingForKafka, "bench/kafka/disk.ts"),
  entry("peers", missingPeers, "bench/peers/run.ts --rounds 3 --seconds 2"),
  entry("rivals", missingRivals, "bench/rivals/run.ts --only a64,c-json,d,e --warm 4"),
  entry("tail", programs(), "bench/tail.ts"),
  entry("floor", programs(), "bench/floor.ts"),
  entry("ceiling", programs(), "bench/ceiling.ts"),
  entry("garbage", programs(), "bench/garbage.ts"),
  entry("published", programs(), "bench/published.ts"),
  entry("delay", programs(), "bench/cluster-delay.ts"),
  entry("ratios", programs(), "bench/ratios.ts --seconds 2"),
  entry("failover", programs(), "bench/cluster-failover.ts --kills 20"),
  entry("availability", programs("cc", "etcd", "kcat"), "bench/availability.ts"),
  entry("idle", programs(), "bench/idle.ts"),
  entry("quiet-topic", programs(), "bench/quiet-topic.ts"),
  entry("one-key", programs(), "bench/one-key.ts"),
  entry("client", programs("redis-server"), "bench/client.ts"),
  entry(
    "workers",
    programs("redis-server"),
    "bench/workers.ts",
    "bench/workers.ts --prefetch 0 --name workers-no-prefetch",
    "bench/workers.ts --tasks --jobs 10000 --concurrency 16,64 --name tasks",
  ),
  entry("python-workers", programs("redis-server", "python3"), "bench/python-workers.ts"),
  entry("celery", programs("redis-server", "python3"), "bench/celery.ts"),
  entry("compaction", programs(), "bench/compaction.ts --seconds 3"),
  entry("import", programs(), "bench/import.ts --mb 200"),
  entry(
    "bucket",
    programs("minio"),
    "bench/bucket.ts replay --local-mib 64",
    "bench/bucket.ts latency --local-mib 64 --seconds 2",
    "bench/bucket.ts history --local-mib 64",
    "bench/bucket.ts restore --local-mib 64",
    "bench/bucket.ts disk --disk-mib 2048",
  ),
  entry("large-node", missingNamespace, "bench/large-node.ts --seconds 60"),
];

/** The benchmarks named in `only` (default: all) and not in `without`, in the order of the plan. Throws for an unknown name. */
export function choose(only?: readonly string[], without: readonly string[] = []): Benchmark[] {
  const names = PLAN.map(({ name }) => name);
  const unknown = [...(only ?? []), ...without].find((name) => !names.includes(name));
  if (unknown !== undefined)
    throw new Error(`No benchmark has the name "${unknown}"; the names are ${names.join(", ")}`);
  return PLAN.filter(({ name }) => (only ?? names).includes(name) && !without.includes(name));
}
