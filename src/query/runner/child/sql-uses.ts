// Finds the fields that a statement names, and tells from their neighbouring words what it does with them.

import type { Use } from "../../operators/mod.ts";
import { comparisonAt, type Operand, sqlOf, type Word } from "./sql-words.ts";

/** An expression over one column of some tables, and otherwise only constants. */
export interface Field {
  /** As the statement spells it. */
  readonly written: string;
  /** The same without its table and without parameters. */
  readonly sql: string;
  readonly column: string;
  readonly tables: readonly string[];
}

/** A use of a field, with the sides of its comparison if it is one. */
export interface FieldUse extends Pick<Use, "kind"> {
  readonly field: Field;
  readonly sides: readonly Operand[];
}

type Span = readonly [first: number, last: number];

const oneOf = (words: string): ReadonlySet<string> => new Set(words.split(" "));
const COLUMNS = oneOf("value key headers time_ms event_time_ms");
const ARITHMETIC = oneOf("+ - * / %");
const COMPUTING = oneOf(
  "sum total avg median percentile percentile_cont percentile_disc round abs ceil ceiling floor trunc sqrt pow power exp ln log log10 log2 mod sign",
);
/** With constants as their further arguments, these give a field again. */
const PASSING = oneOf(
  "json_extract coalesce ifnull nullif replace trim ltrim rtrim substr substring lower upper",
);
/** These give one of their arguments. */
const CHOOSING = oneOf("min max coalesce ifnull");
/** After these, parentheses are no call. */
const BEFORE_OPERAND =
  /^(?:|[-+*/%<>=!|&~(,.]+|select|distinct|where|having|on|by|and|or|not|when|then|else)$/;
const FIELD_CHARS_MAX = 500;
const NAMESAKES_MAX = 16;
const USES_MAX = 200;

/** The uses of fields in one statement. */
export class FieldUses {
  readonly all: FieldUse[] = [];
  readonly #sql: string;
  readonly #words: readonly Word[];
  /** By a table's name or alias, and by the index of a `select`. */
  readonly #tables = new Map<string | number, readonly string[]>();
  /** The fields behind the columns of the subqueries read so far, by name. A name may stand for several. */
  readonly #named = new Map<string, readonly Field[]>();
  /** The same for the query being read, by number. The parts of a `union` share their columns. */
  #columns: { name?: string; readonly fields: Field[] }[] = [];

  constructor(sql: string, words: readonly Word[], tables: readonly string[]) {
    this.#sql = sql;
    this.#words = words;
    for (const [i, { name, clause, select }] of words.entries()) {
      const table =
        clause === "from" &&
        this.#text(i + 1) !== "." &&
        tables.find((one) => one.toLowerCase() === name);
      const alias = words[this.#text(i + 1) === "as" ? i + 2 : i + 1]?.name ?? name;
      if (table)
        for (const key of [name, alias, select])
          this.#tables.set(key, [...new Set(this.#tables.get(key)).add(table)]);
    }
    // The rows of `json_each` have a `key` and a `value` too.
    const unknown = /json_(?:each|tree)/i.test(sql) ? [] : tables;
    // A subquery names its columns after the words that use them. Each `select` is read in the order of its end.
    const endOf = ({ select }: Word): number => (words[select]?.group.close ?? -1) >>> 0;
    const queries = Map.groupBy(words.keys(), (i) => endOf(words[i] as Word));
    for (const [, places] of [...queries].sort(([one], [other]) => one - other))
      this.#read(places, unknown);
  }

  #read(places: readonly number[], unknown: readonly string[]): void {
    const [words, mentioned] = [this.#words, new Set<string>()];
    this.#columns = [];
    for (const i of places) {
      const { name, clause, item } = words[i] as Word;
      const isLast = clause === "select" && /^(?:|[,)]|from)$/.test(this.#text(i + 1));
      const isAlias =
        isLast && (this.#text(i - 1) === ")" || !BEFORE_OPERAND.test(this.#text(i - 1)));
      if (!isAlias && this.all.length < USES_MAX) {
        mentioned.add(name);
        this.#visit(i, unknown);
      }
      if (isLast) this.#column(item).name ??= name;
    }
    // As in `with sales(day, amount) as (…)`.
    const open = words[places[0] ?? 0]?.group.open ?? -1;
    const list =
      this.#text(open - 1) === "as" && this.#text(open - 2) === ")"
        ? words[open - 3]?.group
        : undefined;
    this.#columns.forEach(({ name: own = "", fields }, item) => {
      const name = (list && words[list.open + 2 * item - 1]?.name) ?? own;
      const others = mentioned.has(name) ? [] : (this.#named.get(name) ?? []);
      this.#named.set(name, [...new Set([...others, ...fields])].slice(0, NAMESAKES_MAX));
    });
  }

  #column(item: number): { name?: string; readonly fields: Field[] } {
    this.#columns[item] ??= { fields: [] };
    return this.#columns[item];
  }

  #text(i: number): string {
    return this.#words[i]?.text ?? "";
  }

  #isItem(from: number, to: number): boolean {
    return (
      /^(?:,|by|select|distinct)$/.test(this.#text(from - 1)) &&
      /^(?:$|[,)"`[\w])/.test(this.#text(to + 1)) &&
      !/^(?:is|in|not|like|glob|between|and|or)$/.test(this.#text(to + 1))
    );
  }

  #visit(i: number, unknown: readonly string[]): void {
    const { name, select, clause, value } = this.#words[i] as Word;
    const isSorted = /^(?:group|order)$/.test(clause) && this.#isItem(i, i);
    if (
      /^[(.]$/.test(this.#text(i + 1)) ||
      (!isSorted && (value !== undefined || !/\p{L}/u.test(name)))
    )
      return;
    const from = this.#text(i - 1) === "." ? i - 2 : i;
    const tables = this.#tables.get(from < i ? (this.#words[from]?.name ?? "") : select);
    const own = this.#columns.find(
      (one, item) => one && (value === undefined ? one.name === name : item === value),
    )?.fields;
    const isColumn = COLUMNS.has(name) && (tables !== undefined || !this.#named.has(name));
    const below = isColumn
      ? [{ written: this.#written(from, i), sql: name, column: name, tables: tables ?? unknown }]
      : this.#named.get(name);
    for (const field of [...((isSorted ? (own ?? below) : (below ?? own)) ?? [])])
      this.#follow(field, from, i);
  }

  #written(from: number, to: number): string {
    return this.#sql.slice(this.#words[from]?.at, this.#words[to]?.end);
  }

  /** Makes the words around a field a part of it. */
  #widen(field: Field, [from, to]: Span, [first, last]: Span): void {
    const [before, after] = [this.#words.slice(first, from), this.#words.slice(to + 1, last + 1)];
    const sql = [...before.map(sqlOf), field.sql, ...after.map(sqlOf)].join(" ");
    if (sql.length <= FIELD_CHARS_MAX)
      this.#follow({ ...field, sql, written: this.#written(first, last) }, first, last);
  }

  /** Follows a field outwards, and notes its uses on the way. */
  #follow(field: Field, from: number, to: number): void {
    const [before, after] = [this.#text(from - 1), this.#text(to + 1)];
    const isPath = after.startsWith("->");
    if (!isPath && (before === "||" || after === "||" || before.startsWith("->"))) return;
    if (isPath || ARITHMETIC.has(before) || ARITHMETIC.has(after)) {
      if (!isPath) this.#note(field, "compute");
      const goesOn =
        (isPath || !ARITHMETIC.has(before)) && this.#words[to + 2]?.value !== undefined;
      if (goesOn) this.#widen(field, [from, to], [from, to + 2]);
      return;
    }
    const sides = comparisonAt(this.#words, from, to);
    if (sides === undefined) this.#leave(field, from, to);
    else if (sides[1]?.words[0]?.text !== "null")
      this.#note(
        field,
        sides.some(({ test = "" }) => /^[<>]=?$/.test(test)) ? "order" : "equal",
        sides,
      );
  }

  /** Follows a field out of the list, the call or the `case` in which it stands. */
  #leave(field: Field, from: number, to: number): void {
    const {
      clause,
      select,
      item,
      group: { open, close },
    } = this.#words[from] as Word;
    const [before, after, call] = [this.#text(from - 1), this.#text(to + 1), this.#text(open - 1)];
    if (clause !== "") {
      if (!this.#isItem(from, to)) return;
      if (clause === "select") this.#column(item).fields.push(field);
      if (
        clause === "select"
          ? this.#text(select + 1) === "distinct"
          : /^(?:order|group|partition)$/.test(clause)
      )
        this.#note(field, clause === "order" ? "order" : "equal");
    } else if (/^(?:then|else) (?:when|else|end)$/.test(`${before} ${after}`))
      this.#follow(field, open, close);
    else if (/^(?:[(,]|distinct) (?:[,)]|as)$/.test(`${before} ${after}`)) {
      const isConstant = ({ text, value }: Word): boolean => text === "," || value !== undefined;
      if (call === "min" || call === "max") this.#note(field, "order");
      if (COMPUTING.has(call) || (call === "cast" && !/text|char|lob/.test(this.#text(to + 2))))
        this.#note(field, "compute");
      else if (before === "distinct") this.#note(field, "equal");
      else if (
        before === "(" &&
        PASSING.has(call) &&
        this.#words.slice(to + 1, close).every(isConstant)
      )
        this.#widen(field, [from, to], [open - 1, close]);
      else if (CHOOSING.has(call) || (call === "iif" && before === ","))
        this.#follow(field, open - 1, close);
      else if (before + after === "()" && BEFORE_OPERAND.test(call))
        this.#follow(field, open, close);
    }
  }

  #note(field: Field, kind: Use["kind"], sides: readonly Operand[] = []): void {
    this.all.push({ field, kind, sides });
  }
}
