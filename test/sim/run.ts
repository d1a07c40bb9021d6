// `bun run sim`: runs seeds from the command line. For a failure, it prints the command that repeats it.
//   --seed N               one seed; prints the end of its trace if it fails (--trace: the complete trace)
//   --seeds N [--from N]   many seeds; several processes can run different ranges at the same time
//   --cluster              simulates a cluster instead of a single node
//   --listeners            sends drawn requests to the HTTP and Kafka handlers of a simulated cluster
//   --teams                with --listeners: the requests are one team's, and must change nothing of another's
//   --family               simulates clusters in one bucket that are restored, taken over and copied
//   --watch                simulates a cluster with a faulty bucket, and compares its reports with restores
//   --usage                simulates typical use of one node without faults; checks totals and the work per turn
//   --plain                with --cluster: draws nothing of cluster/circumstances.ts by chance
//   --txn                  with --cluster: every seed has producers that use Kafka's transactions
//   --epochs               with --cluster: every seed has a group of Kafka's consumer protocol
//   --steer                with --cluster: every seed has time limits, rates, pauses and discards of work queues
//   --schedules            with --cluster: clients set, cancel and run schedules and timers
//   --hooks                with --cluster: senders of webhooks deliver and repeat events
//   --codecs               with --cluster: records name the codec of their producer
//   --zstd                 with --cluster: nodes compress their sealed files, die meanwhile, and get a flipped bit in one
//   --noqueues             with --cluster: no work queues, as in the seeds of cluster-seeds.txt; likewise --noproducers
//   --bucket               with --cluster: every seed has a bucket
//   --compact              with --cluster: every seed has a compacted topic
//   --bug NAME             plants a bug and stops at the seed that finds it

import { parseArgs } from "node:util";
import { CLUSTER_BUGS, optionsFor } from "./cluster/planted.ts";
import { findClusterBug, runClusterSeed } from "./cluster/run-seed.ts";
import { FAMILY_BUGS, runFamilySeed } from "./family/world.ts";
import { LISTENER_BUGS } from "./listeners/planted.ts";
import { runListenerSeed } from "./listeners/run-seed.ts";
import { BUGS } from "./planted.ts";
import { runSeed, type SeedResult } from "./run-seed.ts";
import { runUsageSeed, USAGE_BUGS } from "./usage.ts";
import { WATCH_BUGS } from "./watch/planted.ts";
import { runWatchSeed } from "./watch/world.ts";

const TRACE_LINES_SHOWN = 60;
const PROGRESS_MS = 5000;

const { values } = parseArgs({
  options: {
    seed: { type: "string" },
    seeds: { type: "string" },
    from: { type: "string", default: "1" },
    cluster: { type: "boolean", default: false },
    listeners: { type: "boolean", default: false },
    watch: { type: "boolean", default: false },
    family: { type: "boolean", default: false },
    teams: { type: "boolean", default: false },
    usage: { type: "boolean", default: false },
    plain: { type: "boolean", default: false },
    txn: { type: "boolean", default: false },
    epochs: { type: "boolean" },
    steer: { type: "boolean" },
    schedules: { type: "boolean", default: false },
    hooks: { type: "boolean", default: false },
    codecs: { type: "boolean", default: false },
    zstd: { type: "boolean", default: false },
    noqueues: { type: "boolean", default: false },
    noproducers: { type: "boolean", default: false },
    bucket: { type: "boolean", default: false },
    compact: { type: "boolean", default: false },
    bug: { type: "string" },
    trace: { type: "boolean", default: false },
    keepgoing: { type: "boolean", default: false },
  },
});

/** A function that runs one seed of a simulation. */
type Run = (seed: number, keepTrace: boolean) => SeedResult;

const run = chosenRun(values.bug);
const from = Number(values.from);
const count = Number(values.seeds ?? "200");
if (values.seed !== undefined) process.exit(one(Number(values.seed)));
const clusterBug = CLUSTER_BUGS.find((known) => values.cluster && known === values.bug);
if (clusterBug !== undefined) process.exit(find(clusterBug));
process.exit(many());

function bugOf<Name extends string>(
  known: readonly Name[],
  name: string | undefined,
): Name | undefined {
  if (name === undefined) return undefined;
  const found = known.find((bug) => bug === name);
  if (found !== undefined) return found;
  console.error(`There is no bug ${name}: ${known.join(", ")}`);
  return process.exit(64);
}

function chosenRun(name: string | undefined): Run {
  if (values.usage) return usageRun(name);
  if (values.family)
    return (seed, keepTrace) => runFamilySeed(seed, { bug: bugOf(FAMILY_BUGS, name), keepTrace });
  if (values.watch)
    return (seed, keepTrace) => runWatchSeed(seed, { bug: bugOf(WATCH_BUGS, name), keepTrace });
  if (values.listeners) return listenerRun(name);
  return values.cluster ? clusterRun(name) : oneNodeRun(name);
}

function listenerRun(name: string | undefined): Run {
  const bug = bugOf(LISTENER_BUGS, name);
  return (seed, keepTrace) => runListenerSeed(seed, { bug, keepTrace, teams: values.teams });
}

function oneNodeRun(name: string | undefined): Run {
  const bug = bugOf(BUGS, name);
  return (seed, keepTrace) => runSeed(seed, { bug, keepTrace });
}

function usageRun(name: string | undefined): Run {
  const bug = bugOf(USAGE_BUGS, name);
  return (seed, keepTrace) => runUsageSeed(seed, { bug, keepTrace });
}

function clusterRun(name: string | undefined): Run {
  const bug = bugOf(CLUSTER_BUGS, name);
  const options = {
    isPlain: values.plain,
    hasCompaction: values.compact,
    hasQueues: !values.noqueues,
    hasProducers: !values.noproducers,
    hasTransactions: values.txn,
    hasEpochMembers: values.epochs,
    hasSteering: values.steer,
    hasSchedules: values.schedules,
    hasHooks: values.hooks,
    hasCodecs: values.codecs,
    compresses: values.zstd,
    hasBucket: values.bucket,
    ...(bug && optionsFor(bug)),
  };
  return (seed, keepTrace) => runClusterSeed(seed, { ...options, keepTrace });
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

/** Searches for a seed that detects a planted bug in a cluster. Skips seeds in which the bug cannot occur. */
function find(bug: (typeof CLUSTER_BUGS)[number]): number {
  const found = findClusterBug(bug, from, count);
  if (found !== undefined) return report(run(found.seed, true), true);
  console.log(`${bug}: not found in ${count} worlds`);
  return 0;
}

function many(): number {
  const startedMs = performance.now();
  let shownMs = startedMs;
  let steps = 0;
  let writes = 0;
  let starts = 0;
  const failed: number[] = [];
  for (let done = 1; done <= count; done++) {
    const result = run(from + done - 1, false);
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
  return failed.length === 0 ? 0 : 1;
}

function report(result: SeedResult, withTrace: boolean): number {
  if (withTrace) console.log(result.lines.slice(-TRACE_LINES_SHOWN).join("\n"));
  const { failure } = result;
  console.log(failure instanceof Error ? (failure.stack ?? failure.message) : failure);
  const commit = Bun.spawnSync(["git", "rev-parse", "--short", "HEAD"]).stdout.toString().trim();
  const names = [
    "usage",
    "listeners",
    "teams",
    "family",
    "watch",
    "cluster",
    "plain",
    "txn",
    "epochs",
    "steer",
    "schedules",
    "hooks",
    "codecs",
    "zstd",
    "noqueues",
    "noproducers",
    "bucket",
    "compact",
  ] as const;
  const flags = names.flatMap((name) => (values[name] ? ` --${name}` : [])).join("");
  const planted = values.bug === undefined ? "" : ` --bug ${values.bug}`;
  console.log(`bun run sim${flags} --seed ${result.seed}${planted} # at ${commit}`);
  return 1;
}
