// The memory of DuckDB's vectors. A string takes 16 bytes there: its length, and then either up to 12 bytes of its own, or its
// first 4 bytes and the address of all.

import { CString, type Pointer, ptr, toArrayBuffer } from "bun:ffi";

/** The most rows of a vector. */
export const VECTOR_ROWS = 2048;
const STRING_BYTES = 16;
const INLINE_BYTES = 12;
const WORD = 2 ** 32;

/** What DuckDB's functions return for a pointer. */
export type Address = Pointer | bigint | null;

/** A column of rows to append: the memory of its vector, and a bit for each row that is not null. */
export interface Vector {
  readonly type: "double" | "varchar" | "blob";
  readonly data: Uint8Array;
  readonly validity: Uint8Array;
}

/** The cells of a row or a column. */
export type Texts = readonly (string | null)[];

/** A view of memory that DuckDB owns. */
export const memoryAt = (address: Address, bytes: number): Uint8Array =>
  bytes === 0 ? new Uint8Array(0) : new Uint8Array(toArrayBuffer(address as Pointer, 0, bytes));

/** Reads a vector of strings. @param validity Null if no row is null. */
export function textsAt(data: Address, validity: Address, count: number): Texts {
  const words = new Uint32Array(memoryAt(data, STRING_BYTES * count).buffer);
  const bits = validity === null ? undefined : memoryAt(validity, Math.ceil(count / 8));
  return Array.from({ length: count }, (_, row) => {
    if (bits !== undefined && ((bits[row >> 3] as number) & (1 << (row & 7))) === 0) return null;
    const length = words[4 * row] as number;
    if (length === 0) return "";
    const address =
      length <= INLINE_BYTES
        ? Number(data) + STRING_BYTES * row + 4
        : (words[4 * row + 2] as number) + (words[4 * row + 3] as number) * WORD;
    return new CString(address as Pointer, 0, length).toString();
  });
}

/** Collects the cells of one column, until they are appended. A row that gets no cell is null. */
export class ColumnBuffer {
  readonly type: Vector["type"];
  readonly #validity = new Uint8Array(VECTOR_ROWS / 8);
  /** The number of each row, or the start and the end of its string. */
  readonly #cells = new Float64Array(2 * VECTOR_ROWS);

  constructor(type: Vector["type"]) {
    this.type = type;
  }

  setNumber(row: number, number: number): void {
    this.#cells[row] = number;
    (this.#validity[row >> 3] as number) |= 1 << (row & 7);
  }

  /** Notes where a row's string lies in the bytes that `take` will get. */
  setString(row: number, start: number, end: number): void {
    this.#cells[2 * row] = start;
    this.#cells[2 * row + 1] = end;
    (this.#validity[row >> 3] as number) |= 1 << (row & 7);
  }

  /** Makes the vector, which points into `strings`, and begins anew. */
  take(rows: number, strings: Uint8Array): Vector {
    const validity = this.#validity.slice();
    this.#validity.fill(0);
    const data =
      this.type === "double"
        ? new Uint8Array(this.#cells.buffer, 0, 8 * rows)
        : this.#strings(rows, strings, validity);
    return { type: this.type, data, validity };
  }

  #strings(rows: number, strings: Uint8Array, validity: Uint8Array): Uint8Array {
    const data = new Uint8Array(STRING_BYTES * rows);
    const [words, base, cells] = [new Uint32Array(data.buffer), ptr(strings), this.#cells];
    for (let row = 0; row < rows; row++) {
      if (((validity[row >> 3] as number) & (1 << (row & 7))) === 0) continue;
      const start = cells[2 * row] as number;
      const length = (cells[2 * row + 1] as number) - start;
      words[4 * row] = length;
      const copied = length <= INLINE_BYTES ? length : 4;
      for (let i = 0; i < copied; i++)
        data[STRING_BYTES * row + 4 + i] = strings[start + i] as number;
      if (length <= INLINE_BYTES) continue;
      const high = Math.floor((base + start) / WORD);
      words[4 * row + 2] = base + start - high * WORD;
      words[4 * row + 3] = high;
    }
    return data;
  }
}
