// Decisions that a seed makes before the simulation starts: which faults are possible, all sizes, and how often each
// operation happens. A simulation without crashes finds other bugs than one with many (swarm testing).

import type { LogLimits } from "../../src/engine/log/mod.ts";
import type { Tuning } from "../../src/engine/replica/tuning.ts";
import type { Prng } from "../support/prng.ts";
import { COMPRESSION, drawCompression } from "./compression.ts";
import { drawFeatures, type Overrides, type Weights } from "./features.ts";
import { drawSorting, SORTING } from "./sorting.ts";
import { drawTuning } from "./tuning.ts";

/** The chance of each feature. From `reads` on they are the requests besides produce, which are drawn by their weights. */
export const NODE_FEATURES = {
  ...COMPRESSION,
  ...SORTING,
  /** Topics with dozens of partitions and small records. */
  wide: 0.4,
  idempotency: 0.7,
  /** Produce requests with an expected offset. */
  expectations: 0.7,
  batches: 0.85,
  headers: 0.7,
  reads: 1,
  commits: 0.85,
  /** Resets and deletions of consumer groups. */
  resets: 0.7,
  /** Deletions of the records before an offset. */
  trims: 0.85,
  /** Topics are created, grow and are deleted. */
  topics: 0.8,
  retention: 0.35,
} as const;

export type NodeFeature = keyof typeof NODE_FEATURES;

/** The kinds of faults that one single-node simulation may inject. */
export interface FaultPlan {
  /** Simulated fault: the power fails between two disk operations. */
  readonly power: boolean;
  /** Simulated fault: the power fails inside a file operation, for example during a background job or a recovery. */
  readonly primitive: boolean;
  /** Simulated fault: the node's process is killed, but the machine keeps running. */
  readonly kill: boolean;
  /** Simulated event: the node shuts down cleanly and is started again. */
  readonly stop: boolean;
  readonly stall: boolean;
  readonly full: boolean;
  /** Simulated fault: the wall clock jumps by up to a year. */
  readonly clock: boolean;
  /** Simulated fault: an fsync fails, and the machine fails afterwards. */
  readonly sync: boolean;
  /** Simulated fault: one synced disk sector is corrupted, which ends the simulation. */
  readonly rot: boolean;
  /** Simulated fault: indexes, deltas and other derived files are damaged, cut or deleted, which must cost nothing. */
  readonly derived: boolean;
}

/** The parameters of one single-node simulation, all derived from its seed. */
export interface Plan {
  readonly features: Weights<NodeFeature>;
  readonly steps: number;
  readonly limits: LogLimits;
  /** The simulated node's tuning thresholds that differ from production. The log's thresholds are in `limits`. */
  readonly tuning: Tuning;
  /** Log segment sizes. Each restart of the simulated node uses the next size in the list. */
  readonly segmentSizes: readonly number[];
  readonly settings: readonly {
    readonly idempotencyTtlMs: number;
    readonly idempotencyKeysMax: number;
  }[];
  readonly reads: "microtask" | "step";
  readonly faults: FaultPlan;
  /** Average number of simulation steps between two injected faults. */
  readonly faultSteps: number;
  /** Relative frequencies of the simulation's steps: a disk operation, a client request, or an advance of the clock. */
  readonly weights: { readonly disk: number; readonly client: number; readonly time: number };
  readonly elapsedMsMax: number;
  readonly inFlightMax: number;
  readonly valueBytesMax: number;
  readonly partitionsMax: number;
  /** Share of the simulated clients' requests that are not produce requests. */
  readonly controlShare: number;
  /** Whether the simulation forces the node to reclaim disk space every second. */
  readonly isHurried: boolean;
  /** Whether the simulated clients delete records all the time. */
  readonly isWasteful: boolean;
}

/** A TTL so long that nothing expires in a simulation, even after a jump of the clock. */
export const TTL_MS_HUGE = 8e15;
export const KEYS_MAX_HUGE = 1_000_000;

const KIB = 1024;

/** Draws the random parameters (the plan) of a single-node simulation. */
export function drawPlan(prng: Prng, overrides?: Overrides<NodeFeature>): Plan {
  const features = drawFeatures(prng, NODE_FEATURES, overrides);
  const pick = <T>(choices: readonly T[]): T => choices[prng.below(choices.length)] as T;
  const reclaim = prng.fork("reclaim");
  const start = prng.fork("start");
  const { tuning, log } = drawTuning(prng.fork("tuning"));
  const segmentBytes = pick([64, 64, 128, 256]) * KIB;
  const ttl = pick([TTL_MS_HUGE, TTL_MS_HUGE, 2000]);
  const keysMax = pick([KEYS_MAX_HUGE, KEYS_MAX_HUGE, 12]);
  const settings = [{ idempotencyTtlMs: ttl, idempotencyKeysMax: keysMax }];
  if (prng.chance(0.2)) {
    settings.push({
      idempotencyTtlMs: pick([TTL_MS_HUGE, 2000]),
      idempotencyKeysMax: pick([KEYS_MAX_HUGE, 12]),
    });
  }
  const plan: Plan = {
    features,
    steps: pick([300, 600, 1200, 2000]),
    tuning,
    limits: {
      ...log,
      ...drawCompression(prng, features),
      segmentBytes,
      reserveBytes: 2 * segmentBytes,
      slabBytes: pick([16, 32, 48]) * KIB,
      tailBytes: pick([16, 64, 256]) * KIB,
      mergeBytesMin: pick([512, 2048, 1 << 20]),
      // Size of the segment that the node creates at startup. With the smallest size, the first write already needs a new segment.
      startSegmentBytes: [segmentBytes, 4200, 5 * KIB][start.below(3)] as number,
      segmentsKept: [0, 0, 1, 3][reclaim.below(4)] as number,
      reclaimBytesPerSecond: [64 * KIB, 1 << 22, 1 << 30][reclaim.below(3)] as number,
      ...drawSorting(prng, features),
    },
    segmentSizes: start.chance(0.3) ? [segmentBytes, 2 * segmentBytes] : [segmentBytes],
    settings,
    reads: pick(["microtask", "step", "step"]),
    faults: {
      power: prng.chance(0.7),
      primitive: prng.chance(0.6),
      kill: prng.chance(0.5),
      stop: prng.chance(0.4),
      stall: prng.chance(0.3),
      full: prng.chance(0.25),
      clock: prng.chance(0.4),
      sync: prng.chance(0.15),
      rot: prng.chance(0.12),
      derived: prng.fork("derived").chance(0.4),
    },
    faultSteps: pick([40, 100, 200, 400]),
    weights: { disk: pick([10, 30, 60]), client: pick([10, 30, 60]), time: pick([5, 10, 30]) },
    elapsedMsMax: pick([3, 20, 60]),
    inFlightMax: pick([1, 4, 20, 60]),
    valueBytesMax: pick([64, 500, 4000, 24_000]),
    partitionsMax: pick([1, 2, 4]),
    controlShare: pick([0.05, 0.2, 0.5]),
    isHurried: reclaim.chance(0.3),
    isWasteful: reclaim.chance(0.35) && features.trims > 0,
  };
  const busy = plan.isWasteful ? withWaste(plan, reclaim) : plan;
  return features.wide ? withWideTopics(busy, prng.fork("wide")) : busy;
}

/** Small records need small segments and more steps to fill some. */
function withWideTopics(plan: Plan, prng: Prng): Plan {
  const { limits } = plan;
  const segmentBytes = 16 * KIB;
  const startSegmentBytes = Math.min(limits.startSegmentBytes ?? Infinity, segmentBytes);
  return {
    ...plan,
    steps: Math.max(plan.steps, 2000),
    limits: { ...limits, segmentBytes, startSegmentBytes, slabBytes: 8 * KIB },
    segmentSizes: [segmentBytes],
    partitionsMax: prng.chance(0.5) ? 24 : 60,
    valueBytesMax: prng.chance(0.3) ? 64 : 500,
  };
}

/** Clients write and delete many records, so that the node reclaims space all the time. */
function withWaste(plan: Plan, reclaim: Prng): Plan {
  return {
    ...plan,
    steps: [1200, 2000, 3000][reclaim.below(3)] as number,
    limits: { ...plan.limits, segmentBytes: 64 * KIB, reserveBytes: 128 * KIB },
    segmentSizes: [64 * KIB],
    weights: { disk: 60, client: 60, time: 40 },
    elapsedMsMax: 60,
    inFlightMax: Math.max(4, plan.inFlightMax),
    valueBytesMax: [1000, 4000, 24_000][reclaim.below(3)] as number,
    controlShare: 0.2,
  };
}
