// What a seed draws besides its faults and its clients: the features in use, the speed of the links, the limits, an upgrade,
// and a recovery under load. Each has its own random number generator, so a plain seed runs as if none of them existed.

import type { Prng } from "../../../src/lib/prng.ts";
import { FEATURE_LEVEL } from "../../../src/model/features.ts";
import { withCompaction } from "./compaction.ts";
import { withCompressedFiles } from "./compressed-files.ts";
import { withHooks } from "./hooks.ts";
import { withHistory } from "./packs.ts";
import { type ClusterPlan, drawClusterPlan } from "./plan.ts";
import { withSchedules } from "./schedules.ts";

const KIB = 1024;
/** The feature levels before and after an upgrade. Releases have the levels 0, 2 and 3. */
const UPGRADES = [
  { from: 0, to: FEATURE_LEVEL },
  { from: 2, to: 3 },
  { from: 2, to: FEATURE_LEVEL },
  { from: 3, to: FEATURE_LEVEL },
  { from: 3, to: FEATURE_LEVEL },
];

/** What a run demands of a seed. A feature that is not demanded is drawn by chance, unless the run is plain. */
export interface Demands {
  /** Whether the seed draws nothing of this file by chance. */
  readonly isPlain?: boolean;
  /** Whether the simulated clients use work queues; true by default. */
  readonly hasQueues?: boolean;
  readonly hasTransactions?: boolean;
  /** False: never, unlike the others. */
  readonly hasEpochMembers?: boolean | undefined;
  /** Likewise. */
  readonly hasSteering?: boolean | undefined;
  /** Never drawn by chance. */
  readonly hasSchedules?: boolean;
  /** Likewise. */
  readonly compresses?: boolean;
  /** Likewise. */
  readonly hasHooks?: boolean;
  /** Likewise. */
  readonly hasCodecs?: boolean;
  readonly hasBucket?: boolean;
  readonly hasCompaction?: boolean;
}

/** Draws the complete plan of a seed. */
export function planOf(prng: Prng, demands: Demands): ClusterPlan {
  const isDrawn = (name: string, share: number): boolean =>
    demands.isPlain !== true && prng.fork(`has ${name}`).chance(share);
  const hasRecovery = isDrawn("recovery", 0.25);
  const hasCompaction = demands.hasCompaction || isDrawn("compaction", hasRecovery ? 0.6 : 0.15);
  const hasBucket = demands.hasBucket || isDrawn("bucket", 0.15);
  const hasTransactions = demands.hasTransactions || isDrawn("transactions", 0.2);
  const hasSteering = demands.hasSteering ?? isDrawn("steering", 0.4);
  let plan = drawClusterPlan(prng.fork("plan"), demands.hasQueues, demands.hasSteering ? 0.7 : 0.2);
  const isUpgraded = plan.upgrade !== undefined;
  if (hasCompaction) plan = withCompaction(plan, prng.fork("passes"));
  if (hasBucket) plan = withHistory(plan, prng.fork("history"));
  plan = { ...plan, hasCompaction, hasBucket, hasTransactions, hasSteering };
  if (demands.hasEpochMembers ?? isDrawn("epoch group", 0.2))
    plan = { ...plan, hasEpochMembers: true, memberShare: Math.max(plan.memberShare, 0.3) };
  if (demands.hasSchedules) plan = withSchedules(plan, prng.fork("schedule plan"));
  if (demands.hasHooks) plan = withHooks(plan, prng.fork("hook plan"));
  if (demands.hasCodecs) plan = { ...plan, hasCodecs: true };
  if (demands.compresses) plan = withCompressedFiles(plan, prng.fork("compression plan"));
  if (demands.isPlain) return plan;
  const pick = picker(prng.fork("circumstances"));
  const upgrade = pick(UPGRADES);
  const unsentBytesMax = pick([plan.unsentBytesMax, 32 * KIB, 4 * KIB]);
  plan = {
    ...plan,
    upgrade: isUpgraded ? upgrade : undefined,
    finishesUpgrade: pick([true, true, false]),
    changesPolicy: pick([true, false]),
    linkBytesPerSecond: pick([plan.linkBytesPerSecond, 4096 * KIB, 512 * KIB]),
    // An old version sends its list of files as one message, whatever the limit.
    unsentBytesMax: isUpgraded ? plan.unsentBytesMax : unsentBytesMax,
    tuning: { ...plan.tuning, replica: { listPieceBytes: 2 * KIB, ...plan.tuning.replica } },
  };
  if (hasCompaction && !demands.hasCompaction) plan = withQuickPasses(plan);
  if (isDrawn("limits", 0.3)) plan = withLimits(plan, prng.fork("limits"));
  return hasRecovery ? withRecovery(plan, prng.fork("recovery plan")) : plan;
}

const picker =
  (prng: Prng) =>
  <T>(choices: readonly T[]): T =>
    choices[prng.below(choices.length)] as T;

/** A pass in the smallest steps takes several times the events of all the rest, so only a run that demands compaction has them. */
function withQuickPasses(plan: ClusterPlan): ClusterPlan {
  const { upkeepIntervalMs, ...replica } = plan.tuning.replica ?? {};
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

/** Limits that the clients reach, with memory pages in proportion, and clients that fill the key-value store. */
function withLimits(plan: ClusterPlan, prng: Prng): ClusterPlan {
  const pick = picker(prng);
  const pages = { pageBytes: KIB, sharedSlotBytesMax: pick([64, 256]), deadlinesCapacityMin: 1 };
  return {
    ...plan,
    hoardShare: pick([0.1, 0.4]),
    tuning: { ...plan.tuning, kv: { ...plan.tuning.kv, ...pages } },
    brokerLimits: {
      ...plan.brokerLimits,
      topicsMax: pick([6, 100]),
      partitionsMax: pick([16, 1000]),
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
  const { appendBytes, filesPerEntriesMax, absenceMsMax, offeredOpenMax, ...replica } =
    plan.tuning.replica ?? {};
  const { inflightBytesMax, inflightMessagesMax, ...raft } = plan.tuning.raft ?? {};
  const { holdBytesMax, ...limits } = plan.limits;
  const repairs = prng.fork("repairs").chance(0.3) ? 4 : 0;
  return {
    ...plan,
    limits,
    isHurried: plan.isHurried || repairs > 0,
    voters: Math.min(plan.voters, pick([3, 3, 3, 5])),
    tickMs: Math.max(plan.tickMs, 50),
    eventsMax: 2000,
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
