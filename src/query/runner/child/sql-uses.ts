// Finds the fields that a statement names, and tells from their neighbouring words what it does with them.

import { truncatesToDays, type Use } from "../../operators/mod.ts";
import { COMPOUND, type Side, type Span } from "./sql-comparisons.ts";
import {
  type Column,
  type Field,
  type FieldColumns,
  hasOwnSpelling,
  Scopes,
} from "./sql-scopes.ts";
import { BEFORE_OPERAND, comparisonAt, type Operand, sqlOf, type Word } from "./sql-words.ts";

/** A use of a field, with the sides of its comparison if it is one. */
export interface FieldUse extends Pick<Use, "kind"> {
  readonly field: Field;
  readonly sides: readonly Operand[];
}

const isTyped = ({ type }: Field): boolean => type !== undefined;
const chosenAt = (field: Field, open: number): Field => ({
  ...field,
  choices: [...(field.choices ?? []), open],
});
const mixed = (field: Field): Field => ({ ...field, isMixed: true });
const withOtherValues = (column: Column): Column => ({
  ...column,
  fields: new Set(column.fields.values().map(mixed)),
});
const oneOf = (words: string): ReadonlySet<string> => new Set(words.split(" "));
const ARITHMETIC = oneOf("+ - * / %");
const COMPUTING = oneOf(
  "sum total avg stddev stddev_samp stddev_pop median percentile percentile_cont percentile_disc round abs ceil ceiling floor trunc sqrt pow power exp ln log log10 log2 mod sign",
);
/** With constants as their further arguments, these give a field again. */
const PASSING = oneOf(
  "json_extract coalesce ifnull nullif replace trim ltrim rtrim substr substring lower upper",
);
const DATING = oneOf(
  "date time datetime julianday unixepoch strftime to_time date_trunc date_part",
);
const RESULTS = new Map<string, Field["type"]>([
  ["date", "date"],
  ["datetime", "time"],
  ["to_time", "instant"],
]);
/** Over a window, these give a value of their first argument, or a default. */
const PICKING = oneOf("lag lead first_value last_value nth_value min max");
/** These give one of their arguments. */
const CHOOSING = oneOf("min max coalesce ifnull nullif");
const FIELD_CHARS_MAX = 500;
const COLUMN_FIELDS_MAX = 16;
/** Each use may cost a query. Beyond so many, only times and booleans are followed, for their comparisons. */
const USES_MAX = 200;

/** The uses of fields in one statement. */
export class FieldUses {
  readonly all: FieldUse[] = [];
  /** The paths into `value`, each with the SQL that reads it as JSON. */
  readonly paths: { readonly table: string; readonly name: string; readonly sql: string }[] = [];
  /** The calls of date functions whose other arguments are constants. */
  readonly dateCalls: (Field & { readonly argument: Field })[] = [];
  /** The built-in columns that are read as a whole, with their names as `sql`. */
  readonly builtIns: Pick<Field, "table" | "sql">[] = [];
  /** The names that are no column of the tables in their `select`, with each of these tables. */
  readonly foreign: Pick<Field, "table" | "sql">[] = [];
  /** The columns of each name that `using` or `natural` joins. */
  readonly shared: (readonly Column[])[] = [];
  readonly #sql: string;
  readonly #words: readonly Word[];
  readonly #scopes: Scopes;
  /** The fields with a type that each expression gives, by its span. */
  readonly #typed = new Map<string, Field[]>();
  /** The fields in each column of a `select`, by its index. */
  readonly #selected = new Map<number, Field[][]>();
  /** The columns of the query being read, which the parts of a `union` share, and the place of the current one. */
  #columns: Column[] = [];
  #place = 0;
  /** The number of its parts. */
  #parts = 1;

  constructor(
    sql: string,
    words: readonly Word[],
    tables: readonly string[],
    columns: FieldColumns,
  ) {
    this.#sql = sql;
    this.#words = words;
    this.#scopes = new Scopes(words, tables, columns);
    // A subquery names its columns after the words that use them. Each `select` is read in the order of its end.
    const endOf = ({ select }: Word): number => (words[select]?.group.close ?? -1) >>> 0;
    const queries = Map.groupBy(words.keys(), (i) => endOf(words[i] as Word));
    for (const [, places] of [...queries].sort(([one], [other]) => one - other)) this.#read(places);
  }

  /** The fields with a type that one side of a comparison gives. */
  fieldsOf({ span, column }: Side): readonly Field[] {
    if (column === undefined) return this.#typed.get(`${span}`) ?? [];
    return this.#columnsAt(span[0])[column.place]?.filter(isTyped) ?? [];
  }

  /** The number of columns of the `select`, subquery or table that begins at an index; 0 if that is not known. */
  readonly columnCount = (first: number): number => this.#columnsAt(first).length;

  #columnsAt(first: number): readonly (readonly Field[])[] {
    return (
      this.#selected.get(first) ?? this.#scopes.columnsAt(first).map(({ fields }) => [...fields])
    );
  }

  get #isFull(): boolean {
    return this.all.length >= USES_MAX;
  }

  #read(places: readonly number[]): void {
    this.#columns = [];
    this.#parts = 1 + places.filter((i) => COMPOUND.test(this.#text(i))).length;
    for (const i of places) {
      const { text, name, clause, select, value, group } = this.#words[i] as Word;
      if (text === "select") this.#place = 0;
      // A recursive part reads the columns of the parts before it, and its own values.
      if (COMPOUND.test(text)) this.#scopes.define(group.open, this.#columns.map(withOtherValues));
      const isLast =
        clause === "select" &&
        /^(?:|[,)]|from|where|union|intersect|except)$/.test(this.#text(i + 1));
      const qualifier = this.#text(i - 1) === "." ? this.#words[i - 2]?.name : undefined;
      const isAlias = isLast && !BEFORE_OPERAND.test(this.#text(i - 1));
      if (!isAlias) this.#visit(i, qualifier);
      if (text === "natural") this.#noteShared(select);
      else if (this.#text(group.open - 1) === "using") this.#noteShared(select, name);
      if (!isLast) continue;
      for (const ended of text === "*"
        ? this.#scopes.all(select, qualifier)
        : [{ name: isAlias || value === undefined ? name : "", fields: [] }]) {
        this.#add(select, ended.fields).name ??= ended.name;
        this.#place += 1;
      }
    }
    const selects = places.flatMap((i) => (this.#selected.has(i) ? i : []));
    const columns = this.#columns.map((column, place) => {
      const typed = selects.filter((i) => this.#selected.get(i)?.[place]?.some(isTyped));
      const isWhole = this.#parts === 1 || typed.length === this.#parts;
      return isWhole ? column : withOtherValues(column);
    });
    this.#scopes.define(this.#words[places[0] ?? 0]?.group.open ?? -1, columns);
  }

  /** Adds fields to the current column. What follows `except` is no part of the result. */
  #add(select: number, fields: Iterable<Field>): Column {
    const selected = this.#selected.getOrInsert(select, []);
    selected[this.#place] = [...(selected[this.#place] ?? []), ...fields].slice(
      0,
      COLUMN_FIELDS_MAX,
    );
    const column = this.#columns[this.#place] ?? { fields: new Set() };
    this.#columns[this.#place] = column;
    for (const field of this.#text(select - 1) === "except" ? [] : fields)
      if (column.fields.size < COLUMN_FIELDS_MAX) column.fields.add(field);
    return column;
  }

  #text(i: number): string {
    return this.#words[i]?.text ?? "";
  }

  #isItem(from: number, to: number): boolean {
    return (
      /^(?:,|by|select|distinct|all)$/.test(this.#text(from - 1)) &&
      /^(?:$|[,)"`[\w])/.test(this.#text(to + 1)) &&
      !/^(?:is|in|not|like|glob|between|and|or)$/.test(this.#text(to + 1))
    );
  }

  #visit(i: number, qualifier: string | undefined): void {
    const { text, name, select, clause, value, group } = this.#words[i] as Word;
    const isSorted =
      group === this.#words[select]?.group &&
      /^(?:group|order)$/.test(clause) &&
      this.#isItem(i, i);
    const isName =
      value === undefined &&
      /^[\p{L}_"`[]/u.test(text) &&
      (text !== "end" || qualifier !== undefined);
    if (/^[(.]$/.test(this.#text(i + 1)) || !(isName || isSorted)) return;
    const own = qualifier
      ? undefined
      : this.#columns.find((one, at) => (isName ? one.name === name : at + 1 === value));
    const column = (isSorted && own) || (this.#scopes.find(select, qualifier, name) ?? own);
    const isRead =
      this.#text(i + 1).startsWith("->") || this.#text(group.open - 1).startsWith("json");
    const isWhole = name !== "value" || !isRead;
    if (isName && !qualifier && !own && BEFORE_OPERAND.test(this.#text(i - 1)))
      this.#noteForeign(select, name);
    const isKeyword = this.#text(i + 1) === "by" || clause === "limit";
    if (column?.builtInOf !== undefined && isWhole && !isKeyword)
      this.builtIns.push({ table: column.builtInOf, sql: name });
    for (const field of [...(column?.fields ?? [])])
      if (!this.#isFull || field.type !== undefined) this.#follow(field, qualifier ? i - 2 : i, i);
  }

  #noteForeign(select: number, name: string): void {
    const columns = this.#scopes.all(select, undefined);
    if (columns.some((one) => one.name === name)) return;
    for (const table of new Set(columns.flatMap(({ builtInOf }) => builtInOf ?? [])))
      this.foreign.push({ table, sql: name });
  }

  /** @param only The name in `using`. Without one, all names count. */
  #noteShared(select: number, only?: string): void {
    for (const [name, columns] of Map.groupBy(
      this.#scopes.all(select, undefined),
      (one) => one.name,
    ))
      if (columns.length > 1 && name === (only ?? name)) this.shared.push(columns);
  }

  #written(from: number, to: number): string {
    return this.#sql.slice(this.#words[from]?.at, this.#words[to]?.end);
  }

  /** Makes the words around a field a part of it; undefined if that is too long. */
  #widened(field: Field, [from, to]: Span, [first, last]: Span): Field | undefined {
    const [before, after] = [this.#words.slice(first, from), this.#words.slice(to + 1, last + 1)];
    const sql = [...before.map(sqlOf), field.sql, ...after.map(sqlOf)].join(" ");
    const { column, table } = field;
    return sql.length > FIELD_CHARS_MAX
      ? undefined
      : { column, table, sql, written: this.#written(first, last) };
  }

  #widen(field: Field, inner: Span, outer: Span): void {
    const wide = this.#widened(field, inner, outer);
    if (wide !== undefined) this.#follow(wide, ...outer);
  }

  #notePath({ sql, table }: Field, path: Word | undefined): void {
    if (sql === "value" && typeof path?.value === "string")
      this.paths.push({ table, name: path.value, sql: `value -> ${sqlOf(path)}` });
  }

  /** Notes a call of a date function. Its result is compared as a time, unless statements without fields rely on its text. */
  #leaveDateCall(argument: Field, inner: Span, [first, last]: Span, isConstant: boolean): void {
    const call = isConstant ? this.#widened(argument, inner, [first, last]) : undefined;
    if (call !== undefined) this.dateCalls.push({ ...call, argument });
    const [name, unit] = [this.#text(first), this.#words[first + 2]?.value];
    const ofTrunc = unit === undefined ? undefined : truncatesToDays(unit) ? "date" : "time";
    const type = name === "date_trunc" ? ofTrunc : argument.type && RESULTS.get(name);
    if (type !== undefined) {
      const { written, sql, column, table } = call ?? argument;
      this.#follow({ written, sql, column, table, type }, first, last);
    }
  }

  /** Follows a field outwards, and notes its uses on the way. */
  #follow(field: Field, from: number, to: number): void {
    if (field.type !== undefined) this.#typed.getOrInsert(`${[from, to]}`, []).push(field);
    const [before, after] = [this.#text(from - 1), this.#text(to + 1)];
    const isPath = after.startsWith("->");
    if (!isPath && (before === "||" || after === "||" || before.startsWith("->"))) return;
    if (isPath || ARITHMETIC.has(before) || ARITHMETIC.has(after)) {
      if (isPath) this.#notePath(field, this.#words[to + 2]);
      else this.#note(field, "compute");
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
      group: { open, close },
    } = this.#words[from] as Word;
    const [before, after, call] = [this.#text(from - 1), this.#text(to + 1), this.#text(open - 1)];
    if (clause !== "") {
      if (!this.#isItem(from, to)) return;
      if (clause === "select") this.#add(select, [field]);
      // A subquery in an expression gives the value of its one column.
      const isValue =
        clause === "select" &&
        open === select - 1 &&
        this.#words[open]?.clause !== "from" &&
        BEFORE_OPERAND.test(call);
      if (isValue && open >= 0 && field.type !== undefined)
        this.#follow(this.#parts > 1 ? mixed(field) : field, open, close);
      if (
        clause === "select"
          ? this.#text(select + 1) === "distinct"
          : /^(?:order|group|partition)$/.test(clause)
      )
        this.#note(field, clause === "order" ? "order" : "equal");
    } else if (/^(?:then|else) (?:when|else|end)$/.test(`${before} ${after}`))
      this.#follow(chosenAt(field, open), open, close);
    else if (/^(?:[(,]|distinct) (?:[,)]|as)$/.test(`${before} ${after}`)) {
      const isConstant = ({ text, value }: Word): boolean => text === "," || value !== undefined;
      const others = [...this.#words.slice(open + 1, from), ...this.#words.slice(to + 1, close)];
      if (DATING.has(call))
        this.#leaveDateCall(field, [from, to], [open - 1, close], others.every(isConstant));
      if (call === "json_extract" && before === "(") this.#notePath(field, this.#words[to + 2]);
      if (call === "min" || call === "max") this.#note(field, "order");
      if (COMPUTING.has(call) || (call === "cast" && !/text|char|lob/.test(this.#text(to + 2))))
        this.#note(field, "compute");
      else if (before === "distinct" && !PICKING.has(call)) this.#note(field, "equal");
      else if (
        before === "(" &&
        PASSING.has(call) &&
        !(CHOOSING.has(call) && hasOwnSpelling(field)) &&
        this.#words.slice(to + 1, close).every(isConstant)
      )
        this.#widen(field, [from, to], [open - 1, close]);
      else if (PICKING.has(call) && (before === "," ? hasOwnSpelling(field) : isTyped(field)))
        this.#follow(chosenAt(field, open), open - 1, this.#endOfCall(close));
      else if (CHOOSING.has(call) || (/^i?if$/.test(call) && before === ","))
        this.#follow(chosenAt(field, open), open - 1, close);
      else if (before + after === "()" && BEFORE_OPERAND.test(call))
        this.#follow(field, open, close);
    }
  }

  /** The last word of a call with its `filter` and its `over`. */
  #endOfCall(close: number): number {
    if (!/^(?:filter|over)$/.test(this.#text(close + 1))) return close;
    return this.#text(close + 2) === "("
      ? this.#endOfCall(this.#words[close + 3]?.group.close ?? close + 3)
      : close + 2;
  }

  #note(field: Field, kind: Use["kind"], sides: readonly Operand[] = []): void {
    if (!this.#isFull) this.all.push({ field, kind, sides });
  }
}
