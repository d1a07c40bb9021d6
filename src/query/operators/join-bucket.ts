// The right records of a join that have one key, searchable by time.

/** What a bucket needs to know of a record. */
interface Timed {
  readonly timeMs: number;
}

/** A window with a larger share of the records is quicker to pick from all of them than to sort. */
const SORTED_SHARE_MAX = 1 / 16;

/** Records in the order in which they were read. All are added before the first search. */
export class Bucket<T extends Timed> {
  readonly #all: T[] = [];
  #isInOrder = true;
  /** The places in `#all` in the order of time. Not needed if that is the order of `#all`. */
  #places: number[] | undefined;

  add(record: T): void {
    if (record.timeMs < (this.#all.at(-1)?.timeMs ?? record.timeMs)) this.#isInOrder = false;
    this.#all.push(record);
  }

  /** The records from one time to another, in the order in which they were read. */
  *within(fromMs: number, toMs: number): Generator<T> {
    const [all, first, end] = [this.#all, this.#rankOf(fromMs), this.#rankOf(toMs, true)];
    if (this.#places === undefined) for (let i = first; i < end; i++) yield all[i] as T;
    else if (end - first <= SORTED_SHARE_MAX * all.length)
      for (const place of this.#places.slice(first, end).sort((a, b) => a - b))
        yield all[place] as T;
    else for (const one of all) if (one.timeMs >= fromMs && one.timeMs <= toMs) yield one;
  }

  /** The last record before one time, and the first after another. */
  around(fromMs: number, toMs: number): (T | undefined)[] {
    return [this.#ranked(this.#rankOf(fromMs) - 1), this.#ranked(this.#rankOf(toMs, true))];
  }

  #ranked(rank: number): T | undefined {
    return this.#all[this.#places === undefined ? rank : (this.#places[rank] ?? -1)];
  }

  /** How many records are before a time, or with `orAt` not after it. */
  #rankOf(timeMs: number, orAt = false): number {
    const all = this.#all;
    if (!this.#isInOrder)
      this.#places ??= [...all.keys()].sort((a, b) => (all[a] as T).timeMs - (all[b] as T).timeMs);
    let low = 0;
    for (let high = all.length; low < high; ) {
      const middle = (low + high) >> 1;
      const { timeMs: itsMs } = this.#ranked(middle) as T;
      if (itsMs < timeMs || (orAt && itsMs === timeMs)) low = middle + 1;
      else high = middle;
    }
    return low;
  }
}
