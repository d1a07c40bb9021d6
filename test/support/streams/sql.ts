// Random tables and requests for queries and joins, each with its SQL equivalent, to compare the results with those of DuckDB. A
// field is missing where SQL has null.

import type { DuckDBConnection } from "@duckdb/node-api";
import fc from "fast-check";
import { parseExactJson } from "../../../src/base/lib/json/json.ts";
import type { Fields, Value } from "../../../src/query/operators/compare.ts";
import type { Condition } from "../../../src/query/operators/predicate.ts";
import type { TimedRecord } from "./run.ts";

/** One row of a random test table: an integer, a text, a decimal with two digits, and a timestamp. */
export interface Row {
  readonly a?: number;
  readonly s?: string;
  readonly d?: string;
  readonly ts: number;
}

const TEXTS = ["", "a", "ab", "B", "b", "9", "10", "1.0", "07", "é", "\ufffd", "😀", "it's"];

const number = fc.integer({ min: -3, max: 5 });
const text = fc.constantFrom(...TEXTS);
const decimal = fc.integer({ min: -500, max: 500 }).map((cents) => (cents / 100).toFixed(2));

export const rows: fc.Arbitrary<Row[]> = fc.array(
  fc
    .record(
      { a: number, s: text, d: decimal, ts: fc.integer({ min: 0, max: 200 }) },
      { requiredKeys: ["ts"] },
    )
    .map((row) => row as Row),
  { maxLength: 25 },
);

/** Converts table rows to JSON records. Decimals become JSON numbers, and `id` is the row's index. */
export const recordsOf = (list: readonly Row[]): TimedRecord[] =>
  list.map(({ d, ...rest }, id) => {
    const json = JSON.stringify({ ...rest, id });
    const text = d === undefined ? json : `${json.slice(0, -1)},"d":${d}}`;
    return { record: parseExactJson(text) as Fields, appendMs: 0 };
  });

const quoted = (value: string | undefined): string =>
  value === undefined ? "null" : `'${value.replaceAll("'", "''")}'`;

/** Replaces the content of a DuckDB table with the given rows. */
export async function fillTable(
  connection: DuckDBConnection,
  name: string,
  list: readonly Row[],
): Promise<void> {
  await connection.run(
    `create or replace table ${name} (id integer, a integer, s varchar, d decimal(12, 2), ts bigint)`,
  );
  if (list.length === 0) return;
  const values = list.map(
    ({ a, s, d, ts }, id) => `(${id}, ${a ?? "null"}, ${quoted(s)}, ${d ?? "null"}, ${ts})`,
  );
  await connection.run(`insert into ${name} values ${values.join(",")}`);
}

/** A part of a query request, with its SQL equivalent. */
export interface Both<T> {
  readonly ours: T;
  readonly sql: string;
}

const COMPARISONS = { eq: "=", ne: "<>", lt: "<", le: "<=", gt: ">", ge: ">=" } as const;
const comparison = fc.constantFrom(...(Object.keys(COMPARISONS) as (keyof typeof COMPARISONS)[]));

/** Pairs a filter condition with its SQL, which is made to yield false instead of NULL for a missing field. */
const test = (ours: Condition, sql: string): Both<Condition> => ({
  ours,
  sql: `coalesce(${sql}, false)`,
});

const leaf: fc.Arbitrary<Both<Condition>> = fc.oneof(
  fc
    .tuple(comparison, number)
    .map(([op, value]) => test({ field: "a", op, value }, `a ${COMPARISONS[op]} ${value}`)),
  fc
    .tuple(comparison, text)
    .map(([op, value]) => test({ field: "s", op, value }, `s ${COMPARISONS[op]} ${quoted(value)}`)),
  fc
    .tuple(comparison, decimal)
    .map(([op, value]) =>
      test({ field: "d", op, value: Number(value) }, `d ${COMPARISONS[op]} ${value}`),
    ),
  fc
    .array(number, { minLength: 1, maxLength: 4 })
    .map((value) => test({ field: "a", op: "in", value }, `a in (${value})`)),
  text.map((value) => test({ field: "s", op: "contains", value }, `contains(s, ${quoted(value)})`)),
  text.map((value) =>
    test({ field: "s", op: "starts_with", value }, `starts_with(s, ${quoted(value)})`),
  ),
  text.map((value) => test({ field: "s", op: "ends_with", value }, `suffix(s, ${quoted(value)})`)),
  text.map((value) =>
    test({ field: "s", op: "eq", value, ignore_case: true }, `lower(s) = lower(${quoted(value)})`),
  ),
  fc
    .constantFrom("a", "s", "d")
    .map((field) => test({ field, op: "exists" }, `${field} is not null`)),
);

const joined = (list: readonly Both<Condition>[], word: "and" | "or", none: string): string =>
  list.length === 0 ? none : `(${list.map(({ sql }) => sql).join(` ${word} `)})`;

/** Generates random filter conditions of any form, nested up to three levels deep, with their SQL equivalents. */
const condition = fc.letrec<{ readonly any: Both<Condition> }>((tie) => ({
  any: fc.oneof(
    { maxDepth: 2, depthIdentifier: "condition" },
    { weight: 4, arbitrary: leaf },
    {
      weight: 1,
      arbitrary: fc.array(tie("any"), { maxLength: 3 }).map((list) => ({
        ours: { any: list.map(({ ours }) => ours) },
        sql: joined(list, "or", "false"),
      })),
    },
    {
      weight: 1,
      arbitrary: fc.array(tie("any"), { maxLength: 3 }).map((list) => ({
        ours: { all: list.map(({ ours }) => ours) },
        sql: joined(list, "and", "true"),
      })),
    },
    {
      weight: 1,
      arbitrary: tie("any").map(({ ours, sql }) => ({ ours: { not: ours }, sql: `(not ${sql})` })),
    },
  ),
})).any;

/** A random filter, with its SQL equivalent. */
export const filter: fc.Arbitrary<Both<Condition[]>> = fc
  .array(condition, { maxLength: 2 })
  .map((list) => ({ ours: list.map(({ ours }) => ours), sql: joined(list, "and", "true") }));

/** Generates a random sort order of a query over the given fields, with nulls last. */
export const orderBy = (fields: readonly string[]) =>
  fc
    .uniqueArray(fc.record({ field: fc.constantFrom(...fields), desc: fc.boolean() }), {
      selector: ({ field }) => field,
      minLength: 1,
      maxLength: 3,
    })
    .map((list) => ({
      ours: list,
      sql: list
        .map(({ field, desc }) => `"${field}" ${desc ? "desc" : "asc"} nulls last`)
        .join(", "),
    }));

/** Runs an SQL statement in DuckDB and returns its rows, with all values as text. */
export async function rowsOf(
  connection: DuckDBConnection,
  sql: string,
): Promise<(string | null)[][]> {
  const result = await connection.runAndReadAll(sql);
  return result.getRows().map((row) => row.map((value) => (value === null ? null : String(value))));
}

/** Formats a value of Ayder's query reply like the DuckDB values of `rowsOf`. Numbers have no trailing zeros. */
export const shown = (value: Value | undefined): string | null =>
  value === null || value === undefined ? null : String(value);
