// The columns of a result's table: times with their zone, whole texts, and bars for a last column of amounts.

import type { ComponentChildren } from "preact";
import { UTC } from "../../clocks.ts";
import { Bar } from "../../parts/layout.tsx";
import type { Column } from "../../parts/table.tsx";
import { type Cell, cellsOf, type Rows } from "./rows.ts";
import { hasTimes, isRecordTime, isUtcText, timeOf } from "./times.ts";

/** A column with longer texts takes the spare width, and wraps them. */
const LINE_CHARS_MAX = 40;
const CELL_CHARS_MAX = 2000;

type ResultColumn = Column<readonly Cell[]>;

const SPARE: ResultColumn = { label: "", kind: "wide", cell: () => "" };

/** The columns of a table. Bars compare with the largest of all rows, so only a whole result has them. @param timeAt The column whose times a chart shows. */
export function columnsOf(
  result: Rows,
  isWhole: boolean,
  timeAt: number | undefined,
): ResultColumn[] {
  const own = result.columns.map((_, at) => columnOf(result, at, at === timeAt));
  const amounts = cellsOf(result, own.length - 1);
  if (
    !isWhole ||
    own.length < 2 ||
    own.at(-1)?.kind !== "number" ||
    !amounts.every((one): one is number => typeof one === "number" && one >= 0)
  )
    return own.some(({ kind }) => kind === "wide") ? own : [...own, SPARE];
  const largest = amounts.reduce((most, one) => Math.max(most, one), 0);
  return [
    ...own,
    { label: "", kind: "wide", cell: (row) => <Bar share={Number(row.at(-1)) / largest} /> },
  ];
}

function columnOf(result: Rows, at: number, isCharted: boolean): ResultColumn {
  const [name = "", cells] = [result.columns[at], cellsOf(result, at)];
  const column = (label: string, show: (cell: Cell) => ComponentChildren): ResultColumn => ({
    label,
    cell: ({ [at]: cell = null }) => (cell === null ? <i class="quiet">null</i> : show(cell)),
  });
  if (hasTimes(cells)) {
    if (cells.every((cell) => cell === null || isUtcText(cell)))
      return column(`${name} (UTC)`, String);
    if (isRecordTime(name)) return column(`${name} (UTC)`, asTime);
    if (isCharted) return column(name, withTime);
  }
  const texts = cells.filter((cell) => typeof cell === "string");
  if (texts.length === 0) return { ...column(name, String), kind: "number" };
  const isLong = texts.some((text) => text.length > LINE_CHARS_MAX);
  return isLong ? { ...column(name, asText), kind: "wide" } : column(name, String);
}

const asTime = (cell: Cell): ComponentChildren => (
  <time title={String(cell)}>{UTC.exact(timeOf(cell))}</time>
);

/** A number that only looks like a time may be an id, so it stays. */
const withTime = (cell: Cell): ComponentChildren => (
  <>
    {String(cell)} <time class="quiet">{UTC.named(timeOf(cell))}</time>
  </>
);

function asText(cell: Cell): ComponentChildren {
  const text = String(cell);
  return (
    <div class="sql-text">
      {text.slice(0, CELL_CHARS_MAX)}
      {text.length > CELL_CHARS_MAX && <i class="quiet">… The CSV file has the rest.</i>}
    </div>
  );
}
