// The search for totals finds those that were put into drawn tables, and none in tables without any.

import { expect, test } from "bun:test";
import { findTotals } from "../../../../src/tools/cli/import/csv-totals.ts";
import { Prng } from "../../../support/prng.ts";

const TABLES = 300;

/** The places of the rows that are left out. */
async function leftOut(table: readonly string[][]): Promise<number[]> {
  async function* data() {
    for (const [line, cells] of table.entries()) yield [{ cells, line }];
  }
  const isLeftOut = await findTotals(data(), "point", () => undefined);
  return [...table.keys()].filter(isLeftOut);
}

/** Groups of rows with amounts in cents, and a function that writes the sums of some rows. */
function draw(prng: Prng) {
  const columns = 1 + prng.below(3);
  const least = prng.below(2) * -20_000;
  const groups = Array.from({ length: 1 + prng.below(5) }, () =>
    Array.from({ length: 3 + prng.below(20) }, () =>
      Array.from({ length: columns }, () => least + 1 + prng.below(100_000)),
    ),
  );
  const rowOf = (label: string, rows: readonly number[][]): string[] => [
    label,
    ...Array.from({ length: columns }, (_, at) =>
      (rows.reduce((sum, row) => sum + row[at]!, 0) / 100).toFixed(2),
    ),
  ];
  const nameOf = () => (prng.below(30) === 0 ? "Total Recall" : `item ${prng.below(100)}`);
  return {
    groups,
    rowOf,
    written: (rows: number[][]) => rows.map((one) => rowOf(nameOf(), [one])),
  };
}

test("totals with a label are left out, and nothing else", async () => {
  for (let seed = 1; seed <= TABLES; seed++) {
    const prng = new Prng(seed);
    const { groups, rowOf, written } = draw(prng);
    const hasSubtotals = prng.below(2) === 0;
    const table = groups.flatMap((rows) => [
      ...written(rows),
      ...(hasSubtotals ? [rowOf("Subtotal", rows)] : []),
    ]);
    const place = hasSubtotals ? prng.below(2) * table.length : prng.below(table.length + 1);
    table.splice(place, 0, rowOf("Total", groups.flat()));
    const totals = [...table.keys()].filter((at) => /^(sub)?total$/i.test(table[at]![0]!));

    expect([seed, await leftOut(table)]).toEqual([seed, totals]);
  }
});

test("a total without a label is refused with its line, wherever it stands", async () => {
  for (let seed = 1; seed <= TABLES; seed++) {
    const prng = new Prng(seed);
    const { groups, rowOf, written } = draw(prng);
    const table = written(groups.flat());
    const place = prng.below(table.length + 1);
    table.splice(place, 0, rowOf("", groups.flat()));

    expect([seed, await leftOut(table).catch((error: Error) => error.message)]).toEqual([
      seed,
      expect.stringContaining(`Line ${place} may be a total`),
    ]);
  }
});

test("small numbers, which are often sums by chance, make no total", async () => {
  for (let seed = 1; seed <= 10 * TABLES; seed++) {
    const prng = new Prng(seed);
    const [columns, span] = [1 + prng.below(4), 2 + prng.below(9)];
    const least = prng.below(2) * -(span >> 1);
    const table = Array.from({ length: 2 + prng.below(12) }, (_, row) => [
      `${row + 1}`,
      prng.below(10) === 0 ? "" : "name",
      ...Array.from({ length: columns }, () => `${least + prng.below(span)}`),
    ]);

    expect([table, await leftOut(table).catch(String)]).toEqual([table, []]);
  }
});
