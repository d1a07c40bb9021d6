// Writes the result rows of an SQL statement as JSON, as lines of JSON, or as CSV.

import type { SqlRequest } from "../sql-request.ts";

/** A value in a result row: a string, or the JSON of anything else. */
export type Cell = null | string | { readonly json: string };

/** Formats the result of an SQL statement as text in one output format. */
export interface RowWriter {
  /** The text of the reply before the first result row. */
  readonly beginning: string;
  /** Formats one result row of an SQL statement. */
  row(cells: readonly Cell[], isFirst: boolean): string;
  /** Returns the text of the reply after the last result row. */
  ending(stats: string): string;
}

const jsonOf = (cell: Cell): string =>
  typeof cell === "string" || cell === null ? JSON.stringify(cell) : cell.json;

/** Formats a CSV field. Null becomes an empty field, and an empty text becomes two quotes. */
function csvOf(cell: Cell): string {
  if (cell === null) return "";
  const text = typeof cell === "string" ? cell : cell.json;
  return text === "" || /[",\n\r]/.test(text) ? `"${text.replaceAll('"', '""')}"` : text;
}

/** Whether a spreadsheet would run a text: a formula, or a sign followed by the call of a function or, as `program|…!`, of a program. */
function isFormula(text: string): boolean {
  const first = /^\s*([=+@-])/.exec(text)?.[1];
  if (first === undefined) return false;
  return first === "=" || /\p{L}[\d._]*\s*\(|^[^|]*\|[^!]*!/u.test(text);
}

/** Puts an apostrophe before a formula, so that a spreadsheet shows it as text. */
const guarded = (cell: Cell): Cell =>
  typeof cell === "string" && isFormula(cell) ? `'${cell}` : cell;

/** Makes the names of columns unique: a repeated one gets a number. @param keyOf Tells which names count as the same. */
export function distinctNames(
  names: readonly string[],
  keyOf = (name: string): string => name,
): readonly string[] {
  const seen = new Set<string>();
  return names.map((name) => {
    let distinct = name;
    for (let i = 1; seen.has(keyOf(distinct)); i++) distinct = `${name}:${i}`;
    seen.add(keyOf(distinct));
    return distinct;
  });
}

/** Creates the writer of SQL result rows for an output format. @param names The unique names of the columns. */
export function rowWriter(
  { form, keepsFormulas }: Pick<SqlRequest, "form" | "keepsFormulas">,
  names: readonly string[],
): RowWriter {
  const columns = JSON.stringify(names);
  if (form === "csv") {
    const fieldOf = keepsFormulas ? csvOf : (cell: Cell): string => csvOf(guarded(cell));
    // RFC 4180 §2 ends lines with CRLF. A single null gets quotes, because readers skip empty lines.
    const line = (cells: readonly Cell[]): string => `${cells.map(fieldOf).join(",") || '""'}\r\n`;
    return { beginning: line(names), row: line, ending: () => "" };
  }
  if (form === "json")
    return {
      beginning: `{"ok":true,"columns":${columns},"rows":[`,
      row: (cells, isFirst) => `${isFirst ? "" : ","}[${cells.map(jsonOf).join(",")}]`,
      ending: (stats) => `],"stats":${stats}}\n`,
    };
  const keys = names.map((name, i) => `${i === 0 ? "" : ","}${JSON.stringify(name)}:`);
  return {
    beginning: "",
    row: (cells) => `{"row":{${cells.map((cell, i) => `${keys[i]}${jsonOf(cell)}`).join("")}}}\n`,
    ending: (stats) => `{"ok":true,"columns":${columns},"stats":${stats}}\n`,
  };
}
