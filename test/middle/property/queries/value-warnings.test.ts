// An answer over a column of mixed spellings equals the model's, or its reply warns. The advised expression is right, and gets no warning.

import { afterAll, expect, setDefaultTimeout, test } from "bun:test";
import { Prng } from "../../../../src/base/lib/prng.ts";
import { runs, SEED } from "../../../support/seeded.ts";
import { startHttpNode } from "../../../support/sim/http-node.ts";

setDefaultTimeout(120_000);
const node = await startHttpNode();
afterAll(() => node[Symbol.asyncDispose]());
const post = (path, body, accept = "*/*") =>
  fetch(`${node.url}/broker/${path}`, {
    method: "POST",
    headers: { authorization: "Bearer dev", accept },
    body: typeof body === "string" ? body : JSON.stringify(body),
  });
const ask = async (path, body) => {
  const { rows, stats, message } = await (await post(path, body)).json();
  expect(message).toBeUndefined();
  return { cell: rows[0]?.[0], warnings: stats.warnings ?? [] };
};
const write = (topic, rows) =>
  post(
    `topics/${topic}/produce-ndjson?partition=0`,
    rows.map((row) => JSON.stringify(row)).join("\n"),
  );

const ms = (n) => Date.UTC(2024, 4) + n * 1000;
const iso = (n) => new Date(ms(n)).toISOString();
/** The spellings of a number, the clean one first. */
const FAMILIES = {
  amounts: [
    (n) => n,
    String,
    (n) => `$${n}`,
    (n) => n.toLocaleString("en"),
    (n) => `${n} EUR`,
    (n) => ({ units: Math.trunc(n), nanos: (n % 1) * 1e9 }),
  ],
  durations: [(n) => n, (n) => `${n}s`, (n) => `${n * 1000}ms`, (n) => `PT${n}S`],
  times: [
    iso,
    ms,
    (n) => iso(n).replace(".000", ""),
    (n) => iso(n).replace("T", " "),
    (n) => iso(n + 7200).replace("Z", "+02:00"),
  ],
};

test(`sums, maximums and filters are right, or warn and say how (SEED=${SEED})`, async () => {
  const random = new Prng(SEED);
  const pick = (choices) => choices[random.below(choices.length)];
  const draw = () => (random.below(pick([8, 100, 20_000])) - 3) / pick([1, 4]);
  const columns = Array.from({ length: runs(400) }, (_, i) => {
    const family = FAMILIES[pick(Object.keys(FAMILIES))];
    const isClean = i % 4 === 0;
    const spellings = isClean ? [family[0]] : [pick(family), pick(family)];
    const numbers = Array.from({ length: 1 + random.below(5) }, draw);
    const gaps = !isClean && random.chance(0.3) ? [pick(["", "n/a"])] : [];
    return {
      family,
      isClean,
      numbers,
      cells: [...numbers.map((n) => pick(spellings)(n)), ...gaps],
    };
  });
  await write(
    "drawn",
    Array.from({ length: 6 }, (_, row) =>
      Object.fromEntries(columns.map(({ cells }, i) => [`c${i}`, cells[row]])),
    ),
  );

  for (const [i, { family, isClean, numbers, cells }] of columns.entries()) {
    const [field, bound] = [`value->>'c${i}'`, pick([draw(), ...numbers])];
    const [operator, holds] = pick([
      [">", (n) => n > bound],
      ["<=", (n) => n <= bound],
      [">=", (n) => n >= bound],
    ]);
    const params = [family[isClean ? 0 : random.below(2)](bound)];
    const questions = [
      ["select offset, max(#) from drawn", field, (cell) => numbers[cell] === Math.max(...numbers)],
      [
        "select count(*) from drawn where #",
        `${field} ${operator} ?`,
        (cell) => cell === numbers.filter(holds).length,
        params,
      ],
      [
        "select sum(#) from drawn",
        field,
        (cell) => Math.abs(cell - numbers.reduce((a, b) => a + b)) < 1e-6,
      ],
    ];
    for (const [frame, part, isRight, given] of questions.slice(
      0,
      family === FAMILIES.times ? 2 : 3,
    )) {
      const run = (text) => ask("sql", { sql: frame.replace("#", () => text), params: given });
      const first = await run(part);
      const advice = /: use (.*?)(?:, which|$)/.exec(first.warnings[0])?.[1];
      const last = advice && !isClean ? await run(advice) : first;
      // A date function tells of each value that it cannot read.
      const warnings = last.warnings.filter((one) => !one.endsWith('such as "n/a"'));
      expect(
        [isRight(last.cell), warnings],
        JSON.stringify({ frame, part, given, cells, first, last }),
      ).toEqual([true, []]);
    }
  }
});

await write("shop", [
  {
    n: 1,
    price: "€1.200,50",
    took: "9s",
    day: "31/01/2024",
    id: 7,
    weight: "9 kg",
    sku: "ABC9",
    month: "12/01/23 9:30 PM",
    named: "31-Dec-2023",
    bill: "536365",
    at: "2024-05-01T10:00:00Z",
  },
  {
    n: 2,
    price: "€7,25",
    took: "120s",
    day: "01/02/2024",
    id: "A7",
    weight: "10 kg",
    sku: "ABC10",
    month: "02/01/24 9:30 AM",
    named: "05 Jan 2024",
    bill: "C536379",
    at: "2024-05-02T00:00:00Z",
  },
]);

test.each([
  [
    "(with c(k) as (values (1)) select sum(value->>'took') from c, shop)",
    "to_number(value->>'took')",
  ],
  [
    "to_number(a) a, rank() over (order by a) from (select value->>'took' a from shop)",
    "to_number(value->>'took')",
  ],
  ["key is distinct from 'a', value->>'took' a from shop order by a", "to_number(value->>'took')"],
  [
    "sum(a) from (select value->>'n' a from shop except select value->>'took' from shop)",
    undefined,
  ],
  [
    "(with a as (select value->>'took' x from shop), b as (select sum(to_number(x)) x from a) select a.x / b.x from a, b)",
    "to_number(value->>'took')",
  ],
  [
    "sum(b.x) from (select value->>'took' x from shop) a, (select value->>'n' x from shop) b",
    undefined,
  ],
  ["* from (select *, value->>'took' as '2024' from shop) order by 7", "to_number(value->>'took')"],
  [
    "sum(replace(value->>'took', '9s', '5m')) from shop",
    "to_number(replace(value->>'took', '9s', '5m'))",
  ],
  [
    "1 from shop where time_ms between '2024-05' and date('now') limit 1",
    "to_time(time_ms) between to_time('2024-05') and to_time(date('now'))",
  ],
  [
    "1 from shop where time_ms/1000 > strftime('%s')",
    "to_number(time_ms/1000) > to_number(strftime('%s'))",
  ],
  [
    "1 from shop where value->>'month' >= '2024-02-01'",
    "to_time(value->>'month', 'mdy') >= to_time('2024-02-01', 'mdy')",
  ],
  ["max(value->>'named') from shop order by value->>'bill'", "to_time(value->>'named')"],
  [
    "sum(t) from (select value->>'n' t from shop union all select value->>'took' from shop)",
    "to_number(value->>'took')",
  ],
  [
    "count(*) as t from (select value->>'took' as t from shop) where t > 10*5",
    "to_number(t) > 10*5",
  ],
  [
    "(with x(t) as (select coalesce(value->>'n', value->>'took') from shop) select sum(x.t) from x)",
    "to_number(value->>'took')",
  ],
  [
    "avg(json_extract(s.value, '$.price')) from shop s",
    "to_number(json_extract(s.value, '$.price'), ',')",
  ],
  [
    "sum(case when 1 then value->>'weight' end) from shop",
    "to_number(replace(value->>'weight', ' kg', ''))",
  ],
  ["cast(coalesce(value->>'took', 0) as real) from shop", "to_number(coalesce(value->>'took', 0))"],
  ["sum(t) from (select (value->>'took') t from shop)", "to_number(value->>'took')"],
  ["1, value->>'day' from shop order by 2 desc", "to_time(value->>'day', 'dmy')"],
  ["value->>'id' as id from shop group by id", "cast(value->>'id' as text)"],
  ["1 from shop where '2024-05-01' < time_ms", "to_time('2024-05-01') < to_time(time_ms)"],
  [
    "1 from shop where value->>'n' not in ('1', 2)",
    "to_number(value->>'n') not in (to_number('1'), 2)",
  ],
  [
    "1 from shop where value->>'took' between -1 and 9",
    "to_number(value->>'took') between -1 and 9",
  ],
  [
    "1 from shop where value->>'at' >= '2024-05-01' and value->>'n' != '' and value->>'id' is not null order by value->>'sku'",
    undefined,
  ],
  [
    "length(value->>'price') + 1, value->>'id', 'sum(value)' from shop where key = 5 or value->>'n' = value->>'n'",
    undefined,
  ],
  ["sum(value) from json_each((select '[1]' from shop))", undefined],
  [
    "max(took) from (select to_number(took) as took from (select value->>'took' as took from shop))",
    undefined,
  ],
])("select %s", async (rest, advice) => {
  const { warnings } = await ask("sql", `select ${rest}`);
  expect(warnings.map((text) => text.split(/: use |, which/)[1])).toEqual(advice ? [advice] : []);
});

test("CSV has skips and warnings in its headers, escaped", async () => {
  await write("odd", [{ v: "₹1\r\nx: y" }]);
  await post("topics/odd/produce", "no JSON");
  const { headers } = await post(
    "sql",
    { sql: "select sum(value->>'v') from odd", decode: { type: "json" } },
    "text/csv",
  );
  expect(headers.get("ayder-skipped")).toBe("1");
  expect(JSON.parse(`[${headers.get("ayder-warning")}]`)).toEqual([
    expect.stringContaining("1 record of odd is left out"),
    expect.stringContaining("₹1\\r\\n"),
  ]);
});

test("a query warns too, and an empty join says why", async () => {
  const source = { topic: "shop", offset: 0 };
  const measures = ["took", "at", "n"].map((field) => ({ op: "max", field }));
  expect((await ask("query", { source, aggregate: { measures } })).warnings).toEqual([
    expect.stringContaining('"120s" comes before "9s"'),
  ]);
  await write("later", [{ n: 1, at: "2024-05-01T10:00:05Z" }]);
  const join = async (topic, size_ms) =>
    (
      await ask("join", {
        left: source,
        right: { ...source, topic },
        on: { left_keys: ["n"], right_keys: ["n"] },
        window: { size_ms, left_field: "at", right_field: "at" },
      })
    ).warnings;
  expect([await join("later", 5000), await join("later", 4999), await join("none", 1)]).toEqual([
    [],
    [expect.stringContaining("5000 ms after")],
    ["The topic none does not exist"],
  ]);
});
