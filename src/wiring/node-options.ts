// Turns the configuration into the options of a node.

import { volumeBytes } from "../adapters/io/mod.ts";
import { ClusterTransport } from "../adapters/peers/mod.ts";
import type { Config } from "../base/config/mod.ts";
import { limits, openedBytesOf, rewriteBytesOf, tailBytesOf } from "../base/config/mod.ts";
import { relieveMemory } from "../base/lib/runtime/collector.ts";
import type { Logger } from "../base/lib/runtime/logger.ts";
import type { LoopTrace } from "../base/lib/runtime/loop-trace.ts";
import type { Shares } from "../base/model/shares.ts";
import type { NodeOptions } from "../engine/lifecycle/mod.ts";
import { Node } from "../engine/lifecycle/mod.ts";
import type { Disk } from "../engine/log/mod.ts";
import { reserveFor } from "../engine/log/mod.ts";
import type { Clock, Transport } from "../engine/replica/mod.ts";
import { ALONE, noPeers } from "../engine/replica/mod.ts";
import { BUILD } from "./build.ts";

/** Raft timer ticks per heartbeat interval. Election timeouts are counted in ticks. */
const TICKS_PER_HEARTBEAT = 3;
const SLAB_BYTES = 4 << 20;
/** Size of a segment that startup must create, as for a new log: small enough to zero-fill in milliseconds, large enough for an ordinary write. */
const START_SEGMENT_BYTES = 4 << 20;
/** Node id of a single-node installation. */
const NODE_ID = "node1";

const randomId = (): string => crypto.getRandomValues(new Uint8Array(16)).toHex();

/** Milliseconds between two ticks of a node. */
export const tickMsOf = (config: Config): number =>
  config.cluster === undefined
    ? ALONE.tickMs
    : Math.max(1, Math.round(config.cluster.heartbeatMs / TICKS_PER_HEARTBEAT));

/** A resting leader wakes only for its heartbeats, if they are as frequent as its maintenance. Otherwise timers would fire late. */
export function tickStrideOf({ cluster }: Config, { live }: Node): number {
  const isInStep = cluster?.heartbeatMs === ALONE.tickMs;
  return isInStep && live?.replica.isLeading && live.replica.isResting ? TICKS_PER_HEARTBEAT : 1;
}

/** Opens the connections to the other nodes of a cluster. */
export function openTransport(config: Config, logger: Logger): Transport {
  const { cluster } = config;
  if (cluster === undefined) return noPeers();
  return new ClusterTransport({
    host: cluster.bindHost,
    port: cluster.bindPort,
    tls: cluster.tls,
    secret: cluster.secret,
    otherSecret: cluster.otherSecret,
    electionMs: cluster.electionTimeoutMs,
    logger: logger.component("cluster"),
  });
}

/** The dependencies from which a node is created, besides its configuration. */
export interface NodeDependencies {
  readonly logger: Logger;
  readonly trace?: LoopTrace;
  readonly disk: Disk;
  readonly clock: Clock;
  readonly transport: Transport;
  readonly httpUrl: string;
  readonly shares?: Shares;
}

/** Creates a node from its configuration. Call `open` next. */
export function createNode(
  config: Config,
  { httpUrl, shares, ...deps }: NodeDependencies,
  events: Pick<NodeOptions, "sink" | "bucket" | "onReplaced" | "onLive">,
  nodeId = config.cluster?.nodeId ?? NODE_ID,
): Node {
  const { cluster, kafka } = config;
  const tickMs = tickMsOf(config);
  const runTurn = (turn: () => void): void => {
    turn();
    relieveMemory();
  };
  return new Node({
    ...deps,
    ...events,
    nodeId,
    requestTurn: (turn) => void setImmediate(runTurn, turn),
    limits: {
      segmentBytes: config.segmentBytes,
      startSegmentBytes: Math.min(START_SEGMENT_BYTES, config.segmentBytes),
      reserveBytes: reserveFor(config.segmentBytes, volumeBytes(config.dataDir)),
      slabBytes: Math.min(SLAB_BYTES, config.segmentBytes / 2),
      tailBytes: tailBytesOf(config),
      ...(shares && { bufferBytes: shares.pool.bufferBytes }),
      segmentsKept: config.segmentsKept,
      holdBytesMax: config.holdBytesMax,
      rewriteMemoryBytes: rewriteBytesOf(config),
      openedBytesMax: openedBytesOf(config),
      compresses: config.compressesFiles,
      compressAgeMs: config.compressAfterMs,
      sorts: config.sortsSegments,
    },
    tuning: {
      ...(cluster && { replica: { absenceMsMax: cluster.absenceMs } }),
      broker: {
        hookEventsMax: config.hookEventsMax,
        ...(kafka && {
          transactionMsMax: kafka.transactionMsMax,
          firstRebalanceMs: kafka.firstRebalanceMs,
        }),
      },
    },
    cluster: cluster && {
      founders: cluster.nodes,
      isBootstrap: cluster.isBootstrap,
      writeConcern: cluster.writeConcern,
      tickMs,
      electionTicks: Math.round(cluster.electionTimeoutMs / tickMs),
      quickTicks: Math.round(cluster.quickElectionMs / tickMs),
      heartbeatTicks: Math.max(1, Math.round(cluster.heartbeatMs / tickMs)),
      httpUrl,
      addresses: cluster.nodes,
      catchUpBytes: cluster.catchUpBytes,
    },
    featureLevelMax: config.featureLevelMax,
    version: BUILD.version,
    requestBytesMax: config.bodyBytesMax + config.bodyBytesMax / 4,
    settings: {
      idempotencyTtlMs: config.idempotencyTtlMs,
      idempotencyKeysMax: config.idempotencyKeysMax,
    },
    brokerLimits: {
      topicsMax: limits.TOPICS_MAX,
      partitionsMax: limits.PARTITIONS_MAX,
      groupsMax: limits.GROUPS_MAX,
      groupIdleMsMax: config.groupIdleMsMax,
      waitingMax: limits.WAITERS_MAX,
      scheduleBytesMax: config.scheduleBytesMax,
      keysMax: config.keysMax,
      bytesMax: config.keyBytesMax,
      namespacesMax: limits.NAMESPACES_MAX,
      shares,
    },
    rocketLimits: config.rocket,
    random: Math.random,
    randomId,
    randomSalt: () => crypto.getRandomValues(new Uint32Array(1))[0] ?? 0,
  });
}
