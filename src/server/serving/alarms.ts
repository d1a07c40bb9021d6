// One coarse timer for all deadlines of requests: long polls, slow bodies, keep-alives, writes.
// It runs only while something waits, so an idle node uses no CPU.

import { limits } from "../../base/config/mod.ts";

/** A coarse shared timer: calls functions after a delay, at most one timer tick late. */
export class Alarms {
  readonly #due = new Map<number, Set<() => void>>();
  readonly #sweepers = new Set<() => boolean>();
  #timer: ReturnType<typeof setInterval> | undefined;
  #lastTick = Math.floor(performance.now() / limits.ALARM_TICK_MS);

  /**
   * Calls `ring` once, after `delayMs`.
   * @returns a function that cancels the call.
   */
  after(delayMs: number, ring: () => void): () => void {
    this.#start();
    const tick = Math.ceil((performance.now() + delayMs) / limits.ALARM_TICK_MS);
    // Wrap the callback in a new function: callbacks are kept in a set, and the same one may be registered twice for one timer tick.
    const alarm = () => ring();
    const bucket = this.#due.get(tick) ?? new Set();
    bucket.add(alarm);
    this.#due.set(tick, bucket);
    return () => {
      bucket.delete(alarm);
    };
  }

  /** Calls `sweep` at every timer tick until it returns false. */
  everyTick(sweep: () => boolean): void {
    this.#sweepers.add(sweep);
    this.#start();
  }

  /** Stops the timer for good and drops all pending calls. */
  stop(): void {
    this.#due.clear();
    this.#sweepers.clear();
    clearInterval(this.#timer);
    this.#timer = undefined;
  }

  #start(): void {
    if (this.#timer !== undefined) return;
    this.#lastTick = Math.floor(performance.now() / limits.ALARM_TICK_MS);
    this.#timer = setInterval(() => this.#ring(), limits.ALARM_TICK_MS);
    this.#timer.unref();
  }

  #ring(): void {
    const now = Math.floor(performance.now() / limits.ALARM_TICK_MS);
    // If the event loop was blocked, several timer ticks are due now: handle them in order.
    for (let tick = this.#lastTick + 1; tick <= now; tick++) {
      const bucket = this.#due.get(tick);
      if (bucket === undefined) continue;
      this.#due.delete(tick);
      for (const alarm of bucket) alarm();
    }
    this.#lastTick = now;
    for (const sweep of this.#sweepers) if (!sweep()) this.#sweepers.delete(sweep);
    if (this.#due.size > 0 || this.#sweepers.size > 0) return;
    clearInterval(this.#timer);
    this.#timer = undefined;
  }
}
