// Counts the tracked jobs of a work queue by ranges of offsets, so that the queue finds its oldest jobs without keeping
// them sorted.

const BUCKET_OFFSETS = 1024;

/** The work that a search may still do, in lookups. */
export interface Budget {
  left: number;
}

/** Where the tracked jobs of one partition of a work queue are. */
export class OffsetBuckets {
  readonly #counts = new Map<number, number>();
  readonly #hasJob: (offset: number) => boolean;
  /** There is no job below this offset. */
  #floor = Number.POSITIVE_INFINITY;

  constructor(hasJob: (offset: number) => boolean) {
    this.#hasJob = hasJob;
  }

  count(offset: number, by: 1 | -1): void {
    const bucket = Math.floor(offset / BUCKET_OFFSETS);
    const count = (this.#counts.get(bucket) ?? 0) + by;
    if (count === 0) this.#counts.delete(bucket);
    else this.#counts.set(bucket, count);
    if (by > 0) this.#floor = Math.min(this.#floor, offset);
    else if (this.#counts.size === 0) this.#floor = Number.POSITIVE_INFINITY;
  }

  /** The offset of the oldest job, or a lower one if the search runs out of budget; infinite if there is none. The next search continues. */
  oldest(budget: Budget): number {
    this.#floor = this.seek(this.#floor, Number.POSITIVE_INFINITY, budget);
    return this.#floor;
  }

  /** The first offset from `from` on that has a job, or at which the search runs out of budget, or one at or above `until`. */
  seek(from: number, until: number, budget: Budget): number {
    let offset = from;
    for (; offset < until && budget.left > 0; budget.left--) {
      const bucket = Math.floor(offset / BUCKET_OFFSETS);
      if (!this.#counts.has(bucket)) offset = (bucket + 1) * BUCKET_OFFSETS;
      else if (this.#hasJob(offset)) break;
      else offset += 1;
    }
    return offset;
  }
}
