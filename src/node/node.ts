// The lifecycle of a node: it finds its cluster, recovers its log, and reopens the log when a snapshot from the leader has
// replaced the files. It has no timers: the program and the simulators drive this class by calling `turn` and `tick`.

import { Broker, type BrokerTuning } from "../broker/mod.ts";
import { FatalError } from "../lib/fatal.ts";
import { type Identity, openIdentity, setAside } from "../log/mod.ts";
import { isAlone } from "../model/cluster.ts";
import { FEATURE_LEVEL } from "../model/features.ts";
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
  /** Nodes that found the cluster together, this one included. */
  readonly founders: readonly ListedNode[];
  /** Whether this node founds the cluster. If no founder is configured, the node with the highest priority is the founder. */
  readonly isBootstrap: boolean;
}

/** A replica that has recovered its log, and the broker that answers for it. */
export interface LiveNode {
  readonly replica: Replica;
  readonly broker: Broker;
}

/** The dependencies and settings of a node. */
export interface NodeOptions
  extends Omit<ReplicaOptions, "identity" | "joining" | "cluster" | "tuning"> {
  readonly nodeId: string;
  /** Settings of the cluster. Undefined: this is a single node. */
  readonly cluster?: NodeClusterOptions | undefined;
  readonly tuning?: NodeTuning;
  readonly brokerLimits: BrokerOptions[1];
  readonly rocketLimits?: BrokerOptions[2] | undefined;
  /** Called when a snapshot has replaced the log files. The next turn opens them, and blocks while it does. */
  readonly onReplaced?: () => void;
  /** Called when the log is recovered: at the start, and each time that its files were replaced. */
  readonly onLive?: (live: LiveNode) => void;
}

/** One node, from the start of its process to the end. */
export class Node {
  readonly #options: NodeOptions;
  /** The search for a cluster; undefined once the node belongs to one. */
  #forming: Forming | undefined;
  #live: LiveNode | undefined;
  /** The replica whose log files were replaced by a snapshot; undefined once the new files are open. */
  #replaced: Replica | undefined;
  #isStopping = false;

  constructor(options: NodeOptions) {
    this.#options = options;
  }

  /** The open replica and its broker; undefined while the node looks for its cluster or recovers its log. */
  get live(): LiveNode | undefined {
    return this.#live;
  }

  /** Whether the caller must run `turn` by itself, because the node looks for its cluster or has to open replaced files. */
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
    for (;;) {
      let identity: Identity | undefined;
      try {
        const startsAlone = cluster === undefined;
        identity = openIdentity(disk.files, { nodeId, startsAlone, randomId });
        if (cluster !== undefined && identity.meta.clusterId === "") this.#form(identity, cluster);
        else this.#recover(identity, joining);
        return;
      } catch (error) {
        if (!isDataLoss(error) || !this.#hasPeers(identity)) throw error;
        logger.error("data_quarantined", { message: error.message, to: "quarantine" });
        setAside(disk.files);
      }
    }
  }

  /** Whether other nodes have a copy of this node's data. A single node has the only copy, so its data is never moved away. */
  #hasPeers(identity: Identity | undefined): boolean {
    const { cluster } = this.#options;
    if (cluster === undefined) return false;
    if (identity === undefined) return cluster.founders.length > 1;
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
      cluster,
      logger: logger.component("replica"),
    });
    replica.onReplaced = () => {
      this.#replaced = replica;
      this.#live = undefined;
      this.#options.onReplaced?.();
      this.#options.requestTurn(() => this.turn());
    };
    const broker = new Broker(replica, brokerLimits, rocketLimits, tuning?.broker);
    this.#live = { replica, broker };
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
  }

  #turnForming(forming: Forming): void {
    if (!forming.turn()) return;
    this.#forming = undefined;
    this.#open(forming.joining);
  }

  /** Recovers the log from the files that have replaced it. */
  #reopen(replaced: Replica): void {
    // The next start of the process opens the new files.
    if (this.#isStopping) return;
    this.#replaced = undefined;
    replaced.log.close();
    this.#open(undefined);
  }

  /** Refuses new requests. Further turns finish the writes in flight; `isIdle` tells when they are finished. */
  stop(): void {
    this.#isStopping = true;
    this.#live?.replica.stop();
  }

  /** Whether no write is in flight. */
  get isIdle(): boolean {
    return this.#live?.replica.isIdle ?? true;
  }
}

/** Whether a start failed because data is damaged or missing. */
const isDataLoss = (error: unknown): error is FatalError =>
  error instanceof FatalError &&
  (error.reason === "log_corrupt" || error.reason === "data_unusable");
