// Reads the numbers, texts and bytes of Kafka's protocol, which is big-endian. Every length is checked against the bytes that remain.

import { SHORT_TEXT_MAX, textBytes } from "./writer.ts";

/** Thrown for bytes that are not a valid message. The connection that sent them is closed. */
export class Malformed extends Error {}

/** Most list items and tagged fields of one message, over all its lists: each becomes an object. */
export const ITEMS_MAX = 100_000;

const TWO_32 = 2 ** 32;

/** A position in one message. */
export class WireReader {
  /** The list items, and the bytes of texts, that were read of this message. */
  items = 0;
  textBytes = 0;
  #bytes: Buffer = Buffer.alloc(0);
  #start = 0;
  #at = 0;
  #end = 0;
  #itemsMax = 0;
  /** The last short text in ASCII. Most requests name the same topic as the one before. */
  #lastText = "";

  /** Points the reader at the message in `bytes[start, end)`. */
  reset(bytes: Buffer, start = 0, end = bytes.length, itemsMax = ITEMS_MAX): this {
    this.#bytes = bytes;
    this.#at = start;
    this.#end = end;
    this.#start = start;
    this.#itemsMax = itemsMax;
    this.items = 0;
    this.textBytes = 0;
    return this;
  }

  /** The whole message, without a copy. */
  message(): Buffer {
    return this.#bytes.subarray(this.#start, this.#end);
  }

  /** Passes `count` bytes, and returns the position of the first. */
  skip(count: number): number {
    const at = this.#at;
    if (count < 0 || at + count > this.#end) throw new Malformed("Message is cut short");
    this.#at = at + count;
    return at;
  }

  int8(): number {
    return ((this.#bytes[this.skip(1)] as number) << 24) >> 24;
  }

  int16(): number {
    const at = this.skip(2);
    return (((this.#bytes[at] as number) << 24) >> 16) | (this.#bytes[at + 1] as number);
  }

  int32(): number {
    return int32At(this.#bytes, this.skip(4));
  }

  /** Reads 64 bits. A number beyond 2^53 is rounded. */
  int64(): number {
    return int64At(this.#bytes, this.skip(8));
  }

  varint(): number {
    let value = 0;
    for (let scale = 1; scale < TWO_32; scale *= 128) {
      const byte = this.#bytes[this.skip(1)] as number;
      value += (byte & 127) * scale;
      if (byte < 128) return value;
    }
    throw new Malformed("Varint has more than 5 bytes");
  }

  /** Returns a view of the message: copy it to keep it. */
  bytes(count: number): Uint8Array {
    const at = this.skip(count);
    // A `Buffer` takes twice as long to create.
    return new Uint8Array(this.#bytes.buffer, this.#bytes.byteOffset + at, count);
  }

  text(count: number): string {
    const at = this.skip(count);
    const bytes = this.#bytes;
    this.textBytes += count;
    const last = this.#lastText;
    let isSame = count === last.length;
    for (let i = 0; isSame && i < count; i++) isSame = bytes[at + i] === last.charCodeAt(i);
    if (isSame) return last;
    const text = bytes.toString("utf8", at, at + count);
    if (count <= SHORT_TEXT_MAX && textBytes(text) === text.length) this.#lastText = text;
    return text;
  }

  /** Counts the items of a list before they are read. */
  expectItems(count: number): void {
    this.items += count;
    if (this.items > this.#itemsMax)
      throw new Malformed(`Message has more than ${ITEMS_MAX} list items`);
  }

  /** Passes the tagged fields at the end of a structure. This node needs none of them. */
  skipTags(): void {
    const count = this.varint();
    this.expectItems(count);
    for (let i = 0; i < count; i++) {
      this.varint();
      this.skip(this.varint());
    }
  }
}

/** The signed 32-bit number at a position. */
export const int32At = (bytes: Uint8Array, at: number): number =>
  ((bytes[at] as number) << 24) |
  ((bytes[at + 1] as number) << 16) |
  ((bytes[at + 2] as number) << 8) |
  (bytes[at + 3] as number);

/** The signed 64-bit number at a position, rounded beyond 2^53. */
export const int64At = (bytes: Uint8Array, at: number): number =>
  int32At(bytes, at) * TWO_32 + (int32At(bytes, at + 4) >>> 0);
