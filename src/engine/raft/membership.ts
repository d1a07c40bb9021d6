// Raft membership changes. A node switches to a new configuration when it has applied and saved the configuration's log
// entry. Nodes do so at different times.

import { assert } from "../../base/lib/assert.ts";
import { type Configuration, isVoter, quorumIndex } from "./configuration.ts";
import { endRound } from "./reads.ts";
import type { Owed } from "./ready.ts";
import { advanceCommit } from "./replication.ts";
import { becomeFollower } from "./roles.ts";
import { type RaftState, trackMembers } from "./state.ts";

/** Switches Raft to the configuration in the log entry at `index`, which is applied and saved. */
export function configure(
  state: RaftState,
  owed: Owed,
  configuration: Configuration,
  index: number,
): void {
  assert(
    index >= state.configurationIndex && index <= state.commitIndex,
    `Cannot configure from entry ${index}: committed up to ${state.commitIndex}`,
  );
  state.configuration = configuration;
  state.configurationIndex = index;
  if (state.role !== "leader") return;
  // Replication to a new member begins at the end of the log. The member counts as active, because it had no chance to answer yet.
  trackMembers(state, Math.max(state.lastIndex, 1), true);
  if (!isVoter(configuration, state.nodeId)) return;
  advanceCommit(state, owed);
  endRound(state, owed);
  if (state.transferee !== undefined && !isVoter(configuration, state.transferee))
    state.transferee = undefined;
}

/**
 * Ends the leadership of a node that is no longer a voter, once a majority of the voters has been sent the commit of the
 * new configuration. A voter that does not know of that commit would still need this node's vote, and could be refused:
 * this node may have entries that the voter lacks.
 */
export function leaveOnceCommitIsSent(state: RaftState, owed: Owed): void {
  const sentCommitIndex = quorumIndex(state.configuration, (nodeId) => {
    const progress = state.progress.get(nodeId);
    return Math.min(progress?.sentCommitIndex ?? 0, (progress?.nextIndex ?? 1) - 1);
  });
  if (sentCommitIndex >= state.configurationIndex)
    becomeFollower(state, owed, state.term, undefined);
}
