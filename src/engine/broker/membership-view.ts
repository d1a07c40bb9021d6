// Describes the members of the cluster for the HTTP API.

import type { Replica } from "../replica/mod.ts";
import { healthOf } from "./member-health.ts";

/** The members of the cluster, as this node knows them. */
export function membershipOf(replica: Replica) {
  const { epoch, voters, learners, members } = replica.membership;
  const { raft } = replica.consensus;
  return {
    /** Node id of the leader; undefined when none is known. */
    leaderId: replica.isRemoved ? undefined : raft.leaderId,
    term: raft.term,
    /** The index of the last entry in this node's log. */
    lastIndex: raft.lastIndex,
    /** The membership epoch, which increases with every change of the cluster's members. */
    epoch,
    /** Whether a membership change is still uncommitted. */
    isChanging: replica.consensus.isChangingMembers,
    featureLevel: replica.state.featureLevel,
    nodes: members.map(({ nodeId, address, priority }) => ({
      nodeId,
      /** The address at which peers reach the cluster member, `host:port`; empty for a node without peers. */
      address,
      /** Base URL of the cluster member's HTTP API, without a trailing slash; empty when the URL is not known. */
      httpUrl: replica.gate.urlOf(nodeId),
      /** Election priority: of the nodes that could lead, the node with the highest priority becomes leader. */
      priority,
      isVoter: voters.includes(nodeId),
      isLearner: learners.includes(nodeId),
      /**
       * The highest feature level (set of log commands) that the cluster member supports; undefined while the member is
       * not connected to this node.
       */
      featureLevel: replica.settings.levelOf(nodeId),
      health: healthOf(replica, nodeId),
    })),
  };
}
