// Splits a stream of CSV into rows of cells with their lines, and finds the separator of a table.

import Papa from "papaparse";
import { lineFeedsIn } from "../../../base/lib/text/lines.ts";
import { BadInput, shown } from "./bad-input.ts";
import { ROW_CHARS_MAX } from "./rows.ts";

/** A row of a table, and the line in which it starts. */
export interface Cells {
  readonly cells: readonly string[];
  readonly line: number;
}

/** How cells are written. */
export interface Dialect {
  readonly separator: string;
  readonly hasQuotes: boolean;
}

/** In the order in which they win a tie: commas are the most likely to be part of the values. */
const SEPARATORS = ["\t", ";", "|", ","];
const SAMPLE_ROWS = 200;
/** Excel's first line that names the separator. */
const SEPARATOR_LINE = /^"?sep=(.)"?[,;\t]*\n/i;

const parse = (text: string, dialect: Dialect, hasMore: boolean): Papa.ParseResult<string[]> =>
  new Papa.Parser({
    delimiter: dialect.separator,
    newline: "\n",
    fastMode: !dialect.hasQuotes,
  }).parse(text, 0, hasMore);

/** Whether a cell has more than spaces. */
export const isFilled = (cell: string): boolean => cell.trim() !== "";

function rowsOf(data: readonly string[][], first: number): { rows: Cells[]; next: number } {
  const rows: Cells[] = [];
  let line = first;
  for (const cells of data) {
    if (cells.some(isFilled)) rows.push({ cells, line });
    line += 1;
    for (const cell of cells) line += lineFeedsIn(cell);
  }
  return { rows, next: line };
}

const BAD_QUOTE =
  "has a quote that does not end with its cell: double the quotes inside a cell, or read them as text with --no-quotes";

/** Yields the rows that are not empty, from a line on. Throws `BadInput` for a quote that is out of place. */
export async function* cellsOf(
  texts: AsyncIterable<string>,
  dialect: Dialect,
  firstLine: number,
): AsyncGenerator<readonly Cells[]> {
  let [rest, line] = ["", 1];
  const take = (hasMore: boolean): readonly Cells[] => {
    // Title lines need not be valid CSV.
    for (; line < firstLine && rest.includes("\n"); line++)
      rest = rest.slice(rest.indexOf("\n") + 1);
    if (line < firstLine) return [];
    const { data, errors, meta } = parse(rest, dialect, hasMore);
    const bad = errors.find(({ row = 0 }) => row < data.length);
    if (bad !== undefined) throw new BadInput(BAD_QUOTE, rowsOf(data.slice(0, bad.row), line).next);
    const { rows, next } = rowsOf(data, line);
    [rest, line] = [rest.slice(meta.cursor), next];
    return rows;
  };
  // An unfinished row is parsed again only when it has doubled, so a long one costs linear time.
  let triedChars = 0;
  for await (const piece of texts) {
    rest += piece;
    if (rest.length < Math.min(2 * triedChars, ROW_CHARS_MAX)) continue;
    yield take(true);
    triedChars = rest.length;
    if (triedChars > ROW_CHARS_MAX)
      throw new BadInput(
        `starts a row of more than ${ROW_CHARS_MAX} characters: is a quote not closed?`,
        line,
      );
  }
  yield take(false);
}

/** The first rows of a table that are not empty, without a `sep=` line. */
export function sampleOf(head: string, dialect: Dialect): readonly Cells[] {
  const { data } = parse(head, dialect, false);
  return rowsOf(data, 1).rows.slice(Number(SEPARATOR_LINE.test(head)), SAMPLE_ROWS);
}

/** The most frequent number, and of those the largest. */
export function usualOf(numbers: readonly number[]): {
  readonly value: number;
  readonly count: number;
} {
  const groups = Array.from(Map.groupBy(numbers, Number), ([value, all]) => ({
    value,
    count: all.length,
  }));
  return groups.sort((a, b) => b.count - a.count || b.value - a.value)[0] ?? { value: 0, count: 0 };
}

/** The separator that a `sep=` line names, or else the one that gives the most rows of one width. Throws `BadInput` for a tie. */
export function separatorOf(head: string, hasQuotes: boolean): string {
  const named = SEPARATOR_LINE.exec(head)?.[1];
  if (named !== undefined) return named;
  const tried = SEPARATORS.map((separator) => {
    const widths = sampleOf(head, { separator, hasQuotes }).map(({ cells }) => cells.length);
    const { value, count } = usualOf(widths.filter((width) => width > 1));
    // A sign in a few values of a single column is no separator.
    const isLikely = count * 2 >= widths.length || (widths[0] ?? 0) > 1 || count > 1;
    return { separator, count: isLikely ? count : 0, width: value };
  });
  const [best, next] = tried.sort((a, b) => b.count - a.count || b.width - a.width);
  if (best !== undefined && best.count > 0 && next?.count === best.count)
    throw new BadInput(
      `Both ${shown(best.separator)} and ${shown(next.separator)} fit between the cells: --separator decides`,
    );
  return best !== undefined && best.count > 0 ? best.separator : ",";
}
