// Elections (Raft §5.2 and §5.4.1), with pre-votes (dissertation §9.6). A leader that hears from no majority of the voters
// steps down (check-quorum, §6.2).

import { type VoteOutcome, voteOutcome } from "./configuration.ts";
import type { VoteMessage, VoteReply } from "./messages.ts";
import { ageForwardedReads, broadcastHeartbeat } from "./reads.ts";
import { type Owed, promise, send } from "./ready.ts";
import { becomeCandidate, becomeFollower, becomeLeader, becomePreCandidate } from "./roles.ts";
import { commitTo, drawTimeout, isLeaderGone, mayStand, type RaftState } from "./state.ts";

/** Advances Raft's election and heartbeat timers by one tick. */
export function tick(state: RaftState, owed: Owed, random: number): void {
  // Other disks may be as slow as this one. So a round grows by the time that it takes to save a vote here.
  if (state.isStateSaved || state.leaderId !== undefined) state.electionElapsedTicks += 1;
  else if (state.electionElapsedTicks > -state.options.electionTicks)
    state.electionElapsedTicks -= 1;
  if (state.role === "leader") {
    tickLeader(state, owed);
    return;
  }
  ageForwardedReads(state, owed);
  if (state.electionTimeoutTicks === 0)
    state.electionTimeoutTicks = drawTimeout(state.options.quickTicks, random);
  if (state.electionElapsedTicks < ticksToStand(state) || !mayStand(state)) return;
  state.electionElapsedTicks = 0;
  state.electionTimeoutTicks = 0;
  stand(state, owed, false);
}

function ticksToStand(state: RaftState): number {
  const { backoffsMax, electionTicks, quickTicks } = state.options;
  if (!isLeaderGone(state)) return state.electionTimeoutTicks + electionTicks - quickTicks;
  const failedTerms = Math.max(0, state.term - state.lastTerm - 1);
  return state.electionTimeoutTicks * 2 ** Math.min(failedTerms, backoffsMax);
}

/** The ticks for which a node bears the silence of those that it needs: its leader, or a leader's majority. */
function patienceOf(state: RaftState): number {
  const { configuration, cutOff, options } = state;
  if (state.role !== "leader")
    return isLeaderGone(state) ? options.quickTicks : options.electionTicks;
  if (cutOff.size === 0) return options.electionTicks;
  const hasMajority = voteOutcome(configuration, (nodeId) => !cutOff.has(nodeId)) === "won";
  return hasMajority ? options.electionTicks : options.quickTicks;
}

function tickLeader(state: RaftState, owed: Owed): void {
  state.heartbeatElapsedTicks += 1;
  if (state.electionElapsedTicks >= patienceOf(state)) {
    state.electionElapsedTicks = 0;
    if (state.isLeaving || (state.options.isCheckQuorum && !hasActiveQuorum(state))) {
      becomeFollower(state, owed, state.term, undefined);
      return;
    }
  }
  state.transferElapsedTicks += 1;
  if (state.transferElapsedTicks >= state.options.transferTicks) state.transferee = undefined;
  if (state.heartbeatElapsedTicks < state.options.heartbeatTicks) return;
  state.heartbeatElapsedTicks = 0;
  broadcastHeartbeat(state, owed);
}

/** Whether the leader has heard from a majority since its last quorum check. Clears the `isActive` flags for the next check. */
function hasActiveQuorum(state: RaftState): boolean {
  const outcome = voteOutcome(
    state.configuration,
    (nodeId) => state.progress.get(nodeId)?.isActive ?? false,
  );
  for (const [nodeId, progress] of state.progress) progress.isActive = nodeId === state.nodeId;
  return outcome === "won";
}

/** Starts an election, if this node may be a candidate. Skips the pre-vote when the leader asked for the election (`isTransfer`). */
export function stand(state: RaftState, owed: Owed, isTransfer: boolean): void {
  if (state.role === "leader" || !mayStand(state)) return;
  if (state.options.isPreVote && !isTransfer) {
    becomePreCandidate(state, owed);
    askForVotes(state, owed, "preVote", false);
    noteVote(state, owed, state.preVotes, state.nodeId, true);
    return;
  }
  becomeCandidate(state, owed);
  askForVotes(state, owed, "vote", isTransfer);
}

function askForVotes(
  state: RaftState,
  owed: Owed,
  kind: VoteMessage["kind"],
  isTransfer: boolean,
): void {
  const { nodeId: from, lastIndex, lastTerm } = state;
  const term = kind === "preVote" ? state.term + 1 : state.term;
  for (const to of state.configuration.voters) {
    if (to !== from) send(state, owed, { kind, from, to, term, lastIndex, lastTerm, isTransfer });
  }
}

/** Whether to ignore a request for a vote: this node has heard from a leader within the last election timeout. */
export function isLeased(state: RaftState, message: VoteMessage): boolean {
  return (
    state.options.isCheckQuorum &&
    !message.isTransfer &&
    state.leaderId !== undefined &&
    state.electionElapsedTicks < patienceOf(state)
  );
}

/** Answers a request for a vote. A learner answers too: the candidate may know already that the learner is a voter now. */
export function takeVoteRequest(state: RaftState, owed: Owed, message: VoteMessage): void {
  const { from: to, term } = message;
  // Votes are still being saved, here or likely elsewhere. A new term would depose whom they elect.
  if (message.kind === "preVote" && (!state.isStateSaved || state.electionElapsedTicks < 0)) return;
  const isGranted = mayVoteFor(state, message);
  const kind = message.kind === "vote" ? "voteReply" : "preVoteReply";
  if (isGranted && message.kind === "vote") {
    // Raft §5.2: the vote is durable before it is sent, or this node could vote twice in one term.
    state.electionElapsedTicks = 0;
    promise(state, owed, state.term, to);
  }
  answerVote(state, owed, {
    kind,
    to,
    term: isGranted ? term : state.term,
    isRejected: !isGranted,
  });
}

/** Sends the answer to a request for a vote, together with this node's commit index. */
export function answerVote(
  state: RaftState,
  owed: Owed,
  answer: Pick<VoteReply, "kind" | "to" | "term" | "isRejected">,
): void {
  const { nodeId: from, commitIndex } = state;
  const commitTerm = state.terms.at(commitIndex) ?? 0;
  send(state, owed, { ...answer, from, commitIndex, commitTerm });
}

function mayVoteFor(state: RaftState, message: VoteMessage): boolean {
  if (state.isFenced) return false;
  const isFree =
    state.vote === message.from ||
    (state.vote === "" && state.leaderId === undefined) ||
    (message.kind === "preVote" && message.term > state.term);
  // Raft §5.4.1: a candidate that may lack a committed entry must not lead.
  const isUpToDate =
    message.lastTerm > state.lastTerm ||
    (message.lastTerm === state.lastTerm && message.lastIndex >= state.lastIndex);
  return isFree && isUpToDate;
}

/** Handles a voter's reply to this node's request for a vote or pre-vote. */
export function takeVoteReply(state: RaftState, owed: Owed, reply: VoteReply): void {
  const isAsked =
    reply.kind === "voteReply"
      ? state.role === "candidate" || (state.role === "preCandidate" && state.votes.size > 0)
      : // A granted pre-vote names the term that was asked for; a grant with another term is stale.
        state.role === "preCandidate" && (reply.isRejected || reply.term === state.term + 1);
  if (!isAsked) return;
  // An entry that the voter has committed is committed here too, if this log has the same entry (log matching).
  if (reply.isRejected && state.terms.at(reply.commitIndex) === reply.commitTerm)
    commitTo(state, reply.commitIndex);
  const votes = reply.kind === "voteReply" ? state.votes : state.preVotes;
  noteVote(state, owed, votes, reply.from, !reply.isRejected);
}

/** Records one voter's reply in an election. Only the voter's first reply counts. */
export function noteVote(
  state: RaftState,
  owed: Owed,
  votes: Map<string, boolean>,
  from: string,
  isGranted: boolean,
): void {
  if (!votes.has(from)) votes.set(from, isGranted);
  countVotes(state, owed);
}

/** Counts the votes of an election against the current Raft configuration. */
export function countVotes(state: RaftState, owed: Owed): void {
  if (state.role !== "candidate" && state.role !== "preCandidate") return;
  // A committed entry that is not applied yet may change who votes. The votes are counted again once it is applied.
  if (!mayStand(state)) return;
  const outcomeOf = (votes: ReadonlyMap<string, boolean>): VoteOutcome =>
    voteOutcome(state.configuration, (voter) => votes.get(voter));
  // Asking for pre-votes changes neither term, vote nor log. So a vote counts however long its voter's disk has taken.
  if (outcomeOf(state.votes) === "won") {
    state.role = "candidate";
    becomeLeader(state, owed);
    return;
  }
  const outcome = outcomeOf(state.role === "candidate" ? state.votes : state.preVotes);
  if (outcome === "lost") becomeFollower(state, owed, state.term, undefined);
  else if (outcome === "won") {
    becomeCandidate(state, owed);
    askForVotes(state, owed, "vote", false);
  }
}
