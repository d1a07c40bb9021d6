// Decides when the replica's background work is due. A round that finds nothing to do is most of the cost of an idle node, and
// what it finds changes only with entries, with jobs and, slowly, with time. So an idle log rests between checks of its disk.

import type { Consensus } from "../consensus.ts";

/** The times of one replica's background work. A method that `takes` something returns whether it is due, and sets its next time. */
export class MaintenanceTimes {
  readonly #consensus: Consensus;
  readonly #scrubPassMs: number;
  #roundMs = Number.NEGATIVE_INFINITY;
  #freeSpaceMs = Number.NEGATIVE_INFINITY;
  #nextScrubMs = 0;
  #positionMs = 0;
  /** A sum of counters that changes with each entry and job, and when the log last had work. */
  #progress = -1;
  #stirredMs = 0;

  constructor(consensus: Consensus, scrubPassMs: number) {
    this.#consensus = consensus;
    this.#scrubPassMs = scrubPassMs;
  }

  takesRound(nowMs: number): boolean {
    const { log, tuning } = this.#consensus;
    if (nowMs - this.#roundMs < tuning.maintenanceIntervalMs || log.jobs.isEnding) return false;
    this.#roundMs = nowMs;
    return true;
  }

  takesFreeSpaceCheck(nowMs: number): boolean {
    if (nowMs - this.#freeSpaceMs < this.#consensus.tuning.freeSpaceIntervalMs) return false;
    this.#freeSpaceMs = nowMs;
    return true;
  }

  /** Sealed segments are scrubbed again and again, to find damage while peers still have the same entries. */
  takesScrub(nowMs: number): boolean {
    if (nowMs < this.#nextScrubMs) return false;
    const { log, tuning } = this.#consensus;
    const isFirst = this.#nextScrubMs === 0;
    this.#nextScrubMs =
      nowMs + Math.max(tuning.scrubIntervalMsMin, this.#scrubPassMs / log.counts.segments);
    return !isFirst;
  }

  takesPositionSave(nowMs: number): boolean {
    if (nowMs - this.#positionMs < this.#consensus.tuning.positionSaveMs) return false;
    this.#positionMs = nowMs;
    return true;
  }

  /** Whether the log has had no entry, no job and no unfinished work for `restAfterMs`. Call it in each round. */
  isResting(nowMs: number, appliedIndex: number, isSearching: boolean): boolean {
    const { log, tuning } = this.#consensus;
    const progress = appliedIndex + log.syncedIndex + log.jobs.begunCount;
    const hasWork =
      isSearching || log.space.isShort || log.reclaimer.hasWork || log.erasure.isRunning;
    if (hasWork || progress !== this.#progress) this.#stirredMs = nowMs;
    this.#progress = progress;
    return nowMs - this.#stirredMs > tuning.restAfterMs;
  }
}
