// The figures of the last hour, in a ring of 40 KB.

import type { Histogram } from "../../base/lib/collections/histogram.ts";
import type { ClusterView } from "../../base/model/vitals.ts";

/** Milliseconds between two points of the history. */
export const HISTORY_STEP_MS = 5000;
const SPAN_MS = 3_600_000;
const POINTS_MAX = SPAN_MS / HISTORY_STEP_MS;

/** The figures of a point. */
const SERIES = ["timeMs", "writes", "reads", "medianMs", "p99Ms", "lag", "readyJobs"] as const;

type Series = (typeof SERIES)[number];

/** The points of the last hour. */
export class History {
  readonly #numbers = new Float64Array(POINTS_MAX * SERIES.length);
  /** The number of points that were ever added, and of the oldest one that counts. */
  #end = 0;
  #start = 0;

  /** Adds a point. A figure that is left out is a gap. */
  add(point: { readonly timeMs: number } & Partial<Record<Series, number | undefined>>): void {
    // Times must rise, also after the clock was set back.
    while (this.#end > this.#start && this.#at(this.#end - 1, 0) >= point.timeMs) this.#end -= 1;
    const numbers = SERIES.map((name) => point[name] ?? Number.NaN);
    this.#numbers.set(numbers, (this.#end % POINTS_MAX) * SERIES.length);
    this.#end += 1;
    this.#start = Math.max(this.#start, this.#end - POINTS_MAX);
    while (this.#at(this.#start, 0) <= point.timeMs - SPAN_MS) this.#start += 1;
  }

  /** One figure of all points, oldest first. */
  series(name: Series): (number | undefined)[] {
    const column = SERIES.indexOf(name);
    return Array.from({ length: this.#end - this.#start }, (_, i) => {
      const value = this.#at(this.#start + i, column);
      return Number.isNaN(value) ? undefined : value;
    });
  }

  #at(point: number, column: number): number {
    return this.#numbers[(point % POINTS_MAX) * SERIES.length + column] as number;
  }
}

/** The percentiles of what a histogram has counted since its counts were `before`; undefined if that is nothing. */
export function latencySince(
  { bounds, counts }: Histogram,
  before: Float64Array | undefined,
): ClusterView["latency"] {
  let total = 0;
  const upTo = counts.map((count, i) => {
    total += count - (before?.[i] ?? 0);
    return total;
  });
  const at = (share: number): number => {
    const bucket = upTo.findIndex((count) => count >= share * total);
    return Number(bounds[Math.min(bucket, bounds.length - 1)]?.toPrecision(3));
  };
  return total > 0 ? { medianMs: at(0.5), p99Ms: at(0.99) } : undefined;
}
