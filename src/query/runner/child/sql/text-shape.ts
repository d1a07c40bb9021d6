// What the strings of a field have in common, as far as that decides whether their order as text misleads.

import { isDigit } from "../../../../base/lib/json/json-scanner.ts";

/** Enough to tell most from few. Each is parsed as a number and as a time, for each field that a statement loads. */
const SAMPLES_MAX = 64;
/** No number or time is longer, even if each of its characters is escaped. */
export const SHORT_BYTES_MAX = 6 * 35;
const OFFSET = /(?<=:\d\d(?:[.,]\d+)? ?)(?:[+-]|\\u002b)[\d:]+$/i;

/** A text with 0 for each digit, except for those of a time's offset: `13:05+02` has the shape `00:00+02`. */
export function shapeOfText(text: string): string {
  const offsetAt = OFFSET.exec(text)?.index ?? text.length;
  return text.slice(0, offsetAt).replace(/\d/g, "0") + text.slice(offsetAt);
}

/** Notes the strings of one field, without the empty ones. */
export class Strings {
  count = 0;
  /** How many are plain numbers, as JSON writes them without an exponent. */
  plainCount = 0;
  /** Whether all have one shape. */
  isAligned = true;
  /** The first string, and others that are drawn evenly from all. A long one is cut. */
  readonly samples: string[] = [];
  /** The bytes of the first string, and where the offset of its time begins, or it ends. */
  #pattern: Buffer | undefined;
  #offsetAt = 0;
  /** The state of a generator of random numbers. It begins alike, so the same records get the same answer. */
  #random = 1;

  /** Notes a string by its JSON, without the quotes. */
  take(bytes: Buffer, start: number, end: number): void {
    const size = end - start;
    this.isAligned &&= size <= SHORT_BYTES_MAX && this.#fitsPattern(bytes, start, size);
    const place = this.count < SAMPLES_MAX ? this.count : this.#drawPlace();
    this.count += 1;
    if (place >= SAMPLES_MAX) return;
    const json = bytes.toString("utf8", start, Math.min(end, start + SHORT_BYTES_MAX));
    this.samples[place] = size > SHORT_BYTES_MAX ? `${json}…` : JSON.parse(`"${json}"`);
  }

  /** Reservoir sampling: any place after the first among the strings so far. */
  #drawPlace(): number {
    this.#random = (Math.imul(this.#random, 1_664_525) + 1_013_904_223) | 0;
    return 1 + Math.floor(((this.#random >>> 0) / 2 ** 32) * this.count);
  }

  #fitsPattern(bytes: Buffer, start: number, size: number): boolean {
    if (this.#pattern === undefined) {
      this.#pattern = Buffer.from(bytes.subarray(start, start + size));
      this.#offsetAt = OFFSET.exec(this.#pattern.toString("latin1"))?.index ?? size;
    }
    const pattern = this.#pattern;
    for (let i = 0; i < size; i++) {
      const own = bytes[start + i] as number;
      const first = pattern[i] as number;
      if (own !== first && !(i < this.#offsetAt && isDigit(own) && isDigit(first))) return false;
    }
    return size === pattern.length;
  }
}
