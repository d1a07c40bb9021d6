// Queries order plain numbers in strings as numbers where SQL does, and warn where text misplaces a number or a time.

import { expect, test } from "bun:test";
import { Prng } from "../../../support/prng.ts";
import { SEED } from "../../../support/seeded.ts";
import { joinSpec, runJoin, runQuery } from "../../../support/streams/run.ts";

const recordsOf = (values) => values.map((v) => ({ record: { k: 1, v }, appendMs: 0 }));
const by = (...fields: string[]) => fields.map((field) => ({ field }));

test.each([
  [["10", "9", "1.10"], ["k", "v"], ["1.10", "9", "10"], 0],
  [["10", "", "9"], ["k", "v"], ["9", "10", ""], 0],
  [["", "10", "9"], ["k", "v"], ["9", "10", ""], 0],
  [["10", 20, "9"], ["v"], ["9", "10", 20], 0],
  [["10", "9"], ["v"], ["10", "9"], 1],
  [["80331", "01067", "10115"], ["k", "v"], ["01067", "10115", "80331"], 0],
  [["9", "10", "a"], ["k", "v"], ["10", "9", "a"], 1],
])("%j by %j gives %j as rows and as groups", (values, keys, sorted, warnings) => {
  const records = recordsOf(values);
  const rows = runQuery({ transform: { order_by: by(...keys) } }, records);
  const groups = runQuery({ aggregate: { group_by: ["k", "v"], order_by: by(...keys) } }, records);

  expect(rows.rows.map(({ v }) => v)).toEqual(sorted);
  expect(groups.aggregates.map(({ group }) => group.v)).toEqual(sorted);
  expect([rows.run.warnings.length, groups.run.warnings.length]).toEqual([warnings, warnings]);
});

test(`a top list is the start of the whole order, whichever record settles a key (SEED=${SEED})`, () => {
  const random = new Prng(SEED);
  const draw = () => (random.chance(0.03) ? "x" : random.chance(0.03) ? 5 : `${random.below(12)}`);
  for (let round = 0; round < 200; round++) {
    const records = Array.from({ length: 20 }, (_, id) => ({
      record: { id, a: draw(), b: draw(), c: draw() },
      appendMs: 0,
    }));
    const order_by = by("a", "b", "c");
    const top = runQuery({ transform: { order_by, emit_rows: 4 } }, records);

    expect(top.rows).toEqual(runQuery({ transform: { order_by } }, records).rows.slice(0, 4));
    expect(top.run.rowsLeftOut).toBe(16);
  }
});

test("the numbers of one group make numbers of another's strings", () => {
  const records = [...recordsOf(["9", "10.5"]), { record: { k: 2, v: 1 }, appendMs: 0 }];
  const measures = [
    { op: "max", field: "v" },
    { op: "sum", field: "v" },
  ] as const;
  const { aggregates, run } = runQuery({ aggregate: { group_by: ["k"], measures } }, records);

  expect([aggregates[0].max_v, run.warnings]).toEqual(["10.5", []]);
});

test.each([
  [["20.50", "43.50"], "lt", "100", true],
  [["20.50", "43.50"], "gt", "9.5", true],
  [["$20.50"], "gt", "9", true],
  [["2024/05/01 10:00:00"], "ge", "2024/5/1 9:00:00", true],
  [["2024/05/01 10:00:00"], "ge", "2024-05-01T12:00:00Z", true],
  [[...new Array(5000).fill("20"), "100"], "lt", "30", true],
  [["20.50", "43.50"], "lt", "30.00", false],
  [["01067", "80331"], "ge", "50000", false],
  [["2024-05-01T10:00:00Z"], "ge", "2024-05", false],
  [["2024-05-01T10:00:00Z"], "ge", "2024", false],
  [["ann", "bob"], "lt", "b", false],
] as const)(
  "bound %#: a filter warns only if text gives another count",
  (values, op, value, warns) => {
    const [records, filter] = [recordsOf(values), [{ field: "v", op, value }]];
    const join = runJoin(joinSpec({ left_filter: filter }), records, recordsOf([0]));

    expect(runQuery({ filter }, records).run.warnings).toHaveLength(Number(warns));
    expect(join.run.warnings).toHaveLength(Number(warns));
  },
);

test("an order warns of a string of another shape after thousands of one", () => {
  const values = [...Array.from({ length: 5000 }, (_, i) => `${1000 + i}`), "10000"];
  const { run } = runQuery({ transform: { order_by: by("v"), emit_rows: 1 } }, recordsOf(values));

  expect(run.warnings).toEqual([expect.stringContaining('"10000" comes before "1001"')]);
});
