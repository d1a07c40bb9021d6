// The leader's side of Raft replication: which entries each follower gets, what its replies mean, and how far the log is
// committed. Entries are pulled: Raft's caller calls `nextAppend` for each follower, sends as many of the entries as it
// likes, and reports that with `sent`.

import { assert } from "../../base/lib/assert.ts";
import { isVoter, majorityIndex } from "./configuration.ts";
import { type AppendMessage, type AppendReply, type HeartbeatReply, RUNS_MAX } from "./messages.ts";
import type { Progress } from "./progress.ts";
import { beginRound, confirmRound } from "./reads.ts";
import { type Owed, send } from "./ready.ts";
import { commitTo, mayChangeConfiguration, type RaftState } from "./state.ts";

/** What the leader may send to a follower now. */
export type NextAppend =
  | {
      readonly kind: "append";
      readonly prevIndex: number;
      readonly prevTerm: number;
      readonly commitIndex: number;
      /** Log entries up to this index may be sent to the follower. Equal to `prevIndex` for an empty AppendEntries. */
      readonly lastIndex: number;
    }
  | { readonly kind: "snapshot" };

/**
 * Returns what the leader may send to a follower now. `snapshot`: the follower needs entries that are compacted.
 * Undefined: there is nothing to send, or the follower must answer first. The caller may send fewer entries, and reports
 * with `sent` what it sent.
 */
export function nextAppend(state: RaftState, to: string): NextAppend | undefined {
  if (state.role !== "leader" || to === state.nodeId) return undefined;
  const progress = state.progress.get(to);
  if (progress === undefined || progress.isPaused) return undefined;
  const prevIndex = progress.nextIndex - 1;
  const prevTerm = state.terms.at(prevIndex);
  if (prevTerm === undefined || prevIndex < state.compactedIndex)
    // The leader offers no snapshot to a follower that does not answer.
    return progress.isActive ? { kind: "snapshot" } : undefined;
  const isThrottled = progress.state === "replicate" && progress.isFull;
  const lastIndex = isThrottled
    ? prevIndex
    : state.terms.limit(prevIndex, state.lastIndex, RUNS_MAX);
  if (lastIndex === prevIndex && !progress.isAppendDue) return undefined;
  return { kind: "append", prevIndex, prevTerm, commitIndex: state.commitIndex, lastIndex };
}

/** Makes the AppendEntries message for the entries `(prevIndex, lastIndex]`. The caller sends the entries themselves after it. */
export function makeAppend(
  state: RaftState,
  to: string,
  prevIndex: number,
  lastIndex: number,
): AppendMessage {
  const prevTerm = state.terms.at(prevIndex);
  assert(state.role === "leader", "Only a leader appends");
  assert(prevTerm !== undefined, "The term at %s is compacted", prevIndex);
  return {
    kind: "append",
    from: state.nodeId,
    to,
    term: state.term,
    prevIndex,
    prevTerm,
    commitIndex: state.commitIndex,
    lastIndex,
    runs: state.terms.slice(prevIndex, lastIndex),
  };
}

/** Gives the leader's new log entries the next indexes and the current term. */
export function propose(state: RaftState, entries: number, isConfiguration: boolean): void {
  assert(state.role === "leader", "Only a leader accepts proposals");
  assert(entries > 0, "A proposal must have entries");
  if (isConfiguration) {
    assert(entries === 1, "A change of the configuration must be one entry");
    assert(mayChangeConfiguration(state), "Another change of the configuration may be in progress");
    state.pendingConfigurationIndex = state.lastIndex + 1;
  }
  state.terms.append(state.lastIndex + entries, state.term);
}

/** Notes that an AppendEntries message for a follower was passed to the transport. */
export function noteSent(
  state: RaftState,
  sent: { to: string; prevIndex: number; lastIndex: number; bytes: number },
): void {
  const progress = state.progress.get(sent.to);
  // Do not track this AppendEntries as in flight: the follower's replication state has changed since `nextAppend` allowed the message.
  if (progress === undefined || progress.isPaused || sent.prevIndex !== progress.nextIndex - 1)
    return;
  assert(sent.lastIndex <= state.lastIndex, "There is no entry %s to send yet", sent.lastIndex);
  progress.sent(sent.lastIndex, sent.bytes, state.commitIndex);
}

/** Notes how far the leader's own log is durable. The leader counts itself towards a majority only that far (Raft §5.3). */
export function notePersisted(state: RaftState, owed: Owed): void {
  const own = state.progress.get(state.nodeId);
  if (own?.advance(state.durableIndex)) advanceCommit(state, owed);
}

/** Handles a follower's reply to AppendEntries. */
export function takeAppendReply(state: RaftState, owed: Owed, reply: AppendReply): void {
  const progress = state.progress.get(reply.from);
  if (progress === undefined) return;
  progress.isActive = true;
  if (reply.isRejected) {
    takeRejection(state, progress, reply);
    return;
  }
  if (reply.index > state.lastIndex) return;
  // While the leader probes for the follower's matching index, a reply that only confirms the known index still ends the search.
  const isFound = reply.index === progress.matchIndex && progress.state === "probe";
  if (!progress.advance(reply.index) && !isFound) return;
  if (progress.state === "replicate") progress.freeInflights();
  else if (progress.state === "probe") progress.becomeReplicate();
  // Resume replication if the log has all entries that the follower needs, even if it installed another snapshot than the last one offered.
  else if (progress.matchIndex >= state.compactedIndex) progress.becomeReplicate();
  // The follower installed the snapshot, but the log has since been compacted past it: another snapshot is needed.
  else if (progress.matchIndex >= progress.pendingSnapshot) progress.becomeProbe();
  if (!advanceCommit(state, owed) && progress.lacksCommit(state.commitIndex)) progress.wantAppend();
  if (reply.from === state.transferee) finishTransfer(state, owed);
}

function takeRejection(state: RaftState, progress: Progress, reply: AppendReply): void {
  // A follower's rejection includes the highest index at which its log can match the leader's. The leader compares the term
  // there with its own log, which may lower that index further.
  const hint =
    reply.hintTerm > 0
      ? state.terms.highestMatch(reply.hintIndex, reply.hintTerm).index
      : reply.hintIndex;
  if (!progress.retreat(reply.index, hint)) return;
  if (progress.state === "replicate") progress.becomeProbe();
  progress.wantAppend();
}

/**
 * Handles a follower's heartbeat reply. It allows one AppendEntries even when the in-flight window is full: all messages
 * in flight may have been lost.
 */
export function takeHeartbeatReply(state: RaftState, owed: Owed, reply: HeartbeatReply): void {
  const progress = state.progress.get(reply.from);
  if (progress === undefined) return;
  progress.isActive = true;
  progress.isFlowPaused = false;
  if (progress.matchIndex < state.lastIndex || progress.state === "probe") progress.wantAppend();
  confirmRound(state, owed, reply.from, reply.round);
  // The target of a leadership transfer ignores `timeoutNow` until it has applied all committed entries, so send the message again.
  if (reply.from === state.transferee) finishTransfer(state, owed);
}

/**
 * Advances the commit index to the highest index that a majority has, and schedules an AppendEntries to every follower.
 * Returns false if the commit index does not change.
 */
export function advanceCommit(state: RaftState, owed: Owed): boolean {
  const index = majorityIndex(
    state.configuration.voters.map((nodeId) => state.progress.get(nodeId)?.matchIndex ?? 0),
  );
  // Raft §5.4.2: only entries of the current term commit by counting replicas.
  if (index <= state.commitIndex || index < state.termStartIndex) return false;
  commitTo(state, index);
  for (const progress of state.progress.values()) progress.wantAppend();
  if (state.waitingReads.length > 0) beginRound(state, owed);
  return true;
}

/** Notes that the connection to a peer broke: AppendEntries messages in flight may be lost. */
export function noteUnreachable(state: RaftState, nodeId: string, isDead: boolean): void {
  if (isDead) state.cutOff.add(nodeId);
  if (isDead && nodeId === state.leaderId) state.isLeaderCutOff = true;
  const progress = state.progress.get(nodeId);
  if (progress?.state === "replicate") progress.becomeProbe();
}

/** Forgets what the leader knew of a follower's log, because the follower's data was lost or replaced (a new incarnation). */
export function forgetFollower(state: RaftState, nodeId: string): void {
  const progress = state.progress.get(nodeId);
  if (progress === undefined || nodeId === state.nodeId) return;
  progress.matchIndex = 0;
  progress.sentCommitIndex = 0;
  // A snapshot relies on nothing in the follower's log, and would otherwise begin again.
  if (progress.state === "snapshot") return;
  progress.becomeProbe();
  progress.nextIndex = state.lastIndex + 1;
  progress.wantAppend();
}

/**
 * Begins a transfer of leadership (Raft dissertation §3.10). It ends with a later term, or after `transferTicks`. With
 * `isAtOnce` the target starts an election with the log that it has, and wins if the logs of a majority are not ahead of
 * it.
 */
export function beginTransfer(state: RaftState, owed: Owed, to: string, isAtOnce: boolean): void {
  if (state.role !== "leader" || to === state.nodeId) return;
  if (to === state.transferee && !isAtOnce) return;
  if (!isVoter(state.configuration, to)) return;
  state.transferee = to;
  state.electionElapsedTicks = 0;
  state.transferElapsedTicks = 0;
  if (isAtOnce) sendTimeoutNow(state, owed, to);
  else if (!finishTransfer(state, owed)) state.progress.get(to)?.wantAppend();
}

/**
 * Tells the target of a leadership transfer to start an election. Returns false instead if the target still lacks entries,
 * or the leader has yet to apply some: their clients would not learn the outcome.
 */
export function finishTransfer(state: RaftState, owed: Owed): boolean {
  const { transferee } = state;
  if (transferee === undefined || state.appliedIndex < state.lastIndex) return false;
  if (state.progress.get(transferee)?.matchIndex !== state.lastIndex) return false;
  sendTimeoutNow(state, owed, transferee);
  return true;
}

function sendTimeoutNow(state: RaftState, owed: Owed, to: string): void {
  send(state, owed, { kind: "timeoutNow", from: state.nodeId, to, term: state.term });
}
