// The lifecycle of a node: it finds its cluster, recovers its log, and reopens the log when a snapshot from the leader has
// replaced the files. It has no timers: the program and the simulators drive this class by calling `turn` and `tick`.

import { FatalError } from "../../base/lib/fatal.ts";
import { isAlone } from "../../base/model/cluster.ts";
import { FEATURE_LEVEL } from "../../base/model/features.ts";
import { Broker, type BrokerTuning } from "../broker/mod.ts";
import { type Identity, openIdentity, PlainFiles, setAside, withoutAdvice } from "../log/mod.ts";
import {
  ALONE,
  type ClusterOptions,
  Forming,
  type Joining,
  type ListedNode,
  Replica,
  type ReplicaOptions,
  type Tuning,
} from "../replica/mod.ts";

type BrokerOptions = ConstructorParameters<typeof Broker>;

/** Thresholds that override those of production, for the modules that a node is made of. */
export interface NodeTuning extends Tuning {
  readonly broker?: Partial<BrokerTuning>;
}

/** The cluster settings of a node. */
interface NodeClusterOptions extends ClusterOptions {
  /** The nodes that form the new cluster together, including this node. */
  readonly founders: readonly ListedNode[];
  /** Whether this node bootstraps the cluster. If no node is configured to do so, the node with the highest priority does. */
  readonly isBootstrap: boolean;
}

/** A replica that has recovered its log, and the broker that handles client requests on it. */
export interface LiveNode {
  readonly replica: Replica;
  readonly broker: Broker;
}

/** Work that lasts as long as one open log. */
interface Companion {
  tick(): void;
  flush(): () => boolean;
  close(): void;
}

/** The dependencies and settings of a node. */
export interface NodeOptions
  extends Omit<ReplicaOptions, "identity" | "joining" | "cluster" | "tuning"> {
  readonly nodeId: string;
  /** The node's cluster settings; undefined for a single node. */
  readonly cluster?: NodeClusterOptions | undefined;
  readonly tuning?: NodeTuning;
  readonly brokerLimits: BrokerOptions[1];
  readonly rocketLimits?: BrokerOptions[2] | undefined;
  /** Starts the work with a bucket, each time that the log is opened. */
  readonly bucket?: ((live: LiveNode) => Companion) | undefined;
  /** Called when a snapshot has replaced the log files. The node's next `turn` opens the new files, and blocks while it does. */
  readonly onReplaced?: () => void;
  /** Called when the node has recovered its log: at startup, and each time that a snapshot has replaced the log files. */
  readonly onLive?: (live: LiveNode) => void;
}

/** One Ayder node, from the start of its process to its shutdown. */
export class Node {
  readonly #options: NodeOptions;
  /** The procedure that forms or joins a cluster; undefined once the node belongs to a cluster. */
  #forming: Forming | undefined;
  #live: LiveNode | undefined;
  /** The replica whose log files were replaced by a snapshot; undefined once the new files are open. */
  #replaced: Replica | undefined;
  #bucket: Companion | undefined;
  #isStopping = false;
  readonly #wentBack = new Map<string, number>();

  constructor(options: NodeOptions) {
    this.#options = options;
  }

  /** The open replica and its broker; undefined while the node looks for its cluster or recovers its log. */
  get live(): LiveNode | undefined {
    return this.#live;
  }

  /** Whether the caller must keep running the node's loop (`turn`): the node still looks for its cluster, or has to open a new snapshot. */
  get isOpening(): boolean {
    return this.#forming !== undefined || this.#replaced !== undefined;
  }

  /**
   * Opens the data directory: recovers the log, or begins to look for the cluster. A member of a cluster whose data is damaged moves it
   * to `quarantine/`, and its peers re-sync it. Throws `FatalError`, `FileError`.
   */
  open(): void {
    this.#open(undefined);
  }

  #open(joining: Joining | undefined): void {
    const { disk, nodeId, cluster, randomId, logger } = this.#options;
    const files = PlainFiles.of(disk.files);
    for (;;) {
      let identity: Identity | undefined;
      try {
        const startsAlone = cluster === undefined;
        identity = openIdentity(files, { nodeId, startsAlone, randomId });
        if (cluster !== undefined && identity.meta.clusterId === "") this.#form(identity, cluster);
        else this.#recover(identity, joining);
        return;
      } catch (error) {
        if (!isDataLoss(error) || !this.#hasPeers(identity)) throw error;
        logger.error("data_quarantined", { message: withoutAdvice(error), to: "quarantine" });
        setAside(files);
      }
    }
  }

  /** Whether other nodes have a copy of this node's data. A single node has the only copy, so its data is never moved away. */
  #hasPeers(identity: Identity | undefined): boolean {
    const { cluster } = this.#options;
    if (cluster === undefined) return false;
    const stateCluster = identity?.hardState.clusterId ?? identity?.meta.clusterId;
    if (identity === undefined || stateCluster !== identity.meta.clusterId)
      return cluster.founders.length > 1;
    return !isAlone(identity.hardState.membership, identity.meta.nodeId);
  }

  #form(identity: Identity, cluster: NodeClusterOptions): void {
    const { disk, transport, clock, logger, randomId, tuning } = this.#options;
    this.#forming = new Forming({
      disk,
      identity,
      transport,
      clock,
      logger: logger.component("forming"),
      nodes: cluster.founders,
      isBootstrap: cluster.isBootstrap,
      httpUrl: cluster.httpUrl,
      featureLevel: this.#options.featureLevelMax ?? FEATURE_LEVEL,
      randomId,
      ...(tuning?.replica && { tuning: tuning.replica }),
    });
  }

  #recover(identity: Identity, joining: Joining | undefined): void {
    const { cluster = ALONE, logger, brokerLimits, rocketLimits, tuning } = this.#options;
    const replica = new Replica({
      ...this.#options,
      identity,
      joining,
      wentBack: this.#wentBack,
      cluster,
      logger: logger.component("replica"),
    });
    replica.onReplaced = () => {
      this.#closeBucket();
      this.#replaced = replica;
      this.#live = undefined;
      this.#options.onReplaced?.();
      this.#options.requestTurn(() => this.turn());
    };
    const broker = new Broker(replica, brokerLimits, rocketLimits, tuning?.broker);
    this.#live = { replica, broker };
    this.#bucket = this.#options.bucket?.(this.#live);
    this.#options.onLive?.(this.#live);
  }

  /** Handles what has arrived from clients, peers and the disk. Throws `FatalError` and `InvariantError`: both end the process. */
  turn(): void {
    if (this.#replaced !== undefined) this.#reopen(this.#replaced);
    else if (this.#forming !== undefined) this.#turnForming(this.#forming);
    else this.#live?.replica.turn();
  }

  /** Runs what depends on time: elections, expiry, background work. Call every `tickMs`. */
  tick(): void {
    if (this.isOpening) this.turn();
    else this.#live?.replica.tick();
    this.#bucket?.tick();
  }

  /** Returns a function to poll until a leader has uploaded the entries applied so far, or cannot. */
  flushBucket(): () => boolean {
    return this.#bucket?.flush() ?? (() => true);
  }

  #closeBucket(): void {
    this.#bucket?.close();
    this.#bucket = undefined;
  }

  #turnForming(forming: Forming): void {
    if (!forming.turn()) return;
    this.#forming = undefined;
    this.#open(forming.joining);
  }

  /** Recovers the log from the snapshot files that have replaced the old log files. */
  #reopen(replaced: Replica): void {
    // The node is shutting down: leave it to the next start to open the snapshot's files.
    if (this.#isStopping) return;
    this.#replaced = undefined;
    replaced.log.close();
    this.#open(undefined);
  }

  /** Begins the node's shutdown: refuses new requests. Further calls of `turn` finish the writes in flight; `isIdle` tells when. */
  stop(): void {
    this.#isStopping = true;
    this.#closeBucket();
    this.#live?.replica.stop();
  }

  /** Whether the node has no write in flight. */
  get isIdle(): boolean {
    return this.#live?.replica.isIdle ?? true;
  }
}

/** Whether an error at startup means that the node's data is damaged or missing. */
const isDataLoss = (error: unknown): error is FatalError =>
  error instanceof FatalError &&
  (error.reason === "log_corrupt" || error.reason === "data_unusable");
