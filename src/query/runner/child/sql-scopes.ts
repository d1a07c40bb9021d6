// Tells which fields of records stand behind a name in a statement. Tables, subqueries and `with` are all lists of columns.

import { quoted, written } from "../../../base/lib/sql-name.ts";
import { aliasAfter, isSourceAt } from "./fields/names.ts";
import type { FieldColumn } from "./fields/tables.ts";
import type { Word } from "./sql-words.ts";

/** An expression over one column of a table, and otherwise only constants. */
export interface Field {
  /** As the statement spells it. */
  readonly written: string;
  /** The same without its table and without parameters. */
  readonly sql: string;
  readonly column: string;
  readonly table: string;
  /** Set if it is a field's own column, or gives dates or times as one does. `instant`: as `to_time` does. */
  readonly type?: FieldColumn["type"] | "instant" | undefined;
  readonly order?: string | undefined;
  /** The choices, such as `coalesce`, in which other values may take its place, each by the index of its `case` or parenthesis. */
  readonly choices?: readonly number[];
  /** Set if it shares a column of a compound query with values of no known type. */
  readonly isMixed?: true;
}

/** Whether a field's values have one spelling, to which whatever they are compared with must be converted. */
export const hasOwnSpelling = ({ type }: Field): boolean =>
  type === "time" || type === "date" || type === "instant" || type === "boolean";

/** It has several fields after `union` or `coalesce`, and none if it is computed in another way. */
export interface Column {
  name?: string | undefined;
  readonly fields: Set<Field>;
  /** Set for a built-in column of a table itself. */
  readonly builtInOf?: string;
}

const STORED = ["partition", "offset", "time_ms", "key", "value", "headers"];
const OF_JSON_EACH = ["key", "value"].map((name) => ({ name, fields: new Set<Field>() }));

/** The columns that tables have for fields. */
export type FieldColumns = ReadonlyMap<string, readonly FieldColumn[]>;

/** What each `select` of a statement reads from. */
export class Scopes {
  readonly #words: readonly Word[];
  /** By name, and for a subquery by the index of its parenthesis. */
  readonly #relations = new Map<string | number, readonly Column[]>();
  readonly #sources = new Map<
    number,
    { readonly key: string | number; readonly alias: string | undefined }[]
  >();

  constructor(words: readonly Word[], tables: readonly string[], columns: FieldColumns) {
    this.#words = words;
    const names = words.some(({ name }) => name === "event_time_ms")
      ? [...STORED, "event_time_ms", "header_list"]
      : STORED;
    for (const table of tables) {
      const builtIn = names.map((name) => {
        const isPosition = name === "partition" || name === "offset";
        const fields = isPosition ? [] : [{ written: name, sql: name, column: name, table }];
        return { name, fields: new Set<Field>(fields), builtInOf: table };
      });
      const own = (columns.get(table) ?? []).map(({ name, type: inferred, isBlank, order }) => {
        const type = isBlank ? undefined : inferred;
        const sql = quoted(name);
        const field = { written: written(name), sql, column: sql, table, type, order };
        return { name: name.toLowerCase(), fields: new Set([field]) };
      });
      this.#relations.set(table.toLowerCase(), [...builtIn, ...own]);
    }
    for (const [i, { select, name, text }] of words.entries())
      if (isSourceAt(words, i))
        this.#sources
          .getOrInsert(select, [])
          .push({ key: text === "(" ? i : name, alias: aliasAfter(words, i) });
  }

  /** Takes the columns of the query in the parentheses that open at an index. */
  define(open: number, columns: readonly Column[]): void {
    const words = this.#words;
    this.#relations.set(open, columns);
    let at = open - 1;
    while (/^(?:not|materialized)$/.test(words[at]?.text ?? "")) at -= 1;
    if (words[at]?.text !== "as") return;
    // As in `with sales(day, amount) as (…)`.
    const list = words[at - 1]?.text === ")" ? words[at - 2]?.group.open : undefined;
    const named = columns.map((one, i) =>
      list === undefined ? one : { ...one, name: words[list + 2 * i + 1]?.name },
    );
    this.#relations.set(words[(list ?? at) - 1]?.name ?? "", named);
  }

  /** The columns of the subquery or of the table that begins at an index. */
  columnsAt(i: number): readonly Column[] {
    const word = this.#words[i];
    return this.#relations.get(word?.text === "(" ? i : (word?.name ?? "")) ?? [];
  }

  /** The columns of `*` in a `select`. */
  all(select: number, qualifier: string | undefined): Column[] {
    const sources = this.#sources.get(select) ?? [];
    const by = sources.some(({ alias }) => alias === qualifier) ? "alias" : "key";
    return sources
      .filter((one) => qualifier === undefined || one[by] === qualifier)
      .flatMap(
        ({ key }) => this.#relations.get(key) ?? (/^json/.test(`${key}`) ? OF_JSON_EACH : []),
      );
  }

  /** Looks in a `select`, and then in those around it. */
  find(select: number, qualifier: string | undefined, name: string): Column | undefined {
    const outer = this.#words[this.#words[select]?.group.open ?? -1]?.select;
    return (
      this.all(select, qualifier).find((one) => one.name === name) ??
      (outer === undefined ? undefined : this.find(outer, qualifier, name))
    );
  }
}
