// Measures how long this node waits for its disk, whether the wait has ended or not. It goes by the running clock.

import type { Consensus } from "../consensus.ts";
import type { Writes } from "../entries/writes.ts";

/** The waits of one node's log, and of its Raft state. */
export class DiskWatch {
  /**
   * How long the log's oldest unsynced write has been the oldest, beyond the time that its bytes may take. It may be in
   * flight, or wait for a segment.
   */
  overdueMs = 0;
  /** The mean time of the log's writes in the last period of `diskMeanMs`; undefined if it had too few. */
  meanMs: number | undefined;
  #mean = { periodMs: 0, busyMs: 0, syncs: 0 };
  readonly #consensus: Consensus;
  readonly #writes: Writes;
  #writeMs = 0;
  #stateMs = 0;
  #syncs = 0;
  #saves = 0;
  /** The longest wait of the present period of `diskMemoryMs`, and that of the period before. */
  #worstMs = 0;
  #worstBeforeMs = 0;
  #periodMs = 0;
  /** An index that the leader had applied, and for how long this node's disk has kept it from that index since. */
  #pursuedIndex = 0;
  #behindMs = 0;
  #wasBehind = false;

  constructor(consensus: Consensus, writes: Writes) {
    this.#consensus = consensus;
    this.#writes = writes;
  }

  tick(): void {
    const { log, running, tuning } = this.#consensus;
    const { stepMs } = running;
    const isWriting = !log.isIdle || !this.#writes.batcher.isEmpty;
    this.#writeMs = isWriting && log.syncs === this.#syncs ? this.#writeMs + stepMs : 0;
    this.#syncs = log.syncs;
    const transferMs = (1000 * log.bytesInFlight) / tuning.diskBytesPerSecondMin;
    this.overdueMs = Math.max(0, this.#writeMs - transferMs);

    const { isSaving, saves } = log.savedState;
    this.#stateMs = isSaving && saves === this.#saves ? this.#stateMs + stepMs : 0;
    this.#saves = saves;

    this.#remember(stepMs);
    this.#average(stepMs);
    this.#pursue(isWriting ? stepMs : 0);
  }

  /** The age of the oldest unfinished fsync. Saving the Raft state takes two, one for each copy. */
  get #waitMs(): number {
    return Math.max(this.overdueMs, this.#stateMs / 2);
  }

  #remember(stepMs: number): void {
    this.#periodMs += stepMs;
    if (this.#periodMs >= this.#consensus.tuning.diskMemoryMs) {
      this.#periodMs = 0;
      this.#worstBeforeMs = this.#worstMs;
      this.#worstMs = 0;
    }
    this.#worstMs = Math.max(this.#worstMs, this.#waitMs);
  }

  /** Each tick samples whether a write is in flight, so the writes themselves read no clock. */
  #average(stepMs: number): void {
    const [{ log, tuning }, mean] = [this.#consensus, this.#mean];
    mean.periodMs += stepMs;
    if (!log.isIdle) mean.busyMs += stepMs;
    if (mean.periodMs < tuning.diskMeanMs) return;
    const writes = log.syncs - mean.syncs;
    this.meanMs = writes >= tuning.diskMeanWritesMin ? mean.busyMs / writes : undefined;
    this.#mean = { periodMs: 0, busyMs: 0, syncs: log.syncs };
  }

  #pursue(waitedMs: number): void {
    const { log, positions, raft } = this.#consensus;
    if (raft.role !== "leader" && log.syncedIndex < this.#pursuedIndex) {
      this.#behindMs += waitedMs;
      return;
    }
    // It had this index only so much later than the leader, so a disk that keeps losing ground stays behind.
    this.#wasBehind = this.#behindMs >= this.#consensus.tuning.behindMsMax;
    this.#behindMs = 0;
    this.#pursuedIndex = raft.leaderId === undefined ? 0 : positions.indexOf(raft.leaderId);
  }

  /** The longest wait of the last one or two `diskMemoryMs`, finished or not. */
  get recentMs(): number {
    return Math.max(this.#worstMs, this.#worstBeforeMs);
  }

  /** Whether the disk keeps this node waiting right now. The other members are told. */
  get isStalling(): boolean {
    return this.#waitMs >= this.#consensus.tuning.stallMs;
  }

  /** Whether this follower's disk keeps it `behindMsMax` or more behind what the leader serves. Never true of a leader. */
  get isFarBehind(): boolean {
    const { raft, tuning } = this.#consensus;
    return raft.role !== "leader" && (this.#wasBehind || this.#behindMs >= tuning.behindMsMax);
  }
}
