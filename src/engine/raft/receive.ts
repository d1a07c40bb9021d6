// The entry point for Raft messages from peers. Terms are compared here and nowhere else (Raft §5.1): this node adopts a later
// term and does not act on messages of an earlier one. All other code sees messages of the current term only, except
// pre-votes, which name a term that their sender has not entered.

import { assert, assertNever } from "../../base/lib/assert.ts";
import { answerVote, isLeased, stand, takeVoteReply, takeVoteRequest } from "./election.ts";
import { takeAppend, takeHeartbeat } from "./following.ts";
import type { AppendMessage, HeartbeatMessage, RaftMessage, SnapshotMessage } from "./messages.ts";
import { askLeader, noteReadIndex } from "./reads.ts";
import { type Owed, send } from "./ready.ts";
import { takeAppendReply, takeHeartbeatReply } from "./replication.ts";
import { becomeFollower } from "./roles.ts";
import { takeSnapshot } from "./snapshot.ts";
import type { RaftState } from "./state.ts";

type LeaderMessage = AppendMessage | HeartbeatMessage | SnapshotMessage;

/** Handles a Raft message from a peer. */
export function receive(state: RaftState, owed: Owed, message: RaftMessage): void {
  if (message.to !== state.nodeId || message.from === state.nodeId) return;
  if (message.term > state.term && !adopt(state, owed, message)) return;
  if (message.term < state.term) {
    answerEarlier(state, owed, message);
    return;
  }
  dispatch(state, owed, message);
}

/** Adopts the later term of a Raft message, unless the message requests or grants a pre-vote. Returns false if the message must be ignored. */
function adopt(state: RaftState, owed: Owed, message: RaftMessage): boolean {
  switch (message.kind) {
    case "preVote":
      return !isLeased(state, message);
    case "vote":
      if (isLeased(state, message)) return false;
      break;
    case "preVoteReply":
      // A granted pre-vote names the term that was asked for. A refusal names the current term of the node that refused.
      if (!message.isRejected) return true;
      break;
    case "append":
    case "heartbeat":
    case "snapshot":
      becomeFollower(state, owed, message.term, message.from);
      return true;
    default:
      break;
  }
  becomeFollower(state, owed, message.term, undefined);
  return true;
}

/**
 * Answers a Raft message of an earlier term with the current term, so that a leader that was partitioned steps down. The
 * answer also helps a node that reached a later term while it was partitioned: with pre-vote and check-quorum, its
 * requests for votes are ignored, and without the answer it could neither win an election nor follow the leader again.
 */
function answerEarlier(state: RaftState, owed: Owed, message: RaftMessage): void {
  const { nodeId, term } = state;
  const { isCheckQuorum, isPreVote } = state.options;
  const envelope = { from: nodeId, to: message.from, term };
  if (message.kind === "preVote") {
    answerVote(state, owed, { kind: "preVoteReply", to: message.from, term, isRejected: true });
    return;
  }
  if (message.kind !== "append" && message.kind !== "heartbeat") return;
  if (!isCheckQuorum && !isPreVote) return;
  const nothing = { index: 0, isRejected: false, hintIndex: 0, hintTerm: 0 };
  send(state, owed, { kind: "appendReply", ...envelope, ...nothing });
}

function dispatch(state: RaftState, owed: Owed, message: RaftMessage): void {
  const isLeader = state.role === "leader";
  switch (message.kind) {
    case "append":
    case "heartbeat":
    case "snapshot":
      handleLeaderMessage(state, owed, message);
      break;
    case "appendReply":
      if (isLeader) takeAppendReply(state, owed, message);
      break;
    case "heartbeatReply":
      if (isLeader) takeHeartbeatReply(state, owed, message);
      break;
    case "vote":
    case "preVote":
      takeVoteRequest(state, owed, message);
      break;
    case "voteReply":
    case "preVoteReply":
      takeVoteReply(state, owed, message);
      break;
    case "timeoutNow":
      if (state.role === "follower") stand(state, owed, true);
      break;
    case "readIndex":
      if (isLeader) askLeader(state, owed, message);
      break;
    case "readIndexReply":
      noteReadIndex(state, owed, message.context, message.index);
      break;
    default:
      assertNever(message);
      break;
  }
}

function handleLeaderMessage(state: RaftState, owed: Owed, message: LeaderMessage): void {
  assert(
    state.role !== "leader",
    `Both ${state.nodeId} and ${message.from} lead term ${state.term}`,
  );
  if (state.role !== "follower") becomeFollower(state, owed, state.term, message.from);
  state.leaderId = message.from;
  state.electionElapsedTicks = 0;
  state.isLeaderCutOff = false;
  if (message.kind === "append") takeAppend(state, owed, message);
  else if (message.kind === "heartbeat") takeHeartbeat(state, owed, message);
  else takeSnapshot(state, owed, message);
}
