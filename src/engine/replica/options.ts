// The options of a replica: its dependencies, its settings, and the identity of its data directory.

import type { Logger } from "../../base/lib/runtime/logger.ts";
import type { LoopTrace } from "../../base/lib/runtime/loop-trace.ts";
import type { ProduceSink, WriteConcern } from "../../base/model/produce.ts";
import type { Disk, Identity, LogLimits } from "../log/mod.ts";
import type { Clock, PeerAddress, RequestTurn, Transport } from "./ports.ts";
import type { Tuning } from "./tuning.ts";

/** Whether a node bootstrapped (founded) its cluster or joined it, in this run of the process. */
export type Joining = "founded" | "joined";

/** Cluster settings of a replica. */
export interface ClusterOptions {
  readonly writeConcern: WriteConcern;
  /** Milliseconds between two ticks of the replica's timer, which drives Raft's timeouts and background work. */
  readonly tickMs: number;
  /** The election timeout for a silent leader, and for one whose connection has closed. */
  readonly electionTicks: number;
  readonly quickTicks: number;
  readonly heartbeatTicks: number;
  /** Base URL of this node's HTTP API. */
  readonly httpUrl: string;
  /** Configured addresses of peers. They override the addresses in the membership. */
  readonly addresses: readonly PeerAddress[];
  /** A follower that lags by more bytes of the log than this gets a snapshot instead of entries. */
  readonly catchUpBytes: number;
}

/** Dependencies and settings of a replica. */
export interface ReplicaOptions {
  readonly identity: Identity;
  /** How this node has just joined its cluster; undefined when it was a member before the process started. */
  readonly joining?: Joining | undefined;
  /** The members that run on an old copy. They are recognised when they connect, and connections outlast a re-sync of this node. */
  readonly wentBack?: Map<string, number>;
  readonly disk: Disk;
  readonly transport: Transport;
  readonly clock: Clock;
  readonly sink: ProduceSink;
  readonly requestTurn: RequestTurn;
  readonly logger: Logger;
  /** Records which phase of the replica's loop is running, for the event-loop watchdog. */
  readonly trace?: LoopTrace;
  readonly limits: LogLimits;
  readonly cluster: ClusterOptions;
  /**
   * Bytes that one request may put into the log; the size of a segment when absent. The key and headers of a batch are stored
   * with each of its records, so they count once per record.
   */
  readonly requestBytesMax?: number;
  /** The highest feature level that this node lets the cluster reach; the highest that it supports when absent. */
  readonly featureLevelMax?: number;
  /** Version of the program, which other nodes show in their list of members. */
  readonly version?: string;
  /** Overrides for the replica's production thresholds. Thresholds of the log are in `limits`. */
  readonly tuning?: Tuning;
  /** Cluster settings that this node proposes when it becomes the leader. */
  readonly settings: { readonly idempotencyTtlMs: number; readonly idempotencyKeysMax: number };
  /** Returns a random number in [0, 1), for election timeouts. */
  readonly random: () => number;
  readonly randomId: () => string;
  readonly randomSalt: () => number;
}
