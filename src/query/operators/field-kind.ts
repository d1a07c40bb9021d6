// Tells from the values of a field whether its strings count as numbers. A string itself is never changed.

import { isNumber, numberInText, type Value } from "./compare.ts";

/** What the values of one field have been so far. An empty string says nothing, as in SQL. */
export class FieldKind {
  #hasNumbers = false;
  #hasNumerals = false;
  #hasWords = false;

  take(value: Value | undefined): void {
    if (this.#hasWords || value === undefined || value === "") return;
    if (typeof value !== "string") this.#hasNumbers ||= isNumber(value);
    else if (numberInText(value) === undefined) this.#hasWords = true;
    else this.#hasNumerals = true;
  }

  /** Whether it has strings, and all are plain JSON numbers. */
  get hasOnlyNumerals(): boolean {
    return this.#hasNumerals && !this.#hasWords;
  }

  /** Whether it has numbers, and no string that is none. */
  get isNumber(): boolean {
    return this.#hasNumbers && !this.#hasWords;
  }
}
