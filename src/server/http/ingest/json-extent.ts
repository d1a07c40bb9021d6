// Finds where a JSON value ends, without copying or decoding it. The punctuation must be right, so that a truncated value
// cannot swallow the next one. Within an object the rest is not checked: `NaN`, an unknown escape or invalid UTF-8 in one
// event must not keep a batch from being split.

import { sameBytes, viewOf } from "../../../base/lib/codecs/bytes.ts";
import {
  BACKSLASH,
  COMMA,
  OPEN_LIST,
  OPEN_OBJECT,
  QUOTE,
  TO_CLOSE,
} from "../../../base/lib/json/json-scanner.ts";

const [NEWLINE, PLUS, MINUS, POINT, ZERO, COLON, LETTER_E] = [10, 43, 45, 46, 48, 58, 101];

const bytesIn = (text: string): Uint8Array =>
  Uint8Array.from({ length: 256 }, (_, byte) => Number(text.includes(String.fromCharCode(byte))));

const IS_SPACE = bytesIn(" \t\r\n");
const ENDS_WORD = bytesIn(' \t\r\n{}[],:"');
const ENDS_TEXT = bytesIn('"\\\n');
const ONES = 0x01_01_01_01;
const IS_DIGIT = bytesIn("0123456789");
const WORDS = ["true", "false", "null"].map((word) => Buffer.from(word));

/** The opening bracket of each level. A deeper value counts as broken, so that a body of brackets is soon given up. */
const OPENED = new Uint8Array(1 << 20);

/** The bytes that have been read on this thread. A caller pauses by it. */
export const scanned = { bytes: 0 };

/** Whether a byte is white space in JSON. */
export const isSpace = (byte: number | undefined): boolean => IS_SPACE[byte ?? 0] === 1;

/** Measures the values of one text. */
export class JsonExtent {
  /** Where the last value has turned out to be no JSON. */
  brokenAt = 0;
  readonly #bytes: Buffer;
  readonly #view: DataView;

  constructor(bytes: Buffer) {
    this.#bytes = bytes;
    this.#view = viewOf(bytes);
  }

  /** The position of the first byte from `from` on that is no white space. */
  afterSpace(from: number): number {
    const bytes = this.#bytes;
    let at = from;
    while (at < bytes.length && IS_SPACE[bytes[at] as number] === 1) at += 1;
    return at;
  }

  /**
   * The position after the value at `start`; -1 if none ends there before `limit`.
   * @param isInObject Whether any word counts as a value. Outside of objects it does not, since `[INFO]` is text.
   */
  endOf(start: number, limit: number, isInObject = false): number {
    const bytes = this.#bytes;
    let [at, level, objects] = [start, 0, Number(isInObject)];
    this.brokenAt = start;
    while (at < limit) {
      const first = bytes[at] as number;
      let needsComma = true;
      if (first === OPEN_OBJECT || first === OPEN_LIST) {
        if (level === OPENED.length) break;
        OPENED[level++] = first;
        objects += Number(first === OPEN_OBJECT);
        at += 1;
        needsComma = false;
      } else {
        const end = first === QUOTE ? this.#textEnd(at) : this.#wordEnd(at, objects > 0);
        if (end < 0) break;
        at = end;
      }
      for (; level > 0; level--) {
        at = this.afterSpace(at);
        const open = OPENED[level - 1] as number;
        if (bytes[at] !== open + TO_CLOSE) break;
        at += 1;
        objects -= Number(open === OPEN_OBJECT);
        needsComma = true;
      }
      if (level === 0 && at <= limit) {
        scanned.bytes += at - start;
        return at;
      }
      if (level === 0 || (needsComma && bytes[at] !== COMMA)) break;
      if (needsComma) at = this.afterSpace(at + 1);
      if (OPENED[level - 1] !== OPEN_OBJECT) continue;
      const nameEnd = bytes[at] === QUOTE ? this.#textEnd(at) : -1;
      if (nameEnd < 0) break;
      at = this.afterSpace(nameEnd);
      if (bytes[at] !== COLON) break;
      at = this.afterSpace(at + 1);
    }
    this.brokenAt = Math.max(this.brokenAt, at);
    scanned.bytes += this.brokenAt - start;
    return -1;
  }

  /** A string ends in its line. */
  #textEnd(start: number): number {
    const bytes = this.#bytes;
    let at = plainEnd(this.#view, start + 1, bytes.length);
    while (bytes[at] === BACKSLASH && bytes[at + 1] !== NEWLINE)
      at = plainEnd(this.#view, at + 2, bytes.length);
    if (bytes[at] === QUOTE) return at + 1;
    this.brokenAt = at;
    return -1;
  }

  #wordEnd(start: number, isAnyWord: boolean): number {
    const bytes = this.#bytes;
    let at = start;
    while (at < bytes.length && ENDS_WORD[bytes[at] as number] === 0) at += 1;
    if (at > start && (isAnyWord || isScalar(bytes, start, at))) return at;
    this.brokenAt = at;
    return -1;
  }
}

/** Whether a word is a number, `true`, `false` or `null`. A regular expression would take a second for a body of digits. */
function isScalar(bytes: Buffer, start: number, end: number): boolean {
  const first = bytes[start] as number;
  if (first > COLON) return WORDS.some((word) => sameBytes(bytes, start, end, word));
  const whole = start + Number(first === MINUS);
  let at = bytes[whole] === ZERO ? whole + 1 : afterDigits(bytes, whole);
  if (bytes[at] === POINT) at = afterDigits(bytes, at + 1);
  if (((bytes[at] ?? 0) | 32) === LETTER_E)
    at = afterDigits(bytes, at + 1 + Number(bytes[at + 1] === PLUS || bytes[at + 1] === MINUS));
  return at === end;
}

/** -1 if there is no digit. */
function afterDigits(bytes: Buffer, start: number): number {
  let at = start;
  while (IS_DIGIT[bytes[at] ?? 0] === 1) at += 1;
  return at > start ? at : -1;
}

/** The position of the next quote, backslash or line feed. It tests four bytes at once: `(x - 1) & ~x` sets the top bit of a zero byte. */
function plainEnd(view: DataView, start: number, end: number): number {
  let at = start;
  for (; at + 4 <= end; at += 4) {
    const word = view.getInt32(at, true);
    const quotes = word ^ 0x22_22_22_22;
    const escapes = word ^ 0x5c_5c_5c_5c;
    const newlines = word ^ 0x0a_0a_0a_0a;
    const zeros = ((quotes - ONES) | (escapes - ONES) | (newlines - ONES)) & ~word & (ONES << 7);
    if (zeros !== 0) return at + ((31 - Math.clz32(zeros & -zeros)) >> 3);
  }
  while (at < end && ENDS_TEXT[view.getUint8(at)] === 0) at += 1;
  return at;
}
