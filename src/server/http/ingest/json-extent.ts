// Finds where a JSON value ends, without copying or decoding it. The punctuation must be right, so that a truncated value
// cannot swallow the next one. Within an object the rest is not checked: `NaN`, an unknown escape or invalid UTF-8 in one
// event must not keep a batch from being split.

import { sameBytes } from "../../../base/lib/codecs/bytes.ts";
import { COLON, isDigit, QUOTE } from "../../../base/lib/json/json-scanner.ts";
import { isSpace, JsonWalker, NONE } from "../../../base/lib/json/json-walker.ts";

const [PLUS, MINUS, POINT, ZERO, LETTER_E] = [43, 45, 46, 48, 101];
const WORDS = ["true", "false", "null"].map((word) => Buffer.from(word));

/** The bytes that have been read on this thread. A caller pauses by it. */
export const scanned = { bytes: 0 };

/** Measures the values of one text. */
export class JsonExtent {
  /** The last byte that was read of a value that is no JSON. */
  brokenAt = 0;
  readonly #bytes: Buffer;
  readonly #walker: JsonWalker;

  constructor(bytes: Buffer) {
    this.#bytes = bytes;
    this.#walker = new JsonWalker(bytes, isScalar);
  }

  /** The position of the first byte from `from` on that is no white space. */
  afterSpace(from: number): number {
    const bytes = this.#bytes;
    let at = from;
    while (at < bytes.length && isSpace(bytes[at])) at += 1;
    return at;
  }

  /**
   * The position after the value at `start`; -1 if none ends there before `limit`. A string must end in its line.
   * @param isInObject Whether any word counts as a value. Outside of objects it does not, since `[INFO]` is text.
   */
  endOf(start: number, limit: number, isInObject = false): number {
    const walker = this.#walker;
    walker.restart(start, limit);
    walker.objects = Number(isInObject);
    const last = walker.next(0);
    const isWhole = last !== NONE && walker.depth === 0 && !(last === QUOTE && walker.isCut);
    const isValid = isWhole && walker.isInOrder;
    scanned.bytes += walker.end - start;
    this.brokenAt = isValid ? start : walker.end - 1;
    return isValid ? walker.end : -1;
  }
}

/** Whether a word is a number, `true`, `false` or `null`. A regular expression would take a second for a body of digits. */
function isScalar(bytes: Uint8Array, start: number, end: number): boolean {
  const first = bytes[start] as number;
  // Letters sort after the digits and the minus.
  if (first > COLON) return WORDS.some((word) => sameBytes(bytes, start, end, word));
  const whole = start + Number(first === MINUS);
  let at = bytes[whole] === ZERO ? whole + 1 : afterDigits(bytes, whole);
  if (bytes[at] === POINT) at = afterDigits(bytes, at + 1);
  if (((bytes[at] ?? 0) | 32) === LETTER_E)
    at = afterDigits(bytes, at + 1 + Number(bytes[at + 1] === PLUS || bytes[at + 1] === MINUS));
  return at === end;
}

/** -1 if there is no digit. */
function afterDigits(bytes: Uint8Array, start: number): number {
  let at = start;
  while (isDigit(bytes[at] ?? 0)) at += 1;
  return at > start ? at : -1;
}
