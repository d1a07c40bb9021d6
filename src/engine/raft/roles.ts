// The four roles of a node and the transitions between them (Raft figure 4). Each transition resets the state of the old
// role.

import { assert } from "../../base/lib/assert.ts";
import { dropReads } from "./reads.ts";
import { type Owed, promise } from "./ready.ts";
import { type RaftState, trackMembers } from "./state.ts";

/** Becomes a follower of `leaderId`, or of a leader that is not known yet. `term` is the current term or a later one. */
export function becomeFollower(
  state: RaftState,
  owed: Owed,
  term: number,
  leaderId: string | undefined,
): void {
  leave(state, owed, term);
  state.role = "follower";
  state.leaderId = leaderId;
}

/**
 * Becomes a pre-candidate, which asks whether it would be elected. Its term and vote do not change, so a node that was
 * partitioned does not depose the leader when it returns.
 */
export function becomePreCandidate(state: RaftState, owed: Owed): void {
  assert(state.role !== "leader", "A leader must not stand for election");
  dropReads(state, owed);
  state.role = "preCandidate";
  state.leaderId = undefined;
  state.preVotes.clear();
}

/** Becomes a candidate in the next term. Its own vote counts once it is durable. */
export function becomeCandidate(state: RaftState, owed: Owed): void {
  assert(state.role !== "leader", "A leader must not stand for election");
  leave(state, owed, state.term + 1);
  promise(state, owed, state.term, state.nodeId);
  state.role = "candidate";
}

/** Becomes the leader of the term that it was elected in. */
export function becomeLeader(state: RaftState, owed: Owed): void {
  assert(state.role === "candidate", "Only a candidate can become leader");
  assert(
    state.isStateSaved && state.vote === state.nodeId,
    "A node must not lead before its vote is durable",
  );
  assert(!state.isFenced, "A fenced node must not lead");
  leave(state, owed, state.term);
  state.role = "leader";
  state.leaderId = state.nodeId;
  state.termStartIndex = state.lastIndex + 1;
  // The new leader's log may hold an uncommitted membership change, so allow no further change until the whole present log is applied.
  state.pendingConfigurationIndex = state.lastIndex;
  trackMembers(state, state.lastIndex + 1, false);
  const own = state.progress.get(state.nodeId);
  assert(own !== undefined, "Only a member can lead");
  own.matchIndex = state.durableIndex;
  own.becomeReplicate();
  own.isActive = true;
}

function leave(state: RaftState, owed: Owed, term: number): void {
  assert(term >= state.term, `Cannot go back to term ${term} from ${state.term}`);
  if (term !== state.term) {
    promise(state, owed, term, "");
    state.matchedIndex = 0;
    state.answeredIndex = 0;
  }
  dropReads(state, owed);
  state.leaderId = undefined;
  state.transferee = undefined;
  state.votes.clear();
  state.progress = new Map();
  state.termStartIndex = 0;
  state.pendingConfigurationIndex = 0;
  state.round = 0;
  state.electionElapsedTicks = 0;
  state.heartbeatElapsedTicks = 0;
  state.electionTimeoutTicks = 0;
}
