// Decisions that a seed makes before the simulation of a cluster starts: the number of nodes, the possible faults, all
// delays and sizes. A simulation without network partitions finds other bugs than one with many (swarm testing).

import type { Prng } from "../../../src/lib/prng.ts";
import type { LogLimits } from "../../../src/log/mod.ts";
import type { ClusterOptions } from "../../../src/replica/options.ts";
import type { Tuning } from "../../../src/replica/tuning.ts";
import { drawTuning } from "../tuning.ts";

/** The faults that can happen in a cluster. */
export interface ClusterFaultPlan {
  /** The power of one node or of all nodes fails. */
  readonly power: boolean;
  /** The power fails inside a file operation, such as a background job, a recovery or the forming of the cluster. */
  readonly primitive: boolean;
  readonly kill: boolean;
  /** A node is paused for a while, as with SIGSTOP. */
  readonly pause: boolean;
  /** A disk stalls for a while, or is slow. */
  readonly slowDisk: boolean;
  readonly full: boolean;
  /** An fsync fails, and the node stops as a result. */
  readonly sync: boolean;
  /** The network separates nodes in one or both directions, alone or in groups. */
  readonly partition: boolean;
  readonly breaks: boolean;
  /** Connections stall for a while. */
  readonly clogs: boolean;
  readonly clock: boolean;
  /** Synced sectors are damaged, on few enough nodes that the cluster loses nothing. */
  readonly rot: boolean;
  /** A node loses its whole disk. */
  readonly wipe: boolean;
  /** A random file is missing when a node starts. */
  readonly lose: boolean;
  /** A node starts on an old copy of its directory. */
  readonly copy: boolean;
  /** An operator adds, promotes and removes nodes, and transfers leadership. */
  readonly members: boolean;
}

/** The parameters of one cluster simulation, all derived from its seed. */
export interface ClusterPlan {
  /** Number of voters at the start. */
  readonly voters: number;
  /** Number of nodes that are not members at the start. */
  readonly spares: number;
  /** The simulated operator never removes voters below this number. */
  readonly votersMin: number;
  /** Whether the cluster exists at the start. Otherwise the voters form it. */
  readonly isFormed: boolean;
  readonly durationMs: number;
  readonly eventsMax: number;
  readonly tickMs: number;
  readonly electionTicks: number;
  readonly heartbeatTicks: number;
  readonly writeConcern: ClusterOptions["writeConcern"];
  readonly catchUpBytes: number;
  readonly limits: LogLimits;
  /** Thresholds that differ from production. `limits` contains those of the log. */
  readonly tuning: Tuning;
  /** Idempotency settings, which the nodes use in rotation. */
  readonly settings: readonly {
    readonly idempotencyTtlMs: number;
    readonly idempotencyKeysMax: number;
  }[];
  readonly reads: "microtask" | "step";
  readonly priorities: "equal" | "ranked";
  readonly latencyMsMax: number;
  /** Longest time of a disk operation in milliseconds, without faults. */
  readonly diskMsMax: number;
  /** Largest deviation of a node's clock speed from simulated time, in thousandths. */
  readonly driftPerMille: number;
  readonly skewMsMax: number;
  readonly faults: ClusterFaultPlan;
  /** Average number of milliseconds between two faults. */
  readonly faultMs: number;
  readonly clients: number;
  /** Longest pause of a client between two requests, in milliseconds. */
  readonly thinkMsMax: number;
  readonly timeoutMs: number;
  readonly valueBytesMax: number;
  readonly topics: number;
  readonly partitionsMax: number;
  /** Share of produce requests with an idempotency key. */
  readonly keyedShare: number;
  readonly readShare: number;
  /** Share of requests that are neither produce requests nor reads. */
  readonly controlShare: number;
  readonly hasRetention: boolean;
  /** Whether reclaiming of disk space is forced every second. */
  readonly isHurried: boolean;
  /** Whether clients delete records all the time. */
  readonly isWasteful: boolean;
  /** Share of requests that use keys or transactions. */
  readonly keyShare: number;
  /** Share of requests that use work queues. */
  readonly queueShare: number;
  /** Nodes start with an older version, and a later restart may upgrade them. */
  readonly isUpgraded: boolean;
}

const TTL_MS_HUGE = 8e15;
const KEYS_MAX_HUGE = 1_000_000;
const KIB = 1024;

/**
 * Creates the plan of a simulation. Clients use work queues in every simulation, unless `hasQueues` is false: seeds that
 * were recorded before there were queues repeat their faults only without them.
 */
export function drawClusterPlan(prng: Prng, hasQueues = true): ClusterPlan {
  const reclaim = prng.fork("reclaim");
  const start = prng.fork("start");
  const upgrade = prng.fork("upgrade");
  const losses = prng.fork("losses");
  const hasCopies = prng.fork("copies").chance(0.25);
  const { tuning: drawn, log } = drawTuning(prng.fork("tuning"));
  // The cluster can detect a stale copy of a data directory only by the log positions that other nodes have saved.
  const tuning = hasCopies
    ? { ...drawn, replica: { ...drawn.replica, positionSaveMs: 100, positionTellMs: 50 } }
    : drawn;
  const pick = <T>(choices: readonly T[]): T => choices[prng.below(choices.length)] as T;
  const segmentBytes = pick([16, 16, 32, 64]) * KIB;
  const tickMs = pick([20, 50, 50]);
  const heartbeatTicks = pick([1, 1, 2]);
  const hasMembers = prng.chance(0.35);
  const latencyMsMax = pick([1, 5, 20, 60]);
  const diskMsMax = pick([0.5, 3, 12, 40]);
  // A reply needs two messages and a sync. Without enough time for it, no leader could keep its leadership.
  const electionTicksMin = Math.ceil((3 * (2.5 * latencyMsMax + 2 * diskMsMax)) / tickMs);
  const settings = [{ idempotencyTtlMs: TTL_MS_HUGE, idempotencyKeysMax: KEYS_MAX_HUGE }];
  if (prng.chance(0.15))
    settings.push({ idempotencyTtlMs: TTL_MS_HUGE, idempotencyKeysMax: KEYS_MAX_HUGE + 1 });
  if (prng.chance(0.15))
    settings.push({ idempotencyTtlMs: pick([TTL_MS_HUGE, 800]), idempotencyKeysMax: 12 });
  return {
    voters: pick([3, 3, 3, 3, 5, 5, 7]),
    spares: hasMembers ? 1 + prng.below(2) : 0,
    votersMin: pick([3, 2, 2, 1]),
    isFormed: prng.chance(0.25),
    durationMs: pick([4000, 8000, 16_000]),
    eventsMax: pick([2000, 4000, 6000]),
    tickMs,
    electionTicks: Math.max(heartbeatTicks * pick([4, 6, 10]), electionTicksMin),
    heartbeatTicks,
    writeConcern: pick(["majority", "majority", "majority", "majority", 1, 2, "all"]),
    catchUpBytes: pick([1, 1, 2 * segmentBytes, 1 << 30, 1 << 30]),
    tuning,
    limits: {
      ...log,
      segmentBytes,
      reserveBytes: 2 * segmentBytes,
      slabBytes: Math.min(pick([4, 8, 16]) * KIB, segmentBytes / 2),
      tailBytes: pick([8, 32, 256]) * KIB,
      mergeBytesMin: pick([256, 1024, 1 << 20]),
      // With the smallest size, the first write after a start needs a new segment.
      startSegmentBytes: [segmentBytes, 4200, 5 * KIB][start.below(3)] as number,
      segmentsKept: [0, 1, 1, 4][reclaim.below(4)] as number,
      reclaimBytesPerSecond: [1 << 18, 1 << 22, 1 << 30][reclaim.below(3)] as number,
    },
    settings,
    reads: pick(["microtask", "step", "step"]),
    priorities: pick(["equal", "equal", "ranked"]),
    latencyMsMax,
    diskMsMax,
    driftPerMille: pick([0, 20, 200]),
    skewMsMax: pick([0, 500, 3_600_000]),
    faults: {
      power: prng.chance(0.6),
      primitive: prng.chance(0.5),
      kill: prng.chance(0.5),
      pause: prng.chance(0.4),
      slowDisk: prng.chance(0.35),
      full: prng.chance(0.15),
      sync: prng.chance(0.15),
      partition: prng.chance(0.6),
      breaks: prng.chance(0.4),
      clogs: prng.chance(0.3),
      clock: prng.chance(0.25),
      rot: prng.chance(0.2),
      wipe: prng.chance(0.25),
      lose: losses.chance(0.25),
      copy: hasCopies,
      members: hasMembers,
    },
    faultMs: pick([150, 400, 1000, 2500]),
    clients: pick([2, 4, 8, 20]),
    thinkMsMax: pick([5, 30, 120]),
    timeoutMs: pick([300, 1500, 5000]),
    valueBytesMax: pick([64, 400, 2500]),
    topics: pick([1, 2, 3]),
    partitionsMax: pick([1, 2, 3]),
    keyedShare: pick([0, 0.4, 0.8]),
    readShare: pick([0.1, 0.3, 0.5]),
    controlShare: pick([0.03, 0.1, 0.25]),
    hasRetention: prng.chance(0.25),
    isHurried: reclaim.chance(0.4),
    isWasteful: reclaim.chance(0.5),
    keyShare: pick([0, 0.2, 0.5]),
    queueShare: hasQueues ? (prng.fork("queues").chance(0.35) ? 0.3 : 0.05) : 0,
    isUpgraded: upgrade.chance(0.3),
  };
}
