// A table of integers that never changes, in little memory. Each column stores its distance from its smallest value in as
// few bytes as the largest one needs, so a column of equal values takes none.

import { viewOf } from "../../../base/lib/codecs/bytes.ts";

/** A table as plain data, which a job can return. */
export interface PackedRows {
  readonly count: number;
  readonly bytes: Uint8Array;
  /** The smallest value of each column. */
  readonly bases: readonly number[];
  /** Where each column begins in a row, and last the size of a row. */
  readonly starts: readonly number[];
}

const widthOf = (span: number): number =>
  span === 0 ? 0 : span < 2 ** 8 ? 1 : span < 2 ** 16 ? 2 : span < 2 ** 32 ? 4 : 8;

/** Packs safe integers, which are given row by row. */
export function packRows(values: Float64Array, columns: number): PackedRows {
  const count = values.length / columns;
  const bases: number[] = [];
  const starts = [0];
  let rowBytes = 0;
  for (let column = 0; column < columns; column++) {
    let least = values[column] ?? 0;
    let most = least;
    for (let at = column; at < values.length; at += columns) {
      const value = values[at] as number;
      if (value < least) least = value;
      if (value > most) most = value;
    }
    bases.push(least);
    rowBytes += widthOf(most - least);
    starts.push(rowBytes);
  }
  const bytes = new Uint8Array(count * rowBytes);
  const view = viewOf(bytes);
  for (const [column, base] of bases.entries()) {
    const start = starts[column] as number;
    const width = (starts[column + 1] as number) - start;
    for (let row = 0, at = start; width > 0 && row < count; row++, at += rowBytes) {
      const distance = (values[row * columns + column] as number) - base;
      if (width === 1) view.setUint8(at, distance);
      else if (width === 2) view.setUint16(at, distance, true);
      else if (width === 4) view.setUint32(at, distance, true);
      else view.setFloat64(at, distance, true);
    }
  }
  return { count, bytes, bases, starts };
}

/** Reads single values of a table. */
export class RowReader {
  readonly count: number;
  readonly #view: DataView;
  readonly #bases: readonly number[];
  readonly #starts: readonly number[];
  readonly #rowBytes: number;

  constructor({ count, bytes, bases, starts }: PackedRows) {
    this.count = count;
    this.#view = viewOf(bytes);
    this.#bases = bases;
    this.#starts = starts;
    this.#rowBytes = starts.at(-1) ?? 0;
  }

  get(row: number, column: number): number {
    const base = this.#bases[column] as number;
    const start = this.#starts[column] as number;
    const at = row * this.#rowBytes + start;
    switch ((this.#starts[column + 1] as number) - start) {
      case 0:
        return base;
      case 1:
        return base + this.#view.getUint8(at);
      case 2:
        return base + this.#view.getUint16(at, true);
      case 4:
        return base + this.#view.getUint32(at, true);
      default:
        return base + this.#view.getFloat64(at, true);
    }
  }
}
