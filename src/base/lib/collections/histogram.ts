// A histogram for metrics, in plain numbers. Recording takes a short search and two additions. Prometheus scrapes read the numbers.

/** A histogram that counts observations per bucket. The bucket bounds are upper and inclusive, as in Prometheus. */
export class Histogram {
  readonly bounds: Float64Array;
  /** Observations per bucket, not cumulative. An extra last bucket counts the values above all bounds. */
  readonly counts: Float64Array;
  /** The sum of all values that the histogram has observed, and their number. */
  readonly #totals: Float64Array;

  /**
   * @param bounds Upper bounds of the histogram's buckets, ascending, in the unit of the recorded values.
   * @param memory Where the numbers are stored: `Histogram.size(bounds)` doubles, which another thread may read.
   */
  constructor(
    bounds: readonly number[],
    memory: Float64Array = new Float64Array(Histogram.size(bounds)),
  ) {
    this.bounds = Float64Array.from(bounds);
    this.counts = memory.subarray(0, bounds.length + 1);
    this.#totals = memory.subarray(bounds.length + 1, Histogram.size(bounds));
  }

  /** Number of doubles that a histogram with these bounds takes. */
  static size(bounds: readonly number[]): number {
    return bounds.length + 3;
  }

  get sum(): number {
    return this.#totals[0] as number;
  }

  get count(): number {
    return this.#totals[1] as number;
  }

  /** Records an observation in the histogram, once or several times. Allocates nothing. */
  record(value: number, times = 1): void {
    let low = 0;
    let high = this.bounds.length;
    while (low < high) {
      const middle = (low + high) >>> 1;
      if ((this.bounds[middle] as number) < value) low = middle + 1;
      else high = middle;
    }
    this.counts[low] = (this.counts[low] as number) + times;
    this.#totals[0] = (this.#totals[0] as number) + value * times;
    this.#totals[1] = (this.#totals[1] as number) + times;
  }
}

/** Returns `count` histogram bucket bounds that double from `first` on: suitable for latencies and for sizes. */
export const doublingBounds = (first: number, count: number): number[] =>
  Array.from({ length: count }, (_, i) => first * 2 ** i);
