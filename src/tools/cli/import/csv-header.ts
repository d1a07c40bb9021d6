// Finds the row with the names of the columns among the first rows of a table.
//
//   # exported on Monday   a comment, which is cut off before the separator is looked for
//   Sales,,                a title: it cannot name the columns
//   country,sold,returned  the header: it has texts where the rows below have numbers
//   Peru,12,14
//
// Numbers make a row data, except for a series of years, as in `country,2022,2023`.
//
// Where two lines may be the header, or the first row looks like data, the file is refused with the options that decide. A slighter
// doubt, as of a year as a name, gives only a note.

import { typedWord } from "../escape.ts";
import { BadInput, shown } from "./bad-input.ts";
import { type Cells, type Dialect, isFilled, sampleOf, usualOf } from "./csv-cells.ts";
import type { Listener } from "./source.ts";

/** The header of a table. */
export interface Header {
  readonly line: number;
  /** The refusal to give if a column's type is in doubt, because the next row may have units. */
  readonly ofUnits?: BadInput | undefined;
}

/** Texts above numbers are looked for in so many rows. Further down, they are more likely data than a header below titles. */
const PREAMBLE_ROWS_MAX = 30;
/** Years that name columns are at most a decade apart, as in a census. */
const YEARS_STEP_MAX = 10;
const COMMENT = /^"?(?:#|\/\/)/;

/** A number, a date or a time. */
const isValue = (cell: string): boolean => /^\s*-?\d[\d.,:/TZ -]*$/.test(cell);
const isYear = (cell: string): boolean => /^\s*(?:1[89]|20|21)\d\d\s*$/.test(cell);
/** Whether a cell says anything about its row. An empty one does not, nor does a sign for a missing number, like `n/a`. */
const isTelling = (cell: string): boolean =>
  !/^\s*(n\/?a|nan|null|none|\\N|[-?.]*)\s*$/i.test(cell);
/** The number of cells up to the last filled one. */
const widthOf = ({ cells }: Cells): number => cells.findLastIndex(isFilled) + 1;
const isLone = ({ cells }: Cells): boolean => cells.filter(isFilled).length === 1;
const columnOf = (rows: readonly Cells[], at: number): string[] =>
  rows.map(({ cells }) => cells[at] ?? "").filter(isTelling);

/**
 * Blanks the comments at the start of a table, up to the last that has too few cells to be a row. Lines keep their numbers.
 * @param dialectOf Detects how a text is written.
 */
export function withoutComments(head: string, dialectOf: (text: string) => Dialect): string {
  const lines = head.split("\n");
  const count = lines.findIndex((line) => isFilled(line) && !COMMENT.test(line));
  if (count <= 0) return head;
  const table = lines.slice(count).join("\n");
  const dialect = dialectOf(table);
  const rows = sampleOf(table, dialect);
  const width = usualOf(rows.map(widthOf)).value;
  // A header can begin with # too, and so can a value.
  const last = lines.slice(0, count).findLastIndex((line) => {
    const [row] = sampleOf(line, dialect);
    return row !== undefined && row.cells.length < width;
  });
  return "\n".repeat(last + 1) + lines.slice(last + 1).join("\n");
}

/**
 * How strongly a row looks like names above numbers. Among the columns with a text in this row and only values below it, returns
 * the most values that one has: 2 for `price` above `10` and `20`. Returns 0 if the row itself has a number, even one like `$5`.
 */
function valuesBelow(sample: readonly Cells[], at: number): number {
  const { cells = [] } = sample[at] ?? {};
  if (cells.some((cell) => /^\P{L}*\d/u.test(cell))) return 0;
  const below = sample.slice(at + 1);
  return cells.reduce((most, name, column) => {
    if (!isTelling(name)) return most;
    const all = columnOf(below, column);
    return all.every(isValue) ? Math.max(most, all.length) : most;
  }, 0);
}

/** Whether a row has a series of years above columns of other values. */
function namesYears({ cells }: Cells, below: readonly Cells[]): boolean {
  const years = cells.filter(isYear).map(Number);
  const steps = years.slice(1).map((year, i) => year - (years[i] as number));
  const isSeries = [1, -1].some((way) =>
    steps.every((step) => way * step > 0 && way * step <= YEARS_STEP_MAX),
  );
  const hasYears = (at: number): boolean => {
    const values = columnOf(below, at);
    return values.filter(isYear).length * 2 > values.length;
  };
  return steps.length > 0 && isSeries && !cells.some((cell, at) => isYear(cell) && hasYears(at));
}

/** The shapes of codes: each gives one text for all codes of a kind. A name like `col1` above `val1` shares none. */
const SHAPES: readonly ((cell: string) => string | undefined)[] = [
  // SKU-001, $5
  (cell) => (/\d/.test(cell) ? cell.replaceAll(/\d+/g, "9") : undefined),
  // AB-123, Jan 5 2024
  (cell) =>
    /\d.*\d/.test(cell)
      ? cell.replaceAll(/\d+/g, "9").replaceAll(/[A-Z]/g, "A").replaceAll(/[a-z]/g, "a")
      : undefined,
  // UUIDs and hashes
  (cell) => (/^[\da-f:-]{7,}$/i.test(cell) ? cell.replaceAll(/\w/g, "f") : undefined),
];

/** Whether most values of a column have a shape of this cell. */
function hasShape(cell: string, values: readonly string[]): boolean {
  return SHAPES.some((shapeOf) => {
    const shape = shapeOf(cell);
    if (shape === undefined) return false;
    return values.filter((value) => shapeOf(value) === shape).length * 2 > values.length;
  });
}

/** A cell that shows this row to be data: a value, an address, a text that its column has again, or a code like those below it. */
function dataIn(sample: readonly Cells[], at: number): string | undefined {
  const header = sample[at] as Cells;
  // Files that were joined repeat the whole header, perhaps after a byte order mark.
  const below = sample
    .slice(at + 1)
    .filter(({ cells }) => cells.some((one, i) => one.trim() !== header.cells[i]?.trim()));
  const hasYears = namesYears(header, below);
  const hasNames = valuesBelow(sample, at) > 0;
  return header.cells.find((cell, column) => {
    if (hasYears && isYear(cell)) return false;
    if (isValue(cell) || /^\s*(\S+@\S+\.\w+|https?:\/\/\S+)\s*$/.test(cell)) return true;
    const values = columnOf(below, column);
    return values.includes(cell) || (!hasNames && hasShape(cell, values));
  });
}

/** Whether the rows above this one can only be titles. @param isOverNumbers Whether it has texts above numbers. */
function isBelowTitles(sample: readonly Cells[], at: number, isOverNumbers: boolean): boolean {
  const header = sample[at] as Cells;
  const width = widthOf(header);
  const above = sample.slice(0, at);
  const isApart = header.line > (above.at(-1)?.line ?? 0) + 1;
  /** Whether the row looks like a header by itself. */
  const isSupported = isOverNumbers || namesYears(header, sample.slice(at + 1));
  const isTitle = (row: Cells): boolean => {
    if (!isSupported) return false;
    // `,status` is no title: pandas leaves the first name of a header empty.
    if (!isFilled(row.cells[0] ?? "")) return false;
    // `Sales` and `Sales,,` are titles. But directly above two columns, `name,` may be a header that names only one.
    if (isLone(row)) return width > 2 || row.cells.length === 1 || isApart;
    // A title with several cells is believed only above the clearest kind of header.
    if (!isOverNumbers) return false;
    // A comment in line 1, directly above, may be a header like `# of seats,room`.
    if (COMMENT.test(row.cells[0] ?? "") && header.line > 2) return true;
    // `Account:,Giro` above three columns is a title. `a,b,` is one only before a blank line, since a header may lack its last name.
    return widthOf(row) !== width && (isApart || row.cells.length !== header.cells.length);
  };
  const namesAll = width > 1 && header.cells.slice(1, width).every(isFilled);
  return namesAll && width >= usualOf(sample.slice(at).map(widthOf)).value && above.every(isTitle);
}

/** The refusal of a row of texts above numbers. It may be the header, have the units of the one above, or be data. */
function doubtOfUnits(row: Cells, header: Cells): BadInput {
  const names = header.cells.slice(0, widthOf(header)).map((cell) => cell.trim());
  const columns = names.some((name) => name.includes(",")) ? "NAMES" : typedWord(names.join());
  return new BadInput(
    `has text above a column of numbers: give the line with the names of the columns, --header-line ${row.line} or --header-line ${header.line}. If it has their units, leave it out with --header-line ${row.line} --columns=${columns}`,
    row.line,
  );
}

/** The row with the names of the columns. Throws `BadInput` if it looks like data, or another row like names too. */
export function headerOf(sample: readonly Cells[], note: Listener["note"]): Header | undefined {
  const width = usualOf(sample.map(widthOf)).value;
  // A title is much narrower than the table, or is the first row and has a single text.
  const isShort = (row: Cells): boolean => {
    if (row.cells.length > 2 && isLone(row) && width > 1 && row === sample[0]) return true;
    const used = widthOf(row);
    return used < width && (used === 1 || used * 2 <= width);
  };
  // There are two candidates. The upper is the first row that is not short. The lower is a later one with texts above numbers.
  const upperAt = sample.findIndex((row) => !isShort(row));
  if (upperAt < 0) return undefined;
  const namesAt = sample
    .slice(0, PREAMBLE_ROWS_MAX)
    .findIndex((_, i) => i >= upperAt && valuesBelow(sample, i) > 0);
  const hasLower = namesAt > upperAt && valuesBelow(sample, namesAt) > 1;
  // The lower one wins if all above it can only be titles.
  if (hasLower && isBelowTitles(sample, namesAt, true) && dataIn(sample, namesAt) === undefined)
    return chosen(sample, namesAt, note);
  checkUpper(sample, { upperAt, namesAt, hasLower, width });
  return chosen(sample, upperAt, note);
}

/** The candidates for the header, as places in the sample. */
interface Candidates {
  readonly upperAt: number;
  /** The first row from there on with texts above numbers; -1 if there is none. */
  readonly namesAt: number;
  /** Whether that is a later row, and has more than one number below it. */
  readonly hasLower: boolean;
  /** The usual width of the rows. */
  readonly width: number;
}

/** Throws `BadInput` for each of four reasons to doubt that the upper candidate is the header. */
function checkUpper(
  sample: readonly Cells[],
  { upperAt, namesAt, hasLower, width }: Candidates,
): void {
  const top = sample[0] as Cells;
  const upper = sample[upperAt] as Cells;
  // 1. It looks like data.
  const value = dataIn(sample, upperAt);
  if (value !== undefined) {
    const likely = namesAt > upperAt ? (sample[namesAt] as Cells) : top;
    const options = [...new Set([likely.line, upper.line])].map((line) => `--header-line ${line}`);
    throw new BadInput(
      `has ${shown(value)} as the name of a column: give the names with --columns, or their line, like ${options.join(" or ")}`,
      upper.line,
    );
  }
  // 2. A lower row looks like names too.
  if (hasLower) throw doubtOfUnits(sample[namesAt] as Cells, upper);
  // 3. The table reaches its width only further down, in a row of texts.
  const wider = sample.slice(upperAt).find((row) => widthOf(row) >= width);
  if (wider !== undefined && wider.line > upper.line + 1 && !wider.cells.some(isValue))
    throw doubtOfLine(wider, "is the first as wide as the table", wider, upper);
  // 4. A short row above it may be the header.
  if (upperAt > 0 && !isBelowTitles(sample, upperAt, namesAt === upperAt))
    throw doubtOfLine(top, "is a title or a short header", upper, top);
}

const doubtOfLine = (row: Cells, sign: string, likely: Cells, other: Cells): BadInput =>
  new BadInput(
    `${sign}: give the line with the names of the columns, --header-line ${likely.line} or --header-line ${other.line}`,
    row.line,
  );

/** Takes a row for the header, and says so unless that is plain. */
function chosen(sample: readonly Cells[], at: number, note: Listener["note"]): Header {
  const header = sample[at] as Cells;
  const { cells, line } = header;
  const below = sample.slice(at + 1);
  // `ISO` above `USA` is a name, and `CAN` is a value. The two look alike, so the user is told.
  const isCode = (cell: string, column: number): boolean =>
    /^[A-Z]+$/.test(cell) &&
    below.length > 1 &&
    below.every((row) => row.cells[column]?.replaceAll(/[A-Z]/g, "A") === "A".repeat(cell.length));
  const odd = cells.find(isYear) ?? (valuesBelow(sample, at) > 0 ? undefined : cells.find(isCode));
  if (at > 0) note(noteOfTitles(line));
  if (odd !== undefined)
    note(
      `Line ${line} is taken for the header, with ${shown(odd)} as a name; if it is a row, give the names with --columns`,
    );
  const next = below[0];
  if (
    next !== undefined &&
    /^# /.test(cells[0] ?? "") &&
    valuesBelow(sample, at) === 0 &&
    !next.cells.some(isValue)
  )
    note(
      `Line ${line} is taken for the header; if it is a comment, give --header-line ${next.line}`,
    );
  const units = valuesBelow(sample, at + 1) > 0 ? next : undefined;
  return { line, ofUnits: units && doubtOfUnits(units, header) };
}

/** Tells the user that the header is not the first line. */
export const noteOfTitles = (line: number): string =>
  `Line ${line} is the header, and the text above it is left out; --header-line names another line`;
