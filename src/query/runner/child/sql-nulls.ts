// Warns of nulls that a statement's author will not expect: from a path that no record has, from a date function that cannot read
// a value, and of a column that is read in place of a field.

import type { DatabaseSync } from "node:sqlite";
import { quoted, written } from "../../../base/lib/sql-name.ts";
import { excerptOf } from "../../operators/mod.ts";
import type { FieldValues } from "./fields/values.ts";
import type { Field } from "./sql-scopes.ts";
import { unmarked } from "./sql-text.ts";
import type { FieldUses } from "./sql-uses.ts";
import { firstRow, guardedSql, sampleOf } from "./sql-warnings.ts";

const CHECKS_MAX = 16;

const distinct = <T extends { readonly sql: string; readonly table: string }>(
  all: readonly T[],
): T[] =>
  [...new Map(all.map((one) => [`${one.table} ${one.sql}`, one])).values()].slice(0, CHECKS_MAX);

/** The path of `->>` for a field. */
const pathOf = (name: string): string =>
  `'${(/^\w+$/.test(name) ? name : `$.${name}`).replaceAll("'", "''")}'`;

function ofPath(
  database: DatabaseSync,
  path: FieldUses["paths"][number],
  values: FieldValues | undefined,
): string[] {
  if (values === undefined || values.rows === 0) return [];
  // The search ends at the first record with the path. `->` also finds one whose value there is null.
  const has = `select 1 from ${quoted(path.table)} where iif(json_valid(value), ${path.sql}, null) is not null`;
  if (firstRow(database, `select exists (${has})`)[0] !== 0n) return [];
  const near = values.nearest(path.name.replace(/^\$\.?/, "").replaceAll('"', ""));
  const advice =
    near === undefined ? "" : `: did you mean ${written(near)}, or value->>${pathOf(near)}?`;
  return [`No record of ${unmarked(path.table)} has the path ${path.name}, so it is null${advice}`];
}

function ofDateCall(database: DatabaseSync, call: Field & { readonly argument: Field }): string[] {
  const { argument, table } = call;
  const { from, parameters } = sampleOf(database, table);
  const rows = `select ${guardedSql(argument)} as given, ${guardedSql(call)} as result ${from} limit -1`;
  const [given] = firstRow(
    database,
    `select given from (${rows}) where result is null and given != ''`,
    ...parameters,
  );
  if (given === undefined) return [];
  const shown = typeof given === "string" ? excerptOf(given) : `${given}`;
  const isOurs = /^(?:to_time|date_)/.test(call.sql);
  const advice = isOurs
    ? ""
    : `: try to_time(${argument.written}) in it, which reads more spellings and Unix times`;
  return [`${call.written} is null for values of ${unmarked(table)} such as ${shown}${advice}`];
}

/** At most one warning for each path, call and column. */
export function warningsOfNulls(
  database: DatabaseSync,
  uses: FieldUses,
  tables: ReadonlyMap<string, FieldValues>,
): string[] {
  const hiding = distinct(uses.builtIns).filter(({ table, sql }) => tables.get(table)?.has(sql));
  return [
    ...hiding.map(
      ({ table, sql }) =>
        `Column ${sql} of ${unmarked(table)} is the built-in one, which hides the field of that name: read the field with value->>'${sql}'`,
    ),
    ...distinct(uses.foreign.filter(({ table, sql }) => tables.get(table)?.has(sql))).map(
      ({ table, sql }) =>
        `Name ${sql} does not mean the field of ${unmarked(table)} here, but another column: read the field with value->>'${sql}'`,
    ),
    ...distinct(uses.paths).flatMap((path) => ofPath(database, path, tables.get(path.table))),
    ...distinct(uses.dateCalls).flatMap((call) => ofDateCall(database, call)),
  ];
}
