// The follower's side of Raft replication: the follower appends the leader's entries, and acknowledges them once they are durable.

import { assert } from "../../base/lib/assert.ts";
import type { AppendMessage, HeartbeatMessage } from "./messages.ts";
import { type Owed, send } from "./ready.ts";
import { commitTo, type RaftState } from "./state.ts";

/** Handles AppendEntries on a follower (Raft figure 2): accepts entries that match its log, or tells the leader up to where the two logs can match. */
export function takeAppend(state: RaftState, owed: Owed, message: AppendMessage): void {
  const { prevIndex, prevTerm, lastIndex } = message;
  // This AppendEntries begins below the follower's commit index. Committed entries always match the leader's, so report a match up to that index.
  if (prevIndex < state.commitIndex) {
    answerMatch(state, owed, state.commitIndex);
    return;
  }
  if (state.terms.at(prevIndex) !== prevTerm) {
    reject(state, owed, message);
    return;
  }
  acceptEntries(state, owed, message);
  commitTo(state, Math.min(message.commitIndex, lastIndex));
  answerMatch(state, owed, lastIndex);
}

/** Raft §5.3: a conflicting entry and all that follow are dropped; entries that are equal stay. */
function acceptEntries(state: RaftState, owed: Owed, message: AppendMessage): void {
  const { runs, lastIndex } = message;
  const endOf = (i: number): number => (runs[i + 1]?.index ?? lastIndex + 1) - 1;
  let firstIndex: number | undefined;
  for (const [i, run] of runs.entries()) {
    firstIndex ??= state.terms.firstDifference(run.index, endOf(i), run.term);
    if (firstIndex === undefined) continue;
    if (firstIndex <= state.lastIndex && owed.accepted === undefined)
      truncate(state, owed, firstIndex);
    owed.accepted = { firstIndex, lastIndex };
    state.terms.append(endOf(i), run.term);
  }
}

function truncate(state: RaftState, owed: Owed, from: number): void {
  assert(
    from > state.commitIndex,
    "Cannot drop entry %s: it is committed up to %s",
    from,
    state.commitIndex,
  );
  state.terms.truncate(from - 1);
  state.durableIndex = Math.min(state.durableIndex, from - 1);
  owed.truncateFrom = from;
}

function reject(state: RaftState, owed: Owed, message: AppendMessage): void {
  const { nodeId, term, terms } = state;
  const { from: to, prevIndex, prevTerm } = message;
  const hint = terms.highestMatch(Math.min(prevIndex, state.lastIndex), prevTerm);
  const reply = { kind: "appendReply", from: nodeId, to, term, index: prevIndex } as const;
  send(state, owed, { ...reply, isRejected: true, hintIndex: hint.index, hintTerm: hint.term });
}

/** Notes that the follower's log equals the leader's up to `index`. Acknowledges that now if it is durable, else later (Raft §5.3). */
export function answerMatch(state: RaftState, owed: Owed, index: number): void {
  state.matchedIndex = Math.max(state.matchedIndex, index);
  if (state.durableIndex >= index) answer(state, owed, index);
}

/** Acknowledges the follower's entries that have become durable, as far as they are known to equal the leader's. */
export function answerPersisted(state: RaftState, owed: Owed): void {
  const index = Math.min(state.durableIndex, state.matchedIndex);
  if (state.role === "follower" && index > state.answeredIndex) answer(state, owed, index);
}

function answer(state: RaftState, owed: Owed, index: number): void {
  const { nodeId: from, leaderId: to, term } = state;
  if (to === undefined) return;
  state.answeredIndex = Math.max(state.answeredIndex, index);
  const rest = { isRejected: false, hintIndex: 0, hintTerm: 0 };
  send(state, owed, { kind: "appendReply", from, to, term, index, ...rest });
}

/** Handles the leader's heartbeat. Its commit index counts only for entries that are known to equal the leader's. */
export function takeHeartbeat(state: RaftState, owed: Owed, message: HeartbeatMessage): void {
  const { nodeId, term } = state;
  commitTo(state, Math.min(message.commitIndex, state.matchedIndex));
  const { from: to, round } = message;
  send(state, owed, { kind: "heartbeatReply", from: nodeId, to, term, round });
}
