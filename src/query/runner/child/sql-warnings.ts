// Warns before the first row if the values of a field do not suit what the statement does with it.

import type { DatabaseSync } from "node:sqlite";
import {
  type Doubt,
  doubtAbout,
  READ_CHARS_MAX,
  type Sample,
  type Scalar,
  WHOLE_NUMBER,
} from "../../operators/mod.ts";
import type { SqlRequest } from "../sql-request.ts";
import { unmarked } from "./sql-text.ts";
import { type Field, type FieldUse, FieldUses } from "./sql-uses.ts";
import { wordsOf } from "./sql-words.ts";

/** The rows of one table that are judged. */
const SAMPLE_ROWS = 5000;
const FIELDS_MAX = 32;
const ADVICE_CHARS_MAX = 1000;
/** With steps of this size, a sample meets every part of a pattern that repeats. */
const GOLDEN_RATIO = 0.618_033_988_75;

/** One warning at most for each field and table. */
export function warningsByValues(
  database: DatabaseSync,
  { sql, params }: SqlRequest,
  tables: readonly string[],
): string[] {
  const samples = new Map<string, Sample>();
  const warnings = new Map<string, string>();
  for (const use of new FieldUses(sql, wordsOf(sql, params), tables).all)
    for (const table of use.field.tables) {
      const { field } = use;
      const name = `${table} ${field.sql}`;
      if (warnings.has(name) || (samples.size === FIELDS_MAX && !samples.has(name))) continue;
      const sample = samples.getOrInsertComputed(name, () => sampleOf(database, table, field));
      const doubt = doubtAbout(sample, {
        ...use,
        tests: use.tests.map(([test, value]) => [test, coerced(field, value)]),
      });
      if (doubt !== undefined)
        warnings.set(
          name,
          `Field ${field.written} of ${unmarked(table)} ${doubt.cause}: use ${adviceOf(sql, use, doubt)}${doubt.gap}`,
        );
    }
  return [...warnings.values()];
}

/** A column itself has a type, to which SQLite converts a constant. */
function coerced({ sql }: Field, value: Scalar): Scalar {
  if (sql === "key" || sql === "value") return `${value}`;
  return sql.endsWith("_ms") && WHOLE_NUMBER.test(`${value}`) ? Number(value) : value;
}

function adviceOf(sql: string, { field, operands }: FieldUse, { around }: Doubt): string {
  const takesNumbers = around("").startsWith("to_number");
  const parts = operands.map(({ at, end, value }, i) => {
    const stays = takesNumbers && value !== undefined && typeof value !== "string";
    return (
      sql.slice(operands[i - 1]?.end ?? at, at) +
      (stays ? sql.slice(at, end) : around(sql.slice(at, end)))
    );
  });
  const advice = parts.join("") + (/^\s*(?:not\s+)?in\b/i.test(parts[1] ?? "") ? ")" : "");
  return parts.length < 2 || advice.length > ADVICE_CHARS_MAX ? around(field.written) : advice;
}

function sampleOf(database: DatabaseSync, table: string, { sql, column }: Field): Sample {
  const cell = (text: string, ...values: string[]): unknown => {
    try {
      return database.prepare(text).get(...values)?.[0] ?? undefined;
    } catch {
      // The statement itself may never meet the row that fails.
      return undefined;
    }
  };
  const from = `from "${table.replaceAll('"', '""')}"`;
  const rows = Number(cell(`select max(rowid) ${from}`) ?? 0);
  const rowOf = (_: unknown, i: number): number =>
    1 + Math.floor(((i + ((i * GOLDEN_RATIO) % 1)) * rows) / SAMPLE_ROWS);
  const chosen =
    rows > SAMPLE_ROWS ? [`[${Array.from({ length: SAMPLE_ROWS }, rowOf)},${rows}]`] : [];
  const value = /->|json_/.test(sql) ? `iif(json_valid(${column}), ${sql}, null)` : sql;
  const values = `from (select ${value} as v ${from} ${chosen.length > 0 ? "where rowid in (select atom from json_each(?))" : ""})`;
  let number: [unknown] | undefined;
  let strings: string[] | undefined;
  return {
    number() {
      number ??= [
        cell(`select v ${values} where typeof(v) in ('integer', 'real') limit 1`, ...chosen),
      ];
      return number[0] as number | bigint | undefined;
    },
    strings() {
      const all = `select json_group_array(substr(v, 1, ${READ_CHARS_MAX + 1})) ${values} where typeof(v) = 'text'`;
      strings ??= [...new Set<string>(JSON.parse(`${cell(all, ...chosen) ?? "[]"}`))];
      return strings;
    },
  };
}
