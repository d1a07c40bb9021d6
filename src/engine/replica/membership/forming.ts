// Forms a new cluster. A node that belongs to no cluster never votes: it tells the nodes of its configured list that it is
// empty, and waits. When every listed node has reported the same list, one of them bootstraps the cluster, and tells the others. A
// node that has moved its data to `quarantine/` is not empty: it says so, and waits for a cluster that has a copy of the data.

import { FatalError } from "../../../base/lib/fatal.ts";
import type { Logger } from "../../../base/lib/runtime/logger.ts";
import {
  addressText,
  fitsStateFile,
  type Member,
  type Membership,
} from "../../../base/model/cluster.ts";
import { type Disk, hasSetAside, type Identity, joinCluster } from "../../log/mod.ts";
import type { Joining } from "../options.ts";
import { type ControlMessage, decodePeer, encodeControl } from "../peers/peer-codec.ts";
import type { Clock, PeerAddress, PeerHello, Transport } from "../ports.ts";
import { REPLICA_TUNING, type ReplicaTuning } from "../tuning.ts";

/** A node in the configured list of cluster members, with its leadership priority. */
export interface ListedNode extends PeerAddress {
  readonly priority: number;
}

/** Dependencies and settings for a node that belongs to no cluster yet, and must form or join one. */
export interface FormingOptions {
  readonly disk: Disk;
  readonly identity: Identity;
  readonly transport: Transport;
  readonly clock: Clock;
  readonly logger: Logger;
  /** All nodes that the new cluster will consist of, including this node. */
  readonly nodes: readonly ListedNode[];
  /** Whether this node bootstraps the cluster. If no node is configured to do so, the node with the highest priority does. */
  readonly isBootstrap: boolean;
  readonly httpUrl: string;
  /** The highest feature level that this node supports. */
  readonly featureLevel: number;
  readonly randomId: () => string;
  /** Overrides of the default limits and intervals, for tests and simulations. */
  readonly tuning?: Partial<ReplicaTuning>;
}

/** What another node without a cluster has reported about itself. */
interface EmptyPeer {
  readonly hello: PeerHello;
  readonly isBootstrap: boolean;
}

/** Sent instead of the node list by a node that has quarantined its data. It matches no other node's list. */
const NO_LIST = "";

/** Bootstraps a new cluster or joins an existing one, when a node starts with an empty data directory. */
export class Forming {
  /** The identity of this node, set once it has formed or joined a cluster. */
  formed: Identity | undefined;
  /** Whether this node founded the cluster or joined it. */
  joining: Joining = "joined";
  readonly #options: FormingOptions;
  readonly #tuning: ReplicaTuning;
  readonly #list: string;
  readonly #empty = new Map<string, EmptyPeer>();
  /** The last mismatching node list of each peer, kept so that each mismatch is logged once. */
  readonly #otherLists = new Map<string, string>();
  #askedMs = Number.NEGATIVE_INFINITY;
  #saidMs = Number.NEGATIVE_INFINITY;

  constructor(options: FormingOptions) {
    this.#options = options;
    this.#tuning = { ...REPLICA_TUNING, ...options.tuning };
    this.#list = hasSetAside(options.disk.files)
      ? NO_LIST
      : options.nodes
          .map(({ nodeId }) => nodeId)
          .sort()
          .join(",");
    if (this.#list === NO_LIST)
      options.logger.warn("waiting_for_resync", {
        message:
          "This node has moved its data to quarantine/: it waits for the cluster that has a copy, and founds no new one",
      });
    const { nodeId, incarnation } = options.identity.meta;
    options.transport.introduce({
      nodeId,
      clusterId: "",
      incarnation,
      httpUrl: options.httpUrl,
      featureLevel: options.featureLevel,
    });
    options.transport.setPeers(options.nodes.filter((node) => node.nodeId !== nodeId));
  }

  /** Handles the peers' messages about forming a cluster, and sends those that are due. Returns true once this node belongs to a cluster. */
  turn(): boolean {
    for (const delivery of this.#options.transport.poll()) {
      if (this.formed !== undefined) break;
      if (delivery.kind === "disconnected") this.#empty.delete(delivery.from.nodeId);
      if (delivery.kind !== "message") continue;
      const message = decodePeer(delivery.bytes);
      if (message?.kind === "control") this.#handle(delivery.from, message.control);
    }
    if (this.formed === undefined) this.#ask();
    if (this.formed === undefined) this.#found();
    return this.formed !== undefined;
  }

  #handle(from: PeerHello, message: ControlMessage): void {
    const { logger } = this.#options;
    if (message.kind === "form") {
      logger.info("joining_cluster", { node: from.nodeId, cluster_id: message.clusterId });
      this.#join(message.clusterId, message.membership);
    } else if (message.kind !== "empty") {
      // Ignore all other peer messages: they concern a cluster that this node does not belong to.
    } else if (message.nodes === NO_LIST || message.nodes !== this.#list) {
      this.#empty.delete(from.nodeId);
      // A peer repeats its node list several times a second: log a mismatch only once.
      if (this.#otherLists.get(from.nodeId) === message.nodes) return;
      this.#otherLists.set(from.nodeId, message.nodes);
      if (message.nodes === NO_LIST) logger.warn("peer_lost_data", { node: from.nodeId });
      else if (this.#list !== NO_LIST)
        logger.warn("other_node_list", {
          node: from.nodeId,
          nodes: message.nodes,
          own: this.#list,
        });
    } else this.#empty.set(from.nodeId, { hello: from, isBootstrap: message.isBootstrap });
  }

  #ask(): void {
    const { clock, identity, isBootstrap, logger, nodes, transport } = this.#options;
    const now = clock.monotonicMs();
    if (now - this.#askedMs < this.#tuning.formingAskMs) return;
    this.#askedMs = now;
    const message = { kind: "empty", nodes: this.#list, isBootstrap } as const;
    const bytes = encodeControl(message, clock.wallMs());
    const others = nodes.filter(({ nodeId }) => nodeId !== identity.meta.nodeId);
    for (const { nodeId } of others) transport.send(nodeId, "urgent", [bytes]);
    if (now - this.#saidMs < this.#tuning.formingSayMs) return;
    this.#saidMs = now;
    const missing = others.filter(({ nodeId }) => !this.#empty.has(nodeId));
    logger.info("waiting_for_peers", { missing: missing.map(({ nodeId }) => nodeId).join(",") });
  }

  /** Bootstraps the cluster, if this node is the one to do so and all configured nodes have reported. */
  #found(): void {
    const { identity, isBootstrap, nodes, httpUrl, randomId, logger } = this.#options;
    const own = identity.meta.nodeId;
    if (this.#list === NO_LIST) return;
    if (nodes.some(({ nodeId }) => nodeId !== own && !this.#empty.has(nodeId))) return;
    const isNamed = (nodeId: string): boolean =>
      nodeId === own ? isBootstrap : this.#empty.get(nodeId)?.isBootstrap === true;
    const named = nodes.filter(({ nodeId }) => isNamed(nodeId));
    const [founder] = [...(named.length > 0 ? named : nodes)].sort(
      (left, right) => right.priority - left.priority || (left.nodeId < right.nodeId ? -1 : 1),
    );
    if (founder?.nodeId !== own) return;
    const members: Member[] = nodes.map((node) => {
      const { nodeId, priority } = node;
      const hello = this.#empty.get(nodeId)?.hello;
      return {
        nodeId,
        address: addressText(node),
        httpUrl: hello?.httpUrl ?? httpUrl,
        priority,
        incarnation: hello?.incarnation ?? identity.meta.incarnation,
        isReturning: false,
      };
    });
    members.sort((left, right) => (left.nodeId < right.nodeId ? -1 : 1));
    const membership: Membership = {
      epoch: 1,
      voters: members.map(({ nodeId }) => nodeId),
      learners: [],
      members,
    };
    if (!fitsStateFile(membership))
      throw new FatalError(
        "invalid_configuration",
        "Cannot form the cluster: the ids, host names and HTTP addresses of its nodes together are too long. Shorter ones, or IP addresses, fit",
      );
    const clusterId = randomId();
    logger.info("cluster_founded", { cluster_id: clusterId, nodes: this.#list });
    this.joining = "founded";
    this.#join(clusterId, membership);
  }

  #join(clusterId: string, membership: Membership): void {
    const { disk, identity } = this.#options;
    this.formed = joinCluster(disk.files, identity, clusterId, membership);
  }
}
