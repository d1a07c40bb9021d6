// What a leader knows of one follower, and whether it may send to it. A follower is in one of three states:
// probe: the leader does not know up to where the logs match. It sends one append at a time, and waits for the answer.
// replicate: the leader sends entries ahead of the answers, within a window.
// snapshot: the follower needs entries that are compacted.

import { Inflights } from "./inflights.ts";

/** How the leader sends entries to a follower. */
export type ProgressState = "probe" | "replicate" | "snapshot";

/**
 * A leader's view of one follower. It also has one of itself, of which only `matchIndex` matters: how far its log is
 * durable.
 */
export class Progress {
  /** Up to this index the follower's log is durable and equal to the leader's. */
  matchIndex = 0;
  /** The next entry to send. Above `matchIndex`. */
  nextIndex: number;
  state: ProgressState = "probe";
  /** Whether the follower has been heard from since the quorum was last checked. */
  isActive: boolean;
  /** Index of the snapshot that is being transferred; 0 for none. */
  pendingSnapshot = 0;
  /** Whether sending is paused until the follower answers. */
  isFlowPaused = false;
  /** An append should be sent, even without entries: the commit index moved, or the leader needs an answer. */
  isAppendDue = false;
  /** The highest commit index that was sent. The follower commits no further than the entries that it was sent. */
  sentCommitIndex = 0;
  /** The last heartbeat round that the follower answered. */
  confirmedRound = 0;
  readonly #inflights: Inflights;

  constructor(options: {
    readonly nextIndex: number;
    readonly isActive: boolean;
    readonly inflightBytesMax: number;
    readonly inflightMessagesMax: number;
  }) {
    this.nextIndex = options.nextIndex;
    this.isActive = options.isActive;
    this.#inflights = new Inflights(options.inflightBytesMax, options.inflightMessagesMax);
  }

  get inflightBytes(): number {
    return this.#inflights.bytes;
  }

  get inflightMessages(): number {
    return this.#inflights.messages;
  }

  /** Whether the window of unanswered appends is full. */
  get isFull(): boolean {
    return this.#inflights.isFull;
  }

  /** Whether nothing may be sent now. */
  get isPaused(): boolean {
    return this.state === "snapshot" || this.isFlowPaused;
  }

  /** Schedules an append to the follower. Does nothing while sending is paused: the end of the pause calls this again. */
  wantAppend(): void {
    if (!this.isPaused) this.isAppendDue = true;
  }

  /** Begins to look for the index up to which the logs match, starting from what is known to match. */
  becomeProbe(): void {
    const next = Math.max(this.matchIndex, this.pendingSnapshot) + 1;
    this.#enter("probe");
    this.nextIndex = next;
    this.sentCommitIndex = Math.min(this.sentCommitIndex, next - 1);
  }

  /** Begins to send entries ahead of the answers, starting after the last entry that matches. */
  becomeReplicate(): void {
    this.#enter("replicate");
    this.nextIndex = this.matchIndex + 1;
  }

  /** Waits until the follower has installed the snapshot at `index`. */
  becomeSnapshot(index: number): void {
    this.#enter("snapshot");
    this.pendingSnapshot = index;
    this.nextIndex = index + 1;
    this.sentCommitIndex = index;
  }

  /** Notes the answer that the follower's log is durable up to `index`. False if that was known. */
  advance(index: number): boolean {
    if (index <= this.matchIndex) return false;
    this.matchIndex = index;
    this.nextIndex = Math.max(this.nextIndex, index + 1);
    this.isFlowPaused = false;
    return true;
  }

  /** Removes the appends that end at or below `matchIndex` from the window of unacknowledged appends. */
  freeInflights(): void {
    this.#inflights.freeUpTo(this.matchIndex);
  }

  /**
   * Handles the rejection of the append after `rejectedIndex`; the logs can match at `hintIndex` at most. False if the
   * rejection is outdated.
   */
  retreat(rejectedIndex: number, hintIndex: number): boolean {
    if (this.state === "replicate") {
      if (rejectedIndex <= this.matchIndex) return false;
      this.nextIndex = this.matchIndex + 1;
    } else {
      // A probe is answered before the next one is sent, so a rejection at any other index is outdated.
      if (rejectedIndex !== this.nextIndex - 1) return false;
      this.nextIndex = Math.max(Math.min(rejectedIndex, hintIndex + 1), this.matchIndex + 1);
      this.isFlowPaused = false;
    }
    this.sentCommitIndex = Math.min(this.sentCommitIndex, this.nextIndex - 1);
    return true;
  }

  /** Notes that an append with entries up to `lastIndex`, or without any, was sent. */
  sent(lastIndex: number, bytes: number, commitIndex: number): void {
    const hasEntries = lastIndex >= this.nextIndex;
    if (this.state === "replicate") {
      if (hasEntries) {
        this.nextIndex = lastIndex + 1;
        this.#inflights.add(lastIndex, bytes);
      }
      // After an append that fills the window, or is sent in spite of a full one, sending pauses until the follower answers.
      this.isFlowPaused = this.isFull;
    } else if (hasEntries) this.isFlowPaused = true;
    this.isAppendDue = false;
    this.sentCommitIndex = commitIndex;
  }

  /** Whether the follower has entries that it could commit if it knew this commit index. */
  lacksCommit(commitIndex: number): boolean {
    return commitIndex > this.sentCommitIndex && this.sentCommitIndex < this.nextIndex - 1;
  }

  #enter(state: ProgressState): void {
    this.state = state;
    this.isFlowPaused = false;
    this.isAppendDue = false;
    this.pendingSnapshot = 0;
    this.#inflights.clear();
  }
}
