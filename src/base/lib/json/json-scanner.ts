// Reads JSON from its bytes in one pass, and copies texts and values into an output buffer. It creates no strings and no
// objects, so its time follows the number of bytes, and numbers keep their digits. It accepts the grammar of RFC 8259.

import { JSON_DEPTH_MAX } from "./json.ts";

/** The bytes that structure JSON. */
export const QUOTE = 34;
export const OPEN_LIST = 91;
export const OPEN_OBJECT = 123;
export const COMMA = 44;
export const BACKSLASH = 92;
export const COLON = 58;
/** `]` and `}` lie this far after `[` and `{`. */
export const TO_CLOSE = 2;
const END = -1;

const WORDS = ["true", "false", "null"].map((word) => Buffer.from(word));
/** The byte that each letter after a backslash stands for; 0: none. */
const ESCAPED = new Uint8Array(256);
for (const [i, letter] of [...'"\\/bfnrt'].entries())
  ESCAPED[letter.charCodeAt(0)] = '"\\/\b\f\n\r\t'.charCodeAt(i);

/** A cursor over JSON in valid UTF-8. Its methods throw `SyntaxError` at invalid JSON. */
export class JsonScanner {
  /** What was copied, up to `length`. A copy is never longer than its source. */
  readonly out: Uint8Array;
  length = 0;
  at = 0;
  /** Whether an escape stood for a surrogate. */
  hasSurrogates = false;
  readonly #bytes: Uint8Array;
  readonly #isLenient: boolean;

  /** @param isLenient Whether `value` also copies leading zeros and unknown escapes, as people write them. */
  constructor(
    bytes: Uint8Array,
    out: Uint8Array = new Uint8Array(bytes.length),
    isLenient = false,
  ) {
    this.#bytes = bytes;
    this.out = out;
    this.#isLenient = isLenient;
  }

  /** Skips white space, and returns the next byte without passing it; -1 at the end. */
  peek(): number {
    const bytes = this.#bytes;
    for (; this.at < bytes.length; this.at++) {
      const byte = bytes[this.at] as number;
      if (byte > 32 || (byte !== 32 && byte !== 10 && byte !== 13 && byte !== 9)) return byte;
    }
    return END;
  }

  /** Passes the start of a list or an object. Returns whether it has an item. */
  enter(open: number): boolean {
    this.#pass(open);
    if (this.peek() !== open + TO_CLOSE) return true;
    this.at += 1;
    return false;
  }

  /** Passes what follows an item of a list or an object. Returns whether there is another item. */
  next(open: number): boolean {
    const isMore = this.peek() === COMMA;
    this.#pass(isMore ? COMMA : open + TO_CLOSE);
    return isMore;
  }

  /** Copies the decoded name of a member, and passes its colon. */
  name(): void {
    this.text();
    this.#pass(COLON);
  }

  /** Passes these bytes if they come next. Returns whether they do. */
  passIf(expected: Uint8Array): boolean {
    const bytes = this.#bytes;
    const { at } = this;
    for (let i = 0; i < expected.length; i++) if (bytes[at + i] !== expected[i]) return false;
    this.at = at + expected.length;
    return true;
  }

  /** Checks that only white space is left. */
  end(): void {
    if (this.peek() !== END) this.#fail();
  }

  /** Copies a string as UTF-8. Half of a surrogate pair becomes the replacement character. */
  text(): void {
    this.#pass(QUOTE);
    for (this.#plain(); this.#bytes[this.at] !== QUOTE; this.#plain()) this.#unescape();
    this.at += 1;
  }

  /** Copies any value as it is written, without the white space between its parts. */
  value(depth = 0): void {
    const first = this.peek();
    if (first === QUOTE) this.#quoted();
    else if (first === OPEN_LIST || first === OPEN_OBJECT) this.#container(first, depth);
    else this.#scalar(first);
  }

  /** Checks any value, and keeps no copy. */
  skip(): void {
    if (this.#passPlainString()) return;
    const { length } = this;
    this.value();
    this.length = length;
  }

  /** Passes a string without escapes, which most skipped values are. Returns whether one comes next. */
  #passPlainString(): boolean {
    const bytes = this.#bytes;
    if (bytes[this.at] !== QUOTE) return false;
    for (let at = this.at + 1; at < bytes.length; at++) {
      const byte = bytes[at] as number;
      if (byte === QUOTE) {
        this.at = at + 1;
        return true;
      }
      if (byte === BACKSLASH || byte < 32) break;
    }
    return false;
  }

  #container(open: number, depth: number): void {
    if (depth === JSON_DEPTH_MAX) throw new SyntaxError(`Nested deeper than ${JSON_DEPTH_MAX}`);
    this.out[this.length++] = open;
    for (let isMore = this.enter(open); isMore; ) {
      if (open === OPEN_OBJECT) {
        this.#quoted();
        this.#pass(COLON);
        this.out[this.length++] = COLON;
      }
      this.value(depth + 1);
      isMore = this.next(open);
      if (isMore) this.out[this.length++] = COMMA;
    }
    this.out[this.length++] = open + TO_CLOSE;
  }

  /** Copies a string with its quotes and escapes. */
  #quoted(): void {
    this.#pass(QUOTE);
    this.out[this.length++] = QUOTE;
    for (this.#plain(); this.#bytes[this.at] !== QUOTE; this.#plain()) {
      const start = this.at;
      if (
        this.#isLenient &&
        this.#bytes[start] === BACKSLASH &&
        (this.#bytes[start + 1] ?? 0) >= 32
      )
        this.at += 2;
      else this.#escape();
      this.#copy(start);
    }
    this.at += 1;
    this.out[this.length++] = QUOTE;
  }

  /** Copies the bytes of a string up to its next quote or backslash. */
  #plain(): void {
    const bytes = this.#bytes;
    const { out } = this;
    let { at, length } = this;
    for (; at < bytes.length; at++) {
      const byte = bytes[at] as number;
      if (byte === QUOTE || byte === BACKSLASH || byte < 32) break;
      out[length++] = byte;
    }
    this.at = at;
    this.length = length;
  }

  /** Passes an escape, and returns its UTF-16 code unit. */
  #escape(): number {
    const bytes = this.#bytes;
    if (bytes[this.at] !== BACKSLASH) this.#fail();
    const letter = bytes[++this.at] ?? 0;
    let unit = ESCAPED[letter] as number;
    if (unit === 0 && letter !== 117) this.#fail();
    for (let left = unit === 0 ? 4 : 0; left > 0; left--) {
      const byte = bytes[++this.at] ?? 0;
      const lower = byte | 32;
      if (!isDigit(byte) && (lower < 97 || lower > 102)) this.#fail();
      unit = unit * 16 + (isDigit(byte) ? byte - 48 : lower - 87);
    }
    this.at += 1;
    this.hasSurrogates ||= unit >> 11 === 0x1b;
    return unit;
  }

  #unescape(): void {
    let code = this.#escape();
    if (code >> 10 === 0x36 && this.#bytes[this.at] === BACKSLASH) {
      const { at } = this;
      const low = this.#escape();
      if (low >> 10 === 0x37) code = 0x1_00_00 + ((code & 1023) << 10) + (low & 1023);
      else this.at = at;
    }
    if (code >> 11 === 0x1b) code = 0xff_fd;
    const more = code < 0x80 ? 0 : code < 0x8_00 ? 1 : code < 0x1_00_00 ? 2 : 3;
    this.out[this.length++] = more === 0 ? code : (0xff_80 >> more) | (code >> (6 * more));
    for (let i = more - 1; i >= 0; i--) this.out[this.length++] = 128 | ((code >> (6 * i)) & 63);
  }

  #scalar(first: number): void {
    const bytes = this.#bytes;
    const start = this.at;
    if (first > 57) {
      const word = WORDS[first === 116 ? 0 : first === 102 ? 1 : 2] as Uint8Array;
      for (let i = 0; i < word.length; i++, this.at++) if (bytes[this.at] !== word[i]) this.#fail();
    } else {
      if (first === 45) this.at += 1;
      if (bytes[this.at] === 48 && !this.#isLenient) this.at += 1;
      else this.#digits();
      if (bytes[this.at] === 46) {
        this.at += 1;
        this.#digits();
      }
      if (((bytes[this.at] ?? 0) | 32) === 101) {
        this.at += bytes[this.at + 1] === 43 || bytes[this.at + 1] === 45 ? 2 : 1;
        this.#digits();
      }
    }
    this.#copy(start);
  }

  #digits(): void {
    const start = this.at;
    while (isDigit(this.#bytes[this.at] ?? 0)) this.at += 1;
    if (this.at === start) this.#fail();
  }

  /** Copies the bytes from `start` up to the cursor. */
  #copy(start: number): void {
    for (let at = start; at < this.at; at++) this.out[this.length++] = this.#bytes[at] as number;
  }

  #pass(byte: number): void {
    if (this.peek() !== byte) this.#fail();
    this.at += 1;
  }

  #fail(): never {
    const isOver = this.at >= this.#bytes.length;
    throw new SyntaxError(isOver ? "Unexpected end" : `Unexpected character at byte ${this.at}`);
  }
}

/** Whether a byte is a decimal digit. */
export const isDigit = (byte: number): boolean => byte >= 48 && byte <= 57;
