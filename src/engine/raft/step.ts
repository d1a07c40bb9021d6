// The entry point of the Raft state machine: takes an input, changes the state, and returns what the caller must do. This file only dispatches.

import { assert, assertNever } from "../../base/lib/assert.ts";
import type { Configuration } from "./configuration.ts";
import { countVotes, noteVote, stand, tick } from "./election.ts";
import { answerPersisted } from "./following.ts";
import { configure, leaveOnceCommitIsSent } from "./membership.ts";
import type { RaftMessage } from "./messages.ts";
import { askRead } from "./reads.ts";
import { noteStateSaved, type Owed, type RaftReady } from "./ready.ts";
import { receive } from "./receive.ts";
import {
  beginTransfer,
  finishTransfer,
  forgetFollower,
  notePersisted,
  noteSent,
  noteUnreachable,
  propose,
} from "./replication.ts";
import { becomeFollower } from "./roles.ts";
import { endSnapshot, installSnapshot, offerSnapshot } from "./snapshot.ts";
import type { RaftState } from "./state.ts";

/** All inputs of the Raft state machine. Time comes in as ticks, and randomness as a number in [0, 1), so any run can be replayed exactly. */
export type RaftInput =
  | { readonly kind: "tick"; readonly random: number }
  /** Raft input: start an election now, with this node as the candidate. */
  | { readonly kind: "campaign" }
  | { readonly kind: "received"; readonly message: RaftMessage }
  /** The leader appended this many entries to its log: they get the next indexes and the current term. */
  | { readonly kind: "proposed"; readonly entries: number; readonly isConfiguration?: boolean }
  /**
   * Raft input: this node's log is durable up to this entry. After a truncation at or below `index`, the caller must not
   * report writes that began before the truncation: the log may have an equal entry there again, whose write has not
   * finished.
   */
  | { readonly kind: "persisted"; readonly index: number; readonly term: number }
  | { readonly kind: "stateSaved"; readonly term: number; readonly vote: string }
  | { readonly kind: "applied"; readonly index: number }
  /**
   * Raft input: the log entry at `index` has changed the membership. The entry is applied, and the membership is saved.
   * Must come before the `applied` input for that entry.
   */
  | { readonly kind: "configured"; readonly configuration: Configuration; readonly index: number }
  /** Asks Raft which index a linearizable read must wait for. `context` is the caller's id for the read, unique among the waiting reads. */
  | { readonly kind: "read"; readonly context: number }
  /**
   * Transfers leadership once the target has the whole log. With `isAtOnce`, transfers it immediately, because the leader
   * cannot send the rest of the log.
   */
  | { readonly kind: "transfer"; readonly to: string; readonly isAtOnce?: boolean }
  | { readonly kind: "abortTransfer" }
  /** Raft input: this node is shutting down. It still votes and replicates, but becomes no leader. */
  | { readonly kind: "stopping" }
  /** Raft input: an AppendEntries message that `nextAppend` allowed was passed to the transport. */
  | {
      readonly kind: "sent";
      readonly to: string;
      readonly prevIndex: number;
      readonly lastIndex: number;
      readonly bytes: number;
    }
  /** Raft input: the connection to a peer ended. The peer counts as dead, unless this node closed it for its silence. */
  | {
      readonly kind: "unreachable";
      readonly nodeId: string;
      readonly isSilent?: boolean | undefined;
    }
  | { readonly kind: "reachable"; readonly nodeId: string }
  /** Raft input on the leader: the files of the snapshot at `index` are ready for a follower. The step returns the message that offers them. */
  | { readonly kind: "snapshotStarted"; readonly to: string; readonly index: number }
  | { readonly kind: "snapshotFailed"; readonly to: string }
  | { readonly kind: "snapshotFinished"; readonly to: string; readonly index: number }
  /** Raft input on a follower: a snapshot has durably replaced log and state. The snapshot must end above the commit index. Never on a leader. */
  | {
      readonly kind: "snapshotInstalled";
      readonly index: number;
      readonly term: number;
      readonly configuration: Configuration;
      readonly configurationIndex: number;
    }
  /** Raft input: the log entries up to this index are compacted, and can no longer be sent to followers. */
  | { readonly kind: "compacted"; readonly index: number }
  | { readonly kind: "fence"; readonly isFenced: boolean }
  /** Raft input on the leader: a follower's data was lost or replaced, so what the leader knew of its log no longer holds. */
  | { readonly kind: "forget"; readonly nodeId: string };

/** Advances the Raft state in place by one input, and returns what the caller must do. Uses no clock, no randomness and no await. */
export function step(state: RaftState, input: RaftInput): RaftReady {
  const owed: Owed = { messages: [], commitIndex: 0 };
  const wasLeader = state.role === "leader";
  const commitIndex = state.commitIndex;
  take(state, owed, input);
  if (state.isLeaving) leaveOnceCommitIsSent(state, owed);
  const isLeader = state.role === "leader";
  if (isLeader && !wasLeader) owed.becameLeader = true;
  if (wasLeader && !isLeader) owed.lostLeadership = true;
  assert(
    state.commitIndex >= commitIndex,
    "The commit index must not decrease from %s",
    commitIndex,
  );
  owed.commitIndex = state.commitIndex;
  return owed;
}

function take(state: RaftState, owed: Owed, input: RaftInput): void {
  switch (input.kind) {
    case "tick":
      tick(state, owed, input.random);
      break;
    case "campaign":
      stand(state, owed, false);
      break;
    case "received":
      receive(state, owed, input.message);
      break;
    case "proposed":
      propose(state, input.entries, input.isConfiguration === true);
      break;
    case "persisted":
      persisted(state, owed, input.index, input.term);
      break;
    case "stateSaved":
      stateSaved(state, owed, input);
      break;
    case "applied":
      applied(state, owed, input.index);
      break;
    case "configured":
      configure(state, owed, input.configuration, input.index);
      break;
    case "read":
      askRead(state, owed, input.context);
      break;
    case "transfer":
      beginTransfer(state, owed, input.to, input.isAtOnce === true);
      break;
    case "abortTransfer":
      state.transferee = undefined;
      break;
    case "stopping":
      state.isStopping = true;
      break;
    case "sent":
      noteSent(state, input);
      break;
    case "unreachable":
      noteUnreachable(state, input.nodeId, input.isSilent !== true);
      break;
    case "reachable":
      state.cutOff.delete(input.nodeId);
      break;
    case "snapshotStarted":
      offerSnapshot(state, owed, input.to, input.index);
      break;
    case "snapshotFailed":
      endSnapshot(state, input.to);
      break;
    case "snapshotFinished":
      endSnapshot(state, input.to, input.index);
      break;
    case "snapshotInstalled":
      installSnapshot(state, owed, input);
      break;
    case "compacted":
      compacted(state, input.index);
      break;
    case "fence":
      fence(state, owed, input.isFenced);
      break;
    case "forget":
      forgetFollower(state, input.nodeId);
      break;
    default:
      assertNever(input);
      break;
  }
}

function persisted(state: RaftState, owed: Owed, index: number, term: number): void {
  // Ignore the late completion of a write whose entries were overwritten since: the log no longer has its term at this index.
  if (state.terms.at(index) !== term || index <= state.durableIndex) return;
  state.durableIndex = index;
  if (state.role === "leader") notePersisted(state, owed);
  else answerPersisted(state, owed);
}

function stateSaved(
  state: RaftState,
  owed: Owed,
  saved: { readonly term: number; readonly vote: string },
): void {
  const isNews = noteStateSaved(state, owed, saved);
  // Raft §5.2: a candidate counts its own vote only once the vote is durable. Until then, a crash could make it vote again for another node.
  if (isNews && state.role === "candidate") noteVote(state, owed, state.votes, state.nodeId, true);
}

function applied(state: RaftState, owed: Owed, index: number): void {
  assert(
    index <= state.commitIndex,
    "Entry %s was applied, but only %s is committed",
    index,
    state.commitIndex,
  );
  const isNews = index > state.appliedIndex;
  state.appliedIndex = Math.max(state.appliedIndex, index);
  if (state.role !== "leader") countVotes(state, owed);
  else if (isNews) finishTransfer(state, owed);
}

function compacted(state: RaftState, index: number): void {
  assert(
    index <= state.commitIndex,
    "Entry %s was compacted, but only %s is committed",
    index,
    state.commitIndex,
  );
  if (index <= state.compactedIndex) return;
  state.compactedIndex = index;
  state.terms.compact(index);
}

/** Sets whether this node is barred from elections because its log or vote is damaged. A barred leader steps down. */
function fence(state: RaftState, owed: Owed, isFenced: boolean): void {
  state.isFenced = isFenced;
  if (isFenced && state.role !== "follower") becomeFollower(state, owed, state.term, undefined);
}
