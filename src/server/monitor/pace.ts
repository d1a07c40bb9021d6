// Decides from the positions of a group or a queue over time whether its consumers have stopped or fall behind.

/** Records may wait this long without progress. Kafka's clients commit every 5 s. */
const STILL_MS_MIN = 8000;
/** The same while members are alive: they may work on a long batch. Kafka's clients allow as much between polls. */
export const STUCK_MS_MIN = 300_000;
/** A group that has stood still for this long without members counts as abandoned. */
export const ABANDONED_MS = 3_600_000;
/** Lag grows if its lowest value has risen in two windows in a row, and is more than the writes of `BEHIND_MS_MIN`. */
const WINDOW_MS = 15_000;
const BEHIND_MS_MIN = 10_000;
const LAG_MIN = 100;

/** One sample of a group or a queue. */
export interface Sample {
  readonly nowMs: number;
  readonly position: number;
  readonly lag: number;
  readonly writesPerSecond: number;
  readonly hasMembers: () => boolean;
}

/** The recent progress of one group or queue. */
export class Pace {
  /** Whether the last sample found it abandoned. Only progress or members can change that. */
  isAbandoned = false;
  #position: number | undefined;
  /** Since when records have waited without any progress; undefined if none wait. */
  #waitingSinceMs: number | undefined;
  /** How long records have lately waited for progress. It spares consumers that commit rarely. */
  #usualMs = 0;
  #window = { endMs: 0, lagMin: Infinity, hasMoved: false };
  #lagBefore = Infinity;
  #rises = 0;

  /** @param isAbandoned Whether records have waited since long before the first sample. */
  constructor(isAbandoned: boolean) {
    if (isAbandoned) this.#waitingSinceMs = -Infinity;
  }

  /** Takes the next sample, and says what is wrong. `stuck`: it has stopped although it has members. */
  judge(sample: Sample): "stopped" | "stuck" | "growing" | undefined {
    const { nowMs, position, lag } = sample;
    this.isAbandoned = false;
    const hasMoved = position !== (this.#position ?? position);
    this.#position = position;
    if (hasMoved) {
      const waitedMs = nowMs - (this.#waitingSinceMs ?? nowMs);
      this.#usualMs = Math.max(waitedMs < ABANDONED_MS ? waitedMs : 0, this.#usualMs / 2);
    }
    if (hasMoved || lag === 0) this.#waitingSinceMs = undefined;
    if (lag > 0) this.#waitingSinceMs ??= nowMs;
    this.#noteLag(sample, hasMoved);
    const stillMs = nowMs - (this.#waitingSinceMs ?? nowMs);
    if (stillMs >= Math.max(STILL_MS_MIN, 2 * this.#usualMs)) {
      if (!sample.hasMembers()) {
        this.isAbandoned = stillMs >= ABANDONED_MS;
        return this.isAbandoned ? undefined : "stopped";
      }
      if (stillMs >= STUCK_MS_MIN && stillMs < Infinity) return "stuck";
    }
    const usualLag = (sample.writesPerSecond * Math.max(BEHIND_MS_MIN, 2 * this.#usualMs)) / 1000;
    return this.#rises >= 2 && lag > Math.max(LAG_MIN, usualLag) ? "growing" : undefined;
  }

  /** A window ends only after progress, so that it includes the low lag right after a commit. */
  #noteLag({ nowMs, lag }: Sample, hasMoved: boolean): void {
    const window = this.#window;
    window.lagMin = Math.min(window.lagMin, lag);
    window.hasMoved ||= hasMoved;
    if (lag <= this.#lagBefore / 2) this.#rises = 0;
    if (nowMs < window.endMs || !window.hasMoved) return;
    this.#rises = window.lagMin > this.#lagBefore ? this.#rises + 1 : 0;
    this.#lagBefore = window.lagMin;
    this.#window = { endMs: nowMs + WINDOW_MS, lagMin: Infinity, hasMoved: false };
  }
}
