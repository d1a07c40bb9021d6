// Names the reason why a node serves no reads.

import { FEATURE_LEVEL_MIN } from "../../base/model/features.ts";
import type { Replica } from "../replica/mod.ts";

/** Why a follower's data only gets older, so that a load balancer should choose another node; empty if it keeps up. */
function whyLeftBehind({ diskWatch, isLeading, log }: Replica): string {
  if (log.space.isOut && !isLeading && diskWatch.isStalling) return "disk_full";
  if (!diskWatch.isFarBehind) return "";
  return log.isFull ? "disk_full" : "disk_slow";
}

/** Why other nodes may have data that this one will not get, so that no client should wait here; empty if it keeps up. */
export function whyStale(replica: Replica): string {
  if (replica.leaderChange.isLost) return "no_leader";
  return replica.raft.role === "leader" ? "" : whyLeftBehind(replica);
}

/**
 * Whether a member that has found no leader since its start answers a reader who accepts stale data. It has applied only entries
 * that it knew to be committed.
 */
export function servesStale({ gate, isRemoved, leaderChange, raft, state }: Replica): boolean {
  if (gate.isStopping || gate.isReplaced || isRemoved || raft.isFenced) return false;
  return leaderChange.isStranded && state.featureLevel >= FEATURE_LEVEL_MIN;
}

/** Why a node is not ready, as a machine-readable code; empty if it is. */
export function whyNotReady(replica: Replica): string {
  if (replica.isReady) return whyStale(replica) || whyLeftBehind(replica);
  const { appliedIndex, gate, isRemoved, raft, wasMember } = replica;
  if (gate.isStopping) return "stopping";
  if (isRemoved && wasMember) return "removed";
  // A new node does not count as a cluster member until it has replayed the log up to the entry that adds it.
  if (isRemoved) return appliedIndex === 0 ? "waits_to_be_added" : "replaying";
  // This node has lost data, and only a leader can re-sync it. If a majority of the nodes has lost its data, no leader will ever be elected.
  if (raft.isFenced) return raft.leaderId === undefined ? "waits_for_majority" : "repairing";
  if (raft.leaderId === undefined) return "no_leader";
  return "replaying";
}
