// Adds numbers without rounding, almost as fast as doubles: 0.1 + 0.2 is 0.3.

import { Decimal, type Numeric } from "../../base/lib/text/decimal.ts";

/** Powers of ten that scale most decimal numbers to integers, which can be added exactly. */
const POWERS = [1, 1e1, 1e2, 1e3, 1e4, 1e5, 1e6, 1e7, 1e8, 1e9];
/** Decimals with up to 15 digits correspond to exactly one double. */
const DIGITS_15 = 1e15;

/** An exact sum of numbers. A double counts as the shortest decimal that JavaScript shows for it. */
export class ExactSum {
  /** Partial sums of numbers with few digits, as scaled integers, indexed by the number of decimal places. */
  readonly #sums: number[] = [0];
  /** The sum of the numbers that do not fit into the scaled integers of `#sums`. */
  #rest: Decimal | undefined;
  /** The number of decimal places that sufficed for the last number added to the sum. It is tried first for the next number. */
  #digits = 1;

  /** Adds a number to the exact sum. */
  add(value: Numeric): void {
    if (typeof value !== "number" || !this.#addShort(value)) this.#addRest(Decimal.of(value));
  }

  /** Adds another exact sum to this sum. */
  merge(other: ExactSum): void {
    for (const [digits, sum] of other.#sums.entries()) this.#addAt(digits, sum);
    if (other.#rest !== undefined) this.#addRest(other.#rest);
  }

  get total(): Decimal {
    return this.#sums.reduce(
      (total, sum, digits) => (sum === 0 ? total : total.plus(new Decimal(BigInt(sum), digits))),
      this.#rest ?? new Decimal(0n, 0),
    );
  }

  /** Adds a double to the sum if it stands for a decimal with few digits. @returns false for any other double. */
  #addShort(value: number): boolean {
    if (Number.isSafeInteger(value)) {
      this.#addAt(0, value);
      return true;
    }
    if (this.#addWith(this.#digits, value)) return true;
    for (let digits = 1; digits < POWERS.length; digits++) {
      if (Math.abs(value) * (POWERS[digits] as number) > DIGITS_15) return false;
      if (!this.#addWith(digits, value)) continue;
      this.#digits = digits;
      return true;
    }
    return false;
  }

  #addWith(digits: number, value: number): boolean {
    const power = POWERS[digits] as number;
    const integer = Math.round(value * power);
    // Floating-point division rounds correctly, so if the scaled integer divides back to the same double, it is that double's exact decimal.
    if (integer / power !== value || Math.abs(integer) > DIGITS_15) return false;
    this.#addAt(digits, integer);
    return true;
  }

  #addAt(digits: number, integer: number): void {
    while (this.#sums.length <= digits) this.#sums.push(0);
    const sum = (this.#sums[digits] as number) + integer;
    if (Number.isSafeInteger(sum)) {
      this.#sums[digits] = sum;
      return;
    }
    this.#addRest(new Decimal(BigInt(this.#sums[digits] as number), digits));
    this.#sums[digits] = integer;
  }

  #addRest(value: Decimal): void {
    this.#rest = this.#rest === undefined ? value : this.#rest.plus(value);
  }
}
