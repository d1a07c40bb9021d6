// The result of one Raft step: what the caller (the driver) must persist, send and apply.

import type { RaftMessage } from "./messages.ts";
import type { RaftState } from "./state.ts";

/** A linearizable read that may be answered once the log entry at `index` is applied. */
export interface ConfirmedRead {
  readonly context: number;
  readonly index: number;
}

/** What the caller of the Raft state machine (the driver) must do after a step. An absent field asks for nothing. */
export interface RaftReady {
  /** Raft messages to send now, in any order; each may be lost. AppendEntries messages are not among them: the caller pulls those with `nextAppend`. */
  readonly messages: readonly RaftMessage[];
  /** The Raft term and vote to make durable; the caller then reports `stateSaved`. Messages that depend on them are held back until then. */
  readonly hardState?: { readonly term: number; readonly vote: string };
  /** This node became leader: Raft's caller appends the first entry of the new term, and reports it with `proposed`. */
  readonly becameLeader?: true;
  readonly lostLeadership?: true;
  /** Raft's caller must truncate the log: entries from this index on are no longer in it. */
  readonly truncateFrom?: number;
  /** The entries of the received AppendEntries to write, in order, after any truncation. Raft's caller then reports `persisted`. */
  readonly accepted?: { readonly firstIndex: number; readonly lastIndex: number };
  readonly reads?: readonly ConfirmedRead[];
  /** Ids of linearizable reads that Raft cannot confirm now: the caller refuses them or asks again. */
  readonly failedReads?: readonly number[];
  /** A snapshot that the leader offers in place of entries. Raft's caller fetches the files, then reports `snapshotInstalled`. */
  readonly snapshotOffered?: {
    readonly from: string;
    readonly index: number;
    readonly term: number;
  };
  readonly commitIndex: number;
}

/** The output of a Raft step (`RaftReady`) while the step is still adding to it. */
export interface Owed {
  messages: RaftMessage[];
  hardState?: { readonly term: number; readonly vote: string };
  becameLeader?: true;
  lostLeadership?: true;
  truncateFrom?: number;
  accepted?: { readonly firstIndex: number; readonly lastIndex: number };
  reads?: ConfirmedRead[];
  failedReads?: number[];
  snapshotOffered?: { readonly from: string; readonly index: number; readonly term: number };
  commitIndex: number;
}

/**
 * Sends a Raft message, or holds it back until the term and vote that it depends on are durable (Raft §5.2, persistent state).
 * The number of messages held back by a slow disk is limited: further ones are dropped, as a network may do.
 */
export function send(state: RaftState, owed: Owed, message: RaftMessage): void {
  if (state.isStateSaved) owed.messages.push(message);
  else if (state.held.length < state.options.heldMessagesMax) state.held.push(message);
}

/** Changes the Raft term and vote, and asks the caller of the state machine to make them durable. */
export function promise(state: RaftState, owed: Owed, term: number, vote: string): void {
  if (state.term === term && state.vote === vote) return;
  state.term = term;
  state.vote = vote;
  state.isStateSaved = false;
  owed.hardState = { term, vote };
}

/**
 * Notes that a Raft term and vote are durable, and sends the messages that waited for that. Returns false if they are not
 * the current term and vote.
 */
export function noteStateSaved(
  state: RaftState,
  owed: Owed,
  saved: { readonly term: number; readonly vote: string },
): boolean {
  if (state.isStateSaved || saved.term !== state.term || saved.vote !== state.vote) return false;
  state.isStateSaved = true;
  owed.messages.push(...state.held);
  state.held = [];
  return true;
}
