// Decisions that a seed makes before the simulation of a cluster starts: the number of nodes, the possible faults, all
// delays and sizes. A simulation without network partitions finds other bugs than one with many (swarm testing).

import type { NodeTuning } from "../../../src/engine/lifecycle/mod.ts";
import type { LogLimits } from "../../../src/engine/log/mod.ts";
import type { ClusterOptions } from "../../../src/engine/replica/options.ts";
import type { Prng } from "../../support/prng.ts";
import { BROKER_LIMITS } from "../../support/sim/limits.ts";
import { LINK } from "../../support/sim/network.ts";
import type { Weights } from "../features.ts";
import { drawTuning } from "../tuning.ts";
import type { ClusterFeature } from "./features.ts";

/** The kinds of faults that one cluster simulation may inject. */
export interface ClusterFaultPlan {
  /** Simulated fault: the power of one node or of all nodes fails. */
  readonly power: boolean;
  /** Simulated fault: the power fails inside a file operation, such as in a background job, a recovery or the cluster's bootstrap. */
  readonly primitive: boolean;
  readonly kill: boolean;
  /** Simulated fault: a node is paused for a while, as with SIGSTOP. */
  readonly pause: boolean;
  /** Simulated fault: a disk stalls for a while, or is slow. */
  readonly slowDisk: boolean;
  readonly full: boolean;
  /** Simulated fault: an fsync fails, and the node stops as a result. */
  readonly sync: boolean;
  /** Simulated fault: a network partition cuts off single nodes or groups of nodes, in one or both directions. */
  readonly partition: boolean;
  readonly breaks: boolean;
  /** Simulated fault: connections between nodes stall for a while. */
  readonly clogs: boolean;
  readonly clock: boolean;
  /** Simulated fault: synced disk sectors are corrupted, on few enough nodes that the cluster loses no data. */
  readonly rot: boolean;
  /** Simulated fault: derived files are damaged, cut or deleted on all nodes, which must cost nothing. */
  readonly derived: boolean;
  /** Simulated fault: a node loses its whole disk. */
  readonly wipe: boolean;
  /** Simulated fault: a random file of a node's data directory is missing when the node starts. */
  readonly lose: boolean;
  /** Simulated fault: a node restarts on an old copy of its data directory. */
  readonly copy: boolean;
  /** Whether a simulated operator adds, promotes and removes nodes, and transfers leadership. */
  readonly members: boolean;
}

/** The absence of a member of the healed cluster, and its return under load. */
export interface RecoveryPlan {
  /** Number of produce requests by which the log grows first. */
  readonly writes: number;
  /** Number of damaged files that are then found and repaired, one by one, beside reclaiming. */
  readonly repairs: number;
  readonly isWiped: boolean;
  readonly awayMs: number;
  /** The chance of each other voter to have a damaged file meanwhile. */
  readonly damagedShare: number;
  /** Speed of the links to the member. */
  readonly bytesPerSecond: number;
}

/** The parameters of one cluster simulation, all derived from its seed. */
export interface ClusterPlan {
  /** The weights of the features, and of the plain requests for records that every seed has. */
  readonly features: Weights<ClusterFeature | "records">;
  /** Faults begin after this share of the run, so that there is something to break. */
  readonly calmShare: number;
  /** Number of Raft voters at the start of the simulation. */
  readonly voters: number;
  /** Number of spare nodes, which are not members of the cluster at the start of the simulation. */
  readonly spares: number;
  /** The simulated operator never removes voters below this number. */
  readonly votersMin: number;
  /** Whether the cluster is already bootstrapped when the simulation starts. Otherwise the voters bootstrap it. */
  readonly isFormed: boolean;
  readonly durationMs: number;
  readonly eventsMax: number;
  readonly tickMs: number;
  /** As in production, silence is borne for five times as long. */
  readonly quickTicks: number;
  readonly heartbeatTicks: number;
  readonly writeConcern: ClusterOptions["writeConcern"];
  readonly catchUpBytes: number;
  readonly limits: LogLimits;
  /** The simulated nodes' tuning thresholds that differ from production. The log's thresholds are in `limits`. */
  readonly tuning: NodeTuning;
  /** TTL and maximum number of idempotency keys. The simulated nodes use these settings in rotation. */
  readonly settings: readonly {
    readonly idempotencyTtlMs: number;
    readonly idempotencyKeysMax: number;
  }[];
  readonly reads: "microtask" | "step";
  readonly priorities: "equal" | "ranked";
  readonly latencyMsMax: number;
  /** Longest duration of a simulated disk operation in milliseconds, without faults. */
  readonly diskMsMax: number;
  /** Largest deviation of a node's clock speed from simulated time, in thousandths. */
  readonly driftPerMille: number;
  readonly skewMsMax: number;
  readonly faults: ClusterFaultPlan;
  /** Average number of simulated milliseconds between two injected faults. */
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
  /** Share of the simulated clients' requests that are neither produce requests nor reads. */
  readonly controlShare: number;
  /** Whether the simulation forces the nodes to reclaim disk space every second. */
  readonly isHurried: boolean;
  /** Whether the simulated clients delete records all the time. */
  readonly isWasteful: boolean;
  /** Share of the produce requests whose records have a key. */
  readonly recordKeyShare: number;
  /** The nodes start with a version that has the feature level `from`, and a restart may give them that with `to`. */
  readonly upgrade: { readonly from: number; readonly to: number } | undefined;
  /** Whether the nodes that still have the old version are upgraded after the faults. */
  readonly finishesUpgrade: boolean;
  /** Whether all nodes are upgraded during the faults. */
  readonly rollsEarly: boolean;
  /** Whether the compacted topic also has the policies `compact,delete` and `delete` at times. */
  readonly changesPolicy: boolean;
  readonly brokerLimits: typeof BROKER_LIMITS;
  readonly linkBytesPerSecond: number;
  /** The transport's limit on unsent bytes, and so on the size of a control message. */
  readonly unsentBytesMax: number;
  /** The size of each disk until the faults end, if it is small. */
  readonly diskBytes?: number;
  readonly recovery: RecoveryPlan | undefined;
}

const TTL_MS_HUGE = 8e15;
const KEYS_MAX_HUGE = 1_000_000;
const KIB = 1024;

/** Draws the parameters of a cluster simulation that no feature changes yet. */
export function drawClusterPlan(prng: Prng, features: ClusterPlan["features"]): ClusterPlan {
  const plan = drawAnyPlan(prng, features);
  const jobs = prng.fork("jobs");
  if (!jobs.chance(0.3)) return plan;
  // A job needs a dozen requests from its produce to its second lease, so some worlds have quick nodes and fewer faults.
  const broker = { ...plan.tuning.broker, queueChainMax: 1 + jobs.below(2) };
  return {
    ...plan,
    ...{ voters: 3, topics: 1, clients: 6, thinkMsMax: jobs.chance(0.5) ? 5 : 60 },
    ...{ latencyMsMax: 1, diskMsMax: 0.5, faultMs: 1000, eventsMax: 12_000, durationMs: 8000 },
    ...{ controlShare: 0.25, recordKeyShare: 0.7 },
    tuning: { ...plan.tuning, broker },
  };
}

function drawAnyPlan(prng: Prng, features: ClusterPlan["features"]): ClusterPlan {
  const reclaim = prng.fork("reclaim");
  const start = prng.fork("start");
  const losses = prng.fork("losses");
  const hasCopies = prng.fork("copies").chance(0.25);
  const { tuning: drawn, log } = drawTuning(prng.fork("tuning"));
  // Nodes detect that a peer runs on a stale copy of its data only from the peer's log position that they saved, so save it often.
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
  const settings = [{ idempotencyTtlMs: TTL_MS_HUGE, idempotencyKeysMax: KEYS_MAX_HUGE }];
  if (prng.chance(0.15))
    settings.push({ idempotencyTtlMs: TTL_MS_HUGE, idempotencyKeysMax: KEYS_MAX_HUGE + 1 });
  if (prng.chance(0.15))
    settings.push({ idempotencyTtlMs: pick([TTL_MS_HUGE, 800]), idempotencyKeysMax: 12 });
  return {
    features,
    calmShare: prng.fork("calm").chance(0.5) ? 0.3 : 0,
    voters: pick([3, 3, 3, 3, 5, 5, 7]),
    spares: hasMembers ? 1 + prng.below(2) : 0,
    votersMin: pick([3, 2, 2, 1]),
    isFormed: prng.chance(0.25),
    durationMs: pick([4000, 8000, 16_000]),
    eventsMax: pick([2000, 4000, 6000]),
    tickMs,
    quickTicks: heartbeatTicks * pick([4, 6, 6]),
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
      // Size of the segment that a node creates at startup. With the smallest size, the first write already needs a new segment.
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
      derived: prng.fork("derived").chance(0.35),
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
    isHurried: reclaim.chance(0.4),
    isWasteful: reclaim.chance(0.5),
    recordKeyShare: 0.2,
    // `circumstances.ts` draws the rest.
    upgrade: undefined,
    finishesUpgrade: false,
    rollsEarly: false,
    changesPolicy: false,
    brokerLimits: BROKER_LIMITS,
    linkBytesPerSecond: LINK.bytesPerSecond,
    unsentBytesMax: LINK.unsentBytesMax,
    recovery: undefined,
  };
}
