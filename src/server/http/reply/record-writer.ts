// Writes records as JSON directly from their bytes into a growing buffer, without allocating a string or an object per
// record.

import { isUtf8 } from "node:buffer";
import { relieveMemory } from "../../../base/lib/runtime/collector.ts";
import { headerReplyBytesOf, writeHeaderMembers } from "../../../base/model/header-list.ts";
import type { RecordCursor } from "../../../base/model/record.ts";

const BYTES_FIRST = 65_536;
/** Maximum bytes of buffers that are pooled for later replies. Typically, 16 readers of long pages need 64 chunks of half a MiB. */
const SPARE_BYTES_MAX = 32 << 20;
/** A larger buffer has served a rare record, and is not pooled. */
const POOLED_BYTES_MAX = 8 << 20;
const spare: Uint8Array[] = [];
let spareBytes = 0;

const NOTHING = new Uint8Array(0);

/** Returns a buffer for encoding records, from the pool of spare buffers if possible. */
function takeSpare(): Uint8Array {
  const memory = spare.pop();
  if (memory === undefined) return new Uint8Array(BYTES_FIRST);
  spareBytes -= memory.length;
  return memory;
}

/** Bytes reserved for the JSON of a record besides its key, value and headers. */
const FRAME_BYTES = 256;

const encoder = new TextEncoder();

const ascii = (text: string): Uint8Array => encoder.encode(text);

const OFFSET = ascii('{"offset":');
const KEY = ascii(',"key":"');
const KEY_B64 = ascii(',"key_b64":"');
/** What follows a member's name up to its text, and the same for base64. */
const OPENING = ascii('":"');
const OPENING_B64 = ascii('_b64":"');
const NULL = ascii("null");
const EVENT_TIME = ascii(',"event_time_ms":');
const EARLY_EVENT_TIME = ascii(',"event_time_ms":-');
const QUOTE_BYTE = 34;
const NEWLINE = 10;
const COMMA = 44;
const CLOSE = 125;

/** Lookup table for base64 encoding: two characters for every 12 bits. */
const PAIRS = (() => {
  const alphabet = ascii("ABCDEFGHIJKLMNOPQRSTUVWXYZabcdefghijklmnopqrstuvwxyz0123456789+/");
  const pairs = new Uint16Array(4096);
  for (let i = 0; i < 4096; i++) {
    // Both base64 characters are stored as one number, with the first in the low byte (little-endian).
    pairs[i] = (alphabet[i >> 6] as number) | ((alphabet[i & 63] as number) << 8);
  }
  return pairs;
})();
const PAD = 61;

/** JSON escapes by byte value: the character after the backslash; `u` stands for `\u00XX`; 0: no escape needed. */
const ESCAPES = (() => {
  const letters = new Uint8Array(256).fill(117, 0, 32);
  for (const [byte, letter] of [
    [8, "b"],
    [9, "t"],
    [10, "n"],
    [12, "f"],
    [13, "r"],
    [34, '"'],
    [92, "\\"],
  ] as const) {
    letters[byte] = letter.charCodeAt(0);
  }
  return letters;
})();
const HEX = ascii("0123456789abcdef");

/** The encoding of record keys and values in a reply. With `text`, those that are not UTF-8 are base64 all the same. */
export type Encoding = "text" | "b64";

/** Encodes records for an HTTP reply into a growing buffer. */
export class RecordWriter {
  /** The output buffer. It is allocated only at the first write, because many readers may be queued, each with its own `RecordWriter`. */
  bytes: Uint8Array = NOTHING;
  length = 0;
  #partition = -1;
  #timestampMs = -1;
  #isBase64 = false;
  /** The cached JSON between a record's offset and its value, which is the same for most records of a reply. */
  #middle: Uint8Array = NOTHING;

  /** Resets the record writer for a new reply. */
  reset(partition: number, encoding: Encoding): this {
    this.length = 0;
    this.#partition = partition;
    this.#isBase64 = encoding === "b64";
    this.#timestampMs = -1;
    return this;
  }

  /** Appends ASCII text to the reply's buffer. */
  text(text: string): void {
    this.#ensure(text.length);
    for (let i = 0; i < text.length; i++) this.bytes[this.length++] = text.charCodeAt(i);
  }

  /** Writes the record at the cursor as a JSON object. */
  record(offset: number, timestampMs: number, cursor: RecordCursor): void {
    const keyBytes = cursor.keyStart < 0 ? 0 : cursor.keyEnd - cursor.keyStart;
    // A JSON escape takes at most 6 bytes, and base64 takes 4 bytes for 3.
    const growth = this.#isBase64 ? 1.5 : 6;
    this.#ensure(FRAME_BYTES + (cursor.valueEnd - cursor.valueStart + keyBytes) * growth);
    this.#copy(OFFSET);
    this.#decimal(offset);
    if (timestampMs !== this.#timestampMs) this.#prepareMiddle(timestampMs);
    this.#copy(this.#middle);
    if (cursor.isNull) {
      // The cached part ends with the quote that opens a value.
      this.length -= 1;
      this.#copy(NULL);
    } else this.#content(cursor.bytes, cursor.valueStart, cursor.valueEnd);
    if (cursor.eventTimeMs !== -1) {
      this.#copy(cursor.eventTimeMs < 0 ? EARLY_EVENT_TIME : EVENT_TIME);
      this.#decimal(Math.abs(cursor.eventTimeMs));
    }
    if (cursor.keyStart >= 0) {
      this.#copy(this.#isBase64 ? KEY_B64 : KEY);
      this.#content(cursor.bytes, cursor.keyStart, cursor.keyEnd);
    }
    if (cursor.headersStart >= 0) this.#headers(cursor);
    this.bytes[this.length++] = CLOSE;
  }

  /** Writes only the place, the time and the key of the record at the cursor. */
  keyRecord({ bytes, keyStart, keyEnd, offset, timestampMs }: RecordCursor): void {
    this.text(`{"offset":${offset},"partition":${this.#partition},"timestamp_ms":${timestampMs}`);
    this.#ensure(FRAME_BYTES + 6 * Math.max(0, keyEnd - keyStart));
    if (keyStart >= 0) {
      this.#copy(this.#isBase64 ? KEY_B64 : KEY);
      this.#content(bytes, keyStart, keyEnd);
    }
    this.bytes[this.length++] = CLOSE;
  }

  /** Sets the partition number for the records that are written next. */
  ofPartition(partition: number): this {
    if (partition !== this.#partition) this.#timestampMs = -1;
    this.#partition = partition;
    return this;
  }

  /** Appends a member, given as ASCII text, to the JSON object of the last record written. */
  member(text: string): void {
    this.length -= 1;
    this.text(`,${text}}`);
  }

  comma(): void {
    this.#ensure(1);
    this.bytes[this.length++] = COMMA;
  }

  /** Writes only the value of the record at the cursor, and a newline. */
  rawLine(cursor: RecordCursor): void {
    const { bytes: source, valueStart, valueEnd } = cursor;
    this.#ensure(valueEnd - valueStart + 1);
    // Copy short record values byte by byte: a native copy is faster only for long values.
    if (valueEnd - valueStart <= 64) {
      const target = this.bytes;
      let at = this.length;
      for (let i = valueStart; i < valueEnd; i++) target[at++] = source[i] as number;
      this.length = at;
    } else {
      this.bytes.set(source.subarray(valueStart, valueEnd), this.length);
      this.length += valueEnd - valueStart;
    }
    this.bytes[this.length++] = NEWLINE;
  }

  /** Writes the record at the cursor as a server-sent event. @param id ASCII text; undefined: the event has none. */
  event(id: string | undefined, offset: number, timestampMs: number, cursor: RecordCursor): void {
    if (id !== undefined) this.text(`id: ${id}\n`);
    this.text("data: ");
    this.record(offset, timestampMs, cursor);
    this.text("\n\n");
  }

  /** Writes the record at the cursor as one line of JSON. */
  line(offset: number, timestampMs: number, cursor: RecordCursor): void {
    this.record(offset, timestampMs, cursor);
    this.#ensure(1);
    this.bytes[this.length++] = NEWLINE;
  }

  /** Returns the encoded records; further records go into another buffer. The caller passes the result to `reuseMemory` when done with it. */
  take(): Uint8Array {
    // The reply buffer is sized for the worst case of six output bytes per input byte. If it is mostly empty, return a
    // copy of the bytes and keep the buffer.
    const isFull = this.length > this.bytes.length / 4;
    const taken = isFull ? this.view() : this.copy();
    if (isFull) this.bytes = NOTHING;
    this.length = 0;
    return taken;
  }

  /** Returns a copy of the reply bytes written so far. */
  copy(): Uint8Array {
    return this.bytes.slice(0, this.length);
  }

  /** Returns a view of the reply bytes written so far, valid until the next write. */
  view(): Uint8Array {
    return this.bytes.subarray(0, this.length);
  }

  #ensure(more: number): void {
    if (this.bytes.length === 0) this.bytes = takeSpare();
    const needed = this.length + more;
    if (needed <= this.bytes.length) return;
    const larger = new Uint8Array(Math.max(Math.ceil(needed), this.bytes.length * 2));
    larger.set(this.bytes.subarray(0, this.length));
    this.bytes = larger;
  }

  #prepareMiddle(timestampMs: number): void {
    this.#timestampMs = timestampMs;
    const name = this.#isBase64 ? "value_b64" : "value";
    this.#middle = ascii(
      `,"partition":${this.#partition},"timestamp_ms":${timestampMs},"${name}":"`,
    );
  }

  #copy(source: Uint8Array): void {
    const target = this.bytes;
    let at = this.length;
    for (let i = 0; i < source.length; i++) target[at++] = source[i] as number;
    this.length = at;
  }

  #decimal(value: number): void {
    let digits = 1;
    for (let bound = 10; value >= bound; bound *= 10) digits += 1;
    let at = this.length + digits;
    this.length = at;
    let rest = value;
    // Integer division is much faster below 2^31.
    while (rest > 0x7f_ff_ff_ff) {
      const tenth = Math.floor(rest / 10);
      this.bytes[--at] = 48 + (rest - tenth * 10);
      rest = tenth;
    }
    let small = rest | 0;
    do {
      const tenth = (small / 10) | 0;
      this.bytes[--at] = 48 + (small - tenth * 10);
      small = tenth;
    } while (small > 0);
  }

  /**
   * Writes a record's key or value as JSON string content or base64, then the closing quote. The caller has reserved the
   * space, and has written the member's name, which gets the suffix `_b64` if the bytes are not UTF-8.
   */
  #content(source: Uint8Array, start: number, end: number): void {
    if (this.#isBase64) this.#base64(source, start, end);
    else if (!this.#string(source, start, end)) {
      this.length -= OPENING.length;
      this.#copy(OPENING_B64);
      this.#base64(source, start, end);
    }
    this.bytes[this.length++] = QUOTE_BYTE;
  }

  #base64(source: Uint8Array, start: number, end: number): void {
    const target = this.bytes;
    let at = this.length;
    let i = start;
    for (; i + 2 < end; i += 3) {
      const bits =
        ((source[i] as number) << 16) |
        ((source[i + 1] as number) << 8) |
        (source[i + 2] as number);
      const first = PAIRS[bits >> 12] as number;
      const second = PAIRS[bits & 4095] as number;
      target[at++] = first;
      target[at++] = first >> 8;
      target[at++] = second;
      target[at++] = second >> 8;
    }
    if (end - i === 1) {
      const pair = PAIRS[(source[i] as number) << 4] as number;
      target[at++] = pair;
      target[at++] = pair >> 8;
      target[at++] = PAD;
      target[at++] = PAD;
    } else if (end - i === 2) {
      const bits = (((source[i] as number) << 8) | (source[i + 1] as number)) << 2;
      const pair = PAIRS[bits >> 6] as number;
      target[at++] = pair;
      target[at++] = pair >> 8;
      target[at++] = PAIRS[(bits & 63) << 6] as number;
      target[at++] = PAD;
    }
    this.length = at;
  }

  /** Returns false, and writes nothing, if the bytes are not UTF-8. */
  #string(source: Uint8Array, start: number, end: number): boolean {
    const target = this.bytes;
    let at = this.length;
    let isChecked = false;
    for (let i = start; i < end; i++) {
      const byte = source[i] as number;
      if (byte >= 128 && !isChecked) {
        if (!isUtf8(source.subarray(i, end))) return false;
        isChecked = true;
      }
      const letter = ESCAPES[byte] as number;
      if (letter === 0) target[at++] = byte;
      else at = this.#escape(at, byte, letter);
    }
    this.length = at;
    return true;
  }

  #escape(start: number, byte: number, letter: number): number {
    const target = this.bytes;
    let at = start;
    target[at++] = 92;
    target[at++] = letter;
    if (letter !== 117) return at;
    target[at++] = 48;
    target[at++] = 48;
    target[at++] = HEX[byte >> 4] as number;
    target[at++] = HEX[byte & 15] as number;
    return at;
  }

  /** Records with headers are rare, so headers are written by the slower `JSON.stringify`. */
  #headers(cursor: RecordCursor): void {
    const isLong = cursor.headersEnd - cursor.headersStart > BYTES_FIRST;
    // About the size of their JSON. A buffer that doubles its way there leaves as much garbage.
    if (isLong) this.#ensure(headerReplyBytesOf(cursor) / 2);
    writeHeaderMembers(cursor, (json) => {
      if (isLong) relieveMemory();
      this.#ensure(Buffer.byteLength(json) + FRAME_BYTES);
      this.length += encoder.encodeInto(json, this.bytes.subarray(this.length)).written;
    });
  }
}

/** Returns a buffer from `RecordWriter.take` to the pool once it is no longer used: allocating new memory costs more than filling it. */
export const reuseMemory = (taken: Uint8Array): void => {
  const memory = new Uint8Array(taken.buffer);
  if (memory.length < BYTES_FIRST || memory.length > POOLED_BYTES_MAX) return;
  if (spareBytes + memory.length > SPARE_BYTES_MAX) return;
  spareBytes += memory.length;
  spare.push(memory);
};

/** Returns the buffer of a record writer that is no longer used to the pool. */
export const endWriter = (writer: RecordWriter): void => reuseMemory(writer.bytes);
