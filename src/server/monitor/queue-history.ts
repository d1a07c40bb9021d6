// The counters of work queues in the last hour, on the leader. A queue that has worked takes up to 6 KB.

import type { QueueTotals } from "../../engine/broker/mod.ts";

/** The counters of a queue at one time. */
interface Reading extends Pick<QueueTotals, "done" | "retried" | "runs" | "runMs"> {
  readonly timeMs: number;
}

const STEP_MS = 60_000;
const SPAN_MS = 3_600_000;
/** A rate covers the time of so many readings, which are five seconds apart. */
const RECENT_MAX = 3;

/** All queues are read at the same times, so that their readings can be added up. */
const minuteOf = (timeMs: number): number => Math.floor(timeMs / STEP_MS);

/** The readings of all queues, by their counters. A deleted queue takes its own along. */
export class QueueHistory {
  #queues = new WeakMap<QueueTotals, { minutes: Reading[]; recent: Reading[] }>();
  #lastMs: number | undefined;

  /** @param all Undefined on a follower, whose counters stand still while the queues work. */
  add(timeMs: number, all: Iterable<QueueTotals> | undefined): void {
    if (all === undefined || timeMs < (this.#lastMs ?? 0))
      [this.#queues, this.#lastMs] = [new WeakMap(), undefined];
    if (all === undefined) return;
    for (const totals of all) {
      const { done, retried, runs, runMs } = totals;
      if (done + retried + runs === 0) continue;
      const { minutes, recent } = this.#queues.getOrInsertComputed(totals, () => ({
        minutes: this.#beforeFirst(),
        recent: this.#beforeFirst(),
      }));
      const reading = { timeMs, done, retried, runs, runMs };
      if (recent.push(reading) > RECENT_MAX) recent.shift();
      if (minuteOf(timeMs) !== minuteOf(minutes.at(-1)?.timeMs ?? 0)) minutes.push(reading);
      while ((minutes[0]?.timeMs ?? timeMs) < timeMs - SPAN_MS) minutes.shift();
    }
    this.#lastMs = timeMs;
  }

  /** A queue without readings had done nothing at the last check. */
  #beforeFirst(): Reading[] {
    const timeMs = this.#lastMs;
    return timeMs === undefined ? [] : [{ timeMs, done: 0, retried: 0, runs: 0, runMs: 0 }];
  }

  /** One reading a minute, oldest first. */
  of(totals: QueueTotals): readonly Reading[] {
    return this.#queues.get(totals)?.minutes ?? [];
  }

  /** Jobs done per second; undefined in a leader's first seconds. */
  rateOf(totals: QueueTotals, nowMs: number): number | undefined {
    const [first] = this.#queues.get(totals)?.recent ?? this.#beforeFirst();
    return first && (1000 * (totals.done - first.done)) / Math.max(1000, nowMs - first.timeMs);
  }
}
