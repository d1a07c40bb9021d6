// Reads the rows of a CSV or TSV table as JSON objects.

import { typedWord } from "../escape.ts";
import { BadInput, shown } from "./bad-input.ts";
import { type Cells, cellsOf, type Dialect, sampleOf, separatorOf } from "./csv-cells.ts";
import { Column, type Decimal } from "./csv-column.ts";
import { headerOf, noteOfTitles, withoutComments } from "./csv-header.ts";
import { Nulls } from "./csv-nulls.ts";
import { findTotals } from "./csv-totals.ts";
import { checkKey, MEASURED_CHARS_MIN, type Row, type Rows } from "./rows.ts";
import type { Listener, Source } from "./source.ts";

/** What the user has said about a table. What is undefined is detected. */
export interface TableOptions {
  readonly separator: string | undefined;
  readonly hasQuotes: boolean;
  /** Whether the user has confirmed the quotes, and that totals are rows. */
  readonly trustsQuotes: boolean;
  readonly keepsTotal: boolean;
  readonly headerLine: number | undefined;
  readonly names: readonly string[] | undefined;
  readonly decimal: Decimal | undefined;
  /** The columns that stay text, and those that must become numbers or booleans. */
  readonly texts: readonly string[];
  readonly numbers: readonly string[];
  /** Undefined rather than empty, since the options identify an import that is continued. */
  readonly booleans: readonly string[] | undefined;
  readonly mayTrim: boolean;
  readonly keepsHeaders: boolean;
  /** The cells that stand for null, each as `TEXT` or `COLUMN=TEXT`. */
  readonly nulls: readonly string[];
  readonly takesShortRows: boolean;
  readonly key: string | undefined;
}

/** Where the rows of a table are, and what its columns are called. */
interface Layout {
  readonly dialect: Dialect;
  readonly firstLine: number;
  /** The cells of the header, if the file has one. */
  readonly header: readonly string[] | undefined;
  /** The names as they were written; some may be empty or repeated. */
  readonly labels: readonly string[];
  /** Whether the header has spaces around its separators, which then are no part of any value. */
  readonly isPadded: boolean;
  /** Replaces the doubts about types, if the row below the header may have caused them. */
  readonly ofUnits?: BadInput | undefined;
  /** Whether a line has a total, or a footnote below it. */
  readonly isLeftOut?: (line: number) => boolean;
}

const COLUMNS_MAX = 16_384;

/** Checks all rows of a table, and decides the types of its columns. Throws `BadInput`. @param head The start of its text. */
export async function csvRows(
  source: Source,
  head: string,
  options: TableOptions,
  { note }: Listener,
): Promise<Rows> {
  const layout = await layoutOf(source, head, options, note);
  if (options.keepsTotal) return typedRows(source, layout, options, note);
  // Totals come first, because their labels must not decide a column's type. They and their footnotes may be short.
  const data = dataOf(
    source,
    layout,
    { ...options, takesShortRows: true, trustsQuotes: true },
    note,
  );
  const decimal = options.decimal ?? (layout.dialect.separator === ";" ? "comma" : "point");
  const isLeftOut = await findTotals(data, decimal, note);
  return typedRows(source, { ...layout, isLeftOut }, options, note);
}

/** The rows of a table, of which the first `countMax` are checked and decide the types. */
async function typedRows(
  source: Source,
  layout: Layout,
  options: TableOptions,
  note: Listener["note"],
  countMax = Number.POSITIVE_INFINITY,
): Promise<Rows> {
  const names = namesOf(layout.labels, note);
  const keyAt = options.key === undefined ? -1 : indexOf(names, "--key", options.key);
  const { texts, columns } = columnsOf(names, options);
  /** The columns with empty cells that `--null` does not cover. */
  const gaps = new Set<number>();
  const nulls = new Nulls(options.nulls, names);
  let [count, keyless, longestSize] = [0, 0, -1];
  let longest: Cells | undefined;
  for await (const rows of dataOf(source, layout, options, note)) {
    for (const row of rows.slice(0, countMax - count)) {
      let chars = 0;
      for (const { at, column } of columns) {
        const cell = row.cells[at] ?? "";
        chars += cell.length;
        if (row.cells[at] === undefined || nulls.match(at, cell)) continue;
        if (cell === "") gaps.add(at);
        else column.see(cell, row.line);
      }
      const size =
        chars < MEASURED_CHARS_MIN ? chars : Buffer.byteLength(JSON.stringify(row.cells));
      if (size > longestSize) [longest, longestSize] = [row, size];
      if (keyAt >= 0 && keyOf(row, keyAt, nulls) === undefined) keyless += 1;
      count += 1;
    }
  }
  const isWhole = countMax === Number.POSITIVE_INFINITY;
  const kept = columns.filter(({ at, column }) => layout.labels[at] !== "" || !column.isEmpty);
  const hasCommas = kept.some(({ at, column }) => column.hasCommas && !texts.includes(at));
  const signs = decimalSigns(layout.dialect, hasCommas);
  const doubts: string[] = [];
  for (const { name, at, column } of kept) {
    if (layout.labels[at] === "") note(`Column ${at + 1} has no name, and is called ${name}`);
    const remark = texts.includes(at) ? undefined : column.settle(signs);
    if (remark === undefined) continue;
    if (column.isDoubtful) doubts.push(`The column ${shown(name)} ${remark}`);
    else note(`The column ${shown(name)} ${remark}`);
  }
  if (isWhole && doubts.length > 0) throw layout.ofUnits ?? new BadInput(doubts.join("\n"));
  if (count > 0) for (const sentence of notesOfStrings(kept, texts, gaps)) note(sentence);
  const isText = (at: number): boolean =>
    columns[at]?.column.type === "text" && !columns[at].column.isEmpty;
  for (const sentence of nulls.notes(isText)) note(sentence);
  const members = kept.map((one, i) => ({
    ...one,
    start: `${i === 0 ? "" : ","}${JSON.stringify(one.name)}:`,
  }));
  const rowOf = (row: Cells): Row => {
    let value = "{";
    for (const { at, column, start } of members) {
      const cell = row.cells[at];
      value += start + (cell === undefined || nulls.match(at, cell) ? "null" : column.write(cell));
    }
    return { line: row.line, cells: row.cells, key: keyOf(row, keyAt, nulls), value: `${value}}` };
  };
  return {
    details: {
      format: layout.dialect.separator === "\t" ? "tsv" : "csv",
      separator: layout.dialect.separator,
      header_line: layout.header === undefined ? null : layout.firstLine,
      columns: Object.fromEntries(kept.map(({ name, column }) => [name, column.type])),
    },
    count,
    keyless,
    longest: longest && rowOf(longest),
    table: {
      // A grown file may need an option that confirms how it is read, and must still continue.
      reading: JSON.stringify([
        names,
        { ...options, texts: [], trustsQuotes: undefined, keepsTotal: undefined },
      ]),
      typedBy: (first) => typedRows(source, layout, options, () => undefined, first),
    },
    async *read() {
      for await (const rows of dataOf(source, layout, options, note)) yield rows.map(rowOf);
    },
  };
}

/** A column of a table, at its place in a row. */
interface Placed {
  readonly name: string;
  readonly at: number;
  readonly column: Column;
}

/** The columns with the types that the options give them, and the places of those in `--text`. */
function columnsOf(
  names: readonly string[],
  options: TableOptions,
): { readonly texts: readonly number[]; readonly columns: readonly Placed[] } {
  const texts = indexesOf(names, "--text", options.texts);
  const numbers = indexesOf(names, "--number", options.numbers);
  const both = numbers.find((at) => texts.includes(at));
  if (both !== undefined) throw new BadInput(`--number ${names[both]}: must not be in --text too`);
  const booleans = indexesOf(names, "--boolean", options.booleans ?? []);
  const twice = booleans.find((at) => texts.includes(at) || numbers.includes(at));
  if (twice !== undefined)
    throw new BadInput(`--boolean ${names[twice]}: must not be in --text or --number too`);
  const columns = names.map((name, at) => {
    const [isNumbers, isBooleans] = [numbers.includes(at), booleans.includes(at)];
    return {
      name,
      at,
      column: new Column(name, { decimal: options.decimal, isNumbers, isBooleans }),
    };
  });
  return { texts, columns };
}

/** One note each for the columns that are empty, and for those whose strings may be meant as booleans or as null. */
function* notesOfStrings(
  columns: readonly Placed[],
  texts: readonly number[],
  gaps: ReadonlySet<number>,
): Generator<string> {
  const about = (some: typeof columns, one: string, several: string): string =>
    `The column${some.length > 1 ? "s" : ""} ${some.map(({ name }) => shown(name)).join(", ")} ${some.length > 1 ? several : one}`;
  const empty = columns.filter(({ column }) => column.isEmpty);
  if (empty.length > 0) yield `${about(empty, "is", "are")} empty in every row`;
  const open = columns.filter(({ at, column }) => !texts.includes(at) && !column.isEmpty);
  const flags = open.filter(({ column }) => column.looksBoolean);
  const option = `--boolean=${typedWord(flags.map(({ name }) => name).join())}`;
  if (flags.length > 0)
    yield `${about(flags, "has", "have")} true and false, which are stored as strings; ${option} makes booleans of them`;
  const holed = open.filter(({ at, column }) => gaps.has(at) && column.type === "text");
  if (holed.length > 0)
    yield `${about(holed, "has", "have")} empty cells, which are stored as empty strings; --null '' makes null of them`;
}

function keyOf({ cells, line }: Cells, at: number, nulls: Nulls): string | undefined {
  const key = at < 0 ? "" : (cells[at] ?? "");
  checkKey(key, line);
  return key === "" || nulls.match(at, key) ? undefined : key;
}

/**
 * What the separator says about decimal signs. Semicolons are the separators of countries with decimal commas. Elsewhere
 * a comma may as well make a list. A column with such commas casts doubt on the others, and proves nothing.
 */
function decimalSigns({ separator }: Dialect, hasCommas: boolean): Parameters<Column["settle"]>[0] {
  if (separator === ";") return { usual: [], mayHaveLists: false };
  return { usual: hasCommas ? [] : ["point"], mayHaveLists: true };
}

function indexOf(names: readonly string[], option: string, name: string): number {
  if (names.includes(name)) return names.indexOf(name);
  throw new BadInput(
    `${option} ${name}: must be one of the columns ${names.map(shown).join(", ")}`,
  );
}

/** The columns in a list that was split at commas, which a name can contain too. */
function indexesOf(names: readonly string[], option: string, parts: readonly string[]): number[] {
  const [first] = parts;
  if (first === undefined) return [];
  const fits = (one: string) => one.split(",").every((part, at) => part.trim() === parts[at]);
  const name = names.includes(first) ? first : (names.find(fits) ?? first);
  return [
    indexOf(names, option, name),
    ...indexesOf(names, option, parts.slice(name.split(",").length)),
  ];
}

async function layoutOf(
  source: Source,
  head: string,
  { hasQuotes, headerLine, names, ...options }: TableOptions,
  note: Listener["note"],
): Promise<Layout> {
  const dialectOf = (text: string): Dialect => ({
    separator: options.separator ?? separatorOf(text, hasQuotes),
    hasQuotes,
  });
  const table =
    (headerLine ?? names) === undefined
      ? withoutComments(head, dialectOf)
      : head
          .split("\n")
          .slice((headerLine ?? 1) - 1)
          .join("\n");
  const dialect = dialectOf(table);
  const sample = sampleOf(table, dialect);
  if (names !== undefined && headerLine === undefined)
    return {
      dialect,
      firstLine: sample[0]?.line ?? 1,
      header: undefined,
      labels: names,
      isPadded: false,
    };
  const { line: firstLine = 1, ofUnits = undefined } =
    headerLine === undefined ? (headerOf(sample, note) ?? {}) : { line: headerLine };
  if (headerLine === undefined && table !== head) note(noteOfTitles(firstLine));
  let header: readonly string[] = [];
  for await (const [row] of cellsOf(source.read(), dialect, firstLine)) {
    if (row === undefined) continue;
    header = row.cells;
    break;
  }
  if (header.length > COLUMNS_MAX)
    throw new BadInput(`has more than ${COLUMNS_MAX} columns`, firstLine);
  const isPadded =
    options.mayTrim && header.length > 1 && header.slice(1).every((cell) => cell.startsWith(" "));
  if (isPadded)
    note(
      "The header has spaces after its separators, so all cells are trimmed; --no-trim keeps them",
    );
  const labels = names ?? header.map((cell) => (isPadded ? unpadded(cell) : cell.trim()));
  return { dialect, firstLine, header, labels, isPadded, ofUnits };
}

/** The parser sees no quotes after a space. */
function unpadded(cell: string): string {
  const text = cell.trim();
  return /^ +".*" *$/.test(cell) ? text.slice(1, -1).replaceAll('""', '"') : text;
}

/** Gives each column a name of its own. */
function namesOf(labels: readonly string[], note: Listener["note"]): readonly string[] {
  const taken = new Set(labels);
  const seen = new Set([""]);
  return labels.map((label, at) => {
    if (!seen.has(label)) {
      seen.add(label);
      return label;
    }
    let name = `${label || "column"}_${at + 1}`;
    while (taken.has(name)) name += "_";
    taken.add(name);
    if (label !== "")
      note(`Column ${at + 1} repeats the name ${shown(label)}, and is called ${shown(name)}`);
    return name;
  });
}

/** Yields the rows below the header. Throws `BadInput` for one that does not fit the columns. */
async function* dataOf(
  source: Source,
  { dialect, firstLine, header, labels, isPadded, isLeftOut }: Layout,
  { takesShortRows, keepsHeaders, trustsQuotes }: TableOptions,
  note: Listener["note"],
): AsyncGenerator<readonly Cells[]> {
  const named = labels.findLastIndex((label) => label !== "") + 1;
  let headers = 0;
  // Two stray quotes in one column join the rows between them into a row that still fits. The cell then begins with the
  // rest of one row, and ends with the start of another.
  const isRows = (cell: string, at: number): boolean => {
    if (!cell.includes("\n")) return false;
    const widths = cell.split("\n").map((part) => part.split(dialect.separator).length);
    const [first = 0] = widths;
    const fits = takesShortRows || (first >= named - at && first <= labels.length - at);
    return fits && widths.at(-1) === at + 1;
  };
  const isData = ({ cells, line }: Cells): boolean => {
    if (isLeftOut?.(line)) return false;
    // Files that were joined repeat their header, and its byte order mark.
    const isHeader = header?.every(
      (cell, at) => cell === cells[at] || `\ufeff${cell}` === cells[at],
    );
    if (isHeader && (headers === 0 || (named > 1 && !keepsHeaders))) {
      if (++headers === 2)
        note(
          `Line ${line} repeats the header; such lines are left out, unless you give --keep-headers`,
        );
      return false;
    }
    if (!trustsQuotes && cells.some(isRows))
      throw new BadInput(
        "starts a quoted cell that looks like several rows: --quotes reads it as one cell, and --no-quotes reads quotes as ordinary characters",
        line,
      );
    const isLong =
      cells.length > labels.length && cells.slice(labels.length).join("").trim() !== "";
    if (!isLong && (cells.length >= named || takesShortRows)) return true;
    const cure = isLong
      ? `put cells with ${shown(dialect.separator)} in quotes, or see --separator and --header-line`
      : "fix or delete it, or fill it with nulls with --short-rows";
    const found = shown(cells.join(dialect.separator));
    throw new BadInput(
      `has ${cells.length} cells for ${labels.length} columns, ${found}: ${cure}`,
      line,
    );
  };
  for await (const rows of cellsOf(source.read(), dialect, firstLine)) {
    const data = rows.filter(isData);
    yield isPadded ? data.map(({ cells, line }) => ({ cells: cells.map(unpadded), line })) : data;
  }
}
