// A growing buffer with the pieces of JSON: fixed texts, numbers, and stored bytes as a string or as base64.
//
// This is the inner loop of every read over HTTP, so it moves several bytes at a time, and writes a whole word even if only a part
// of it counts. The next write overwrites the rest. For the bytes `a"`, a table has the word `a\"?` and the length 3:
//
//   before   "value":"|            after   "value":"a\"|?
//
// So the buffer always has `SLACK_BYTES` beyond what was reserved. `literal`, `decimal` and `byte` need a reservation by their
// caller, who can make one for a whole record. The other methods make their own, and keep `FRAME_BYTES` free behind their output.
//
// The loops add with `| 0`, which keeps positions integers (see `asIndex`) and saves the checks for overflow.

import { isUtf8 } from "node:buffer";
import { copyBytes, encodeText } from "../../../base/lib/codecs/bytes.ts";
import { copy, type Memory, memoryOf } from "../../../base/model/batches/layout.ts";
import { FULL_SHARE, reuseMemory, takeBuffer } from "./reply-buffers.ts";

/** The most bytes of names, numbers and punctuation between two strings of a record. */
const FRAME_BYTES = 256;
/** Room for the unused part of the last word written, which has at most eight bytes. */
const SLACK_BYTES = 16;
/** Room for what follows a string with long escapes, such as a key or a lease, which would otherwise double its buffer. */
const SEQUEL_BYTES = 16_384;

/** From this length on, a call of native code is faster than a loop. */
const NATIVE_BASE64_BYTES = 160;

/** The memory of a buffer that has none from the pool. */
const NOTHING = memoryOf(new Uint8Array(0));

/** An ASCII text in words of eight bytes. No such word is a NaN, whose bits a copy could change. */
export interface Literal {
  readonly words: Float64Array;
  readonly length: number;
}

/** Prepares an ASCII text that is written many times. */
export function literalOf(text: string): Literal {
  const words = new Float64Array(Math.ceil(text.length / 8));
  Buffer.from(words.buffer).write(text, "latin1");
  return { words, length: text.length };
}

/** The four digits of each number below 10,000, with the first in the low byte. */
const DIGITS = new Int32Array(10_000).map((_, n) => {
  const digit = (scale: number): number => 48 + (Math.floor(n / scale) % 10);
  return digit(1000) | (digit(100) << 8) | (digit(10) << 16) | (digit(1) << 24);
});

const ALPHABET = encodeText("ABCDEFGHIJKLMNOPQRSTUVWXYZabcdefghijklmnopqrstuvwxyz0123456789+/");
/** The two characters of base64 for every 12 bits, with the first in the low byte. */
const BASE64_PAIRS = new Uint16Array(4096).map(
  (_, bits) => (ALPHABET[bits >> 6] as number) | ((ALPHABET[bits & 63] as number) << 8),
);
/** `=`, which fills the last group of base64. */
const PAD = 61;

/** What stands for each byte in a JSON string. Those from 128 on are parts of UTF-8, and stay. */
const ESCAPES = Array.from({ length: 256 }, (_, byte) =>
  byte < 128 ? encodeText(JSON.stringify(String.fromCharCode(byte)).slice(1, -1)) : [byte],
);
/** The length of `\u00XX`. */
const ESCAPE_BYTES_MAX = 6;

/** What stands for each pair of bytes, as a word and its length. The length is 0 if one of them needs `\u00XX`, which no word holds. */
const PAIR_WORDS = new Int32Array(65_536);
const PAIR_LENGTHS = new Uint8Array(65_536);

/** Fills the tables of pairs. That takes a millisecond, which a process that answers no read can save. */
function fillPairs(): void {
  const lengths = Uint8Array.from(ESCAPES, ({ length }) => length);
  const words = Int32Array.from(ESCAPES, ([first = 0, second = 0]) => first | (second << 8));
  for (let pair = 0; pair < 65_536; pair++) {
    const firstLength = lengths[pair & 255] as number;
    const length = firstLength + (lengths[pair >> 8] as number);
    if (length > 4) continue;
    PAIR_LENGTHS[pair] = length;
    PAIR_WORDS[pair] =
      (words[pair & 255] as number) | ((words[pair >> 8] as number) << (8 * firstLength));
  }
}

/** The high bit of each byte of a word. Only bytes that are not ASCII have it. */
const HIGH_BITS = 0x80_80_80_80 | 0;

/**
 * Sets one of `HIGH_BITS` if one of four bytes is a control character, a quote or a backslash, or is not ASCII. A subtraction sets
 * the high bit of a byte that is smaller than what is subtracted:
 *
 * - `^ 0x02` turns the quote, 0x22, into 0x20, and leaves control characters below that. So these are the bytes below 0x21.
 * - `^ 0x5c` turns the backslash into 0, the only byte below 1.
 * - A byte that is not ASCII has the bit already.
 */
const specialsOf = (word: number): number =>
  ((word ^ 0x02_02_02_02) - 0x21_21_21_21) |
  0 |
  (((word ^ 0x5c_5c_5c_5c) - 0x01_01_01_01) | 0) |
  word;

/** The room that `source[start, end)` needs as a JSON string: two bytes for each, as always, and more for each long escape. */
function escapedBytesMax(source: Uint8Array, start: number, end: number): number {
  let bytes = 2 * (end - start);
  for (let i = start; i < end; i++) if ((source[i] as number) < 32) bytes += ESCAPE_BYTES_MAX - 2;
  return bytes;
}

/** The bytes of one reply, or of its next chunk. Call `end` when it is no longer needed. */
export class JsonBuffer {
  /** The number of bytes written. Lower it to take some back. */
  length = 0;
  /** Taken from the pool only at the first write, because many readers may wait with an empty buffer. */
  #memory = NOTHING;
  /** The stored bytes that were read last, so that all records in them need only one view. */
  #source = NOTHING;

  /** Makes room for so many bytes, and for `FRAME_BYTES` behind them. */
  reserve(bytes: number): void {
    if (!this.#hasRoom(bytes)) this.#grow(this.length + bytes + FRAME_BYTES + SLACK_BYTES);
  }

  #hasRoom(bytes: number): boolean {
    return this.length + bytes + FRAME_BYTES + SLACK_BYTES <= this.#memory.bytes.length;
  }

  byte(byte: number): void {
    this.#memory.bytes[this.length++] = byte;
  }

  literal({ words, length }: Literal): void {
    const { view } = this.#memory;
    const at = this.length | 0;
    for (let i = 0; i < length; i += 8) view.setFloat64(at + i, words[i >> 3] as number, true);
    this.length = at + length;
  }

  /** Writes a safe integer that is not negative. */
  decimal(value: number): void {
    if (value < 100_000_000) {
      this.#shortDecimal(value | 0);
      return;
    }
    const high = Math.floor(value / 100_000_000);
    const low = (value - high * 100_000_000) | 0;
    this.#shortDecimal(high | 0);
    const middle = (low / 10_000) | 0;
    this.#fourDigits(middle);
    this.#fourDigits(low - middle * 10_000);
  }

  /** Writes any text as UTF-8. */
  text(text: string): void {
    this.reserve(Buffer.byteLength(text));
    this.length += Buffer.prototype.write.call(this.#memory.bytes, text, this.length);
  }

  /** Writes `source[start, end)` as it is. */
  raw(source: Uint8Array, start: number, end: number): void {
    this.reserve(end - start);
    this.length = copy(this.#memoryOf(source), start, end, this.#memory, this.length);
  }

  /** Writes `source[start, end)` as the content of a JSON string. Returns false, and writes nothing, if it is not UTF-8. */
  string(source: Uint8Array, start: number, end: number): boolean {
    this.reserve(2 * (end - start));
    const from = this.#memoryOf(source).view;
    const before = this.length;
    // At the first byte that is not ASCII, the whole rest is checked to be UTF-8. This mask finds that byte, and is 0 afterwards.
    let unchecked = HIGH_BITS;
    for (let i = this.#plain(from, start, end); ; i++) {
      i = this.#pairs(from, i, end, unchecked);
      if (i === end) return true;
      const byte = source[i] as number;
      if ((byte & unchecked) !== 0) {
        unchecked = 0;
        if (!isUtf8(source.subarray(i, end))) {
          this.length = before;
          return false;
        }
      }
      const written = ESCAPES[byte] as ArrayLike<number>;
      if (written.length > 2 && !this.#hasRoom(ESCAPE_BYTES_MAX + 2 * (end - i)))
        // Growing step by step would copy a long string several times, and leave each copy as garbage.
        this.reserve(SEQUEL_BYTES + escapedBytesMax(source, i, end));
      for (let j = 0; j < written.length; j++) this.byte(written[j] as number);
    }
  }

  /** Writes `source[start, end)` as base64. */
  base64(source: Uint8Array, start: number, end: number): void {
    this.reserve(4 * Math.ceil((end - start) / 3));
    if (end - start >= NATIVE_BASE64_BYTES) {
      const text = Buffer.prototype.toString.call(source, "base64", start, end);
      this.length += Buffer.prototype.write.call(this.#memory.bytes, text, this.length, "latin1");
      return;
    }
    const from = this.#memoryOf(source).view;
    const { view } = this.#memory;
    let at = this.length | 0;
    let i = start | 0;
    for (; i + 4 <= end; i += 3, at += 4) view.setInt32(at, base64Of(from.getInt32(i)), true);
    if (i < end) {
      let last = 0;
      for (let j = i; j < end; j++) last |= (source[j] as number) << (24 - 8 * (j - i));
      view.setInt32(at, base64Of(last), true);
      at += 4;
      for (let missing = i + 3 - end; missing > 0; missing--) view.setUint8(at - missing, PAD);
    }
    this.length = at;
  }

  /** Returns the bytes written so far, which are valid until the next write. */
  view(): Uint8Array {
    return this.#memory.bytes.subarray(0, this.length);
  }

  /** Returns a copy of the bytes written so far. */
  copy(): Uint8Array {
    return this.#memory.bytes.slice(0, this.length);
  }

  /** Returns the bytes written so far, and begins anew. The caller passes them to `reuseMemory` once they are sent. */
  take(): Uint8Array {
    // A well-filled buffer is given away. A small part is copied, so that a slow client does not hold a large buffer.
    const isFull = this.length > this.#memory.bytes.length * FULL_SHARE;
    const taken = isFull ? this.view() : this.copy();
    if (isFull) this.#memory = NOTHING;
    this.length = 0;
    return taken;
  }

  /** Gives the memory to the pool. */
  end(): void {
    reuseMemory(this.#memory.bytes);
    this.#memory = NOTHING;
    this.length = 0;
  }

  #grow(needed: number): void {
    // Two spaces have a length once the tables are filled. Every buffer grows before its first write.
    if (PAIR_LENGTHS[0x20_20] === 0) fillPairs();
    const { bytes } = this.#memory;
    this.#memory = takeBuffer(Math.max(needed, 2 * bytes.length));
    copyBytes(bytes, 0, this.length, this.#memory.bytes, 0);
    reuseMemory(bytes);
  }

  #memoryOf(source: Uint8Array): Memory {
    if (source !== this.#source.bytes) this.#source = memoryOf(source);
    return this.#source;
  }

  /** Writes a number below 100,000,000. */
  #shortDecimal(value: number): void {
    const high = (value / 10_000) | 0;
    const first = high === 0 ? value : high;
    // `DIGITS` has four digits, so the leading zeros are shifted out: two of them for 42.
    const zeros = first >= 100 ? Number(first < 1000) : 2 + Number(first < 10);
    this.#memory.view.setInt32(this.length | 0, (DIGITS[first] as number) >> (8 * zeros), true);
    this.length += 4 - zeros;
    if (high > 0) this.#fourDigits(value - high * 10_000);
  }

  #fourDigits(value: number): void {
    this.#memory.view.setInt32(this.length | 0, DIGITS[value] as number, true);
    this.length += 4;
  }

  /** Copies the beginning of a string that needs no escape, eight bytes at a time. Returns where it has stopped. */
  #plain(from: DataView, start: number, end: number): number {
    const { view } = this.#memory;
    let at = this.length | 0;
    let i = start | 0;
    for (; i < ((end - 7) | 0); i = (i + 8) | 0, at = (at + 8) | 0) {
      const first = from.getInt32(i, true);
      const second = from.getInt32((i + 4) | 0, true);
      if (((specialsOf(first) | specialsOf(second)) & HIGH_BITS) !== 0) break;
      view.setInt32(at, first, true);
      view.setInt32((at + 4) | 0, second, true);
    }
    this.length = at;
    return i;
  }

  /**
   * Escapes four bytes at a time by the tables, because a branch for each quote of a JSON value would often be mispredicted.
   * Returns where it has stopped: near the end, or near a byte that the tables lack or that has one of the bits of `unchecked`.
   */
  #pairs(from: DataView, start: number, end: number, unchecked: number): number {
    const { view } = this.#memory;
    let at = this.length | 0;
    let i = start | 0;
    for (; i < ((end - 3) | 0); i = (i + 4) | 0) {
      const word = from.getInt32(i, true);
      const firstLength = PAIR_LENGTHS[word & 0xff_ff] as number;
      const secondLength = PAIR_LENGTHS[word >>> 16] as number;
      if (firstLength === 0 || secondLength === 0 || (word & unchecked) !== 0) break;
      view.setInt32(at, PAIR_WORDS[word & 0xff_ff] as number, true);
      at = (at + firstLength) | 0;
      view.setInt32(at, PAIR_WORDS[word >>> 16] as number, true);
      at = (at + secondLength) | 0;
    }
    this.length = at;
    return i;
  }
}

/** The four characters of base64 for the three high bytes of a word. */
const base64Of = (word: number): number =>
  (BASE64_PAIRS[word >>> 20] as number) | ((BASE64_PAIRS[(word >>> 8) & 4095] as number) << 16);
