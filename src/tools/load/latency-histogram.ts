// Stores the latencies of millions of requests in 12.5 KiB, with an error below 0.8 %. The buckets are log-linear: 128 per
// power of two.
// So microseconds and seconds have the same relative precision, and recording takes three integer operations.

const STEP_BITS = 7;
const STEPS = 1 << STEP_BITS;
const MICROSECONDS_MAX = 2 ** 31 - 1;
const BUCKETS = (31 - STEP_BITS) * STEPS + STEPS;

/** The statistics of many latencies, in milliseconds. */
export interface LatencySummary {
  readonly count: number;
  readonly mean: number;
  readonly p50: number;
  readonly p90: number;
  readonly p99: number;
  readonly p99_9: number;
  readonly p99_99: number;
  readonly p99_999: number;
  readonly max: number;
}

/** Counts latencies per bucket, in whole microseconds from 0 to 2^31 - 1 (35 minutes). Longer ones count as the maximum. */
export class LatencyHistogram {
  readonly #counts = new Float64Array(BUCKETS);
  #count = 0;
  #sum = 0;
  #max = 0;

  /** Number of recorded latencies. */
  get count(): number {
    return this.#count;
  }

  /** Records one latency. @param microseconds Rounded to a whole number; negative values count as 0. */
  record(microseconds: number): void {
    const value =
      microseconds >= MICROSECONDS_MAX
        ? MICROSECONDS_MAX
        : microseconds > 0
          ? (microseconds + 0.5) | 0
          : 0;
    const bucket = bucketOf(value);
    this.#counts[bucket] = (this.#counts[bucket] as number) + 1;
    this.#count += 1;
    this.#sum += value;
    if (value > this.#max) this.#max = value;
  }

  /**
   * Returns the latency in microseconds that the share `quantile` of all requests does not exceed.
   * The result is at most one bucket (1/128) above the exact value, and never below it. 0 when nothing was recorded.
   * @param quantile 0 to 1.
   */
  quantile(quantile: number): number {
    const rank = Math.max(1, Math.ceil(quantile * this.#count));
    let seen = 0;
    for (let bucket = 0; bucket < BUCKETS; bucket++) {
      seen += this.#counts[bucket] as number;
      if (seen >= rank) return Math.min(highestOf(bucket), this.#max);
    }
    return 0;
  }

  /** Adds all bucket counts of the histogram `other` to this histogram. */
  merge(other: LatencyHistogram): void {
    for (let bucket = 0; bucket < BUCKETS; bucket++) {
      this.#counts[bucket] = (this.#counts[bucket] as number) + (other.#counts[bucket] as number);
    }
    this.#count += other.#count;
    this.#sum += other.#sum;
    this.#max = Math.max(this.#max, other.#max);
  }

  /** Returns the statistics of the recorded latencies, in milliseconds. */
  summary(): LatencySummary {
    const at = (quantile: number): number => this.quantile(quantile) / 1000;
    return {
      count: this.#count,
      mean: this.#count === 0 ? 0 : Math.round(this.#sum / this.#count) / 1000,
      p50: at(0.5),
      p90: at(0.9),
      p99: at(0.99),
      p99_9: at(0.999),
      p99_99: at(0.9999),
      p99_999: at(0.999_99),
      max: this.#max / 1000,
    };
  }
}

/** Maps a latency to its histogram bucket. Values below 256 have one bucket each; above that, each power of two has 128 buckets. */
function bucketOf(value: number): number {
  const shift = Math.max(0, 31 - STEP_BITS - Math.clz32(value));
  return shift * STEPS + (value >>> shift);
}

function highestOf(bucket: number): number {
  const shift = Math.max(0, Math.floor(bucket / STEPS) - 1);
  return (bucket - shift * STEPS + 1) * 2 ** shift - 1;
}
