// Helpers that build a single Raft node and messages to it, for tests of individual Raft rules.

import {
  type AppendMessage,
  createRaft,
  type RaftMessage,
  type RaftReady,
  type RaftState,
  step,
} from "../../src/engine/raft/mod.ts";
import { membersAre } from "./driver.ts";

type Options = Partial<Parameters<typeof createRaft>[0]>;

/** Fields for a vote message that carries no commit index. */
export const NOTHING = { commitIndex: 0, commitTerm: 0 } as const;

/** Creates Raft node `a` of a three-node cluster in term 4, with ten log entries: eight of term 1 and two of term 4. */
export const nodeOf = (over: Options = {}): RaftState =>
  createRaft({
    nodeId: "a",
    configuration: membersAre(["a", "b", "c"]),
    configurationIndex: 0,
    term: 4,
    vote: "",
    commitIndex: 7,
    appliedIndex: 7,
    lastIndex: 10,
    runs: [
      { index: 1, term: 1 },
      { index: 9, term: 4 },
    ],
    electionTicks: 10,
    heartbeatTicks: 2,
    random: 0,
    isFenced: false,
    inflightBytesMax: 1000,
    inflightMessagesMax: 4,
    ...over,
  });

/** Creates Raft node `a` as the leader of term 5. Its first entry of that term, at index 11, is not durable yet. */
export function leaderOf(over: Options = {}): RaftState {
  const state = nodeOf({ isPreVote: false, ...over });
  step(state, { kind: "campaign" });
  step(state, { kind: "stateSaved", term: 5, vote: "a" });
  for (const from of ["b", "c", "d", "e"]) {
    if (state.role === "leader") break;
    receive(state, { kind: "voteReply", from, to: "a", term: 5, isRejected: false, ...NOTHING });
  }
  step(state, { kind: "proposed", entries: 1 });
  return state;
}

/** Delivers a Raft message to the node under test. */
export const receive = (state: RaftState, message: RaftMessage): RaftReady =>
  step(state, { kind: "received", message });

/** Delivers to the leader a follower's acknowledgement of all log entries up to `index`. */
export const acknowledge = (state: RaftState, from: string, index: number): RaftReady =>
  receive(state, {
    kind: "appendReply",
    from,
    to: "a",
    term: state.term,
    index,
    isRejected: false,
    hintIndex: 0,
    hintTerm: 0,
  });

/** Creates an append message from node `b`, the leader of term 5, whose entries follow the last entry of node `a`. */
export const appendOf = (over: Partial<AppendMessage> = {}): AppendMessage => ({
  kind: "append",
  from: "b",
  to: "a",
  term: 5,
  prevIndex: 10,
  prevTerm: 4,
  commitIndex: 7,
  lastIndex: 11,
  runs: [{ index: 11, term: 5 }],
  ...over,
});
