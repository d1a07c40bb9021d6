// The complete plan of a seed. Each drawn feature adds its thresholds, from its own generator, and turns no other feature off.

import { FEATURE_LEVEL, FEATURE_LEVEL_MIN } from "../../../src/base/model/features.ts";
import type { Prng } from "../../support/prng.ts";
import { drawFeatures, type Overrides } from "../features.ts";
import { drawSorting } from "../sorting.ts";
import { withCompaction } from "./compaction.ts";
import { withCompressedFiles } from "./compressed-files.ts";
import { withDyingJobs } from "./dying-jobs.ts";
import { type ClusterFeature, drawClusterFeatures } from "./features.ts";
import { withHooks } from "./hooks.ts";
import { withNewcomers } from "./newcomers.ts";
import { withHistory } from "./packs.ts";
import { type ClusterPlan, drawClusterPlan } from "./plan.ts";
import { withSchedules } from "./schedules.ts";
import { withWideTopics } from "./sorts.ts";

const KIB = 1024;

/** Draws the complete plan of a seed. */
export function planOf(prng: Prng, overrides: Overrides<ClusterFeature> = {}): ClusterPlan {
  const features = {
    ...drawClusterFeatures(prng, overrides),
    records: 4 + drawFeatures(prng, { records: 1 }).records,
  };
  let plan = drawClusterPlan(prng.fork("plan"), features);
  if (features.compaction) plan = withCompaction(plan, prng.fork("passes"));
  if (features.compaction && prng.fork("quick passes").chance(0.85)) plan = withQuickPasses(plan);
  if (features.bucket) plan = withHistory(plan, prng.fork("history"));
  if (features.schedules) plan = withSchedules(plan, prng.fork("schedule plan"));
  if (features.hooks) plan = withHooks(plan, prng.fork("hook plan"));
  if (features.zstd) plan = withCompressedFiles(plan, prng.fork("compression plan"));
  if (features.wide) plan = withWideTopics(plan, prng.fork("wide"));
  const pick = picker(prng.fork("circumstances"));
  // The draw keeps the plans of known seeds.
  const upgrade = pick([{ from: FEATURE_LEVEL_MIN, to: FEATURE_LEVEL }]);
  const unsentBytesMax = pick([plan.unsentBytesMax, 32 * KIB, 4 * KIB]);
  plan = {
    ...plan,
    limits: { ...plan.limits, ...drawSorting(prng, features) },
    upgrade: features.upgrade ? upgrade : undefined,
    finishesUpgrade: pick([true, true, false]),
    rollsEarly: pick([true, true, false]),
    changesPolicy: pick([true, false]),
    linkBytesPerSecond: pick([plan.linkBytesPerSecond, 4096 * KIB, 512 * KIB]),
    unsentBytesMax,
    tuning: { ...plan.tuning, replica: { listPieceBytes: 2 * KIB, ...plan.tuning.replica } },
  };
  if (features.upgrade && plan.finishesUpgrade) {
    // A member must then return under load, which never ends if the leader prefers files to any number of entries.
    const { filesPerEntriesMax, ...replica } = plan.tuning.replica ?? {};
    plan = { ...plan, tuning: { ...plan.tuning, replica } };
  }
  if (features.newcomers) plan = withNewcomers(plan);
  if (features.limits) plan = withLimits(plan, prng.fork("limits"));
  if (features.pool)
    plan = {
      ...plan,
      tuning: { ...plan.tuning, broker: { queueOwnJobs: 2, ...plan.tuning.broker } },
    };
  if (features.dying) plan = withDyingJobs(plan);
  if (features.small) plan = withSmallDisks(plan, prng.fork("small disks"));
  return features.recovery ? withRecovery(plan, prng.fork("recovery plan")) : plan;
}

const picker =
  (prng: Prng) =>
  <T>(choices: readonly T[]): T =>
    choices[prng.below(choices.length)] as T;

/** A pass in the smallest steps takes several times the events of all the rest, so few seeds have them. */
function withQuickPasses(plan: ClusterPlan): ClusterPlan {
  const { maintenanceIntervalMs, ...replica } = plan.tuning.replica ?? {};
  const { reclaimPieceBytes, keyPieceBytes = 0, keyMapBytes = 0, ...limits } = plan.limits;
  return {
    ...plan,
    tuning: { ...plan.tuning, replica },
    limits: {
      ...limits,
      keyPieceBytes: Math.max(keyPieceBytes, 8000),
      keyMapBytes: Math.max(keyMapBytes, 1000),
    },
  };
}

/** Disks with room for a few segments beside the reserve and the two open ones. */
function withSmallDisks(plan: ClusterPlan, prng: Prng): ClusterPlan {
  const { reserveBytes, segmentBytes } = plan.limits;
  const diskBytes = 16 * KIB + reserveBytes + picker(prng)([2.5, 3, 4, 6]) * segmentBytes;
  return { ...plan, diskBytes, valueBytesMax: 2500 };
}

/** Limits that the clients reach, with memory pages in proportion, and clients that fill the key-value store. */
function withLimits(plan: ClusterPlan, prng: Prng): ClusterPlan {
  const pick = picker(prng);
  // The topics of schedules and hooks must leave room for one with plain records.
  const others = (plan.features.schedules ? 2 : 0) + (plan.features.hooks ? 2 : 0);
  const wide = plan.features.wide ? plan.partitionsMax : 0;
  const pages = { pageBytes: KIB, sharedSlotBytesMax: pick([64, 256]), deadlinesCapacityMin: 1 };
  return {
    ...plan,
    tuning: { ...plan.tuning, kv: { ...plan.tuning.kv, ...pages } },
    brokerLimits: {
      ...plan.brokerLimits,
      topicsMax: pick([6 + others, 100]),
      partitionsMax: pick([16 + 2 * others + wide, 1000]),
      groupsMax: pick([12, 1000]),
      waitingMax: pick([8, 1000]),
      keysMax: pick([100, 1000, 1000]),
      bytesMax: pick([8, 32, 64]) * KIB,
      namespacesMax: pick([4, 100]),
    },
  };
}

/** A shorter time of faults, and then a member that returns over a slow link while the clients go on. */
function withRecovery(plan: ClusterPlan, prng: Prng): ClusterPlan {
  const pick = picker(prng);
  // These thresholds let a leader send less than the clients write, prefer files to any number of entries, or let go of what a member needs.
  const { appendBytes, filesPerEntriesMax, absenceMsMax, ...replica } = plan.tuning.replica ?? {};
  const { inflightBytesMax, inflightMessagesMax, ...raft } = plan.tuning.raft ?? {};
  const { entryPieceBytes, holdBytesMax, ...limits } = plan.limits;
  const repairs = prng.fork("repairs").chance(0.3) ? 4 : 0;
  return {
    ...plan,
    limits,
    isHurried: plan.isHurried || repairs > 0,
    voters: Math.min(plan.voters, pick([3, 3, 3, 5])),
    tickMs: Math.max(plan.tickMs, 50),
    eventsMax: Math.min(plan.eventsMax, 4000),
    valueBytesMax: 2500,
    latencyMsMax: Math.min(plan.latencyMsMax, 20),
    tuning: { ...plan.tuning, replica, raft },
    recovery: {
      writes: pick([40, 100, 160]),
      repairs,
      isWiped: prng.chance(0.7),
      awayMs: pick([100, 1500, 4000]),
      damagedShare: pick([0, 0.5, 1]),
      bytesPerSecond: pick([40, 100, 1000]) * KIB,
    },
  };
}
