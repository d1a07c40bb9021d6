// Runs periodic work in short slices between requests. Each part of a round takes only microseconds, but with a cold cache there
// are enough of them to hold up one write in a hundred by half a millisecond. So a slice waits until no write is in flight, and
// the event loop takes a pass between two slices.

import type { Consensus } from "../consensus.ts";
import type { TurnWatch } from "../time/turn-watch.ts";

/** The periodic work of one replica that is due, in its order. */
export class Slices {
  readonly #consensus: Consensus;
  readonly #turns: TurnWatch;
  readonly #isWriting: () => boolean;
  readonly #due: { readonly name: string; readonly run: () => void }[] = [];
  /** From when on the due work no longer waits for writes. */
  #lateMs = 0;

  constructor(consensus: Consensus, turns: TurnWatch, isWriting: () => boolean) {
    this.#consensus = consensus;
    this.#turns = turns;
    this.#isWriting = isWriting;
  }

  /** Adds work that takes about `sliceMs` at most. It is dropped if the replica ends first. @param name Its phase in `slow_turn`. */
  readonly add = (name: string, run: () => void): void => {
    const { clock, tuning } = this.#consensus;
    if (this.#due.length === 0) this.#lateMs = clock.monotonicMs() + tuning.sliceWaitMs;
    this.#due.push({ name, run });
    if (this.#due.length === 1) this.turnEnds();
  };

  /** Runs one slice, unless it should wait. */
  runSome(): void {
    if (this.#mayRun)
      this.#runUntil(this.#consensus.clock.monotonicMs() + this.#consensus.tuning.sliceMs);
  }

  /** Runs all that is due. */
  runAll(): void {
    this.#runUntil(Number.POSITIVE_INFINITY);
  }

  /** Asks for a turn if a slice could run. The replies of this turn leave first. */
  turnEnds(): void {
    if (this.#mayRun) this.#consensus.wantTurn();
  }

  get #mayRun(): boolean {
    if (this.#due.length === 0) return false;
    return !this.#isWriting() || this.#consensus.clock.monotonicMs() >= this.#lateMs;
  }

  #runUntil(endMs: number): void {
    const { clock, log } = this.#consensus;
    if (log.jobs.isEnding) this.#due.length = 0;
    for (let next = this.#due.shift(); next !== undefined; next = this.#due.shift()) {
      this.#turns.enter(next.name);
      next.run();
      if (clock.monotonicMs() >= endMs) return;
    }
  }
}
