// The offsets of one partition that transactions have written and that are not ordinary yet: open, aborted, or committed a
// moment ago. They lie in one typed array, in the order of their offsets.

import type { TransactionRange } from "../model/transaction-commands.ts";

const FIELDS = 3;
/** Stands for the transaction of a range that was removed. Taking such rows out at once would move all later ones. */
const REMOVED = 0;

/** The ranges of one partition. */
export class Ranges {
  /** The first offset of each open transaction, by its number. */
  readonly open = new Map<number, number>();
  /** Number of ranges. */
  size = 0;
  #rows = new Float64Array(2 * FIELDS);
  #used = 0;
  /** For the first rows, the number of aborted offsets up to the end of each. Filled on demand. */
  readonly #abortedSums: number[] = [];
  readonly #transactions: ReadonlyMap<number, unknown>;

  /** @param transactions Those that are open or committed. The ranges of all others are aborted. */
  constructor(transactions: ReadonlyMap<number, unknown>) {
    this.#transactions = transactions;
  }

  get memoryBytes(): number {
    return this.#rows.byteLength + 8 * this.#abortedSums.length;
  }

  /** The first offset of the oldest open transaction; `Infinity` without one. */
  get openFrom(): number {
    let first = Infinity;
    for (const offset of this.open.values()) first = Math.min(first, offset);
    return first;
  }

  /** The newest range. */
  get last(): TransactionRange | undefined {
    return this.#used === 0 ? undefined : this.#rangeAt(this.#used - 1);
  }

  /** The ranges that end after an offset, in order. The ranges must not change meanwhile. */
  *after(offset: number): Generator<TransactionRange> {
    for (let row = Math.max(0, this.#rowOf(offset) - 1); row < this.#used; row++) {
      const range = this.#rangeAt(row);
      if (range.number !== REMOVED && range.next > offset) yield range;
    }
  }

  /** The aborted offsets from `from` up to `to`, as pairs of a first offset and the one after the last. Neighbours are joined. */
  *aborted(from: number, to: number): Generator<readonly [first: number, next: number]> {
    let run: [number, number] | undefined;
    for (const { first, next, number } of this.after(from)) {
      if (first >= to) break;
      if (this.#transactions.has(number)) continue;
      if (run !== undefined && run[1] < first) yield run;
      run = [run?.[1] === first ? run[0] : Math.max(from, first), Math.min(to, next)];
    }
    if (run !== undefined) yield run;
  }

  /** The first offset from `offset` on that is not aborted; at most `to`. */
  abortedTo(offset: number, to: number): number {
    let behind = offset;
    for (const { first, next, number } of this.after(offset)) {
      if (first > behind || behind >= to || this.#transactions.has(number)) break;
      behind = Math.min(next, to);
    }
    return behind;
  }

  /** The number of aborted offsets below an offset, which must not be beyond the stable end. */
  abortedBelow(offset: number): number {
    const sums = this.#abortedSums;
    const rows = this.#rowOf(offset);
    while (sums.length < rows) sums.push((sums.at(-1) ?? 0) + this.#abortedIn(sums.length));
    return rows === 0 ? 0 : (sums[rows - 2] ?? 0) + this.#abortedIn(rows - 1, offset);
  }

  #abortedIn(row: number, to = Infinity): number {
    const { first, next, number } = this.#rangeAt(row);
    return number === REMOVED || this.#transactions.has(number) ? 0 : Math.min(next, to) - first;
  }

  #dropSumsFrom(row: number): void {
    this.#abortedSums.length = Math.min(row, this.#abortedSums.length);
  }

  /** Adds a range, or replaces the one with its first offset. Returns the one that it replaces. */
  set({ first, next, number }: TransactionRange): TransactionRange | undefined {
    const row = this.#rowOf(first);
    const isKnown = row < this.#used && this.#rows[row * FIELDS] === first;
    const old = isKnown ? this.#rangeAt(row) : undefined;
    this.#dropSumsFrom(row);
    if (!isKnown) {
      if (this.#used * FIELDS === this.#rows.length) this.#resize(2 * this.#used);
      this.#rows.copyWithin((row + 1) * FIELDS, row * FIELDS, this.#used * FIELDS);
      this.#used += 1;
    }
    this.#rows.set([first, next, number], row * FIELDS);
    if (old !== undefined && old.number !== REMOVED) return old;
    this.size += 1;
    return undefined;
  }

  /** Removes the range with this first offset, and returns it. */
  remove(first: number): TransactionRange | undefined {
    const row = this.#rowOf(first);
    const old = row < this.#used ? this.#rangeAt(row) : undefined;
    if (old?.first !== first || old.number === REMOVED) return undefined;
    this.#rows[row * FIELDS + 2] = REMOVED;
    this.size -= 1;
    this.#dropSumsFrom(row);
    if (2 * this.size < this.#used) this.#compact();
    return old;
  }

  #compact(): void {
    const rows = this.#rows;
    let kept = 0;
    for (let at = 0; at < this.#used * FIELDS; at += FIELDS)
      if (rows[at + 2] !== REMOVED) rows.copyWithin(kept++ * FIELDS, at, at + FIELDS);
    this.#used = kept;
    this.#dropSumsFrom(0);
    this.#resize(2 * kept + 2);
  }

  #resize(count: number): void {
    const rows = new Float64Array(count * FIELDS);
    rows.set(this.#rows.subarray(0, this.#used * FIELDS));
    this.#rows = rows;
  }

  #rangeAt(row: number): TransactionRange {
    const rows = this.#rows;
    const at = row * FIELDS;
    return { first: rows[at] ?? 0, next: rows[at + 1] ?? 0, number: rows[at + 2] ?? 0 };
  }

  /** The first row that begins at or after an offset. */
  #rowOf(offset: number): number {
    let low = 0;
    for (let high = this.#used; low < high; ) {
      const middle = (low + high) >>> 1;
      if ((this.#rows[middle * FIELDS] ?? 0) < offset) low = middle + 1;
      else high = middle;
    }
    return low;
  }
}
