// The table that a statement returns.

import type { Decimal } from "../../../../../base/lib/text/decimal.ts";

/** A value of a result. */
export type Cell = string | number | bigint | Decimal | null;

/** The columns and rows of a result. */
export interface Rows {
  readonly columns: readonly string[];
  readonly rows: readonly (readonly Cell[])[];
}

/** The cells of one column. */
export const cellsOf = ({ rows }: Rows, at: number): readonly Cell[] =>
  rows.map((row) => row[at] ?? null);
