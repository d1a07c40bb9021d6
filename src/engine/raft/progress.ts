// What a leader knows of one follower, and whether it may send to it. A follower is in one of three states:
// probe: the leader does not know up to where the logs match. It sends one append at a time, and waits for the answer.
// replicate: the leader sends entries ahead of the answers, within a window.
// snapshot: the follower needs entries that are compacted.

import { Inflights } from "./inflights.ts";

/** How the leader replicates to a follower: probing for the matching index, pipelining entries, or sending a snapshot. */
export type ProgressState = "probe" | "replicate" | "snapshot";

/**
 * The leader's view of one follower's replication progress. The leader also has one for itself, of which only `matchIndex`
 * matters: how far its own log is durable.
 */
export class Progress {
  /** Up to this index the follower's log is durable and equal to the leader's. */
  matchIndex = 0;
  /** Index of the next log entry to send to the follower. Above `matchIndex`. */
  nextIndex: number;
  state: ProgressState = "probe";
  /** Whether the follower has been heard from since the quorum was last checked. */
  isActive: boolean;
  /** Last log index of the snapshot that is being transferred to the follower; 0 for none. */
  pendingSnapshot = 0;
  /** Whether the leader has paused sending entries until the follower answers. */
  isFlowPaused = false;
  /** Whether the follower should get an AppendEntries, even an empty one: the commit index moved, or the leader needs a reply. */
  isAppendDue = false;
  /** The highest commit index that was sent to the follower, which commits no further than the entries that it was sent. */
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

  /** Whether the window of unanswered AppendEntries messages to the follower is full. */
  get isFull(): boolean {
    return this.#inflights.isFull;
  }

  /** Whether the leader may not send entries to this follower now. */
  get isPaused(): boolean {
    return this.state === "snapshot" || this.isFlowPaused;
  }

  /** Schedules an AppendEntries to the follower. Does nothing while sending is paused: the end of the pause calls this again. */
  wantAppend(): void {
    if (!this.isPaused) this.isAppendDue = true;
  }

  /** Begins to probe for the index up to which the follower's log matches the leader's, starting from what is known to match. */
  becomeProbe(): void {
    const next = Math.max(this.matchIndex, this.pendingSnapshot) + 1;
    this.#enter("probe");
    this.nextIndex = next;
    this.sentCommitIndex = Math.min(this.sentCommitIndex, next - 1);
  }

  /** Begins to pipeline entries to the follower without waiting for replies, starting after the last entry that matches. */
  becomeReplicate(): void {
    this.#enter("replicate");
    this.nextIndex = this.matchIndex + 1;
  }

  /** Pauses replication until the follower has installed the snapshot that ends at `index`. */
  becomeSnapshot(index: number): void {
    this.#enter("snapshot");
    this.pendingSnapshot = index;
    this.nextIndex = index + 1;
    this.sentCommitIndex = index;
  }

  /** Records the follower's reply that its log is durable up to `index`. Returns false if that was already known. */
  advance(index: number): boolean {
    if (index <= this.matchIndex) return false;
    this.matchIndex = index;
    this.nextIndex = Math.max(this.nextIndex, index + 1);
    this.isFlowPaused = false;
    return true;
  }

  /** Removes the AppendEntries messages that end at or below `matchIndex` from the window of unacknowledged messages. */
  freeInflights(): void {
    this.#inflights.freeUpTo(this.matchIndex);
  }

  /**
   * Handles a follower's rejection of the entries after `rejectedIndex`; its log can match the leader's up to `hintIndex`
   * at most. Returns false if the rejection is stale.
   */
  retreat(rejectedIndex: number, hintIndex: number): boolean {
    if (this.state === "replicate") {
      if (rejectedIndex <= this.matchIndex) return false;
      this.nextIndex = this.matchIndex + 1;
    } else {
      // While probing a follower, the leader sends one AppendEntries at a time, so a rejection at any other index is stale.
      if (rejectedIndex !== this.nextIndex - 1) return false;
      this.nextIndex = Math.max(Math.min(rejectedIndex, hintIndex + 1), this.matchIndex + 1);
      this.isFlowPaused = false;
    }
    this.sentCommitIndex = Math.min(this.sentCommitIndex, this.nextIndex - 1);
    return true;
  }

  /** Records that the follower was sent an AppendEntries with entries up to `lastIndex`, or an empty one. */
  sent(lastIndex: number, bytes: number, commitIndex: number): void {
    const hasEntries = lastIndex >= this.nextIndex;
    if (this.state === "replicate") {
      if (hasEntries) {
        this.nextIndex = lastIndex + 1;
        this.#inflights.add(lastIndex, bytes);
      }
      // After an AppendEntries that fills the in-flight window, or is sent although it is full, sending pauses until the follower answers.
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
