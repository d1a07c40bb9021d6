// `Top` keeps the first N items of a sort order, and `SortedNumbers` finds numbers by position. Both are compared with
// sorted lists.

import { describe, expect, test } from "bun:test";
import fc from "fast-check";
import { SortedNumbers } from "../../../../src/query/operators/sorted-numbers.ts";
import { Top } from "../../../../src/query/operators/top.ts";
import { runQuery, timed, WIDE } from "../../../support/streams/run.ts";

const distinct = fc.uniqueArray(fc.integer(), { maxLength: 600 });

describe("Top", () => {
  test("keeps the first items in order, and returns every item that it removes", () => {
    fc.assert(
      fc.property(distinct, fc.nat({ max: 700 }), (numbers, max) => {
        const top = new Top<number>(max, (a, b) => a - b);
        const others = numbers.flatMap((number) => top.add(number) ?? []);
        const kept = [...top.drain()].filter((number) => number !== undefined);

        const sorted = numbers.toSorted((a, b) => a - b);
        expect(kept).toEqual(sorted.slice(0, max));
        expect(others.sort((a, b) => a - b)).toEqual(sorted.slice(max));
      }),
    );
  });

  test("a sort with too many rows ends with an error that names the limit, not with too little memory", () => {
    const records = timed(Array.from({ length: 2000 }, (_, n) => ({ n })));
    const query = (emit_rows: number) =>
      runQuery({ transform: { order_by: [{ field: "n", desc: true }], emit_rows } }, records, {
        ...WIDE,
        stateBytesMax: 100_000,
      });

    expect(query(3).rows).toEqual([{ n: 1999 }, { n: 1998 }, { n: 1997 }]);
    expect(() => query(1_000_000)).toThrow(
      expect.objectContaining({ fields: { limit: "state_bytes", max: 100_000 } }),
    );
  });

  test("an item of a list counts only its own memory, not that of the complete record", () => {
    const items = Array.from({ length: 1000 }, (_, n) => ({ n, pad: "x".repeat(100) }));
    const { rows, aggregates } = runQuery(
      {
        unnest: "items",
        transform: { order_by: [{ field: "items.n" }], emit_rows: 1000 },
        aggregate: { group_by: ["items.n"], measures: [{ op: "last", field: "items" }] },
      },
      timed([{ items }]),
      { ...WIDE, stateBytesMax: 2_000_000 },
    );

    expect([rows.length, aggregates.length]).toEqual([1000, 1000]);
  });

  test.each(["distinct", "percentile", "last"] as const)("the memory of %s is limited", (op) => {
    const records = timed(Array.from({ length: 5000 }, (_, n) => ({ n, id: n % 2000 })));
    const measure = { op, field: "n", ...(op === "percentile" && { percent: 50 }) };

    expect(() =>
      runQuery(
        { aggregate: { group_by: op === "last" ? ["id"] : [], measures: [measure] } },
        records,
        { ...WIDE, stateBytesMax: 50_000 },
      ),
    ).toThrow(expect.objectContaining({ fields: { limit: "state_bytes", max: 50_000 } }));
  });
});

test("SortedNumbers finds any number by its position", () => {
  const numbers = Array.from({ length: 20_000 }, (_, i) => (i * 7919) % 5003);
  const [left, right] = [new SortedNumbers(), new SortedNumbers()];
  for (const [i, number] of numbers.entries()) (i % 3 === 0 ? left : right).add(number);
  const all = SortedNumbers.merged(left, right);

  const sorted = numbers.toSorted((a, b) => a - b);
  expect(all.size).toBe(numbers.length);
  for (let i = 0; i < numbers.length; i += 371) expect(all.at(i)).toBe(sorted[i] as number);
  expect(all.at(numbers.length)).toBeUndefined();
});
