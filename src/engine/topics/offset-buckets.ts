// Counts the held messages of a work queue by ranges of offsets, so that the queue finds its oldest messages without keeping
// them sorted.

const BUCKET_OFFSETS = 1024;

/** The work that a search may still do, in lookups. */
export interface Looks {
  left: number;
}

/** Where the held messages of one partition of a work queue are. */
export class OffsetBuckets {
  readonly #counts = new Map<number, number>();
  readonly #isHeld: (offset: number) => boolean;
  /** No message is held below this offset. */
  #floor = Number.POSITIVE_INFINITY;

  constructor(isHeld: (offset: number) => boolean) {
    this.#isHeld = isHeld;
  }

  count(offset: number, by: 1 | -1): void {
    const bucket = Math.floor(offset / BUCKET_OFFSETS);
    const count = (this.#counts.get(bucket) ?? 0) + by;
    if (count === 0) this.#counts.delete(bucket);
    else this.#counts.set(bucket, count);
    if (by > 0) this.#floor = Math.min(this.#floor, offset);
    else if (this.#counts.size === 0) this.#floor = Number.POSITIVE_INFINITY;
  }

  /** The offset of the oldest message, or a lower one if the search runs out of looks; infinite if there is none. The next search continues. */
  oldest(looks: Looks): number {
    this.#floor = this.seek(this.#floor, Number.POSITIVE_INFINITY, looks);
    return this.#floor;
  }

  /** The first offset from `from` on that has a message, or at which the search runs out of looks, or one at or above `until`. */
  seek(from: number, until: number, looks: Looks): number {
    let offset = from;
    for (; offset < until && looks.left > 0; looks.left--) {
      const bucket = Math.floor(offset / BUCKET_OFFSETS);
      if (!this.#counts.has(bucket)) offset = (bucket + 1) * BUCKET_OFFSETS;
      else if (this.#isHeld(offset)) break;
      else offset += 1;
    }
    return offset;
  }
}
