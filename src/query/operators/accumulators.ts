// The accumulators of a query's aggregate functions: each holds one aggregate's state for one group. Counts and sums are exact.

import type { Numeric } from "../../base/lib/text/decimal.ts";
import {
  compareNumbers,
  identityOf,
  isNumber,
  numberInText,
  numberOf,
  sortTexts,
  type Value,
} from "./compare.ts";
import { ExactSum } from "./exact-sum.ts";
import type { FieldKind } from "./field-kind.ts";
import { memoryOf } from "./record.ts";
import { SortedNumbers } from "./sorted-numbers.ts";

/** The running state of one aggregate function for one group of records in a query. */
export interface Accumulator {
  /**
   * Adds a record's field to the aggregate; `value` is undefined when the field is missing.
   * @param timeMs The time of the record in its window.
   * @returns the bytes by which the accumulator's state has grown.
   */
  take(value: Value | undefined, timeMs: number): number;
  /** Adds the state of another accumulator of the same aggregate, whose records are later. */
  merge(other: Accumulator): void;
  result(): Value;
  /** Number of values that the aggregate ignores because it cannot use them, such as non-numeric texts in a sum. */
  readonly unused: number;
}

/** The `count` aggregate: counts records, or only those in which a field exists and is not null. */
export class Count implements Accumulator {
  readonly unused = 0;
  readonly #hasField: boolean;
  #count = 0;

  constructor(hasField: boolean) {
    this.#hasField = hasField;
  }

  take(value: Value | undefined): number {
    if (!this.#hasField || (value !== undefined && value !== null)) this.#count += 1;
    return 0;
  }

  merge(other: this): void {
    this.#count += other.#count;
  }

  result(): Value {
    return this.#count;
  }
}

/** The sum and average aggregates: adds numbers and numeric strings. The average is the sum divided by their count. */
export class Sum implements Accumulator {
  readonly #isAverage: boolean;
  readonly #sum = new ExactSum();
  #count = 0;
  unused = 0;

  constructor(isAverage: boolean) {
    this.#isAverage = isAverage;
  }

  take(value: Value | undefined): number {
    if (value === undefined || value === null) return 0;
    const number = typeof value === "number" ? value : numberOf(value);
    if (number === undefined) {
      this.unused += 1;
    } else {
      this.#count += 1;
      this.#sum.add(number);
    }
    return 0;
  }

  merge(other: this): void {
    this.#count += other.#count;
    this.unused += other.unused;
    this.#sum.merge(other.#sum);
  }

  result(): Value {
    if (this.#count === 0) return null;
    const { total } = this.#sum;
    if (!this.#isAverage) return total.simplest();
    const average = total.double / this.#count;
    // The sum of very large doubles can be infinite, which JSON cannot represent.
    return Number.isFinite(average) ? average : null;
  }
}

/**
 * The minimum or maximum aggregate, which returns the value as it is in its record. Texts compare as in `order_by`. If there are
 * also numbers, only numbers and numeric strings count.
 */
export class Extreme implements Accumulator {
  readonly #direction: number;
  readonly #kind: FieldKind;
  #text: string | undefined;
  /** The minimum or maximum number so far, and its original value, which may be a numeric string. */
  #number: Numeric | undefined;
  #value: Value = null;
  #hasNumbers = false;
  /** Number of non-numeric strings that the minimum or maximum aggregate has seen. */
  #words = 0;
  #others = 0;

  /**
   * @param direction -1 computes the minimum, and 1 the maximum.
   * @param kind Is shared by all groups, so that one with only strings knows of the numbers in others.
   */
  constructor(direction: 1 | -1, kind: FieldKind) {
    this.#kind = kind;
    this.#direction = direction;
  }

  get unused(): number {
    return this.#others + (this.#hasNumbers ? this.#words : 0);
  }

  take(value: Value | undefined): number {
    if (value === undefined || value === null) return 0;
    this.#kind.take(value);
    if (typeof value === "string") {
      const before = this.#text?.length ?? 0;
      this.#takeText(value);
      const number = numberInText(value);
      if (number === undefined) this.#words += 1;
      else this.#takeNumber(number, value);
      return 2 * ((this.#text?.length ?? 0) - before);
    }
    if (isNumber(value)) {
      this.#hasNumbers = true;
      this.#takeNumber(value, value);
    } else {
      this.#others += 1;
    }
    return 0;
  }

  merge(other: this): void {
    this.#hasNumbers ||= other.#hasNumbers;
    this.#words += other.#words;
    this.#others += other.#others;
    if (other.#text !== undefined) this.#takeText(other.#text);
    if (other.#number !== undefined) this.#takeNumber(other.#number, other.#value);
  }

  result(): Value {
    return this.#hasNumbers || this.#kind.isNumber ? this.#value : (this.#text ?? null);
  }

  #takeNumber(number: Numeric, value: Value): void {
    if (this.#number !== undefined && compareNumbers(number, this.#number) * this.#direction <= 0)
      return;
    this.#number = number;
    this.#value = value;
  }

  #takeText(text: string): void {
    if (this.#text === undefined || sortTexts(text, this.#text) * this.#direction > 0)
      this.#text = text;
  }
}

/** The `first` or `last` aggregate: the value of the record with the earliest or latest time. Ties go to the first or last record read. */
export class Edge implements Accumulator {
  readonly unused = 0;
  readonly #isLast: boolean;
  #value: Value = null;
  #timeMs: number;
  #bytes = 0;

  constructor(isLast: boolean) {
    this.#isLast = isLast;
    this.#timeMs = isLast ? Number.NEGATIVE_INFINITY : Number.POSITIVE_INFINITY;
  }

  take(value: Value | undefined, timeMs: number): number {
    if (value === undefined || value === null) return 0;
    if (this.#isLast ? timeMs < this.#timeMs : timeMs >= this.#timeMs) return 0;
    const before = this.#bytes;
    this.#value = value;
    this.#timeMs = timeMs;
    this.#bytes = memoryOf(value);
    return this.#bytes - before;
  }

  merge(other: this): void {
    this.take(other.#value, other.#timeMs);
  }

  result(): Value {
    return this.#value;
  }
}

/** Approximate bytes of one entry in the set of distinct values, besides its text. */
const ENTRY_BYTES = 80;

/** The aggregate that counts the distinct values of a field. */
export class Distinct implements Accumulator {
  readonly unused = 0;
  #seen = new Set<string>();

  take(value: Value | undefined): number {
    if (value === undefined || value === null) return 0;
    const identity = identityOf(value);
    if (this.#seen.has(identity)) return 0;
    this.#seen.add(identity);
    return ENTRY_BYTES + 2 * identity.length;
  }

  merge(other: this): void {
    const [fewer, more] =
      this.#seen.size < other.#seen.size ? [this.#seen, other.#seen] : [other.#seen, this.#seen];
    for (const identity of fewer) more.add(identity);
    this.#seen = more;
  }

  result(): Value {
    return this.#seen.size;
  }
}

/** Bytes of memory per number in the sorted collection of a percentile aggregate. */
const SORTED_BYTES = 16;

/** An exact nearest-rank percentile: the smallest value that is at least as large as `percent` percent of all values. */
export class Percentile implements Accumulator {
  readonly #percent: number;
  #numbers = new SortedNumbers();
  unused = 0;

  constructor(percent: number) {
    this.#percent = percent;
  }

  take(value: Value | undefined): number {
    if (value === undefined || value === null) return 0;
    const number = numberOf(value);
    if (number === undefined) {
      this.unused += 1;
      return 0;
    }
    this.#numbers.add(number);
    return SORTED_BYTES;
  }

  merge(other: this): void {
    this.unused += other.unused;
    this.#numbers = SortedNumbers.merged(this.#numbers, other.#numbers);
  }

  result(): Value {
    const rank = Math.ceil((this.#percent * this.#numbers.size) / 100);
    return this.#numbers.at(Math.max(rank, 1) - 1) ?? null;
  }
}
