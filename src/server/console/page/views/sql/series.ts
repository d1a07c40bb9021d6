// Finds the series over time in the result of a statement. Nothing is guessed from the values of numbers: a sum can look like a
// time, and a count like a status code.

import { type Cell, cellsOf, type Rows } from "./rows.ts";
import { hasTimes, isRecordTime, timeOf } from "./times.ts";

/** A chart has six colours, each for a full and a hollow mark. */
const SERIES_MAX = 12;
/** The columns whose numbers tell where a record is. */
const PLACE = /^_?(partition|offset)$/;

/** What a chart shows. Null stands where a series has no value. */
export interface Series {
  /** The index of the column that has the times. */
  readonly timeAt: number;
  readonly timesMs: readonly number[];
  readonly lines: readonly {
    readonly label: string;
    readonly values: readonly (number | null)[];
  }[];
}

/** Why a result with a time and a number has no chart. */
interface NoSeries {
  readonly reason: string;
}

/** The indexes of the columns whose values name a series, and of those that are drawn. */
interface Roles {
  readonly names: readonly number[];
  readonly amounts: readonly number[];
}

/**
 * The series of a result, or why it has none. Undefined if it does not look like a chart.
 * @param isWhole A part of a result would show gaps and an end that the data does not have.
 */
export function chartOf(result: Rows, isWhole: boolean): Series | NoSeries | undefined {
  const found = seriesOf(result);
  // Who lists records, as with `select *`, has not asked for a chart.
  const listsRecords = result.columns.filter((name) => PLACE.test(name)).length > 1;
  if (found === undefined || "reason" in found) return listsRecords ? undefined : found;
  return isWhole
    ? found
    : {
        reason:
          "the result is too large to draw all of it. Group by a longer time, or choose fewer rows.",
      };
}

/**
 * The series of a result, whatever the order of its columns. Each column of numbers is drawn, once for each combination of the
 * texts in the other columns. Undefined if the result lacks a time or a number.
 */
function seriesOf(result: Rows): Series | NoSeries | undefined {
  const times = [...result.columns.keys()].filter((at) => hasTimes(cellsOf(result, at)));
  const timeAt =
    times.find((at) => cellsOf(result, at).some(isText)) ??
    times.find((at) => isRecordTime(result.columns[at] ?? ""));
  if (timeAt === undefined)
    return result.columns.length > 1 ? unconverted(result, times[0]) : undefined;
  const others = [...result.columns.keys()].filter((at) => at !== timeAt);
  const numbers = others.filter((at) => !cellsOf(result, at).some(isText));
  const amounts = numbers.filter((at) => !PLACE.test(result.columns[at] ?? ""));
  const names = others.filter((at) => !amounts.includes(at));
  const hasValues = (at: number): boolean => cellsOf(result, at).some((cell) => cell !== null);
  if (!amounts.some(hasValues)) return undefined;
  if (cellsOf(result, timeAt).includes(null))
    return { reason: `${result.columns[timeAt]} is null in some rows. Leave them out.` };
  const wanted = seriesBy(result, timeAt, { names, amounts });
  if ("lines" in wanted) return wanted;
  // Texts may only describe their rows, as messages do.
  const unnamed = seriesBy(result, timeAt, { names: [], amounts });
  return "lines" in unnamed ? unnamed : wanted;
}

const isText = (cell: Cell): boolean => typeof cell === "string";

const unconverted = ({ columns }: Rows, at: number | undefined): NoSeries | undefined =>
  at === undefined
    ? undefined
    : { reason: `no column is a time. If ${columns[at]} is one, put it in to_time(…).` };

function seriesBy(
  { columns, rows }: Rows,
  timeAt: number,
  { names, amounts }: Roles,
): Series | NoSeries {
  const points = new Map<string, Map<number, number | null>>();
  const times = new Set<number>();
  const needsColumnName = names.length === 0 || amounts.length > 1;
  for (const row of rows) {
    const timeMs = timeOf(row[timeAt]);
    const words = names.map((at) => (row[at] === "" ? "empty" : String(row[at])));
    times.add(timeMs);
    for (const at of amounts) {
      const label = (needsColumnName ? [...words, columns[at]] : words).join(" · ");
      const line = points.get(label) ?? new Map();
      if (line.has(timeMs))
        return {
          reason: `several rows have the same ${columns[timeAt]}. Group by it. A number that names a series needs ::text.`,
        };
      points.set(label, line.set(timeMs, row[at] === null ? null : Number(row[at])));
    }
  }
  if (points.size > SERIES_MAX)
    return { reason: `the result has ${points.size} series, and a chart shows ${SERIES_MAX}.` };
  const timesMs = [...times].sort((one, other) => one - other);
  const lines = Array.from(points, ([label, line]) => ({
    label,
    values: timesMs.map((timeMs) => line.get(timeMs) ?? null),
  }));
  return { timeAt, timesMs, lines };
}
