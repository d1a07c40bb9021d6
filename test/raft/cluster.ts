// Several Raft nodes and a network that delivers every message, except those of isolated nodes. For tests with a fixed
// sequence of events.

import type { Configuration, RaftMessage } from "../../src/engine/raft/mod.ts";
import { Driver, emptyDisk, membersAre, type Parcel } from "./driver.ts";

type Options = ConstructorParameters<typeof Driver>[2];

/** An in-memory cluster of Raft nodes whose messages the test delivers. */
export class Cluster {
  readonly nodes = new Map<string, Driver>();
  readonly cutOff = new Set<string>();
  /** All delivered Raft messages, in order. */
  readonly delivered: RaftMessage[] = [];

  constructor(
    configuration: Configuration = membersAre(["a", "b", "c"]),
    options: Options = {},
    nodeIds: readonly string[] = [...configuration.voters, ...configuration.learners],
  ) {
    for (const nodeId of nodeIds)
      this.nodes.set(nodeId, new Driver(nodeId, emptyDisk(configuration), options));
  }

  /** Returns the Raft node with this id, which must exist. */
  node(nodeId: string): Driver {
    return this.nodes.get(nodeId) as Driver;
  }

  /** Delivers messages and syncs the nodes' disks until the cluster is idle. */
  settle(): void {
    for (let i = 0; i < 1000; i += 1) {
      for (const node of this.nodes.values()) {
        if (node.hasUnsynced) node.sync();
        node.pull();
      }
      if (!this.deliver()) return;
    }
    throw new Error("The cluster does not come to rest");
  }

  /** Delivers all Raft messages in transit. Returns false if there were none. */
  deliver(): boolean {
    const parcels: Parcel[] = [];
    for (const node of this.nodes.values()) parcels.push(...node.outbox.splice(0));
    for (const parcel of parcels) {
      const { from, to } = parcel.message;
      if (this.cutOff.has(from) || this.cutOff.has(to)) continue;
      this.delivered.push(parcel.message);
      this.nodes.get(to)?.receive(parcel);
    }
    return parcels.length > 0;
  }

  /** Advances the Raft clock of one node, or of all nodes, by `ticks` ticks. */
  tick(ticks: number, nodeId?: string): void {
    for (let i = 0; i < ticks; i += 1) {
      for (const [id, node] of this.nodes) {
        if (nodeId === undefined || nodeId === id) node.step({ kind: "tick", random: 0 });
      }
      this.settle();
    }
  }

  /** Makes a node the Raft leader. */
  elect(nodeId: string): Driver {
    const node = this.node(nodeId);
    node.step({ kind: "campaign" });
    this.settle();
    return node;
  }
}
