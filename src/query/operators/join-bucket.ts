// The right records of a join, searchable by key and time.

import type { Mark } from "./compare.ts";

/** What the search needs to know of a record. */
interface Timed {
  readonly mark: Mark | undefined;
  readonly timeMs: number;
}

/** Finds records by the mark of their keys. */
export class KeyIndex<T extends Timed> {
  /** Most keys have one record, which needs no bucket. */
  readonly #byMark = new Map<Mark | undefined, T | Bucket<T>>();
  readonly #records: readonly T[];
  readonly #count: number;

  constructor(records: readonly T[]) {
    this.#records = records;
    this.#count = records.length;
    for (const record of records) {
      if (record.mark === undefined) continue;
      const bucket = this.of(record.mark);
      bucket?.add(record);
      this.#byMark.set(record.mark, bucket ?? record);
    }
  }

  /** Whether the index was made of this list, and none were added since. */
  isOf(records: readonly T[]): boolean {
    return records === this.#records && records.length === this.#count;
  }

  of(mark: Mark | undefined): Bucket<T> | undefined {
    const found = this.#byMark.get(mark);
    return found === undefined || found instanceof Bucket ? found : new Bucket(found);
  }
}

/** A window with a larger share of the records is quicker to pick from all of them than to sort. */
const SORTED_SHARE_MAX = 1 / 16;

/** The records of one key, in the order in which they were read. All are added before the first search. */
class Bucket<T extends Timed> {
  readonly #all: T[];
  #isInOrder = true;
  /** The places in `#all` in the order of time. Not needed if that is the order of `#all`. */
  #places: number[] | undefined;

  constructor(first: T) {
    this.#all = [first];
  }

  add(record: T): void {
    if (record.timeMs < (this.#all.at(-1)?.timeMs ?? record.timeMs)) this.#isInOrder = false;
    this.#all.push(record);
  }

  /** The records from one time to another, in the order in which they were read. */
  within(fromMs: number, toMs: number): readonly T[] {
    const all = this.#all;
    const first = this.#rankOf(fromMs);
    const end = this.#rankOf(toMs, true);
    if (end - first === all.length) return all;
    if (this.#places === undefined) return all.slice(first, end);
    if (end - first > SORTED_SHARE_MAX * all.length)
      return all.filter(({ timeMs }) => timeMs >= fromMs && timeMs <= toMs);
    const places = this.#places.slice(first, end).sort((a, b) => a - b);
    return places.map((place) => all[place] as T);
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
