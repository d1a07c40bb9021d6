// `bun run sim`: runs seeds from the command line. For a failure, it prints the command that repeats it.
//   --seed N               one seed; prints the end of its trace if it fails (--trace: the complete trace)
//   --seeds N [--from N]   many seeds, and how often each pair of features met (--keepgoing: past a failure)
//   --cluster              simulates a cluster instead of a single node
//   --listeners            sends drawn requests to the HTTP and Kafka handlers of a simulated cluster
//   --family               simulates clusters in one bucket that are restored, taken over and copied
//   --watch                simulates a cluster with a faulty bucket, and compares its reports with restores
//   --disks                simulates nodes whose small disks fill up, are freed and are replaced
//   --usage                simulates typical use of one node without faults; checks totals and the work per turn
//   --NAME, --no-NAME      turns a feature on or off, whatever the seed draws
//   --all, --plain         turns all other features on, or off
//   --bug NAME             plants a bug and stops at the seed that has its violation

import { parseArgs } from "node:util";
import { CLUSTER_FEATURES } from "./cluster/features.ts";
import { runClusterSeed } from "./cluster/run-seed.ts";
import { CLUSTER_PLANTED } from "./cluster/sightings.ts";
import { COMPRESSION } from "./compression.ts";
import { DISK_FEATURES } from "./disks/plan.ts";
import { DISK_PLANTED } from "./disks/planted.ts";
import { runDiskSeed } from "./disks/world.ts";
import { FAMILY_PLANTED, runFamilySeed } from "./family/world.ts";
import { type Chances, Meetings, overridesOf } from "./features.ts";
import { LISTENER_FEATURES } from "./listeners/features.ts";
import { LISTENER_PLANTED } from "./listeners/planted.ts";
import { runListenerSeed } from "./listeners/run-seed.ts";
import { NODE_FEATURES } from "./plan.ts";
import { PLANTED } from "./planted.ts";
import { runSeed, type SeedResult } from "./run-seed.ts";
import { type Findable, findBug, type SeedOptions } from "./search.ts";
import { runUsageSeed, USAGE_PLANTED } from "./usage.ts";
import { PLANTS } from "./watch/planted.ts";
import { runWatchSeed } from "./watch/world.ts";

const TRACE_LINES_SHOWN = 60;
const PROGRESS_MS = 5000;

interface Simulator {
  run(seed: number, options: SeedOptions<string, string>): SeedResult;
  readonly chances: Chances<string>;
  readonly bugs: Readonly<Record<string, Findable>>;
}

const ONE_NODE: Simulator = { run: runSeed, chances: NODE_FEATURES, bugs: PLANTED };
const SIMULATORS: Record<string, Simulator> = {
  cluster: { run: runClusterSeed, chances: CLUSTER_FEATURES, bugs: CLUSTER_PLANTED },
  listeners: { run: runListenerSeed, chances: LISTENER_FEATURES, bugs: LISTENER_PLANTED },
  family: { run: runFamilySeed, chances: COMPRESSION, bugs: FAMILY_PLANTED },
  watch: { run: runWatchSeed, chances: COMPRESSION, bugs: PLANTS },
  disks: { run: runDiskSeed, chances: DISK_FEATURES, bugs: DISK_PLANTED },
  usage: { run: runUsageSeed, chances: COMPRESSION, bugs: USAGE_PLANTED },
};

const given = process.argv.slice(2);
const simulator =
  Object.entries(SIMULATORS).find(([name]) => given.includes(`--${name}`))?.[1] ?? ONE_NODE;
const names = [
  ...Object.keys(SIMULATORS),
  ...Object.keys(simulator.chances).flatMap((name) => [name, `no-${name}`]),
  ...["all", "plain"],
];
const { values } = parseArgs({
  options: {
    ...Object.fromEntries(names.map((name) => [name, { type: "boolean" } as const])),
    seed: { type: "string" },
    seeds: { type: "string", default: "200" },
    from: { type: "string" },
    bug: { type: "string" },
    trace: { type: "boolean", default: false },
    keepgoing: { type: "boolean", default: false },
  },
});
const { bug } = values;
const planted = simulator.bugs[bug ?? ""];
const switches = given.filter((word) => names.includes(word.slice(2)));
const features = { ...planted?.features, ...overridesOf(simulator.chances, switches) };
const from = Number(values.from ?? planted?.hint ?? 1);
const count = Number(values.seeds);
const run = (seed: number, keepTrace: boolean): SeedResult =>
  simulator.run(seed, { bug, features, keepTrace });
process.exit(main());

function main(): number {
  if (bug !== undefined && planted === undefined) {
    console.error(`There is no bug ${bug}: ${Object.keys(simulator.bugs).join(", ")}`);
    return 64;
  }
  if (values.seed !== undefined) return one(Number(values.seed));
  if (bug === undefined || planted === undefined) return many();
  return one(findBug(bug, { ...planted, features, hint: from }, simulator.run).seed);
}

function one(seed: number): number {
  const result = run(seed, true);
  if (values.trace) console.log(result.lines.join("\n"));
  if (result.failure !== undefined) return report(result, !values.trace);
  console.log(
    `seed ${seed}: passed, ${result.steps} steps, ${result.starts} starts, ${result.writes} writes, trace ${result.hash.toString(16)}`,
  );
  return 0;
}

function many(): number {
  const startedMs = performance.now();
  let shownMs = startedMs;
  let steps = 0;
  let writes = 0;
  let starts = 0;
  const failed: number[] = [];
  const meetings = new Meetings(simulator.chances);
  for (let done = 1; done <= count; done++) {
    const result = run(from + done - 1, false);
    meetings.add(result.features ?? []);
    steps += result.steps;
    writes += result.writes;
    starts += result.starts;
    if (result.failure !== undefined) {
      if (!values.keepgoing) return report(run(result.seed, true), true);
      failed.push(result.seed);
      console.log(`seed ${result.seed}: ${String(result.failure).slice(0, 200)}`);
    }
    const nowMs = performance.now();
    if (nowMs - shownMs < PROGRESS_MS && done < count) continue;
    shownMs = nowMs;
    const rate = (done * 1000) / (nowMs - startedMs);
    console.log(
      `${done}/${count} seeds to ${result.seed}, ${rate.toFixed(1)}/s, ${steps} steps, ${starts} starts, ${writes} writes, ${failed.length} failed`,
    );
  }
  console.log(`Seeds in which features met:\n${meetings}`);
  return failed.length === 0 ? 0 : 1;
}

function report(result: SeedResult, withTrace: boolean): number {
  if (withTrace) console.log(result.lines.slice(-TRACE_LINES_SHOWN).join("\n"));
  const { failure } = result;
  console.log(failure instanceof Error ? (failure.stack ?? failure.message) : failure);
  const commit = Bun.spawnSync(["git", "rev-parse", "--short", "HEAD"]).stdout.toString().trim();
  const words = [...switches, "--seed", result.seed, ...(bug ? ["--bug", bug] : [])];
  console.log(`bun run sim ${words.join(" ")} # at ${commit}`);
  return 1;
}
