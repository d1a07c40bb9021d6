// Finds the fields that a statement names, and tells from their neighbouring words what it does with them.

import type { Use } from "../../operators/mod.ts";
import type { Word } from "./sql-words.ts";

/** An expression over one column of some tables, and otherwise only constants. */
export interface Field {
  /** As the statement spells it. */
  readonly written: string;
  /** The same without its table and without parameters. */
  readonly sql: string;
  readonly column: string;
  readonly tables: readonly string[];
}

/** A use of a field. For a comparison, `operands` are the places of the field and the constants, in their order. */
export interface FieldUse extends Use {
  readonly field: Field;
  readonly operands: readonly Pick<Word, "at" | "end" | "value">[];
}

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
const COMPARING = oneOf("< <= > >= = == != <> is in between");
/** After these, parentheses are no call. */
const BEFORE_OPERAND = /^(?:|\W+|select|distinct|where|having|on|by|and|or|not|when|then|else)$/;
const FIELD_CHARS_MAX = 500;
const USES_MAX = 200;

const sqlOf = ({ text, value }: Word): string =>
  typeof value === "string" ? `'${value.replaceAll("'", "''")}'` : `${value ?? text}`;

/** The uses of fields in one statement. */
export class FieldUses {
  readonly all: FieldUse[] = [];
  readonly #sql: string;
  readonly #words: readonly Word[];
  /** By a table's name or alias, and by the index of a `select`. */
  readonly #tables = new Map<string | number, readonly string[]>();
  /** By alias, and by `select` and column number. Undefined: it is something else. */
  readonly #named = new Map<string, Field | undefined>();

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
    for (const [, places] of [...Map.groupBy(words.keys(), (i) => endOf(words[i] as Word))].sort(
      ([one], [other]) => one - other,
    )) {
      let done = -1;
      for (const i of places)
        if (i > done && this.all.length < USES_MAX) done = this.#visit(i, unknown);
    }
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

  /** Returns the index of the last word that it has dealt with. */
  #visit(i: number, unknown: readonly string[]): number {
    const { name, select, clause, value } = this.#words[i] as Word;
    const from = this.#text(i - 1) === "." ? i - 2 : i;
    if (this.#text(i - 1) === "as") this.#named.set(name, undefined);
    if (/^[(.]$/.test(this.#text(i + 1)) || this.#text(i - 1) === "as") return i;
    const isOrdinal = value !== undefined && /^(?:group|order)$/.test(clause) && this.#isItem(i, i);
    const tables = this.#tables.get(from < i ? (this.#words[from]?.name ?? "") : select);
    const isColumn =
      COLUMNS.has(name) &&
      (!this.#named.has(name) || (tables && !(clause === "order" && this.#isItem(i, i))));
    const field = isColumn
      ? { written: this.#written(from, i), sql: name, column: name, tables: tables ?? unknown }
      : this.#named.get(isOrdinal ? `${select} ${name}` : name);
    return field === undefined ? i : this.#follow(field, from, i);
  }

  #written(from: number, to: number): string {
    return this.#sql.slice(this.#words[from]?.at, this.#words[to]?.end);
  }

  /** Widens a field over paths and calls, and notes its uses on the way. */
  #follow(field: Field, from: number, to: number): number {
    const words = this.#words;
    const wider = (first: number, last: number): number => {
      const sql = [
        ...words.slice(first, from).map(sqlOf),
        field.sql,
        ...words.slice(to + 1, last + 1).map(sqlOf),
      ].join(" ");
      return sql.length > FIELD_CHARS_MAX
        ? to
        : this.#follow({ ...field, sql, written: this.#written(first, last) }, first, last);
    };
    const [before, after] = [this.#text(from - 1), this.#text(to + 1)];
    if (after.startsWith("->"))
      return words[to + 2]?.value === undefined ? to : wider(from, to + 2);
    if (before === "||" || after === "||" || before.startsWith("->")) return to;
    if (ARITHMETIC.has(before) || ARITHMETIC.has(after)) return this.#note(field, "compute", to);
    if (this.#noteComparison(field, from, to)) return to;
    const { open, close } = (words[from] as Word).group;
    const isFirst = open >= 0 && from === open + (before === "distinct" ? 2 : 1);
    const call = isFirst && /^(?:[,)]|as)$/.test(after) ? this.#text(open - 1) : undefined;
    if (call === undefined) return this.#noteItem(field, from, to);
    if (COMPUTING.has(call) || (call === "cast" && !/text|char|lob/.test(this.#text(to + 2))))
      return this.#note(field, "compute", to);
    if (call === "min" || call === "max") {
      this.#note(field, "order", to);
      return after === ")" ? this.#follow(field, open - 1, close) : to;
    }
    if (before === "distinct") return this.#note(field, "equal", to);
    if (after === ")" && BEFORE_OPERAND.test(call)) return this.#follow(field, open, close);
    const isConstant = ({ text, value }: Word): boolean => text === "," || value !== undefined;
    return PASSING.has(call) && words.slice(to + 1, close).every(isConstant)
      ? wider(open - 1, close)
      : to;
  }

  #note(field: Field, kind: Use["kind"], to: number): number {
    this.all.push({ field, kind, tests: [], operands: [] });
    return to;
  }

  /** A field that stands alone in a list, or as a result of `case`. */
  #noteItem(field: Field, from: number, to: number): number {
    const { clause, select, item, group } = this.#words[from] as Word;
    const isResult =
      /^(?:then|else)$/.test(this.#text(from - 1)) &&
      /^(?:when|else|end)$/.test(this.#text(to + 1));
    const isBranch = this.#text(group.open - 1) === "iif" && this.#isItem(from, to);
    if ((isResult || isBranch) && COMPUTING.has(this.#text(group.open - (isBranch ? 3 : 1))))
      return this.#note(field, "compute", to);
    if (!this.#isItem(from, to)) return to;
    if (/^(?:order|group|partition)$/.test(clause))
      return this.#note(field, clause === "order" ? "order" : "equal", to);
    if (clause !== "select") return to;
    if (this.#text(select + 1) === "distinct") this.#note(field, "equal", to);
    this.#named.set(`${select} ${item}`, field);
    const at = this.#text(to + 1) === "as" ? to + 2 : to + 1;
    if (/^(?:|[,)]|from|over|filter|collate)$/.test(this.#text(at))) return to;
    this.#named.set(this.#words[at]?.name ?? "", field);
    return at;
  }

  #noteComparison(field: Field, from: number, to: number): boolean {
    const words = this.#words;
    const next = this.#text(to + 1) === "not" ? to + 2 : to + 1;
    const isAfter = COMPARING.has(this.#text(next));
    const operator = this.#text(isAfter ? next : from - 1);
    if (!COMPARING.has(operator)) return false;
    const first = this.#text(next + 1) === "not" ? next + 2 : next + 1;
    if (isAfter && this.#text(first) === "null") return true;
    let places: (readonly [string, number])[] = [[operator, first]];
    if (!isAfter)
      places = [[operator.replace(/[<>]/g, (sign) => (sign === "<" ? ">" : "<")), from - 2]];
    else if (operator === "between")
      places = [
        [">=", first],
        ["<=", first + 2],
      ];
    else if (operator === "in")
      for (
        let at = first + 1;
        words[at]?.value !== undefined && /^[(,]$/.test(this.#text(at - 1));
        at += 2
      )
        places.push(["=", at]);
    const constants = places.flatMap(([test, at]) => {
      const [word, beside] = [words[at], `${this.#text(at - 1)} ${this.#text(at + 1)}`];
      const isPart =
        /->|\|\|/.test(beside) || (typeof word?.value === "string" && /[-+*/%]/.test(beside));
      return word?.value === undefined ||
        isPart ||
        (operator === "between" && this.#text(at - 1) === "(")
        ? []
        : [{ ...word, value: word.value, test }];
    });
    const own = { at: words[from]?.at ?? 0, end: words[to]?.end ?? 0, value: undefined };
    this.all.push({
      field,
      kind: /^(?:[<>]=?|between)$/.test(operator) ? "order" : "equal",
      tests: constants.map(({ test, value }) => [test, value]),
      operands: isAfter ? [own, ...constants] : [...constants, own],
    });
    return true;
  }
}
