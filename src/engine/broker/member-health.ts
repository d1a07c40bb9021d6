// The condition of each member of the cluster, as far as this node knows it.

import type { Replica } from "../replica/mod.ts";

/** What this node knows about the health of one cluster member. */
export interface MemberHealth {
  readonly isConnected: boolean;
  /** Whether the cluster member has caught up with the log. A node knows this of itself, and the leader knows it of all members. */
  readonly isReady: boolean | undefined;
  /** Number of log entries that the cluster member lacks; undefined unless this node is the leader. */
  readonly lagEntries: number | undefined;
  /** Milliseconds since this node last received a message from the cluster member; `Infinity` when it received none. */
  readonly lastContactMs: number;
  readonly version: string | undefined;
}

/** Returns what this node knows about the health of a cluster member. */
export function healthOf(replica: Replica, nodeId: string): MemberHealth {
  const { raft, self, transport } = replica.consensus;
  const progress = raft.progress.get(nodeId);
  const lagEntries = progress && raft.lastIndex - progress.matchIndex;
  if (nodeId === self.nodeId) {
    const { isReady } = replica;
    return { isConnected: true, isReady, lagEntries, lastContactMs: 0, version: self.version };
  }
  const { isConnected, hello } = transport.link(nodeId);
  return {
    isConnected,
    isReady: progress && replica.members.missing(nodeId) === undefined,
    lagEntries,
    lastContactMs: replica.time.silentMs(nodeId),
    version: hello?.version,
  };
}
