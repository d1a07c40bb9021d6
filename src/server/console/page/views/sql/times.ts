// Finds the times in the result of a statement.

import type { Cell } from "./rows.ts";

/** Numbers between these are times: in seconds from 2001 on, and in milliseconds. */
const SECONDS = [1e9, 1e10] as const;
const MILLISECONDS = [1e12, 1e13] as const;

const TIME = /^(\d{4}-\d\d-\d\d)(?:[ T](\d\d:[\d:.]+)(?:Z|([+-]\d\d)(?::?(\d\d))?)?)?$/;

/** The time of a cell in milliseconds; NaN if it is none. A text without a zone is in UTC. */
export function timeOf(cell: Cell | undefined): number {
  if (typeof cell === "number") {
    if (cell >= SECONDS[0] && cell < SECONDS[1]) return 1000 * cell;
    return cell >= MILLISECONDS[0] && cell < MILLISECONDS[1] ? cell : Number.NaN;
  }
  const [, day, clock = "00:00", hours = "+00", minutes = "00"] = TIME.exec(String(cell)) ?? [];
  return day === undefined ? Number.NaN : Date.parse(`${day}T${clock}${hours}:${minutes}`);
}

/** Whether a cell is a text that shows a time as it is in UTC. */
export const isUtcText = (cell: Cell | undefined): boolean =>
  typeof cell === "string" && timeOf(cell) === timeOf(cell.replace(/(?<=:.*)[+-][\d:]+$/, ""));

/** Whether a column has times, and besides them only nulls. */
export function hasTimes(cells: readonly Cell[]): boolean {
  const known = cells.filter((cell) => cell !== null);
  return known.length > 0 && known.every((cell) => !Number.isNaN(timeOf(cell)));
}

/** Whether a column's name is that of a record's time in milliseconds. */
export const isRecordTime = (name: string): boolean => /(^|_)time_ms$/.test(name);
