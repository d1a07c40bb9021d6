// SQL's guards: each rule refuses its example, the form that it advises works, and right statements near it are answered.

import { afterAll, describe, expect, setDefaultTimeout, test } from "bun:test";
import { GUARDS } from "../../../src/query/runner/child/sql/guards/table.ts";
import { startHttpNode } from "../../support/sim/http-node.ts";

setDefaultTimeout(60_000);
const node = await startHttpNode();
afterAll(() => node[Symbol.asyncDispose]());
const post = async (path, body) => {
  const headers = { authorization: "Bearer dev" };
  const isRaw = typeof body === "string" || body instanceof Uint8Array;
  const init = { method: "POST", headers, body: isRaw ? body : JSON.stringify(body) };
  return (await fetch(`${node.url}/broker/${path}`, init)).json();
};
const store = (topic, rows) =>
  post(
    `topics/${topic}/produce-ndjson?partition=0`,
    rows.map((row) => (typeof row === "string" ? row : JSON.stringify(row))).join("\n"),
  );
const sql = (body) => post("sql", body);
const times = (length, row) => Array.from({ length }, (_, i) => row(i));

async function expectRows(statement, rows) {
  const reply = await sql(statement);
  expect([reply.message, reply.rows]).toEqual([undefined, rows]);
}

const SHARED = { rate: "0.0000000004", key: "k", tags: ["a"], trade: { b: 1, B: 2 } };
await store("t", [
  { id: 1, fee: "9.50", price: "20.50", odd: "n/a", at: "2024-05-01T10:00:00Z", ...SHARED },
  { id: 10, fee: "100", price: "43.50", odd: 3, at: "2024-06-01T10:00:00Z", ...SHARED },
]);
await store("u", [{ id: 1 }, { id: 1 }, { id: 1 }]);

/** The rows of each rule's advised form. */
const ANSWERS = {
  absentField: [[0]],
  builtInName: [["k"]],
  caseTwins: [[2, 4]],
  outerName: [[2]],
  naturalJoin: [[3]],
  mixedTypes: [[3]],
  textOrder: [[100]],
  textBound: [[2]],
  oddConstant: [
    ["9.50", "10"],
    ["100", "10"],
  ],
  jsonOrder: [[10]],
  jsonLike: [[1]],
  listIndexZero: [["a"]],
  timestampOffset: [["2024-05-01 10:00:00"]],
  timeInRow: [[1]],
  localTime: [[2]],
  computedFormat: [["2024-05"]],
  textAfterNanos: [["00.000000000Z"]],
  toChar: [["2024-05"]],
  jsonElements: [[2]],
  nestedNumeric: [[[0.0004]]],
  longNumeric: [[8e-10]],
  numberAsText: [[10]],
  structAsJson: [["Ulm"]],
};

describe.each(Object.entries(GUARDS))("the guard %s", (name, { example, advised, message }) => {
  // Only a part of a topic can lack a field.
  const part = name === "outerName" ? { records_max: 2 } : {};

  test("refuses its example", async () => {
    const reply = await sql({ sql: example, ...part });
    expect(reply.error).toBe("invalid_sql");
    for (const words of message("\0", "\0", "\0").split("\0"))
      expect(reply.message).toContain(words);
  });

  test("advises a form that works", () => expectRows({ sql: advised, ...part }, ANSWERS[name]));

  test("is in the manual", async () => {
    const manual = await Bun.file("docs/guides/sql.md").text();
    expect(manual).toContain(`| \`${example.replaceAll("|", "\\|")}\` |`);
    expect(manual).toContain(`| \`${advised.replaceAll("|", "\\|")}\` |`);
  });
});

await store(
  "even",
  times(24, (i) => {
    const clock = `${`${i}`.padStart(2, "0")}:00:00`;
    return {
      price: `${20 + i}.50`,
      cap: "30.00",
      wide: "100.00",
      utc: `2024-05-01 ${clock} UTC`,
      slashed: `2024/05/01 ${clock}`,
      millis: `2024-05-01 ${clock},123`,
      york: `2024-05-01 ${clock} -0400`,
      iso: `2024-05-01T${clock}Z`,
      code: `a-${10 + i}`,
      clock,
    };
  }),
);

test.each([
  "price < '100'",
  "price > '9.5'",
  "price > '30'",
  "'100' > value->>'price'",
  "price between '20.00' and '100.00'",
  "price < wide",
  "price < (select '100')",
  "price < '1' || '00'",
  "greatest(price, '100') = '100'",
  "(price, code) < ('100', 'a')",
  "utc >= '2024-05-01T12:00:00Z'",
  "utc <= '2024-05-01 12:00:00'",
  "utc >= strftime(date '2024-05-01', '%Y-%m-%dT12:00')",
  "slashed >= '2024-05-01'",
  "millis >= '2024-05-01 12:00:00.500'",
  "york >= '2024-05-01 12:00:00 +0000'",
  "york >= '2024-05-01 12:00'",
  "value->>'iso' >= '2024-05-01 12:00'",
])("strings of one width do not meet a bound of another shape in %s", async (filter) => {
  const { message } = await sql(`select count(*) from even where ${filter}`);
  expect(message).toMatch(/ordered as text against .*Write to_(number|time)\(/);
});

test.each([
  ["price < '30.00'", 10],
  ["price < cap", 10],
  ["price > (select min(price) from even)", 23],
  ["price between '21.00' and '22.50'", 2],
  ["(price, code) > ('43.50', 'a')", 1],
  ["price > '' and price < '3' || '0.00'", 10],
  ["price::varchar < '100'", 0],
  ["to_number(price) < 100", 24],
  ["utc >= '2024-05-01 12:00:00 UTC'", 12],
  ["utc >= '2024-05-01 12:00' and utc < '2024-05-02'", 12],
  ["utc >= strftime(date '2024-05-01', '%Y-%m-%d 12:00')", 12],
  ["to_time(york) >= '2024-05-01T12:00:00Z'", 16],
  ["value->>'iso' >= '2024-05-01T12:00:00Z'", 12],
  ["code < 'b'", 24],
  ["clock >= '12'", 12],
  ["clock::time < '9:30'", 10],
])("they meet the bound in %s", (filter, count) =>
  expectRows(`select count(*) from even where ${filter}`, [[count]]),
);

await store(
  "late",
  times(3000, (i) => ({ plain: i < 100 ? "n/a" : `${i}`, dollars: i < 100 ? "n/a" : `$${i}` })),
);

test.each(["plain", "dollars"])("all values of %s count, not only the first", async (field) => {
  expect((await sql(`select max(${field}) from late`)).message).toContain("ordered as text");
});

await store("fees", [
  { fee: "0.00002", rate: 0.0004, n: 2, tiny: 1e-12, odd: "x" },
  { fee: "0.00041", rate: 0.0003, n: 3, tiny: 3e-12, odd: 1.5 },
]);

test.each([
  ["round(avg(rate)::decimal, 5)", 0.000_35],
  ["round(max(tiny)::numeric, 12)", 3e-12],
  ["round(1234::numeric, -9)", 0],
  ["round((2.01 / 2)::numeric, 2)", 1.01],
  ["round((23 / 40 * 100)::numeric)", 58],
  ["(0.1 / 1 * 3)::numeric = 0.3", true],
  ["max('50'::numeric * '900.5'::numeric * '0.9'::numeric * n::numeric)", 121_567.5],
  ["sum(try_cast(odd as numeric))", 1.5],
  ["max(numeric '0.1' + '2e-1'::numeric + true::numeric)", 1.3],
  ["max(null::numeric)", null],
  ["(100.10::double - 100::double)::numeric", 0.1],
  ["19.99::real::numeric", 19.99],
  ["round(coalesce(avg(rate)::numeric, 0), 5)", 0.000_35],
  ["max(case when n > 5 then rate::numeric else 1 end)", 1],
  [`${"(".repeat(8)}sum(n::numeric)${" + 1)::numeric".repeat(8)}`, 13],
  ["max(rate::decimal(18, 3))", 0],
])("a bare numeric keeps its digits in %s", (item, value) =>
  expectRows(`select ${item} from fees limit 1`, [[value]]),
);

test("a bare numeric can be a group, a window's value and a bound", () =>
  expectRows(
    `select n::numeric, sum(max(n)::numeric) over (order by n::numeric) from fees
     where n::numeric >= (select min(n) from fees)::numeric group by n::numeric order by 1`,
    [
      [2, 2],
      [3, 5],
    ],
  ));

test("a bare numeric can order a window, and be named again by its alias", async () => {
  await expectRows(
    `select (n + 1)::numeric as m, m * 2, sum(n) over (order by (n + 1)::numeric range 1 preceding),
       row_number() over (order by n::numeric desc), try(odd::numeric) from fees order by n`,
    [
      [3, 6, 2, 2, null],
      [4, 8, 5, 1, 1.5],
    ],
  );
});

test("a failed cast to numeric names the value", async () => {
  expect((await sql("select odd::numeric from fees")).message).toContain('"x"');
});

test.each([
  "fee::numeric",
  "'1714568400.123004'::numeric",
  "trunc(0.999999999::numeric)",
  "tiny::decimal",
  "try_cast(fee as numeric)",
  "try(fee::numeric)",
  "try(1 + rate::numeric)",
  "(1000000 + rate::double)::numeric",
  "(value->'rate')::numeric",
])("%s would lose digits, and is refused", async (item) => {
  expect((await sql(`select sum(${item}) from fees`)).message).toContain("three decimals");
});

const LONG = ["9007199254740993", "9007199254740992", "10000000000000000"];
await store("ids", [
  ...["58", "7", "100"].map((uid, i) => ({ uid, long: LONG[i], total: 1, zip: `0${uid}` })),
  { uid: "-1.10", long: "1", total: 0, zip: "01", items: [["1", "10"]] },
  { uid: "-1.5", long: "2", total: 0, zip: "01", items: [["1", "9"]] },
]);
const column = (...values) => values.map((value) => [value]);
const BY_NUMBER = column("7", "58", "100", "-1.5", "-1.10");

test.each([
  ["select uid from ids order by total desc, uid", BY_NUMBER],
  ["select uid from ids group by 1 order by sum(total) desc, 1", BY_NUMBER],
  ["select value->>'uid' as u from ids order by total desc, u", BY_NUMBER],
  ["with c as (from ids) select uid from c order by total desc, c.uid", BY_NUMBER],
  ["select uid from ids order by total desc, uid desc limit 1", column("100")],
  ["select uid from ids qualify row_number() over (order by total desc, uid) = 1", column("7")],
  ["select first(uid order by total desc, uid) from ids", column("7")],
  ["select long from ids order by total desc, long limit 2", column(LONG[1], LONG[0])],
])("a later key of plain numbers is ordered as numbers in %s", expectRows);

test.each([
  "select uid from ids order by uid, total",
  "select uid from ids order by total, zip",
  "select uid from ids order by total, coalesce(uid, zip)",
])("%s is still refused", async (statement) => {
  expect((await sql(statement)).message).toContain("ordered as text");
});

test("a later key that is only made of plain numbers is not ordered as text", async () => {
  const { message } = await sql("select uid || ' ms' as v from ids order by total, v");
  expect(message).toContain(" ms");
});

await store("statuses", [
  '{"status":200,"fee":1.5,"http":{"status":"404"},"zip":1067,"big":9007199254740993}',
  '{"status":"200","fee":"1.10","http":{"status":200},"zip":"01067","big":"n/a"}',
  '{"status":500,"fee":"-2","http":{"status":""}}',
]);

test.each([
  ["select count(*) from statuses where status = 200", [[2]]],
  ["select sum(fee), max(http.status), sum(value->>'status') from statuses", [[0.6, 404, 900]]],
  ["select fee::varchar from statuses", column("1.5", "1.10", "-2")],
  ["select (value->>'fee')::varchar from statuses", column("1.5", "1.10", "-2")],
])("numbers beside plain numbers in strings are numbers in %s", expectRows);

test("* and a list show such values as they are stored, and no text of them depends on the select list", async () => {
  await store("calls", [
    { args: [1, "1.10"], v: 20 },
    { args: ["7"], v: "1.10" },
  ]);
  expect((await sql("select * from calls")).rows.map((row) => row.slice(-2))).toEqual([
    [[1, "1.10"], 20],
    [["7"], "1.10"],
  ]);
  const { message } = await sql("select v from calls where v::varchar = '20'");
  expect(message).toContain("no common type");
});

test("a string that is no plain number keeps its field from being one", async () => {
  expect((await sql("select sum(zip) from statuses")).message).toContain("no common type");
});

test.each([
  ["select F from ids order by 1 desc limit 1 offset 1", "long", /Write (.*?), or/, LONG[0]],
  ["select max(F) from statuses", "big", /or (try_cast.*), which/, LONG[0]],
  ["select max(F) from ids", "items[1][2]", /Write (.*?), or/, "1"],
])("the advice for %s with %s works, and loses no digit", async (statement, field, form, value) => {
  const { message } = await sql(statement.replace("F", field));
  const advised = statement.replace("F", form.exec(message)[1]);
  await expectRows(`select x::varchar ^@ '${value}' from (${advised}) r(x)`, [[true]]);
});

test("keys that differ in case can be read beside another field of their object", async () => {
  await store("trades", [{ d: { s: "x", b: "1.5", B: "24" } }]);
  await expectRows("select d.s, value->>'$.d.b', value->>'$.d.B' from trades", [
    ["x", "1.5", "24"],
  ]);
});

test("the advice for framed JSON works without a registry", async () => {
  await post("topics/framed/produce?partition=0", Buffer.from('\0\0\0\0\x04{"price":5}'));
  const statement = "select sum(price) from framed";
  const [decode] = /\{"type":"json"[^}]*\}/.exec((await sql(statement)).message);
  await expectRows({ sql: statement, decode: JSON.parse(decode) }, [[5]]);
});

test("describe names the type of each column", async () => {
  const { rows } = await sql("describe u");
  expect(rows.map(([name, type]) => `${name} ${type}`).slice(-2)).toEqual([
    "headers VARCHAR",
    "id BIGINT",
  ]);
  expect((await sql("describe select value->>'id' from u")).rows[0].slice(0, 2)).toEqual([
    "value->>'id'",
    "BIGINT",
  ]);
});

test.each([
  "summarize t",
  "from (summarize select id, fee as fee, price, odd::json as odd from t)",
])("%s shows no least and greatest value that would be wrong", async (statement) => {
  const { rows, message } = await sql(statement);
  expect(message).toBeUndefined();
  const ends = Object.fromEntries(rows.map(([name, , min, max]) => [name, [min, max]]));
  expect(ends).toMatchObject({
    id: ["1", "10"],
    fee: [null, null],
    price: ["20.50", "43.50"],
    odd: [null, null],
  });
});

test.each([
  ["show tables", /GET \/broker\/topics/],
  ["select '1'::inet", /^(?!.*(INSTALL|LOAD|SET) ).*inet/i],
  ["select 1 / 0", /^(?!.*SET ).*zero/],
  ["select error('failed to allocate a seat')", /a seat/],
  ["select 'max_temp_directory_size'::int", /Could not convert/],
])("%s names its own cause, and nothing that a statement cannot do", async (statement, message) => {
  const reply = await sql(statement);
  expect([reply.error, reply.message]).toEqual(["invalid_sql", expect.stringMatching(message)]);
});

test("infinity stays infinite beside times with nanoseconds", async () => {
  await store("nanos", [{ done: "2024-05-01T10:00:00.123456789Z" }, {}]);
  await expectRows(
    "select isfinite(coalesce(done, 'infinity')::timestamptz), isfinite(coalesce(done, '-infinity')::timestamptz) from nanos",
    [
      [true, true],
      [false, false],
    ],
  );
});
