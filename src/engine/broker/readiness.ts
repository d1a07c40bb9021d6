// Names the reason why a node serves no reads.

import type { Replica } from "../replica/mod.ts";

/** Why a node that is not ready is not, as a machine-readable code. */
export function whyNotReady({ appliedIndex, gate, isRemoved, raft, wasMember }: Replica): string {
  if (gate.isStopping) return "stopping";
  if (isRemoved && wasMember) return "removed";
  // A new node does not count as a cluster member until it has replayed the log up to the entry that adds it.
  if (isRemoved) return appliedIndex === 0 ? "waits_to_be_added" : "replaying";
  // This node has lost data, and only a leader can re-sync it. If a majority of the nodes has lost its data, no leader will ever be elected.
  if (raft.isFenced) return raft.leaderId === undefined ? "waits_for_majority" : "repairing";
  return raft.leaderId === undefined ? "no_leader" : "replaying";
}
