// Finds the tokens of JSON in bytes that may arrive in pieces, and returns their ranges. It copies and decodes nothing.
//
// A token is a bracket, a comma, a colon, a string with its quotes, or a word: a run of any other bytes but white space.
// The walker says whether the grammar allows a token where it stands, and goes on in either case. It does not look into words
// and escapes. So each caller has its own policy for text that is not JSON.
//
// The end of a piece can cut a string or a word. A line feed also cuts a string, so that a caller can give up there. The walker
// then returns the token in parts. Wherever the pieces end, the parts add up to the same tokens.

import { viewOf } from "../codecs/bytes.ts";
import {
  BACKSLASH,
  COLON,
  COMMA,
  OPEN_LIST,
  OPEN_OBJECT,
  QUOTE,
  TO_CLOSE,
} from "./json-scanner.ts";

/** A token is named by its first byte, or is a `WORD`. `NONE` stands for the end of the piece. */
export const NONE = 0;
export const WORD = 1;
export const CLOSE_LIST: number = OPEN_LIST + TO_CLOSE;
export const CLOSE_OBJECT: number = OPEN_OBJECT + TO_CLOSE;

const NEWLINE = 10;
/** A deeper bracket is out of order, so that the walker's memory is bounded. */
const DEPTH_MAX = 1 << 20;
/** Above every depth. `Infinity` would make the loop compare doubles. */
const ANY_DEPTH = 2 ** 31 - 1;

/** The bits of what the grammar expects next. `FIRST` is set after an opening bracket, which may be closed at once. */
const VALUE = 1;
const NAME = 2;
const AFTER_NAME = 4;
const AFTER_VALUE = 8;
const FIRST = 16;
/** In the place of the expected bits that a token has: it closes a bracket of the other kind. */
const MISMATCH = -1;
const ONES = 0x01_01_01_01;

/** The token that each byte begins. */
const TOKENS = new Uint8Array(256).fill(WORD);
for (const byte of [9, NEWLINE, 13, 32]) TOKENS[byte] = NONE;
for (const byte of [QUOTE, COMMA, COLON, OPEN_LIST, CLOSE_LIST, OPEN_OBJECT, CLOSE_OBJECT])
  TOKENS[byte] = byte;

/** Whether a byte is white space in JSON. */
export const isSpace = (byte: number | undefined): boolean => TOKENS[byte ?? 0] === NONE;

/** A piece with one byte for each UTF-16 code unit of a text, so that the walker's ranges are those of the text. */
export function pieceOf(text: string): Uint8Array {
  const bytes = Buffer.from(text, "latin1");
  // Latin-1 keeps the low byte of a code unit, which could be a quote.
  if (Buffer.byteLength(text) > text.length)
    for (let at = 0; at < text.length; at++) if (text.charCodeAt(at) > 255) bytes[at] = 255;
  return bytes;
}

/** Whether the word in a range of some bytes is a value. */
type WordCheck = (bytes: Uint8Array, start: number, end: number) => boolean;

/** A cursor over the tokens of one text. */
export class JsonWalker {
  /** The range of the last token, or of its part, in the current piece. */
  start = 0;
  end = 0;
  /** The number of opening brackets so far, less that of closing ones. */
  depth = 0;
  /** The same for braces alone. */
  objects = 0;
  /** Whether the last range continues a token. */
  isRest = false;
  /** The expected bits that the last token has met. 0: it is out of order. `MISMATCH`: it closes the wrong bracket. */
  #met = 0;
  #expected = VALUE;
  /** The opening bracket of each level. */
  #opened = new Uint8Array(16);
  #cutToken = NONE;
  #isEscaped = false;
  #bytes: Uint8Array;
  #view: DataView;
  #limit: number;
  readonly #isValue: WordCheck | undefined;

  /** @param isValue Judges the words outside all objects, in a text of one piece. A word that it refuses is out of order. */
  constructor(piece: Uint8Array = new Uint8Array(), isValue?: WordCheck) {
    this.#isValue = isValue;
    this.#bytes = piece;
    this.#view = viewOf(piece);
    this.#limit = piece.length;
  }

  /** Whether the grammar allows the last token where it stands. */
  get isInOrder(): boolean {
    return this.#met > 0;
  }

  /** Whether the last token is out of order only because it closes a bracket of the other kind. */
  get isMismatch(): boolean {
    return this.#met === MISMATCH;
  }

  /** Whether more of the last token may follow. The rest of a word can be empty. */
  get isCut(): boolean {
    return this.#cutToken !== NONE;
  }

  /** Goes on in the next piece of the text. */
  resume(piece: Uint8Array): void {
    this.#bytes = piece;
    this.#view = viewOf(piece);
    this.#limit = piece.length;
    this.end = 0;
  }

  /** Starts a new value at a position of the current piece, which from now on ends at `limit`. */
  restart(at: number, limit: number): void {
    this.#limit = limit;
    this.end = at;
    this.depth = 0;
    this.objects = 0;
    this.#expected = VALUE;
    this.#cutToken = NONE;
    this.#isEscaped = false;
  }

  /**
   * Passes the next token, and returns it.
   * @param depthMax Passes on while more brackets than these are open, up to a token that is cut or out of order.
   */
  next(depthMax: number = ANY_DEPTH): number {
    this.isRest = this.isCut;
    if (this.isRest) return this.#passRest();
    // The state is in local variables during the loop, which `ingest` runs over each event.
    const bytes = this.#bytes;
    const limit = this.#limit;
    let { start, end: at, depth } = this;
    let expected = this.#expected;
    let met = 0;
    let token = NONE;
    do {
      while (at < limit && TOKENS[bytes[at] as number] === NONE) at += 1;
      start = at;
      token = at < limit ? (TOKENS[bytes[at++] as number] as number) : NONE;
      if (token === QUOTE) {
        met = expected & (VALUE | NAME);
        expected = expected & NAME ? AFTER_NAME : AFTER_VALUE;
        at = plainEnd(this.#view, at, limit);
        if (at < limit && bytes[at] === QUOTE) at += 1;
        else {
          at = this.#passString(at);
          if (this.isCut) break;
        }
      } else if (token === COLON) {
        met = expected & AFTER_NAME;
        expected = VALUE;
      } else if (token === COMMA) {
        met = expected & AFTER_VALUE;
        expected = this.#bracketAt(depth) === OPEN_OBJECT ? NAME : VALUE;
      } else if (token === WORD) {
        met = expected & VALUE;
        expected = AFTER_VALUE;
        at = wordEnd(bytes, at, limit);
        if (this.objects === 0 && this.#isValue?.(bytes, start, at) === false) met = 0;
        if (at === limit) {
          this.#cutToken = WORD;
          break;
        }
      } else if (token === OPEN_OBJECT || token === OPEN_LIST) {
        met = this.#open(token, ++depth) ? expected & VALUE : 0;
        expected = FIRST | (token === OPEN_OBJECT ? NAME : VALUE);
        if (token === OPEN_OBJECT) this.objects += 1;
      } else if (token === NONE) {
        break;
      } else {
        met = expected & (FIRST | AFTER_VALUE);
        if (token !== this.#bracketAt(depth--) + TO_CLOSE && met !== 0) met = MISMATCH;
        expected = AFTER_VALUE;
        if (token === CLOSE_OBJECT) this.objects -= 1;
      }
    } while (met > 0 && depth > depthMax);
    this.start = start;
    this.end = at;
    this.depth = depth;
    this.#met = met;
    this.#expected = expected;
    return token;
  }

  /** Passes tokens, in order or not, until only `depth` brackets are open. Returns false if the piece ends first. */
  leave(depth: number): boolean {
    while (this.depth > depth) if (this.next(depth) === NONE) return false;
    return true;
  }

  /** The bracket that has opened a depth. */
  #bracketAt(depth: number): number {
    return this.#opened[depth - 1] ?? NONE;
  }

  /** Notes the bracket that opens a depth. Returns false if that is too deep. */
  #open(bracket: number, depth: number): boolean {
    if (depth > DEPTH_MAX) return false;
    if (depth > this.#opened.length) {
      const grown = new Uint8Array(2 * this.#opened.length);
      grown.set(this.#opened);
      this.#opened = grown;
    }
    this.#opened[depth - 1] = bracket;
    return true;
  }

  #passRest(): number {
    const token = this.#cutToken;
    this.start = this.end;
    if (this.start === this.#limit) return NONE;
    if (token === QUOTE) this.end = this.#passString(this.start);
    else {
      this.end = wordEnd(this.#bytes, this.start, this.#limit);
      if (this.end < this.#limit) this.#cutToken = NONE;
    }
    return token;
  }

  /** Returns the position after the closing quote, after a line feed, or at the end of the piece. */
  #passString(from: number): number {
    const bytes = this.#bytes;
    let at = from;
    let byte = 0;
    let isEscaped = this.#isEscaped;
    while (byte !== NEWLINE) {
      if (!isEscaped) at = plainEnd(this.#view, at, this.#limit);
      if (at === this.#limit) break;
      byte = bytes[at++] as number;
      if (byte === QUOTE && !isEscaped) {
        this.#cutToken = NONE;
        this.#isEscaped = false;
        return at;
      }
      isEscaped = byte === BACKSLASH && !isEscaped;
    }
    this.#cutToken = QUOTE;
    this.#isEscaped = isEscaped;
    return at;
  }
}

function wordEnd(bytes: Uint8Array, start: number, end: number): number {
  let at = start;
  while (at < end && TOKENS[bytes[at] as number] === WORD) at += 1;
  return at;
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
  for (; at < end; at++) {
    const byte = view.getUint8(at);
    if (byte === QUOTE || byte === BACKSLASH || byte === NEWLINE) break;
  }
  return at;
}
