// Consensus (Raft) as a state machine: it decides, and its caller acts. It uses no clock, no randomness, no I/O and no
// await, which a test checks. It guarantees: a term has at most one leader; the commit index never decreases; only entries
// of the leader's own term commit by counting replicas; no message is sent before the state it depends on is durable. It
// knows the indexes and terms of entries, never their bytes. Called by `replica/` and by `test/sim`.
//
// DESIGN.md has the design.

export {
  type Configuration,
  type ConfigurationChange,
  changeSimply,
  membersOf,
} from "./configuration.ts";
export { decodeMessage, encodeMessage } from "./message-codec.ts";
export type { AppendMessage, RaftMessage, TermRun } from "./messages.ts";
export type { RaftReady } from "./ready.ts";
export { makeAppend, nextAppend } from "./replication.ts";
export {
  createRaft,
  isLeaderGone,
  mayChangeConfiguration,
  type RaftState,
  termAt,
} from "./state.ts";
export { type RaftInput, step } from "./step.ts";
export type { RaftTuning } from "./tuning.ts";
