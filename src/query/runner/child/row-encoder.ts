// Encodes rows of any cells in SQLite's record format: a header with the type of each cell, and then their contents.

import { isUtf8 } from "node:buffer";
import { viewOf } from "../../../base/lib/bytes.ts";
import { varintSize } from "../../../base/model/record.ts";
import type { Cell } from "./row-writer.ts";

/** SQLite's serial type codes, stored in each row's header. Blobs and texts add twice their length to the code. */
export const TYPE = {
  null: 0,
  int16: 2,
  int32: 4,
  int48: 5,
  int64: 6,
  real: 7,
  blob: 12,
  text: 13,
};
/** Shorter texts are copied faster by a loop than by a call. */
const SHORT_CHARS = 32;
const PARKED_HEAD_BYTES = 5;
const encoder = new TextEncoder();

/** Writes a varint of SQLite, in which the highest bits come first. */
export function putVarint(target: Uint8Array, at: number, value: number): number {
  const end = at + varintSize(value);
  let rest = value;
  for (let i = end - 1; i >= at; i--) {
    target[i] = (rest % 128) | (i === end - 1 ? 0 : 128);
    rest = Math.floor(rest / 128);
  }
  return end;
}

/** Builds one row at a time. */
export class RowEncoder {
  readonly #types: Uint8Array;
  #typeBytes = 0;
  #body = new Uint8Array(1024);
  #view = viewOf(this.#body);
  #bodyBytes = 0;

  constructor(columns: number) {
    this.#types = new Uint8Array(5 * columns);
  }

  /** The header begins with its own length. */
  get #headerBytes(): number {
    return this.#typeBytes + varintSize(this.#typeBytes + varintSize(this.#typeBytes));
  }

  /** The size of the row so far. */
  get bytes(): number {
    return this.#headerBytes + this.#bodyBytes;
  }

  add(cell: Cell): void {
    this.#addType(cell === null ? TYPE.null : this.#put(cell));
  }

  addNulls(count: number): void {
    for (let i = 0; i < count; i++) this.#types[this.#typeBytes++] = TYPE.null;
  }

  /** Adds bytes as text where SQLite can hold them as such, and otherwise as a blob. */
  addContent(bytes: Uint8Array): void {
    this.#addType(this.#put(bytes) + Number(isUtf8(bytes) && !bytes.includes(0)));
  }

  /** What `park` needs. */
  get parkedBytes(): number {
    return PARKED_HEAD_BYTES + this.#typeBytes + this.#bodyBytes;
  }

  /** Moves the cells so far into a buffer, from which `resume` takes them. */
  park(target: Buffer, start: number): void {
    target.writeUInt8(this.#typeBytes, start);
    const at = target.writeUInt32LE(this.#bodyBytes, start + 1);
    target.set(this.#types.subarray(0, this.#typeBytes), at);
    target.set(this.#body.subarray(0, this.#bodyBytes), at + this.#typeBytes);
    this.#typeBytes = 0;
    this.#bodyBytes = 0;
  }

  /** Begins a row with parked cells. Returns their end. */
  resume(source: Buffer, start: number): number {
    const [typesAt, bodyBytes] = [start + PARKED_HEAD_BYTES, source.readUInt32LE(start + 1)];
    const bodyAt = typesAt + source.readUInt8(start);
    this.#makeRoom(bodyBytes);
    this.#typeBytes = source.copy(this.#types, 0, typesAt, bodyAt);
    this.#bodyBytes = source.copy(this.#body, 0, bodyAt, bodyAt + bodyBytes);
    return bodyAt + bodyBytes;
  }

  #addType(type: number): void {
    if (type < 128) this.#types[this.#typeBytes++] = type;
    else this.#typeBytes = putVarint(this.#types, this.#typeBytes, type);
  }

  /** Writes the row, and begins the next. Returns `target`. */
  takeInto(target: Uint8Array, start: number): Uint8Array {
    let at = putVarint(target, start, this.#headerBytes);
    for (let i = 0; i < this.#typeBytes; i++) target[at++] = this.#types[i] as number;
    if (this.#bodyBytes > 2 * SHORT_CHARS) target.set(this.#body.subarray(0, this.#bodyBytes), at);
    else for (let i = 0; i < this.#bodyBytes; i++) target[at++] = this.#body[i] as number;
    this.#typeBytes = 0;
    this.#bodyBytes = 0;
    return target;
  }

  /** Adds the content of a cell, and returns its type. */
  #put(cell: Exclude<Cell, null>): number {
    const at = this.#bodyBytes;
    this.#makeRoom(typeof cell === "string" || typeof cell === "object" ? 3 * cell.length : 8);
    if (typeof cell === "string") return TYPE.text + 2 * this.#putText(cell);
    if (typeof cell === "object") {
      this.#body.set(cell, at);
      this.#bodyBytes += cell.length;
      return TYPE.blob + 2 * cell.length;
    }
    if (typeof cell === "number" && (cell | 0) === cell) {
      this.#view.setInt32(at, cell);
      this.#bodyBytes += 4;
      return TYPE.int32;
    }
    this.#bodyBytes += 8;
    const isWhole = typeof cell === "bigint" || Number.isSafeInteger(cell);
    if (isWhole) this.#view.setBigInt64(at, BigInt(cell));
    else this.#view.setFloat64(at, cell);
    return isWhole ? TYPE.int64 : TYPE.real;
  }

  /** Returns the bytes of the text. */
  #putText(text: string): number {
    const body = this.#body;
    const at = this.#bodyBytes;
    let seen = text.length > SHORT_CHARS ? 128 : 0;
    for (let i = 0; i < text.length && seen < 128; i++) {
      const code = text.charCodeAt(i);
      body[at + i] = code;
      seen |= code;
    }
    const bytes = seen < 128 ? text.length : encoder.encodeInto(text, body.subarray(at)).written;
    this.#bodyBytes += bytes;
    return bytes;
  }

  #makeRoom(bytes: number): void {
    if (this.#bodyBytes + bytes <= this.#body.length) return;
    const larger = new Uint8Array(2 * this.#bodyBytes + bytes);
    larger.set(this.#body.subarray(0, this.#bodyBytes));
    this.#body = larger;
    this.#view = viewOf(larger);
  }
}
