// Shows the monitor the condition of this node, and carries its reports to and from the other nodes.

import type { Vitals } from "../../base/model/vitals.ts";
import type { Broker } from "./broker.ts";

/** The monitor's view of one node and its peers. */
export class NodeReports {
  readonly #broker: Broker;

  constructor(broker: Broker) {
    this.#broker = broker;
  }

  get isReady(): boolean {
    return this.#broker.replica.isReady;
  }

  get leaderId(): string | undefined {
    return this.#broker.replica.raft.leaderId;
  }

  /** The condition of this node. */
  get own() {
    const { diskWatch, log, peerRepair, raft, isLeading, writes } = this.#broker.replica;
    const { freeBytes, reserveBytes, reclaimableBytes } = log.counts;
    return {
      nodeId: raft.nodeId,
      isLeading,
      lastIndex: raft.lastIndex,
      commitIndex: raft.commitIndex,
      /** Undefined until the node has asked its disk. */
      freeBytes: Number.isFinite(freeBytes) ? freeBytes : undefined,
      reserveBytes,
      reclaimableBytes,
      diskWaitMs: diskWatch.recentMs,
      diskWriteMs: diskWatch.meanMs,
      lackingBytes: peerRepair.shortage.lacking.count,
      quarantinedBytes: peerRepair.shortage.quarantinedBytes,
      damagedFiles: peerRepair.repairs.size,
      missingRecords: peerRepair.gaps.count,
      hasTooManyKeys: this.#broker.keyValues.budget.isOver,
      latencyMs: writes.latencyMs,
    };
  }

  /** Sends this node's report to its peers, with the new groups that have read here. */
  tell(report: Vitals): void {
    const vitals = { ...report, newReaders: this.#broker.newReaders.takeUntold() };
    const { consensus, membership } = this.#broker.replica;
    for (const { nodeId } of membership.members)
      if (nodeId !== consensus.self.nodeId && consensus.transport.link(nodeId).isConnected)
        consensus.sendControl(nodeId, { kind: "vitals", vitals });
  }

  /** Passes on the reports that have arrived since the last call. */
  hear(take: (vitals: Vitals, nodeId: string) => void): void {
    const { peerVitals } = this.#broker.replica;
    if (peerVitals.size === 0) return;
    for (const [nodeId, vitals] of peerVitals) {
      take(vitals, nodeId);
      for (const [topicId, group] of vitals.newReaders ?? [])
        this.#broker.newReaders.note(topicId, group, false);
    }
    peerVitals.clear();
  }
}
