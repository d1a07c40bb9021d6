// Measures how long the turns (iterations) of the replica's loop take, and which phase of a turn took longest. A single
// thread serves all clients: during a turn, no request is read, no reply is sent, and no heartbeat leaves.

import { doublingBounds, Histogram } from "../../../base/lib/collections/histogram.ts";
import type { Logger } from "../../../base/lib/runtime/logger.ts";
import { LoopTrace } from "../../../base/lib/runtime/loop-trace.ts";
import type { Clock } from "../ports.ts";
import type { ReplicaTuning } from "../tuning.ts";

/** Measures the duration of turns: the iterations of a replica's loop. */
export class TurnWatch {
  /** Histogram of the duration of the iterations of the replica's loop, in microseconds. */
  readonly micros = new Histogram(doublingBounds(64, 16));
  /** Milliseconds of the longest iteration of the replica's loop since `takeWorst`. */
  #worstMs = 0;
  readonly #clock: Clock;
  readonly #logger: Logger;
  readonly #tuning: ReplicaTuning;
  readonly #trace: LoopTrace;
  /** Nesting depth of timed sections. They nest because a timer tick, which is timed, ends by running a timed iteration of the replica's loop. */
  #depth = 0;
  #startMs = 0;
  #partMs = 0;
  #part = "";
  #longestMs = 0;
  #longest = "";
  #saidMs = Number.NEGATIVE_INFINITY;

  constructor(clock: Clock, logger: Logger, tuning: ReplicaTuning, trace = new LoopTrace()) {
    this.#clock = clock;
    this.#logger = logger;
    this.#tuning = tuning;
    this.#trace = trace;
  }

  /** Milliseconds of the longest iteration of the replica's loop since the last call. */
  takeWorst(): number {
    const worstMs = this.#worstMs;
    this.#worstMs = 0;
    return worstMs;
  }

  /** Starts timing an iteration of the replica's loop, whose first phase is `part`. Inside another iteration, only starts a new phase. */
  begin(part: string): void {
    this.#depth += 1;
    if (this.#depth > 1) {
      this.enter(part);
      return;
    }
    this.#startMs = this.#clock.monotonicMs();
    this.#partMs = this.#startMs;
    this.#part = part;
    this.#longestMs = -1;
    this.#trace.part(part);
  }

  /** Ends the current phase of the timed loop iteration, and starts the phase `part`. */
  enter(part: string): void {
    const nowMs = this.#clock.monotonicMs();
    const tookMs = nowMs - this.#partMs;
    if (tookMs > this.#longestMs) {
      this.#longestMs = tookMs;
      this.#longest = this.#part;
    }
    this.#partMs = nowMs;
    this.#part = part;
    this.#trace.part(part);
  }

  /** Ends the timing of a loop iteration. If it exceeded its time budget, logs it with its longest phase, at a limited rate. */
  end(): void {
    this.#depth -= 1;
    if (this.#depth > 0) return;
    this.enter("");
    const nowMs = this.#partMs;
    const tookMs = nowMs - this.#startMs;
    this.micros.record(tookMs * 1000);
    this.#worstMs = Math.max(this.#worstMs, tookMs);
    const { turnBudgetMs, slowTurnLogMs } = this.#tuning;
    if (tookMs <= turnBudgetMs || nowMs - this.#saidMs < slowTurnLogMs) return;
    this.#saidMs = nowMs;
    this.#logger.warn("slow_turn", {
      turn_ms: Math.round(tookMs),
      part: this.#longest,
      part_ms: Math.round(this.#longestMs),
    });
  }
}
