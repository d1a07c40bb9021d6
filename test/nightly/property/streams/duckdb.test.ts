// Compares queries and joins over random records with equivalent SQL statements that DuckDB runs.

import { afterAll, expect, test } from "bun:test";
import { DuckDBInstance } from "@duckdb/node-api";
import fc from "fast-check";
import type { Value } from "../../../../src/query/operators/compare.ts";
import { joinSpec, runJoin, runQuery } from "../../../support/streams/run.ts";
import * as sql from "../../../support/streams/sql.ts";

const RUNS = 400;
const connection = await (await DuckDBInstance.create(":memory:")).connect();
afterAll(() => connection.closeSync());

/** An SQL expression that formats a decimal column without trailing zeros, like a number in JSON. */
const trimmed = (name: string): string =>
  `case when ${name} = 0 then '0' else regexp_replace(cast(${name} as varchar), '\\.?0+$', '') end`;

test("filters, orders and limits select the same rows", async () => {
  await fc.assert(
    fc.asyncProperty(
      sql.rows,
      sql.filter,
      sql.orderBy(["a", "s", "d", "ts"]),
      fc.integer({ min: 1, max: 12 }),
      async (rows, filter, order, limit) => {
        await sql.fillTable(connection, "t", rows);
        const { rows: found } = runQuery(
          {
            filter: filter.ours,
            transform: { left_fields: ["id"], order_by: order.ours, emit_rows: limit },
          },
          sql.recordsOf(rows),
        );

        const expected = await sql.rowsOf(
          connection,
          `select id from t where ${filter.sql} order by ${order.sql}, id limit ${limit}`,
        );
        expect(found.map(({ ["id"]: id }) => [String(id)])).toEqual(expected as string[][]);
      },
    ),
    { numRuns: RUNS },
  );
}, 120_000);

const MEASURES = [
  { op: "count" },
  { op: "count", field: "s", as: "texts" },
  { op: "distinct", field: "s", as: "words" },
  { op: "sum", field: "a", as: "a_sum" },
  { op: "sum", field: "d", as: "d_sum" },
  { op: "min", field: "s", as: "s_min" },
  { op: "max", field: "s", as: "s_max" },
  { op: "min", field: "d", as: "d_min" },
  { op: "max", field: "a", as: "a_max" },
  { op: "percentile", field: "a", percent: 50, as: "a_half" },
  { op: "percentile", field: "d", percent: 90, as: "d_high" },
  { op: "first", field: "d", as: "d_first" },
  { op: "last", field: "s", as: "s_last" },
] as const;
const SQL_MEASURES = [
  "count(*) as count",
  "count(s) as texts",
  "count(distinct s) as words",
  "sum(a) as a_sum",
  `sum(d) as d_sum`,
  "min(s) as s_min",
  "max(s) as s_max",
  "min(d) as d_min",
  "max(a) as a_max",
  "quantile_disc(a, 0.5) as a_half",
  "quantile_disc(d, 0.9) as d_high",
  "arg_min(d, id) as d_first",
  "arg_max(s, id) as s_last",
];
const NAMES = [...MEASURES.map((measure) => ("as" in measure ? measure.as : measure.op)), "few"];
const DECIMALS = ["d_sum", "d_min", "d_high", "d_first"];

test("groups, aggregates, having, order and limit give the same groups", async () => {
  await fc.assert(
    fc.asyncProperty(
      sql.rows,
      sql.filter,
      sql.filter,
      fc.subarray(["a", "s"]),
      sql.orderBy(["count", "words", "d_sum", "s_max", "few"]),
      fc.integer({ min: 0, max: 3 }),
      fc.integer({ min: 1, max: 8 }),
      async (rows, filter, some, groupBy, order, least, limit) => {
        await sql.fillTable(connection, "t", rows);
        const { aggregates } = runQuery(
          {
            filter: filter.ours,
            aggregate: {
              group_by: groupBy,
              measures: [...MEASURES, { op: "count", as: "few", filter: some.ours }],
              having: [{ field: "count", op: "ge", value: least }],
              // Also sort by the `group_by` fields, so that no two rows tie.
              order_by: [...order.ours, ...groupBy.map((field) => ({ field }))],
              limit,
            },
          },
          sql.recordsOf(rows),
        );

        const columns = NAMES.map((name) => (DECIMALS.includes(name) ? trimmed(name) : name));
        const measures = [...SQL_MEASURES, `count(*) filter (where ${some.sql}) as few`];
        const groups = groupBy.length === 0 ? "" : `group by ${groupBy}`;
        const last = groupBy.map((name) => `, ${name} nulls last`).join("");
        const expected = await sql.rowsOf(
          connection,
          `select ${[...groupBy, ...columns]} from (select ${[...groupBy, ...measures]} from t where ${filter.sql} ${groups} having count(*) >= ${least}) order by ${order.sql}${last} limit ${limit}`,
        );
        const found = aggregates.map((row) => [
          ...groupBy.map((name) => sql.shown((row["group"] as Record<string, Value>)[name])),
          ...NAMES.map((name) => sql.shown(row[name])),
        ]);
        expect(found).toEqual(expected);
      },
    ),
    { numRuns: RUNS },
  );
}, 120_000);

test("windows have the same records", async () => {
  await fc.assert(
    fc.asyncProperty(
      sql.rows,
      fc.integer({ min: 1, max: 60 }),
      fc.integer({ min: 1, max: 60 }),
      async (rows, size, hop) => {
        await sql.fillTable(connection, "t", rows);
        const countsOf = (window: object) =>
          runQuery(
            { window: { ...window, field: "ts" } as never, aggregate: { group_by: ["a"] } },
            sql.recordsOf(rows),
          )
            .aggregates.map((row) => [
              sql.shown(row["window_start_ms"]),
              sql.shown((row["group"] as Record<string, Value>)["a"]),
              sql.shown(row["count"]),
            ])
            .sort();
        const expect1 = async (ours: (string | null)[][], statement: string) =>
          expect(ours).toEqual((await sql.rowsOf(connection, statement)).sort());

        await expect1(
          countsOf({ type: "tumbling", size_ms: size }),
          `select (ts // ${size}) * ${size}, a, count(*) from t group by all`,
        );
        await expect1(
          countsOf({ type: "hopping", size_ms: size, hop_ms: hop }),
          `select k * ${hop} as w, a, count(*) from t, range(-60, 201) r(k) where w <= ts and ts < w + ${size} group by all`,
        );
        await expect1(
          countsOf({ type: "session", gap_ms: size }),
          `select min(ts), a, count(*) from (select ts, a, sum(case when ts - before > ${size} then 1 else 0 end) over (partition by a order by ts, id) as session from (select *, lag(ts) over (partition by a order by ts, id) as before from t)) group by a, session`,
        );
      },
    ),
    { numRuns: RUNS / 2 },
  );
}, 120_000);

test("joins give the same pairs", async () => {
  await fc.assert(
    fc.asyncProperty(
      fc.tuple(sql.rows, sql.rows),
      fc.tuple(sql.filter, sql.filter),
      fc.constantFrom("inner", "left", "right", "full"),
      fc.subarray(["a", "s", "d"], { minLength: 1, maxLength: 2 }),
      fc.integer({ min: 0, max: 200 }),
      fc.boolean(),
      async ([left, right], [leftFilter, rightFilter], type, keys, size, isLeftFirst) => {
        await sql.fillTable(connection, "l", left);
        await sql.fillTable(connection, "r", right);
        const { rows } = runJoin(
          joinSpec({
            type,
            left_filter: leftFilter.ours,
            right_filter: rightFilter.ours,
            left_keys: keys,
            right_keys: keys,
            size_ms: size,
            left_first: isLeftFirst,
            left_field: "ts",
            right_field: "ts",
            allowed_lateness_ms: undefined,
            left_fields: ["id"],
            right_fields: ["id"],
          }),
          sql.recordsOf(left),
          sql.recordsOf(right),
        );

        const on = [
          ...keys.map((key) => `x.${key} = y.${key}`),
          `y.ts - x.ts between ${isLeftFirst ? 0 : -size} and ${size}`,
        ];
        const expected = await sql.rowsOf(
          connection,
          `select x.id, y.id from (select * from l where ${leftFilter.sql}) x ${type} join (select * from r where ${rightFilter.sql}) y on ${on.join(" and ")}`,
        );
        const found = rows.map(({ left: l, right: r }) => [
          sql.shown(l?.["id"]),
          sql.shown(r?.["id"]),
        ]);
        expect(found.sort()).toEqual(expected.sort());
      },
    ),
    { numRuns: RUNS },
  );
}, 120_000);
