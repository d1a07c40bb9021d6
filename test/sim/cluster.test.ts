// Runs the simulator of clusters: a few seeds, the seeds that once failed, and seeds with a planted bug, which must be found.

import { describe, expect, test } from "bun:test";
import { Prng } from "../../src/lib/prng.ts";
import { planOf } from "./cluster/circumstances.ts";
import type { ClusterPlan } from "./cluster/plan.ts";
import { CLUSTER_BUGS, type ClusterBug } from "./cluster/planted.ts";
import { findClusterBug, runClusterSeed } from "./cluster/run-seed.ts";
import { ClusterWorld } from "./cluster/world.ts";

const QUICK_SEEDS = 40;
const SEEDS_PER_TEST = 10;
/**
 * The seed at which the search for each planted bug starts. The bug was last found by that seed, so the search usually ends at once.
 * After a change of the simulator, a bug may be found by a later seed.
 */
const SEARCH_FROM: Record<ClusterBug, number> = {
  vote_not_synced: 205,
  candidate_log_not_compared: 40,
  old_term_committed_by_counting: 128,
  commit_before_own_sync: 4,
  two_writes_in_flight: 133,
  truncation_in_place: 77,
  configuration_not_persisted: 670,
  wiped_voter_votes: 35,
  refusal_from_pending_state: 4,
  stale_term_append_accepted: 71,
  ack_with_corrupt_entry: 1,
  learner_counted_as_voter: 3,
  read_without_barrier: 2,
  pending_state_ignored: 4,
  missing_log_unnoticed: 35,
  old_copy_unnoticed: 28,
  lease_not_logged: 7,
  late_worker_counts: 4,
  dead_letter_copied_again: 8,
  producer_state_not_applied: 8,
  producer_answered_before_commit: 8,
  bucket_deleted_by_current_state: 25,
  bucket_time_search_local: 4,
  tombstones_early: 12,
  bucket_evicted_before_commit: 4,
  bucket_writer_reused: 5,
  kafka_members_forgotten: 91,
  http_members_forgotten: 91,
  assignment_before_commit: 91,
  epoch_raised_by_leader: 25,
  epoch_without_revocation: 2,
  block_per_key: 107,
  members_hold_nothing: 59,
  deletion_credited_again: 19,
  stale_compaction_point: 509,
  rejected_file_unchecked: 178,
  passed_records_unhidden: 325,
  queue_leases_holes: 23,
  aborted_record_replaces: 246,
  aborted_end_not_passed: 23,
  aborted_records_exported: 23,
  steering_start_forgotten: 4,
  steering_rate_per_request: 8,
  steering_pause_ignored: 17,
  compressed_not_synced: 8,
  compressed_table_unchecked: 2,
  schedule_progress_apart: 2,
  schedule_pending_ignored: 18,
  schedule_survives_topic: 2,
  hook_pending_ignored: 2,
  hook_forgotten_early: 3,
};
/** Number of seeds within which a planted bug must be found. */
const BUG_SEEDS_MAX = 400;

const permanent = (await Bun.file(new URL("./cluster-seeds.txt", import.meta.url)).text())
  .split("\n")
  .filter((line) => line !== "" && !line.startsWith("#"))
  .map((line): [number, string] => [Number.parseInt(line, 10), line.replace(/^\d+ /, "")]);

/** Simulates one seed. On failure, the error says how to reproduce the run. */
function live(seed: number, flags: readonly string[] = []): void {
  const { failure } = runClusterSeed(seed, {
    isPlain: flags.includes("--plain"),
    hasQueues: !flags.includes("--noqueues"),
    hasProducers: !flags.includes("--noproducers"),
  });
  if (failure !== undefined)
    throw new Error(["bun run sim --cluster --seed", seed, ...flags].join(" "), { cause: failure });
}

/** The options of a seed in `cluster-seeds.txt`, by the first word of its text. */
const FLAGS: Record<string, readonly string[]> = {
  "all:": [],
  "producers:": ["--plain"],
  "queues:": ["--plain", "--noproducers"],
};

describe("simulations of several nodes", () => {
  const blocks = Array.from({ length: QUICK_SEEDS / SEEDS_PER_TEST }, (_, i) => i * SEEDS_PER_TEST);
  test.each(blocks)("violate no invariant in the seeds after %d", (first) => {
    for (let seed = first + 1; seed <= first + SEEDS_PER_TEST; seed++) live(seed);
  });

  test.each(permanent)("violate no invariant in seed %d: %s", (seed, text) =>
    live(seed, FLAGS[text.split(" ")[0] ?? ""] ?? ["--plain", "--noqueues", "--noproducers"]),
  );

  test("reach redrives with and without the original record, keys that are stuck, commits of members, members that outlast their leader, and repeated batches", () => {
    const reached = { held: 0, copied: 0, gathered: 0, pages: 0, repeated: 0, kafka: 0, http: 0 };
    for (let seed = 1; seed <= BUG_SEEDS_MAX && Object.values(reached).includes(0); seed++) {
      const world = new ClusterWorld(seed, { isPlain: true });
      world.run();
      reached.repeated += world.producers.counts.repeated;
      reached.kafka += world.clients.consumers.steady.wentOn.kafka;
      reached.http += world.clients.consumers.steady.wentOn.http;
      reached.pages += world.clients.consumers.committed.length;
      for (const kind of ["held", "copied", "gathered"] as const)
        reached[kind] += world.ledger.queues.counts[kind];
    }
    expect(Object.values(reached)).not.toContain(0);
  });

  test.each([
    [1091, "a search by time passes a segment that has lost all records of the partition"],
    [268, "a pack is damaged on its way during a search, and whole at its end"],
    [397, "a topic is deleted while its records are gathered"],
  ])("violate no invariant with a bucket in seed %d: %s", (seed) => {
    expect(runClusterSeed(seed, { isPlain: true, hasBucket: true }).failure).toBeUndefined();
  });

  test.each([
    [89, "the first leader of a new cluster dies early", false],
    [35, "each purge outlasts the wait of its checkpoint", undefined],
  ])("come to rest with a bucket in seed %d: %s", (seed, _, hasSteering) => {
    expect(runClusterSeed(seed, { hasBucket: true, hasSteering }).failure).toBeUndefined();
  });

  test("commit and abort transactions of Kafka, also across leaders and beside late requests", () => {
    const reached = { committed: 0, aborted: 0, carried: 0, late: 0 };
    for (let seed = 1; seed <= BUG_SEEDS_MAX && Object.values(reached).includes(0); seed++) {
      const world = new ClusterWorld(seed, { isPlain: true, hasTransactions: true });
      world.run();
      for (const name of ["committed", "aborted", "carried", "late"] as const)
        reached[name] += world.transactors?.counts[name] ?? 0;
    }
    expect(Object.values(reached)).not.toContain(0);
  });

  test("fire each due time of schedules once, also on a node that starts from a restore", () => {
    const reached: Record<string, number> = {};
    for (let seed = 1; seed <= 12; seed++) {
      const options = { isPlain: true, hasSchedules: true, hasBucket: seed % 3 === 0 };
      const world = new ClusterWorld(seed, options);
      world.run();
      const { counts, ledger } = world.schedules ?? {};
      for (const [what, count] of Object.entries({ ...counts, ...ledger?.counts }))
        reached[what] = (reached[what] ?? 0) + count;
    }
    const firings = ["timers", "periods", "crons", "late", "skips", "runs", "restored"];
    const others = ["cancelled", "gone", "limit_exceeded", "disk_full", "redirect_to_leader"];
    expect([...firings, ...others].filter((what) => !reached[what])).toEqual([]);
  });

  test("store each event of a webhook once in its period, and forget it afterwards", () => {
    const reached = new Set<string>();
    for (const seed of [3, 4, 7]) {
      const world = new ClusterWorld(seed, { isPlain: true, hasHooks: true });
      world.run();
      const { counts, ledger } = world.hooks ?? {};
      for (const [what, count] of Object.entries({ ...counts, ...ledger?.counts }))
        if (count > 0) reached.add(what);
      if (world.nodes.some(({ copies }) => copies > 0)) reached.add("resync");
    }
    const repeats = ["atOnce", "late", "nextLeader", "redirect_to_leader", "storedAgain"];
    expect([...reached]).toContainValues([...repeats, "expired", "gone", "overloaded", "resync"]);
  });

  test("keep the codecs of records through a re-sync, compaction, compression and a repair", () => {
    const features = { compresses: true, hasCompaction: true, hasTransactions: true };
    const world = new ClusterWorld(2, {
      isPlain: true,
      hasQueues: false,
      hasCodecs: true,
      ...features,
    });
    world.run();
    expect([
      world.clients.produces.some(({ stored, codec }) => stored !== undefined && codec !== 0),
      world.ledger.compacted.recordsOf(0).some(({ codec }) => codec !== 0),
      world.nodes.some(({ copies }) => copies > 0),
      (world.compaction?.holes ?? 0) > 0,
      (world.compressed?.counts.repairs ?? 0) > 0,
    ]).not.toContain(false);
  });

  test("compress sealed files through crashes, and repair a flipped bit in one", () => {
    const reached = { compressed: 0, deaths: 0, repairs: 0 };
    for (let seed = 1; seed <= 12; seed++) {
      const world = new ClusterWorld(seed, { isPlain: true, hasQueues: false, compresses: true });
      world.run();
      for (const what of ["compressed", "deaths", "repairs"] as const)
        reached[what] += world.compressed?.counts[what] ?? 0;
    }
    expect(Object.values(reached)).not.toContain(0);
  });

  test("remove replaced records and tombstones of a compacted topic, and keep its last values", () => {
    let isReached = false;
    for (let seed = 1; seed <= BUG_SEEDS_MAX && !isReached; seed++) {
      const world = new ClusterWorld(seed, { isPlain: true, hasCompaction: true });
      world.run();
      isReached = (world.compaction?.holes ?? 0) > 0 && world.compaction?.hasPurged === true;
    }
    expect(isReached).toBe(true);
  });

  test("ignore the vote of a member on an old copy, also after a re-sync of the candidate", () => {
    const { failure } = runClusterSeed(181, {
      isPlain: true,
      hasCompaction: true,
      hasTransactions: true,
    });
    expect(failure).toBeUndefined();
  });

  test("restore their backups from a bucket, and delete and replace packs there", () => {
    const reached = { restores: 0, deletedPacks: 0, replacedPacks: 0 };
    for (let seed = 25; seed <= BUG_SEEDS_MAX && Object.values(reached).includes(0); seed++) {
      const world = new ClusterWorld(seed, { isPlain: true, hasBucket: true });
      world.run();
      reached.restores += world.backup?.counts.restores ?? 0;
      reached.deletedPacks += world.backup?.counts.deletedPacks ?? 0;
      reached.replacedPacks += world.backup?.counts.replacedPacks ?? 0;
    }
    expect(Object.values(reached)).not.toContain(0);
  });

  test("draw each feature, limit and kind of recovery within the quick seeds", () => {
    const plans = Array.from({ length: QUICK_SEEDS }, (_, i) => planOf(new Prng(i + 1), {}));
    const drawn = (isIn: (plan: ClusterPlan) => boolean | undefined): boolean => plans.some(isIn);
    expect([
      drawn(({ hasBucket }) => hasBucket),
      drawn(({ hasTransactions }) => hasTransactions),
      drawn(({ hasCompaction, changesPolicy }) => hasCompaction && changesPolicy),
      drawn(({ hoardShare }) => hoardShare > 0),
      drawn(({ upgrade }) => upgrade?.from === 2),
      drawn(({ upgrade }) => upgrade?.from === 3),
      drawn(({ recovery }) => recovery?.isWiped && recovery.damagedShare > 0),
      drawn(({ recovery }) => recovery?.isWiped === false),
    ]).not.toContain(false);
  });

  test("reach upgrades, repairs, copies beside damaged files, changes of policy, and full budgets", () => {
    const reached = { upgrades: 0, repairs: 0, copiesBesideDamage: 0, policies: 0, refusals: 0 };
    for (let seed = 1; seed <= BUG_SEEDS_MAX && Object.values(reached).includes(0); seed++) {
      const world = new ClusterWorld(seed);
      const { upgrade, recovery, hasCompaction, hoardShare } = world.plan;
      const mayReach =
        (reached.upgrades === 0 && upgrade !== undefined) ||
        (reached.copiesBesideDamage === 0 && recovery?.isWiped && recovery.damagedShare > 0) ||
        (reached.repairs === 0 && (recovery?.repairs ?? 0) > 0) ||
        (reached.policies === 0 && hasCompaction && world.plan.changesPolicy) ||
        (reached.refusals === 0 && hoardShare > 0);
      if (!mayReach) continue;
      world.run();
      const { upgrades, repairs, copies, damagedFiles } = world.recovery.counts;
      reached.upgrades += upgrades;
      reached.repairs += repairs;
      reached.copiesBesideDamage += Math.min(copies, damagedFiles);
      reached.policies += world.compaction?.policies ?? 0;
      reached.refusals += world.hoarders.refusals;
    }
    expect(Object.values(reached)).not.toContain(0);
  });

  test("are the same when a seed runs twice", () => {
    const hashes = new Set<number>();
    for (let seed = 1; seed <= 5; seed++) {
      const first = runClusterSeed(seed, { keepTrace: true });
      const again = runClusterSeed(seed, { keepTrace: true });
      expect(again.lines).toEqual([...first.lines]);
      expect(again.hash).toBe(first.hash);
      hashes.add(first.hash);
    }
    expect(hashes.size).toBe(5);
  });
});

describe("planted bugs", () => {
  test.each([...CLUSTER_BUGS])("%s is found", (bug) => {
    const found = findClusterBug(bug, SEARCH_FROM[bug], BUG_SEEDS_MAX);

    expect(found?.failure).toBeDefined();
    if (process.env["SHOW_BUGS"] === "1")
      console.log(`${bug}: found by seed ${found?.seed}: ${String(found?.failure).slice(0, 200)}`);
  });
});
