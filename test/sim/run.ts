// `bun run sim`: runs seeds from the command line. For a failure, it prints the command that repeats it.
//   --seed N               one seed; prints the end of its trace if it fails (--trace: the complete trace)
//   --seeds N [--from N]   many seeds, and how often each pair of features met (--keepgoing: past a failure)
//   --node                 simulates a single node (the default)
//   --cluster              simulates a cluster
//   --listeners            sends drawn requests to the HTTP and Kafka handlers of a simulated cluster
//   --family               simulates clusters in one bucket that are restored, taken over and copied
//   --watch                simulates a cluster with a faulty bucket, and compares its reports with restores
//   --disks                simulates nodes whose small disks fill up, are freed and are replaced
//   --letters              simulates dead jobs whose queues and topics are deleted and created again
//   --positions            simulates readers that resume after restores, and in new topics of the same name
//   --rights               simulates changes of rights in the middle of groups and transactions
//   --fairness             simulates a work queue whose workers are never free; no job may starve
//   --availability         simulates a cluster on slow machines; writes must commit within a bound
//   --usage                simulates typical use of one node without faults; checks totals and the work per turn
//   --NAME, --no-NAME      turns a feature on or off, whatever the seed draws
//   --all, --plain         turns all other features on, or off
//   --bug NAME             plants a bug and stops at the seed that has its violation

import { parseArgs } from "node:util";
import { Meetings, overridesOf } from "./features.ts";
import type { SeedResult } from "./run-seed.ts";
import { findBug } from "./search.ts";
import { SIMULATORS } from "./simulators.ts";

const TRACE_LINES_SHOWN = 60;
const PROGRESS_MS = 5000;

const given = process.argv.slice(2);
const simulator =
  SIMULATORS[Object.keys(SIMULATORS).find((name) => given.includes(`--${name}`)) ?? "node"]!;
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
