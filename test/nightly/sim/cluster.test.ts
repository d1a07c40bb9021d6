// Runs the simulator of clusters: a few seeds as they are drawn, and for each feature enough seeds to reach its rare cases.

import { describe, expect, test } from "bun:test";
import { planOf } from "../../sim/cluster/circumstances.ts";
import { CLUSTER_FEATURES, type ClusterFeature, usedIn } from "../../sim/cluster/features.ts";
import { ClusterWorld } from "../../sim/cluster/world.ts";
import { Meetings, namesOf, only, overridesOf } from "../../sim/features.ts";
import { Prng } from "../../support/prng.ts";

const meetings = new Meetings(CLUSTER_FEATURES);
/** Those of the first seeds that draw a pair of features for the first time. */
const QUICK_SEEDS = Array.from({ length: 60 }, (_, i) => i + 1).filter((seed) => {
  const before = meetings.missing().length;
  meetings.add(namesOf(planOf(new Prng(seed)).features));
  return meetings.missing().length < before;
});
const SEARCHED_SEEDS = 200;

type Reach = [
  features: ClusterFeature[],
  cases: string,
  counts: (world: ClusterWorld) => object | undefined,
];

/** Cases that a simulation with these features must reach, or its judges would check nothing. */
const REACHES: Reach[] = [
  [["queues", "retention"], "held copied gathered", ({ ledger }) => ledger.queues.counts],
  [
    ["queues", "steering"],
    "kept revived merged cancelled atMax",
    ({ ledger }) => ledger.queues.verbs.counts,
  ],
  [
    ["queues", "steering"],
    "unread followers removed",
    ({ ledger }) => ledger.queues.discards.counts,
  ],
  [["queues", "retention"], "lossy harmless retained", ({ ledger }) => ledger.losses.counts],
  [["producers"], "repeated", ({ producers }) => producers.counts],
  [
    ["groups"],
    "kafka http pages",
    ({ clients: { consumers } }) => ({
      ...consumers.steady.wentOn,
      pages: consumers.committed.length,
    }),
  ],
  [["txn"], "committed aborted carried late", ({ transactors }) => transactors?.counts],
  [
    ["schedules"],
    "timers periods crons late skips runs cancelled resumed ended gone limit_exceeded disk_full redirect_to_leader",
    ({ schedules }) => ({ ...schedules?.counts, ...schedules?.ledger.counts }),
  ],
  [["schedules", "bucket"], "restored", ({ schedules }) => schedules?.counts],
  [
    ["hooks"],
    "atOnce late nextLeader redirect_to_leader storedAgain expired gone overloaded resync",
    ({ hooks, nodes }) => ({
      ...hooks?.counts,
      ...hooks?.ledger.counts,
      resync: hooks && nodes.some(({ copies }) => copies > 0),
    }),
  ],
  [
    ["batches", "producers", "retention"],
    "whole cut fetched",
    ({ batches, ledger }) => ({ ...batches.counts, ...ledger.sizes.counts }),
  ],
  [["zstd"], "compressed deaths repairs", ({ compressed }) => compressed?.counts],
  [
    ["sorting", "wide", "keys"],
    "sorted deaths shared changes skips",
    ({ sorts, sets, watches }) => ({ ...sorts.counts, ...sets.counts, ...watches.counts }),
  ],
  [["compaction"], "holes hasPurged policies", ({ compaction }) => compaction],
  [["bucket", "retention"], "restores deletedPacks replacedPacks", ({ backup }) => backup?.counts],
  [
    ["recovery", "upgrade"],
    "upgrades repairs gaps copiesBesideDamage",
    ({ recovery: { counts } }) => ({
      ...counts,
      copiesBesideDamage: counts.copies * counts.damagedFiles,
    }),
  ],
  [["limits"], "refusals", ({ hoarders }) => hoarders],
];

/** The cases of each row that no run has reached yet. */
const unreached = new Map(REACHES.map(([, cases]) => [cases, new Set(cases.split(" "))]));

function live(world: ClusterWorld): void {
  world.run();
  for (const [, cases, counts] of REACHES)
    for (const [name, count] of Object.entries(counts(world) ?? {}))
      if (count) unreached.get(cases)?.delete(name);
}

describe("simulations of several nodes", () => {
  test("draw every pair of features within the quick seeds", () => {
    expect(meetings.missing()).toEqual([]);
  });

  test.each(QUICK_SEEDS)("pass: bun run sim --cluster --seed %d", (seed) =>
    live(new ClusterWorld(seed)),
  );

  test("pass with all features on, and each has an effect", () => {
    const features = overridesOf(CLUSTER_FEATURES, ["--all"]);
    const unused = new Set(namesOf(CLUSTER_FEATURES));
    // Few such seeds steer a queue or use `dying`, so the search begins with two that did.
    for (const seed of [21, 11, ...Array(SEARCHED_SEEDS).keys()]) {
      if (unused.size === 0) break;
      const world = new ClusterWorld(seed, { features });
      live(world);
      for (const name of usedIn(world)) unused.delete(name);
    }
    expect(unused).toBeEmpty();
  });

  test.each(REACHES)("with %j reach: %s", (names, cases) => {
    const features = only(CLUSTER_FEATURES, names);
    for (let seed = 1; seed <= SEARCHED_SEEDS && unreached.get(cases)?.size !== 0; seed++)
      live(new ClusterWorld(seed, { features }));
    expect(unreached.get(cases)).toBeEmpty();
  });
});
