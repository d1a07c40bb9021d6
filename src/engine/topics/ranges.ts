// The offsets of one partition that transactions have written and that are not ordinary yet: open, aborted, or committed a
// moment ago. They lie in one typed array, in the order of their offsets. Removed rows leave one gap in it, so that removals
// in order move each row once.

import type { TransactionRange } from "../../base/model/transaction-commands.ts";

const FIELDS = 3;

/** The ranges of one partition. */
export class Ranges {
  /** The first offset of each open transaction, by its number. */
  readonly open = new Map<number, number>();
  /** Number of ranges. */
  size = 0;
  #rows = new Float64Array(2 * FIELDS);
  /** The row before which the gap lies, and its length in rows. */
  #gapAt = 0;
  #gap = 0;
  /** For the first rows, the number of aborted offsets up to the end of each. Filled on demand. */
  readonly #abortedSums: number[] = [];
  readonly #transactions: ReadonlyMap<number, unknown>;

  /** @param transactions Those that are open or committed. The ranges of all others are aborted. */
  constructor(transactions: ReadonlyMap<number, unknown>) {
    this.#transactions = transactions;
  }

  /** The first offset of the oldest open transaction; `Infinity` without one. */
  get openFrom(): number {
    let first = Infinity;
    for (const offset of this.open.values()) first = Math.min(first, offset);
    return first;
  }

  /** The newest range. */
  get last(): TransactionRange | undefined {
    return this.size === 0 ? undefined : this.#rangeAt(this.size - 1);
  }

  isAborted({ number }: TransactionRange): boolean {
    return !this.#transactions.has(number);
  }

  /** The ranges that end after an offset, in order. The ranges must not change meanwhile. */
  *after(offset: number): Generator<TransactionRange> {
    for (let row = Math.max(0, this.#rowOf(offset) - 1); row < this.size; row++) {
      const range = this.#rangeAt(row);
      if (range.next > offset) yield range;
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
    return this.#transactions.has(number) ? 0 : Math.min(next, to) - first;
  }

  #dropSumsFrom(row: number): void {
    this.#abortedSums.length = Math.min(row, this.#abortedSums.length);
  }

  /**
   * Adds a range in place of those that begin within it, and returns these. A range within an earlier one is returned itself: a
   * repaired log may lack the removal of a range that was joined.
   */
  set(range: TransactionRange): TransactionRange[] {
    const { first, next, number } = range;
    const row = this.#rowOf(first);
    if (row > 0 && this.#rangeAt(row - 1).next >= next) return [range];
    const olds: TransactionRange[] = [];
    const end = this.#rowOf(next);
    for (let at = row; at < end; at++) olds.push(this.#rangeAt(at));
    for (let at = row + 1; at < end; at++) this.#removeRow(row + 1);
    if (end === row) this.#insertRow(row);
    this.#rows.set([first, next, number], this.#placeOf(row));
    this.#dropSumsFrom(row);
    return olds;
  }

  /** Removes the range with this first offset, and returns it. */
  remove(first: number): TransactionRange | undefined {
    const row = this.#rowOf(first);
    const old = row < this.size ? this.#rangeAt(row) : undefined;
    if (old?.first !== first) return undefined;
    this.#removeRow(row);
    this.#dropSumsFrom(row);
    return old;
  }

  #insertRow(row: number): void {
    if (this.#placeOf(this.size) === this.#rows.length) this.#resize();
    if (row < this.#gapAt) this.#moveGap(row);
    const at = this.#placeOf(row);
    this.#rows.copyWithin(at + FIELDS, at, this.#placeOf(this.size));
    this.size += 1;
  }

  #removeRow(row: number): void {
    this.#moveGap(row);
    this.#gap += 1;
    this.size -= 1;
    if (this.#gap > this.size) this.#resize();
  }

  #moveGap(row: number): void {
    const [from, to, gap] = [this.#gapAt * FIELDS, row * FIELDS, this.#gap * FIELDS];
    this.#gapAt = row;
    if (gap === 0) return;
    if (to < from) this.#rows.copyWithin(to + gap, to, from);
    else this.#rows.copyWithin(from, from + gap, to + gap);
  }

  /** Closes the gap, and leaves room for half as many rows again. */
  #resize(): void {
    this.#moveGap(this.size);
    const rows = new Float64Array((this.size + (this.size >> 1) + 2) * FIELDS);
    rows.set(this.#rows.subarray(0, this.size * FIELDS));
    this.#rows = rows;
    this.#gap = 0;
  }

  #placeOf(row: number): number {
    return (row < this.#gapAt ? row : row + this.#gap) * FIELDS;
  }

  #rangeAt(row: number): TransactionRange {
    const rows = this.#rows;
    const at = this.#placeOf(row);
    return { first: rows[at] ?? 0, next: rows[at + 1] ?? 0, number: rows[at + 2] ?? 0 };
  }

  /** The first row that begins at or after an offset. */
  #rowOf(offset: number): number {
    let low = 0;
    for (let high = this.size; low < high; ) {
      const middle = (low + high) >>> 1;
      if ((this.#rows[this.#placeOf(middle)] ?? 0) < offset) low = middle + 1;
      else high = middle;
    }
    return low;
  }
}
