// Parses HTTP/1.1 replies one at a time with little CPU time. It supports these parts of RFC 9112:
// Content-Length, chunked bodies, and bodies that end with the connection. Interim replies are skipped, and trailers are
// ignored.

const HEAD = 0;
const FIXED = 1;
const CHUNK_SIZE = 2;
const CHUNK_BODY = 3;
const CHUNK_LINE_END = 4;
const TRAILER = 5;
const UNTIL_CLOSE = 6;

const LINE_FEED = 10;
const LOWER = 0x20;
const EMPTY = new Uint8Array(0);

/** Receives the chunks of an HTTP reply's body, without the framing. The bytes are valid only during the call. */
export type BodyReader = (bytes: Uint8Array, start: number, end: number) => void;

/** Receives the status line and the headers of a final reply. Returns whether a body may follow, which it does not after `HEAD`. */
export type HeadReader = (bytes: Uint8Array, start: number, end: number) => boolean;

/** Parses the HTTP/1.1 replies of one connection, one after the other. */
export class Http1Reply {
  /** HTTP status code of the reply that is being parsed, or of the last reply. */
  status = 0;
  /** Whether the server closes the connection after this reply. */
  closes = false;
  readonly #body: BodyReader | undefined;
  readonly #head: HeadReader | undefined;
  #state = HEAD;
  #left = 0;
  #line = 0;
  #partial: Uint8Array = EMPTY;
  #chunked = false;
  #length = -1;

  /** @param body Receives the body of each HTTP reply. If omitted, bodies are skipped. */
  constructor(body?: BodyReader, head?: HeadReader) {
    this.#body = body;
    this.#head = head;
  }

  /** The declared length of the body; -1 if it has none. */
  get length(): number {
    return this.#chunked ? -1 : this.#length;
  }

  /** Parses received bytes. @returns true when an HTTP reply is complete; the next call starts the next reply. */
  feed(chunk: Uint8Array): boolean {
    let bytes = chunk;
    let at = 0;
    while (at < bytes.length) {
      switch (this.#state) {
        case HEAD: {
          if (this.#partial.length > 0) {
            bytes = Buffer.concat([this.#partial, bytes.subarray(at)]);
            at = 0;
            this.#partial = EMPTY;
          }
          const end = this.#readHead(bytes, at);
          if (end < 0) {
            this.#partial = bytes.slice(at); // Reply headers rarely span two reads, so keep the bytes and parse them again when more arrive.
            return false;
          }
          if (this.status >= 200 && this.#head?.(bytes, at, end) === false) return true;
          at = end;
          if (this.#afterHead()) return true;
          break;
        }
        case CHUNK_SIZE: {
          const byte = bytes[at++] as number;
          if (byte === LINE_FEED) this.#state = this.#left === 0 ? TRAILER : CHUNK_BODY;
          else if (this.#line >= 0) this.#readSizeDigit(byte);
          if (byte === LINE_FEED) this.#line = 0;
          break;
        }
        case CHUNK_LINE_END:
          if (bytes[at++] === LINE_FEED) {
            this.#state = CHUNK_SIZE;
            this.#left = 0;
            this.#line = 0;
          }
          break;
        case TRAILER: {
          const byte = bytes[at++] as number;
          if (byte === LINE_FEED) {
            if (this.#line === 0) return this.#done();
            this.#line = 0;
          } else if (byte !== 13) this.#line += 1;
          break;
        }
        default: {
          const end =
            this.#state === UNTIL_CLOSE ? bytes.length : Math.min(bytes.length, at + this.#left);
          this.#body?.(bytes, at, end);
          this.#left -= end - at;
          at = end;
          if (this.#left === 0 && this.#state === FIXED) return this.#done();
          if (this.#left === 0 && this.#state === CHUNK_BODY) this.#state = CHUNK_LINE_END;
        }
      }
    }
    return false;
  }

  /** Must be called when the connection closes. @returns true if the close completed a reply whose body ends with the connection. */
  ended(): boolean {
    return this.#state === UNTIL_CLOSE && this.#done();
  }

  #done(): true {
    this.#state = HEAD;
    return true;
  }

  #readSizeDigit(byte: number): void {
    const lower = byte | LOWER;
    if (byte >= 48 && byte <= 57) this.#left = this.#left * 16 + byte - 48;
    else if (lower >= 97 && lower <= 102) this.#left = this.#left * 16 + lower - 87;
    else this.#line = -1; // The size of an HTTP chunk ends at a chunk extension or a carriage return.
  }

  /** Parses the status line and headers of a reply. @returns the start of the body, or -1 if the headers are incomplete. */
  #readHead(bytes: Uint8Array, from: number): number {
    this.#length = -1;
    this.#chunked = false;
    this.closes = false;
    let line = from;
    for (let at = from; at < bytes.length; at++) {
      if (bytes[at] !== LINE_FEED) continue;
      if (line === from) this.status = number(bytes, from + 9);
      else if (at - line <= 1) return at + 1;
      else this.#readHeader(bytes, line);
      line = at + 1;
    }
    return -1;
  }

  /** Parses `Content-Length`, `Transfer-Encoding` and `Connection`, recognized by length and one or two letters. No other registered header matches. */
  #readHeader(bytes: Uint8Array, line: number): void {
    const first = (bytes[line] as number) | LOWER;
    if (first === 99 && bytes[line + 14] === 58 && ((bytes[line + 8] as number) | LOWER) === 108) {
      this.#length = number(bytes, line + 15);
    } else if (
      first === 116 &&
      bytes[line + 17] === 58 &&
      ((bytes[line + 9] as number) | LOWER) === 101
    ) {
      this.#chunked = true;
    } else if (first === 99 && bytes[line + 10] === 58) {
      const at = bytes[line + 11] === 32 ? line + 12 : line + 11;
      this.closes = ((bytes[at] as number) | LOWER) === 99;
    }
  }

  /** Prepares to read a reply's body after its headers. @returns true when the reply has no body. */
  #afterHead(): boolean {
    if (this.status < 200) return false; // A 1xx status is an interim reply: the status line and headers of the final reply follow.
    if (this.status === 204 || this.status === 304) return this.#done();
    this.#left = 0;
    this.#line = 0;
    if (this.#chunked) this.#state = CHUNK_SIZE;
    else if (this.#length > 0) {
      this.#left = this.#length;
      this.#state = FIXED;
    } else if (this.#length === 0) return this.#done();
    else this.#state = UNTIL_CLOSE;
    return false;
  }
}

/** Parses the decimal number at position `at` of `bytes`, skipping leading spaces. */
function number(bytes: Uint8Array, at: number): number {
  let position = at;
  while (bytes[position] === 32) position += 1;
  let value = 0;
  for (; position < bytes.length; position++) {
    const digit = (bytes[position] as number) - 48;
    if (digit < 0 || digit > 9) break;
    value = value * 10 + digit;
  }
  return value;
}
