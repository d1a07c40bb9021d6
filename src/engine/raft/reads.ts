// Linearizable reads without a clock (dissertation §6.4): the leader answers a read once a majority has confirmed that it
// still leads. Followers confirm this by answering a round of heartbeats that began after the read arrived. All reads that
// wait when a round begins share it, and there is only one round at a time.

import { voteOutcome } from "./configuration.ts";
import { type Owed, send } from "./ready.ts";
import type { AskedRead, RaftState } from "./state.ts";

/**
 * Handles a linearizable read on this node: a leader confirms it with a quorum, a follower asks the leader, and without a
 * known leader the read fails.
 */
export function askRead(state: RaftState, owed: Owed, context: number): void {
  if (state.role === "leader") {
    askLeader(state, owed, { from: state.nodeId, context });
    return;
  }
  const { nodeId, term, leaderId } = state;
  if (leaderId === undefined) {
    failReads(owed, [context]);
    return;
  }
  state.forwardedReads.push(context);
  send(state, owed, { kind: "readIndex", from: nodeId, to: leaderId, term, context });
}

/** Handles a linearizable read on the leader, whether the leader received it or a follower forwarded it. */
export function askLeader(state: RaftState, owed: Owed, read: AskedRead): void {
  state.waitingReads.push(read);
  beginRound(state, owed);
}

/**
 * Begins a heartbeat round if linearizable reads wait for one and none is in progress. A leader that has not committed an entry of its
 * own term does not know yet what is committed (Raft §8), so its reads wait for that first.
 */
export function beginRound(state: RaftState, owed: Owed): void {
  if (state.roundReads.length > 0 || state.waitingReads.length === 0) return;
  if (state.commitIndex < state.termStartIndex) return;
  state.round += 1;
  state.roundReads = state.waitingReads;
  state.roundIndex = state.commitIndex;
  state.waitingReads = [];
  // A leader that is the only voter needs no heartbeats to confirm its leadership.
  if (!endRound(state, owed)) broadcastHeartbeat(state, owed);
}

/** Notes that a follower answered the heartbeat of `round`, and so confirmed the leadership for that round's reads. */
export function confirmRound(state: RaftState, owed: Owed, from: string, round: number): void {
  const progress = state.progress.get(from);
  if (progress === undefined || round <= progress.confirmedRound) return;
  progress.confirmedRound = round;
  if (endRound(state, owed)) beginRound(state, owed);
}

/** Answers the linearizable reads of the current heartbeat round if a majority has replied. Returns false if there is nothing to answer yet. */
export function endRound(state: RaftState, owed: Owed): boolean {
  if (state.roundReads.length === 0) return false;
  const outcome = voteOutcome(state.configuration, (nodeId) =>
    nodeId === state.nodeId || (state.progress.get(nodeId)?.confirmedRound ?? 0) >= state.round
      ? true
      : undefined,
  );
  if (outcome !== "won") return false;
  const reads = state.roundReads;
  state.roundReads = [];
  for (const { from, context } of reads) {
    if (from === state.nodeId) confirmRead(owed, context, state.roundIndex);
    else {
      const { nodeId, term, roundIndex } = state;
      const reply = { kind: "readIndexReply", from: nodeId, to: from, term, context } as const;
      send(state, owed, { ...reply, index: roundIndex });
    }
  }
  return true;
}

/** Handles the leader's ReadIndex reply to a forwarded read. A read that has failed in the meantime is not answered again. */
export function noteReadIndex(state: RaftState, owed: Owed, context: number, index: number): void {
  for (const list of [state.forwardedReadsBefore, state.forwardedReads]) {
    const at = list.indexOf(context);
    if (at < 0) continue;
    list.splice(at, 1);
    confirmRead(owed, context, index);
    return;
  }
}

/** Fails the ReadIndex requests that the leader did not answer within two election timeouts: the request or the reply was lost. */
export function ageForwardedReads(state: RaftState, owed: Owed): void {
  state.forwardedTicks += 1;
  if (state.forwardedTicks < state.options.electionTicks) return;
  state.forwardedTicks = 0;
  failReads(owed, state.forwardedReadsBefore);
  state.forwardedReadsBefore = state.forwardedReads;
  state.forwardedReads = [];
}

/** Fails all waiting linearizable reads: this node is no longer the leader, or no longer follows the leader that it asked. */
export function dropReads(state: RaftState, owed: Owed): void {
  for (const read of [...state.roundReads, ...state.waitingReads]) {
    if (read.from === state.nodeId) failReads(owed, [read.context]);
  }
  failReads(owed, state.forwardedReadsBefore);
  failReads(owed, state.forwardedReads);
  state.roundReads = [];
  state.waitingReads = [];
  state.forwardedReads = [];
  state.forwardedReadsBefore = [];
}

/** Sends a heartbeat to every other member. It carries a round number, which the reply confirms for linearizable reads. */
export function broadcastHeartbeat(state: RaftState, owed: Owed): void {
  const { nodeId, term, round } = state;
  for (const [to, progress] of state.progress) {
    if (to === nodeId) continue;
    // A follower must not commit entries that it is not known to have.
    const commitIndex = Math.min(progress.matchIndex, state.commitIndex);
    send(state, owed, { kind: "heartbeat", from: nodeId, to, term, commitIndex, round });
    progress.sentCommitIndex = commitIndex;
  }
}

function confirmRead(owed: Owed, context: number, index: number): void {
  owed.reads ??= [];
  owed.reads.push({ context, index });
}

function failReads(owed: Owed, contexts: readonly number[]): void {
  if (contexts.length === 0) return;
  owed.failedReads ??= [];
  owed.failedReads.push(...contexts);
}
