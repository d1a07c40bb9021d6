// Adds up the columns of some rows of a table, and tells how well another row fits those sums.

import type { Cells } from "./csv-cells.ts";
import type { Decimal } from "./csv-column.ts";

/** A row with the number in each cell, or NaN. */
export interface Figures extends Cells {
  readonly numbers: readonly number[];
}

/** A column in which a row has the sum of others. */
export interface Match {
  readonly at: number;
  readonly value: number;
  /** How many numbers other than zero were added. */
  readonly parts: number;
  /** The largest of them as a share of the sum, without its sign. */
  readonly share: number;
  /** Whether the sum counts rows that were set aside. */
  readonly hasAside: boolean;
}

/** How a row compares with the sums of others. */
export interface Fit {
  readonly rows: number;
  readonly matches: readonly Match[];
  readonly misses: number;
  /** The columns that the row leaves empty, and all the others fill. */
  readonly gaps: readonly number[];
}

/** What the sums have done with a row: nothing, added it, or set it aside as a total or as a likely ordinary row. */
export type Place = "outside" | "added" | "aside" | "likely";

const PLAIN = /^-?\d+(?:\.\d{1,2})?$/;
const AMOUNT = /^[-+−(\s\p{Sc}]*[.,]?\d[\d.,'\s]*(?:e[+-]?\d+)?[)\s\p{Sc}]*$/iu;
/** The relative error of adding millions of floats. */
const FLOAT_ERROR = 1e-11;
/** Rounded parts may miss their total by at most this share of it. */
const ROUNDING_ERROR = 0.01;

/** An amount in any spelling, since the types of the columns depend on which rows are totals. @param usual Decides `1,234`. */
export function amountIn(cell: string, usual: Decimal): number {
  if (PLAIN.test(cell)) return Number(cell);
  if (!AMOUNT.test(cell)) return Number.NaN;
  const text = cell.replace(/^[^\d.,]+/, "").replaceAll(/[^\d.,e+-]/gi, "");
  const at = Math.max(text.lastIndexOf("."), text.lastIndexOf(","));
  const sign = text[at] ?? ".";
  const isGroup =
    text.indexOf(sign) < at ||
    (/^[1-9]\d{0,2}[.,]\d{3}$/.test(text) && sign !== (usual === "point" ? "." : ","));
  const digits = text.replaceAll(/[.,]/g, (_, i) => (i === at && !isGroup ? "." : ""));
  return /^[^\d]*[-−(]/.test(cell) ? -Number(digits) : Number(digits);
}

/** Whether two sums differ only by the errors of floats, or by some slack. */
export const isNear = (a: number, b: number, slack = 0): boolean =>
  Math.abs(a - b) <= slack + FLOAT_ERROR * Math.abs(a);

/** What is known of one column. Sizes have no sign. */
class ColumnSum {
  sum = 0;
  /** The sums of the rows that were set aside: of all, and of those that are likely to be ordinary. */
  aside = 0;
  likely = 0;
  parts = 0;
  filled = 0;
  largest = 0;
  second = 0;
}

/** The sums of a run of rows. */
export class Sums {
  rows = 0;
  first: Figures | undefined;
  last: Figures | undefined;
  readonly #columns: ColumnSum[] = [];

  copy(): Sums {
    const copy = Object.assign(new Sums(), { rows: this.rows, first: this.first, last: this.last });
    for (const column of this.#columns) copy.#columns.push({ ...column });
    return copy;
  }

  add(row: Figures): void {
    this.rows += 1;
    this.first ??= row;
    this.last = row;
    for (let at = 0; at < row.numbers.length; at++) {
      const column = this.#at(at);
      const value = row.numbers[at];
      if (row.cells[at] !== "") column.filled += 1;
      if (!value) continue;
      const size = Math.abs(value);
      column.sum += value;
      column.parts += 1;
      column.second = Math.max(column.second, Math.min(column.largest, size));
      column.largest = Math.max(column.largest, size);
    }
  }

  /** Takes a row that may yet prove to be a total. A sum fits with none of these rows, with all, or with the likely ones. */
  setAside({ numbers }: Figures, place: "aside" | "likely"): void {
    for (const [at, value] of numbers.entries()) {
      this.#at(at).aside += value || 0;
      if (place === "likely") this.#at(at).likely += value || 0;
    }
  }

  /** Whether any number of a row is the sum of its column. This spares most rows the work of `fit`. */
  mayFit({ numbers }: Figures): boolean {
    return this.#columns.some(({ sum, aside, likely }, at) => {
      const value = numbers[at];
      return (
        !!value && (isNear(value, sum) || isNear(value, sum + aside) || isNear(value, sum + likely))
      );
    });
  }

  /**
   * Compares a row with the sums of the other rows.
   * @param mayRound Whether the parts may have been rounded to the digits that the row shows.
   */
  fit(row: Figures, place: Place, mayRound: boolean): Fit {
    const isAside = place === "aside" || place === "likely";
    const own = Number(place === "added");
    const rows = this.rows - own;
    const matches: Match[] = [];
    const gaps: number[] = [];
    let misses = 0;
    for (const [at, column] of this.#columns.entries()) {
      const cell = row.cells[at] ?? "";
      const value = row.numbers[at] ?? Number.NaN;
      if (cell === "" && column.filled === rows) gaps.push(at);
      if (Number.isNaN(value)) continue;
      const size = Math.abs(value);
      const sum = column.sum - own * value;
      const extras = [
        0,
        column.aside - (isAside ? value : 0),
        column.likely - (place === "likely" ? value : 0),
      ];
      const parts = column.parts - (value === 0 ? 0 : own);
      const largest = own === 1 && size === column.largest ? column.second : column.largest;
      const unit = 10 ** -(/[.,](\d+)\D*$/.exec(cell)?.[1]?.length ?? 0);
      const slack = mayRound && parts > 1 ? Math.min((unit * parts) / 2, size * ROUNDING_ERROR) : 0;
      const fitting = extras.findIndex((extra) => isNear(value, sum + extra, slack));
      if (fitting >= 0)
        matches.push({ at, value, parts, share: largest / size, hasAside: fitting > 0 });
      // A column with one value in all rows, such as a year, says nothing.
      else if (size !== largest || !isNear(sum, value * rows)) misses += 1;
    }
    return { rows, matches, misses, gaps };
  }

  #at(at: number): ColumnSum {
    this.#columns[at] ??= new ColumnSum();
    return this.#columns[at];
  }
}
