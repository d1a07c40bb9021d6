// Finds the times in which no worker could renew a lease. One rule covers a restart, an election, a paused process, and a stalled
// or full disk: an outage is a long gap between two moments at which a leader took writes and had applied its earlier ones.
// All times are those of the log's clock, by which leases end.

import type { Replica } from "../../replica/mod.ts";
import type { BrokerTuning } from "../tuning.ts";

/** For so many times `queueOutageMs` after an outage, its leader may still be extending leases. */
const REMEMBERED_SPANS = 5;

interface Gap {
  readonly fromMs: number;
  readonly toMs: number;
}

/** Watches the progress of the log, on every node. */
export class Outages {
  readonly #replica: Replica;
  readonly #tuning: BrokerTuning;
  readonly #onEnd: (fromMs: number) => void;
  /** The last moment at which writes are known to have worked. Only a leader knows of a later one than the last applied entry. */
  #workedMs: number;
  /** The term of that moment, and the last entry that the leader had accepted by then. */
  #term: number;
  #awaitedIndex = 0;
  /** The last long gap, and how many have followed each other without a break. */
  #lastGap: Gap = { fromMs: 0, toMs: 0 };
  #gapsInRow = 0;
  #recent: readonly Gap[] = [];

  /** @param onEnd Called on the leader with the start of an outage that has ended; with `Infinity` if it only inherits recent ones. */
  constructor(replica: Replica, tuning: BrokerTuning, onEnd: (fromMs: number) => void) {
    this.#replica = replica;
    this.#tuning = tuning;
    this.#onEnd = onEnd;
    this.#workedMs = replica.appliedChain.timestampMs;
    this.#term = replica.appliedChain.term;
    replica.leadership.onEnd(() => {
      this.#awaitedIndex = 0;
    });
  }

  /** Must be called in every turn, and before a lease is judged. Returns the start of an outage that still lasts, or `Infinity`. */
  observe(): number {
    const { appliedChain, appliedIndex, gate, isLeading, state, time, writes } = this.#replica;
    const isNewTerm = appliedChain.term !== this.#term;
    const fromMs = this.#workedMs;
    if (!isLeading || state.queues.size === 0) {
      // Within a term, a follower cannot tell an outage from an idle log.
      if (isNewTerm) this.#noteGap(appliedChain.timestampMs);
      this.#noteWorking(appliedChain.timestampMs);
      return Infinity;
    }
    const nowMs = time.now();
    const isOutage = this.#isOutage(nowMs);
    if (appliedIndex < this.#awaitedIndex || gate.refusal !== undefined)
      return isOutage ? fromMs : Infinity;
    this.#noteGap(nowMs);
    this.#noteWorking(nowMs);
    this.#awaitedIndex = writes.pendingIndex;
    if (isOutage) this.#onEnd(fromMs);
    else if (isNewTerm && this.#recent.length > 0) this.#onEnd(Infinity);
    return Infinity;
  }

  /** The start of the recent outage that contains a time, or `Infinity`. A lease that ends in one has not been extended yet. */
  startOfRecent(timeMs: number): number {
    const outage = this.#recent.find(({ fromMs, toMs }) => fromMs < timeMs && timeMs <= toMs);
    return outage?.fromMs ?? Infinity;
  }

  #isOutage(toMs: number): boolean {
    const { queueOutageMs, queueOutagesInRowMax } = this.#tuning;
    const gapMs = toMs - this.#workedMs;
    if (gapMs < queueOutageMs) return false;
    // Where every write takes this long, each extension would cause the next one, and no lease would ever end.
    const isSlow = this.#isInRow && this.#gapsInRow >= queueOutagesInRowMax;
    return !isSlow || gapMs > 2 * (this.#lastGap.toMs - this.#lastGap.fromMs);
  }

  get #isInRow(): boolean {
    return this.#workedMs - this.#lastGap.toMs < this.#tuning.queueOutageMs;
  }

  #noteGap(toMs: number): void {
    if (toMs - this.#workedMs < this.#tuning.queueOutageMs) return;
    const gap = { fromMs: this.#workedMs, toMs };
    if (this.#isOutage(toMs))
      this.#recent = [...this.#recent, gap].slice(-this.#tuning.queueOutagesInRowMax);
    this.#gapsInRow = this.#isInRow ? this.#gapsInRow + 1 : 1;
    this.#lastGap = gap;
  }

  #noteWorking(timeMs: number): void {
    this.#workedMs = Math.max(this.#workedMs, timeMs);
    this.#term = this.#replica.appliedChain.term;
    const endMs = this.#recent.at(-1)?.toMs ?? Infinity;
    if (timeMs - endMs > REMEMBERED_SPANS * this.#tuning.queueOutageMs) this.#recent = [];
  }
}
