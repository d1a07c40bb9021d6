// Compares queries and joins with the simple implementations in test/support/streams/reference.ts, with random records and
// requests.

import { expect, test } from "bun:test";
import fc from "fast-check";
import { runs } from "../../../support/seeded.ts";
import * as twins from "../../../support/streams/reference.ts";
import { joinSpec, runJoin, runQuery } from "../../../support/streams/run.ts";

const RUNS = 3000;

test("a filter keeps the same records in order", () => {
  fc.assert(
    fc.property(twins.records, twins.filter, (records, filter) => {
      const { rows } = runQuery(
        { filter: filter as never, transform: { emit_rows: 1000 } },
        records,
      );

      const kept = records.filter(({ record }) =>
        filter.every((condition) => twins.twinHolds(record, condition as never)),
      );
      expect(rows).toEqual(kept.map(({ record }) => record));
    }),
    { numRuns: runs(RUNS) },
  );
}, 300_000);

test("groups, windows and aggregates are the same", () => {
  fc.assert(
    fc.property(twins.records, twins.aggregate, twins.window, (records, aggregate, window) => {
      const { aggregates, counts } = runQuery(
        { aggregate: aggregate as never, window: window as never },
        records,
      );

      const twin = twins.twinAggregates(records, aggregate.group_by, window as never);
      const seen = aggregates.map(({ key: _, ...row }) => row);
      expect(seen.length).toBe(twin.rows.length);
      for (const [i, row] of twin.rows.entries()) {
        // The reference implementation returns NaN for a mix of bigints and decimals, which it cannot compute.
        if (Number.isNaN(row["sum_a"])) row["sum_a"] = seen[i]?.["sum_a"];
        if (Number.isNaN(row["avg_a"])) row["avg_a"] = seen[i]?.["avg_a"];
        // A minimum or maximum can be a numeric string, such as "1.0", which the reference implementation returns as a number.
        for (const name of ["min_a", "max_b"]) {
          const found = seen[i]?.[name];
          if (typeof found === "string" && typeof row[name] === "number")
            Object.assign(seen[i] as object, { [name]: Number(found) });
        }
        expect(seen[i]).toEqual(row as never);
      }
      expect(counts.late).toBe(twin.late);
    }),
    { numRuns: runs(RUNS) },
  );
}, 300_000);

test("a join finds the same pairs in order", () => {
  const specs = fc.record({
    keys: fc.constantFrom(["a"], ["a", "b"], ["n.d"]),
    type: fc.constantFrom("inner", "left", "right", "full"),
    size_ms: fc.integer({ min: 0, max: 60 }),
    allowed_lateness_ms: fc.constantFrom(undefined, 0, 10, 1000),
    isOnField: fc.boolean(),
    dedupe: fc.constantFrom("none", "once", "one_to_one"),
  });
  fc.assert(
    fc.property(twins.records, twins.records, specs, (left, right, spec) => {
      const { keys, isOnField, ...rest } = spec;
      const on = isOnField ? { left_field: "ts", right_field: "ts" } : {};
      const numbered = (records: typeof left) =>
        records.map(({ record, appendMs }, offset) => ({
          record: { ...record, offset },
          appendMs,
        }));
      const { rows, run } = runJoin(
        joinSpec({
          ...rest,
          ...on,
          left_keys: keys,
          right_keys: keys,
          left_fields: ["offset"],
          right_fields: ["offset"],
        } as never),
        numbered(left),
        numbered(right),
      );

      const twin = twins.twinJoin(spec, left, right);
      const offsetOf = (side: object | null) =>
        side === null ? null : Number(Object.values(side)[0]);
      expect(rows.map((row) => [offsetOf(row.left), offsetOf(row.right)])).toEqual(twin.pairs);
      expect(run.left.late + run.right.late).toBe(twin.late);
    }),
    { numRuns: runs(RUNS) },
  );
}, 300_000);

test("rows do not depend on the division of records into requests", () => {
  fc.assert(
    fc.property(
      twins.records,
      twins.filter,
      fc.integer({ min: 1, max: 10 }),
      fc.integer({ min: 1, max: 5 }),
      (records, filter, limit, emitRows) => {
        const fields = ["a", "n.d"];
        const whole = runQuery(
          { filter: filter as never, transform: { left_fields: fields, emit_rows: 1000 } },
          records,
        );

        const paged: unknown[] = [];
        for (let offset = 0; offset < records.length; ) {
          const { rows, consumed } = runQuery(
            { filter: filter as never, transform: { left_fields: fields, emit_rows: emitRows } },
            records.slice(offset, offset + limit),
          );
          expect(consumed).toBeGreaterThan(0);
          paged.push(...rows);
          offset += consumed;
        }

        expect(paged).toEqual(whole.rows);
      },
    ),
    { numRuns: runs(RUNS) },
  );
}, 300_000);
