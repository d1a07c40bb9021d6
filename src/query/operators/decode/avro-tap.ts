// Reads and writes the basic values of Avro's binary encoding. Every length is checked before it is used: a number of items
// that does not fit into the remaining bytes fails the record instead of allocating memory.

import { DecodeError } from "./decoder.ts";

/** Maximum nesting of Avro records in a value, because types can be recursive. */
const DEPTH_MAX = 200;
/** An Avro value may have one array or map item per byte, and in addition this many items that take no bytes, such as nulls. */
const EMPTY_ITEMS_MAX = 65_536;

const utf8 = new TextDecoder("utf-8", { fatal: true, ignoreBOM: true });

/** A decoded Avro integer: a number, or a bigint beyond 2^53. */
export type Integer = number | bigint;

/**
 * Maximum number of Avro values decoded from one record: some for each of its bytes, which may be compressed, and some that take no bytes,
 * such as empty records and defaults. A million values take a tenth of a second.
 */
const RECORD_VALUES_MAX = 1_000_000;
const VALUES_PER_BYTE = 8;
const EMPTY_VALUES_MAX = 100_000;
/** Maximum number of values in the default of one Avro field: nested defaults multiply. */
const DEFAULT_VALUES_MAX = 10_000;

/** Limits how many values one Avro record, or one default in an Avro schema, may decode to. Throws `DecodeError` above the limit. */
class ValueBudget {
  readonly #what: string;
  readonly #max: number;
  spent = 0;

  constructor(what: string, max: number) {
    this.#what = what;
    this.#max = max;
  }

  spend(values: number): void {
    this.spent += values;
    if (this.spent > this.#max)
      throw new DecodeError(`${this.#what} has more than ${this.#max} values`);
  }

  reset(): void {
    this.spent = 0;
  }
}

/** Limits the number of Avro values that are decoded from a record of this many bytes. */
export const recordBudget = (bytes: number): ValueBudget =>
  new ValueBudget(
    "A record",
    Math.min(RECORD_VALUES_MAX, EMPTY_VALUES_MAX + VALUES_PER_BYTE * bytes),
  );

/** Limits the number of values in the default of one field of an Avro schema. */
export const defaultBudget = (): ValueBudget => new ValueBudget("A default", DEFAULT_VALUES_MAX);

/** Reads Avro's binary encoding from a byte array, from front to back. */
export class Tap {
  bytes: Uint8Array;
  view: DataView;
  at: number;
  depth = 0;
  readonly budget: ValueBudget;
  #items = 0;

  /**
   * @param at Position of the first byte to read.
   * @param outer The reader of the enclosing Avro record, when `bytes` are one value inside it. Both readers count against the same limits of
   * values and of nesting.
   */
  constructor(bytes: Uint8Array, at = 0, outer?: Tap) {
    this.budget = outer?.budget ?? recordBudget(bytes.length);
    this.depth = outer?.depth ?? 0;
    this.bytes = bytes;
    this.view = new DataView(bytes.buffer, bytes.byteOffset, bytes.byteLength);
    this.at = at;
  }

  get isAtEnd(): boolean {
    return this.at === this.bytes.length;
  }

  /** Begins to read a nested Avro record with this number of fields. Throws `DecodeError` when records are nested too deeply. */
  enter(fields: number): void {
    this.depth += 1;
    this.budget.spend(1 + fields);
    if (this.depth > DEPTH_MAX) throw new DecodeError(`Nested deeper than ${DEPTH_MAX}`);
  }

  leave(): void {
    this.depth -= 1;
  }

  byte(): number {
    const byte = this.bytes[this.at];
    if (byte === undefined) throw new DecodeError("Record ends too early");
    this.at += 1;
    return byte;
  }

  boolean(): boolean {
    const byte = this.byte();
    if (byte > 1) throw new DecodeError(`A boolean is ${byte}`);
    return byte === 1;
  }

  int(): number {
    const value = this.long();
    if (typeof value === "bigint" || value > 2_147_483_647 || value < -2_147_483_648)
      throw new DecodeError("An int has more than 32 bits");
    return value;
  }

  /** Reads an Avro `long`: a zigzag varint of up to 64 bits. Returns a bigint beyond 2^53. */
  long(): Integer {
    let byte = this.byte();
    if (byte < 128) return (byte & 1) === 0 ? byte >> 1 : -((byte + 1) >> 1);
    let value = byte & 127;
    let scale = 128;
    // The first seven bytes of a varint hold 49 bits, which a double represents exactly.
    for (let i = 1; i < 7; i++) {
      byte = this.byte();
      value += (byte & 127) * scale;
      if (byte < 128) return value % 2 === 0 ? value / 2 : -(value + 1) / 2;
      scale *= 128;
    }
    let wide = BigInt(value);
    for (let shift = 49n; shift < 70n; shift += 7n) {
      byte = this.byte();
      if (shift === 63n && byte > 1) break;
      wide |= BigInt(byte & 127) << shift;
      if (byte >= 128) continue;
      const signed = (wide & 1n) === 0n ? wide >> 1n : -((wide + 1n) >> 1n);
      const number = Number(signed);
      return Number.isSafeInteger(number) ? number : signed;
    }
    throw new DecodeError("A long has more than 64 bits");
  }

  float(): number {
    this.#need(4);
    const value = this.view.getFloat32(this.at, true);
    this.at += 4;
    return value;
  }

  double(): number {
    this.#need(8);
    const value = this.view.getFloat64(this.at, true);
    this.at += 8;
    return value;
  }

  /** Reads the next `length` bytes of the Avro data. They are a view into the record, not a copy. */
  raw(length: number): Uint8Array {
    this.#need(length);
    const bytes = this.bytes.subarray(this.at, this.at + length);
    this.at += length;
    return bytes;
  }

  bytesField(): Uint8Array {
    return this.raw(this.length());
  }

  text(): string {
    const length = this.length();
    this.#need(length);
    const start = this.at;
    this.at += length;
    // For short ASCII texts this loop is faster than `TextDecoder`.
    if (length <= 16) {
      let text = "";
      let i = start;
      for (; i < this.at; i++) {
        const byte = this.bytes[i] as number;
        if (byte >= 128) break;
        text += String.fromCharCode(byte);
      }
      if (i === this.at) return text;
    }
    try {
      return utf8.decode(this.bytes.subarray(start, this.at));
    } catch {
      throw new DecodeError("A string is not UTF-8");
    }
  }

  length(): number {
    const length = this.long();
    if (typeof length === "bigint" || length < 0) throw new DecodeError("A length is negative");
    return length;
  }

  /** Reads the number of items in the next block of an Avro array or map; 0 after the last block. */
  count(): number {
    let count = this.long();
    if (count === 0) return 0;
    if (count < 0) {
      count = -count;
      this.length();
    }
    this.#items += Number(count);
    if (this.#items > this.bytes.length + EMPTY_ITEMS_MAX)
      throw new DecodeError("An array or a map has more items than the record has bytes");
    this.budget.spend(Number(count));
    return Number(count);
  }

  #need(length: number): void {
    if (length > this.bytes.length - this.at) throw new DecodeError("Record ends too early");
  }
}

const encoder = new TextEncoder();

/** Writes Avro's binary encoding into a growing buffer. */
export class TapWriter {
  #bytes = new Uint8Array(1024);
  #view = new DataView(this.#bytes.buffer);
  #length = 0;
  readonly budget: ValueBudget;

  constructor(budget: ValueBudget) {
    this.budget = budget;
  }

  /** The Avro bytes written so far, valid until the next `reset`. */
  view(): Uint8Array {
    return this.#bytes.subarray(0, this.#length);
  }

  reset(): void {
    this.#length = 0;
    this.budget.reset();
  }

  byte(byte: number): void {
    this.#ensure(1);
    this.#bytes[this.#length++] = byte;
  }

  long(value: Integer): void {
    this.#ensure(10);
    let rest = BigInt.asUintN(64, (BigInt(value) << 1n) ^ (BigInt(value) >> 63n));
    while (rest >= 128n) {
      this.#bytes[this.#length++] = Number(rest & 127n) | 128;
      rest >>= 7n;
    }
    this.#bytes[this.#length++] = Number(rest);
  }

  float(value: number): void {
    this.#ensure(4);
    this.#view.setFloat32(this.#length, value, true);
    this.#length += 4;
  }

  double(value: number): void {
    this.#ensure(8);
    this.#view.setFloat64(this.#length, value, true);
    this.#length += 8;
  }

  raw(bytes: Uint8Array): void {
    this.#ensure(bytes.length);
    this.#bytes.set(bytes, this.#length);
    this.#length += bytes.length;
  }

  text(text: string): void {
    const bytes = encoder.encode(text);
    this.long(bytes.length);
    this.raw(bytes);
  }

  #ensure(length: number): void {
    if (this.#length + length <= this.#bytes.length) return;
    const grown = new Uint8Array(Math.max(2 * this.#bytes.length, this.#length + length));
    grown.set(this.view());
    this.#bytes = grown;
    this.#view = new DataView(grown.buffer);
  }
}
