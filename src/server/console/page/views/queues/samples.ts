// Turns readings of a queue's counters into the points of its charts.

/** The counters of a queue at one time. */
export interface Reading {
  readonly timeMs: number;
  readonly done: number;
  readonly retried: number;
  readonly runs: number;
  readonly run_ms: number;
}

/** What happened between two readings. Null is a gap. */
export interface Point {
  readonly timeMs: number;
  readonly donePerSecond: number | null;
  readonly retriedPerSecond: number | null;
  readonly meanRunMs: number | null;
}

/** An hour of a visible page. */
const READINGS_MAX = 1800;
/** An action reloads the queue at once, and so short a step would make a spike. */
const STEP_MS_MIN = 1000;

/** Adds a reading, and forgets the oldest. */
export function withReading(readings: readonly Reading[], next: Reading): readonly Reading[] {
  const stepMs = next.timeMs - (readings.at(-1)?.timeMs ?? 0);
  // A clock that was set back starts the chart again.
  if (stepMs < 0) return [next];
  return stepMs < STEP_MS_MIN ? readings : [...readings.slice(1 - READINGS_MAX), next];
}

/** Adds up the histories of several queues, at the times of the longest. A queue has no readings before its first job. */
export function sumOf(histories: readonly (readonly Reading[])[]): readonly Reading[] {
  const [longest = []] = histories.toSorted(
    (one, other) => (one[0]?.timeMs ?? Infinity) - (other[0]?.timeMs ?? Infinity),
  );
  return longest.map(({ timeMs }) => {
    const then = histories.map((all) => all.findLast((one) => one.timeMs <= timeMs) ?? all[0]);
    const sum = (name: keyof Reading): number =>
      then.reduce((all, one) => all + (one?.[name] ?? 0), 0);
    return {
      timeMs,
      done: sum("done"),
      retried: sum("retried"),
      runs: sum("runs"),
      run_ms: sum("run_ms"),
    };
  });
}

/** One point for each reading. A counter that falls belongs to a restarted node or a new leader, and leaves a gap. */
export const pointsOf = (readings: readonly Reading[]): readonly Point[] =>
  readings.map((now, i) => {
    const [{ timeMs }, before] = [now, readings[i - 1]];
    const counters = ["done", "retried", "runs", "run_ms"] as const;
    if (before === undefined || counters.some((name) => now[name] < before[name]))
      return { timeMs, donePerSecond: null, retriedPerSecond: null, meanRunMs: null };
    const [seconds, runs] = [(timeMs - before.timeMs) / 1000, now.runs - before.runs];
    return {
      timeMs,
      donePerSecond: (now.done - before.done) / seconds,
      retriedPerSecond: (now.retried - before.retried) / seconds,
      meanRunMs: runs === 0 ? null : (now.run_ms - before.run_ms) / runs,
    };
  });
