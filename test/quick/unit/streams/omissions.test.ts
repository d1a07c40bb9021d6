// Queries and joins leave out no record by accident, and say so when they leave out many.

import { expect, test } from "bun:test";
import { Prng } from "../../../support/prng.ts";
import { SEED } from "../../../support/seeded.ts";
import { joinSpec, runJoin, runQuery, timed, WIDE } from "../../../support/streams/run.ts";

const WINDOW = { type: "tumbling", size_ms: 10, field: "t", allowed_lateness_ms: 0 };
/** Times from 0 to 99, one partition after the other. */
const BY_PARTITION = [0, 1].flatMap((partition) =>
  Array.from({ length: 50 }, (_, i) => ({
    record: { k: 2 * i + partition, t: 2 * i + partition },
    appendMs: 0,
    partition,
  })),
);

test("records that are in order within their partitions are not late", () => {
  const { aggregates, counts } = runQuery({ window: WINDOW }, BY_PARTITION);
  expect([aggregates.map(({ count }) => count), counts.late]).toEqual([Array(10).fill(10), 0]);
  const sessions = runQuery({ window: { ...WINDOW, type: "session", gap_ms: 1 } }, BY_PARTITION);
  expect(sessions.aggregates.map(({ count }) => count)).toEqual([100]);
  const spec = joinSpec({ size_ms: 0, left_field: "t", right_field: "t" });
  expect(runJoin(spec, BY_PARTITION, BY_PARTITION).rows).toHaveLength(100);
});

test(`a join finds the pairs of its window in the order of the records (SEED=${SEED})`, () => {
  const random = new Prng(SEED);
  const draw = () =>
    Array.from({ length: 200 }, (_, id) => ({ id, k: random.below(2), t: random.below(1000) }));
  for (const size_ms of [0, 5, 100, 2000]) {
    const [left, right, left_first] = [draw(), draw(), random.chance(0.5)];
    const wanted = left.flatMap((a) =>
      right
        .filter(
          (b) => a.k === b.k && b.t - a.t <= size_ms && b.t - a.t >= (left_first ? 0 : -size_ms),
        )
        .map((b) => [a.id, b.id]),
    );
    const spec = joinSpec({
      size_ms,
      left_first,
      left_field: "t",
      right_field: "t",
      allowed_lateness_ms: undefined,
      max_rows: 1e6,
    });
    const { rows } = runJoin(spec, timed(left), timed(right), { ...WIDE, pairsMax: wanted.length });
    expect(rows.map((row) => [row.left.id, row.right.id])).toEqual(wanted);
  }
});

const ORDERS = {
  orders: [
    { id: 1, items: [{ sku: "a" }, { sku: "b" }] },
    { id: 2, items: [{ sku: "c" }] },
  ],
  attrs: { "http.method": "GET", http: {} },
};
const rowsOf = (unnest, ...left_fields) =>
  runQuery({ unnest, transform: { left_fields, emit_rows: 9 } }, timed([ORDERS])).rows.map(
    Object.values,
  );

test("unnest unfolds each list on its path, and a path finds nested names with dots", () => {
  const all = [
    [1, "a"],
    [1, "b"],
    [2, "c"],
  ];
  expect(rowsOf("orders.items", "orders.id", "orders.items.sku")).toEqual(all);
  expect(rowsOf("orders.items.sku", "orders.id", "orders.items.sku")).toEqual(all);
  expect(rowsOf("orders.1.items", "orders.1.items.sku", "attrs.http.method")).toEqual([
    ["c", "GET"],
  ]);
});

test.each([
  [
    { aggregate: { group_by: ["eventname"] } },
    "Field eventname is in none of the records that were read: did you mean eventName?",
  ],
  [{ unnest: "item" }, "Field item is in none"],
  [
    { filter: [{ field: "day", op: "ge", value: "2014-01-01" }] },
    'cannot be read as times, such as "31/08/2014"',
  ],
  [
    { window: { ...WINDOW, field: "day" } },
    '2 values of day cannot be read as times, such as "31/08/2014"',
  ],
  [{ window: { ...WINDOW, field: "last" } }, "1 of 2 records have no time"],
  [{ window: WINDOW }, "1 of 2 records came too late"],
])("%j warns", (spec, warning) => {
  const records = [
    { eventName: "a", day: "31/08/2014", t: 50 },
    { day: "30/08/2014", t: 0, last: 1 },
  ];
  expect(runQuery(spec, timed(records)).run.warnings.join()).toContain(warning);
});

test("a field that only the last record has gets no warning", () => {
  const records = timed([...Array(5000).fill({}), { last: 1 }]);
  expect(runQuery({ aggregate: { group_by: ["last"] } }, records).run.warnings).toEqual([]);
});
