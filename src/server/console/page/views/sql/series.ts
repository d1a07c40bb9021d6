// Finds lines over time in the result of a statement.

/** A value of a result. */
export type Cell = string | number | bigint | null;

/** The columns and rows of a result. */
export interface Rows {
  readonly columns: readonly string[];
  readonly rows: readonly (readonly Cell[])[];
}

const LINES_MAX = 6;
/** Numbers between these are times: in seconds from 2001 on, and in milliseconds. */
const SECONDS = [1e9, 1e10] as const;
const MILLISECONDS = [1e12, 1e13] as const;

/** The lines of a chart. */
export interface Series {
  readonly timesMs: readonly number[];
  readonly lines: readonly {
    readonly label: string;
    readonly values: readonly (number | null)[];
  }[];
}

function timeOf(cell: Cell | undefined): number {
  if (typeof cell === "number") {
    if (cell >= SECONDS[0] && cell < SECONDS[1]) return 1000 * cell;
    return cell >= MILLISECONDS[0] && cell < MILLISECONDS[1] ? cell : Number.NaN;
  }
  // Dates and times are in UTC, and do not say so.
  const [, day, time = "00:00"] =
    /^(\d{4}-\d\d-\d\d)(?:[ T]([\d:.]+)Z?)?$/.exec(String(cell)) ?? [];
  return Date.parse(`${day}T${time}Z`);
}

const isAmount = (cell: Cell | undefined): boolean => typeof cell !== "string";

/**
 * The lines of a result whose first column is a time. Each other column of numbers is a line; or, in a result of time, name and
 * number, each name. Undefined for other results, and if a line would have two values at one time.
 */
export function seriesOf({ columns, rows }: Rows): Series | undefined {
  const isByName =
    columns.length === 3 && rows.every((row) => typeof row[1] === "string" && isAmount(row[2]));
  const drawn = [...columns.keys()].filter(
    (at) => at > 0 && rows.every((row) => isAmount(row[at])),
  );
  const points = new Map<string, Map<number, number | null>>();
  const times = new Set<number>();
  for (const row of rows) {
    const timeMs = timeOf(row[0]);
    times.add(timeMs);
    for (const at of drawn) {
      const label = String(isByName ? row[1] : columns[at]);
      const line = points.get(label) ?? new Map();
      if (Number.isNaN(timeMs) || line.has(timeMs)) return undefined;
      points.set(label, line.set(timeMs, row[at] === null ? null : Number(row[at])));
    }
  }
  if (times.size < 2 || points.size === 0 || points.size > LINES_MAX) return undefined;
  const timesMs = [...times].sort((one, other) => one - other);
  const lines = Array.from(points, ([label, line]) => ({
    label,
    values: timesMs.map((timeMs) => line.get(timeMs) ?? null),
  }));
  return { timesMs, lines };
}
