// Warns before the first row if the values of a field do not suit what the statement does with it.

import type { DatabaseSync } from "node:sqlite";
import { quoted } from "../../../base/lib/sql-name.ts";
import {
  READ_CHARS_MAX,
  type Sample,
  type Scalar,
  type ValueWarning,
  WHOLE_NUMBER,
  warningAbout,
} from "../../operators/mod.ts";
import { type Field, hasOwnSpelling } from "./sql-scopes.ts";
import { unmarked } from "./sql-text.ts";
import type { FieldUse } from "./sql-uses.ts";
import { type Operand, sqlOf } from "./sql-words.ts";

/** The rows of one table that are judged. */
const SAMPLE_ROWS = 5000;
const FIELDS_MAX = 32;
const ADVICE_CHARS_MAX = 1000;
/** With steps of this size, a sample meets every part of a pattern that repeats. */
const GOLDEN_RATIO = 0.618_033_988_75;

/** One warning at most for each field and table. */
export function warningsByValues(
  database: DatabaseSync,
  sql: string,
  all: readonly FieldUse[],
  tables: readonly string[],
): string[] {
  return tables.flatMap((table) => {
    const own = all.filter((use) => use.field.table === table && mayMislead(use));
    const byField = [...Map.groupBy(own, ({ field }) => field.sql).values()].slice(0, FIELDS_MAX);
    const samples = samplesOf(
      database,
      table,
      byField.map(([use]) => (use as FieldUse).field),
    );
    return byField.flatMap((uses, i) => {
      for (const use of uses) {
        const { field, kind, sides } = use;
        const tests = sides.flatMap(({ test, words }) => {
          const value = test === undefined ? undefined : constantOf(database, words);
          return test === undefined || value === undefined
            ? []
            : [[test, coerced(field, value, kind)] as const];
        });
        const warning = warningAbout(samples[i] as Sample, { kind, tests });
        if (warning !== undefined)
          return `Field ${field.written} of ${unmarked(table)} ${warning.cause}: use ${adviceOf(sql, use, warning)}${warning.effect}`;
      }
      return [];
    });
  });
}

/** Times and booleans sort rightly, and what they are compared with is converted. */
const mayMislead = ({ field, kind }: FieldUse): boolean =>
  kind === "compute" || !hasOwnSpelling(field);

/** Empty after an error, which the statement itself may never meet. */
export function firstRow(
  database: DatabaseSync,
  sql: string,
  ...values: string[]
): readonly unknown[] {
  try {
    return Object.values(database.prepare(sql).get(...values) ?? []);
  } catch {
    return [];
  }
}

/** The value of an expression that needs no table, such as `date('now')`. A bare word at its end counts as an alias. */
function constantOf(database: DatabaseSync, words: Operand["words"]): Scalar | undefined {
  if (words.length < 2 && words[0]?.value !== undefined) return words[0].value;
  if (words.some(({ text }) => text === "select" || text === "values")) return undefined;
  const [value] = firstRow(database, `select ${words.map(sqlOf).join(" ")}`);
  return typeof value === "object" ? undefined : (value as Scalar | undefined);
}

/** A column itself has a type, to which SQLite converts a constant. */
function coerced({ sql, type }: Field, value: Scalar, kind: FieldUse["kind"]): Scalar {
  if (sql === "key" || sql === "value" || (type === "text" && kind === "equal")) return `${value}`;
  return (sql.endsWith("_ms") || type === "number") && WHOLE_NUMBER.test(`${value}`)
    ? Number(value)
    : value;
}

/** The whole comparison, if there is one, with the remedy around each side that needs it. */
function adviceOf(sql: string, { field, sides }: FieldUse, { around }: ValueWarning): string {
  const takesNumbers = around("").startsWith("to_number");
  const parts = sides.map(({ words }, i) => {
    const at = words[0]?.at;
    const text = sql.slice(at, words.at(-1)?.end);
    const isNumber = words.every(
      (word) => typeof word.value === "number" || /^[-+*/]$/.test(word.text),
    );
    return (
      sql.slice(sides[i - 1]?.words.at(-1)?.end ?? at, at) +
      (takesNumbers && isNumber ? text : around(text))
    );
  });
  const advice = parts.join("") + (sides[1]?.test === "in" ? ")" : "");
  const isWhole = sides.length > 0 && sides.every(({ words }) => words.length > 0);
  return isWhole && advice.length <= ADVICE_CHARS_MAX ? advice : around(field.written);
}

/** The clauses that select a sample from across a table, and their parameters. */
export function sampleOf(
  database: DatabaseSync,
  table: string,
): { from: string; parameters: string[] } {
  const from = `from ${quoted(table)}`;
  const rows = Number(firstRow(database, `select max(rowid) ${from}`)[0] ?? 0);
  if (rows <= SAMPLE_ROWS) return { from, parameters: [] };
  const rowOf = (_: unknown, i: number): number =>
    1 + Math.floor(((i + ((i * GOLDEN_RATIO) % 1)) * rows) / SAMPLE_ROWS);
  const chosen = `[${Array.from({ length: SAMPLE_ROWS }, rowOf)},${rows}]`;
  return { from: `${from} where rowid in (select atom from json_each(?))`, parameters: [chosen] };
}

/** The SQL of a field, which is null where it would fail for a value that is no JSON. */
export const guardedSql = ({ sql, column }: Field): string =>
  /->|json_/.test(sql) ? `iif(json_valid(${column}), ${sql}, null)` : sql;

/** One pass finds the kinds of all fields, since numbers sort first and strings last. */
function samplesOf(database: DatabaseSync, table: string, fields: readonly Field[]): Sample[] {
  if (fields.length === 0) return [];
  const { from, parameters } = sampleOf(database, table);
  const select = (some: readonly Field[], result: (name: string) => string): readonly unknown[] => {
    const values = some.map((field, i) => `${guardedSql(field)} as v${i}`);
    // With a limit, SQLite computes each value once.
    return firstRow(
      database,
      `select ${some.map((_, i) => result(`v${i}`))} from (select ${values} ${from} limit -1)`,
      ...parameters,
    );
  };
  const endsOf = (name: string): string =>
    `iif(typeof(min(${name})) in ('integer', 'real'), min(${name}), null), typeof(max(${name}))`;
  const stringsOf = (name: string): string =>
    `json_group_array(substr(${name}, 1, ${READ_CHARS_MAX + 1})) filter (where typeof(${name}) = 'text')`;
  const ends = select(fields, endsOf);
  return fields.map((field, i) => {
    const [least, lastType] = ends.length > 0 ? ends.slice(2 * i) : select([field], endsOf);
    let strings: string[] | undefined = lastType === "text" || lastType === "blob" ? undefined : [];
    return {
      number: (least ?? undefined) as Sample["number"],
      strings() {
        strings ??= [...new Set<string>(JSON.parse(`${select([field], stringsOf)[0] ?? "[]"}`))];
        return strings;
      },
    };
  });
}
