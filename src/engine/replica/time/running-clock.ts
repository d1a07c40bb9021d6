// The time for which this process has run. A late tick adds little, so a node that was paused reads what its peers have sent
// and what its disk has finished before it can blame either.

import type { Clock } from "../ports.ts";

/** Elapsed time without the node's own pauses. It advances with each tick. */
export class RunningClock {
  nowMs = 0;
  /** What the last tick has added. */
  stepMs = 0;
  /** The same in Raft's ticks. A busy machine skips timers, so there can be several. */
  ticks = 0;
  readonly #clock: Clock;
  readonly #tickMs: number;
  readonly #stepMsMax: number;
  #tickedMs: number;

  /** @param lateMsMax What a tick is late by beyond this is a pause. */
  constructor(clock: Clock, tickMs: number, lateMsMax: number) {
    this.#clock = clock;
    this.#tickMs = tickMs;
    this.#stepMsMax = tickMs + lateMsMax;
    this.#tickedMs = clock.monotonicMs();
  }

  tick(): void {
    const [atMs, before] = [this.#clock.monotonicMs(), Math.round(this.nowMs / this.#tickMs)];
    this.stepMs = Math.min(atMs - this.#tickedMs, this.#stepMsMax);
    this.#tickedMs = atMs;
    this.nowMs += this.stepMs;
    this.ticks = Math.round(this.nowMs / this.#tickMs) - before;
  }
}
