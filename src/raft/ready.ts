// The result of one Raft step: what the caller (the driver) must persist, send and apply.

import type { RaftMessage } from "./messages.ts";
import type { RaftState } from "./state.ts";

/** A read that may be answered once `index` is applied. */
export interface ConfirmedRead {
  readonly context: number;
  readonly index: number;
}

/** What the driver must do after a step. An absent field asks for nothing. */
export interface RaftReady {
  /**
   * Messages to send now, in any order; each may be lost. Appends are not among them: the driver pulls those with
   * `nextAppend`.
   */
  readonly messages: readonly RaftMessage[];
  /**
   * Term and vote to make durable; then the driver reports `stateSaved`. Messages that depend on them are held back until
   * then.
   */
  readonly hardState?: { readonly term: number; readonly vote: string };
  /** This node became leader: the driver appends the entry that opens the term, and reports it with `proposed`. */
  readonly becameLeader?: true;
  readonly lostLeadership?: true;
  /** Entries from this index on are no longer in the log. */
  readonly truncateFrom?: number;
  /** Entries of the received append to write, in order, after any truncation. Then the driver reports `persisted`. */
  readonly accepted?: { readonly firstIndex: number; readonly lastIndex: number };
  readonly reads?: readonly ConfirmedRead[];
  /** Reads that cannot be confirmed now: the driver refuses them or asks again. */
  readonly failedReads?: readonly number[];
  /** A snapshot that the leader offers in place of entries. The driver fetches the files, then reports `snapshotInstalled`. */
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
 * Sends a message, or holds it back until the term and vote that it depends on are durable (Raft §5.2, persistent state).
 * The number of messages held back by a slow disk is limited: further ones are dropped, as a network may do.
 */
export function send(state: RaftState, owed: Owed, message: RaftMessage): void {
  if (state.isStateSaved) owed.messages.push(message);
  else if (state.held.length < state.options.heldMessagesMax) state.held.push(message);
}

/** Changes the term and the vote, and asks the driver to make them durable. */
export function promise(state: RaftState, owed: Owed, term: number, vote: string): void {
  if (state.term === term && state.vote === vote) return;
  state.term = term;
  state.vote = vote;
  state.isStateSaved = false;
  owed.hardState = { term, vote };
}

/**
 * Notes that a term and a vote are durable, and sends the messages that were held back. False if they are not the current
 * ones.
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
