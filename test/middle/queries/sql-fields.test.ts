// The fields of records as columns of SQL: their names, their types, and the functions for them.

import { afterAll, expect, setDefaultTimeout, test } from "bun:test";
import { startHttpNode } from "../../support/sim/http-node.ts";

setDefaultTimeout(60_000);
const node = await startHttpNode();
afterAll(() => node[Symbol.asyncDispose]());
const post = async (path, body) => {
  const reply = await fetch(`${node.url}/broker/${path}`, {
    method: "POST",
    headers: { authorization: "Bearer dev" },
    body: typeof body === "string" ? body : JSON.stringify(body),
  });
  return reply.json();
};
const store = (topic, rows) =>
  post(
    `topics/${topic}/produce-ndjson?partition=0`,
    rows.map((row) => (typeof row === "string" ? row : JSON.stringify(row))).join("\n"),
  );
const sql = (body) => post("sql", body);

await store("orders", [
  {
    id: 1,
    City: "Ulm",
    price: 10.5,
    fee: "10.50",
    paid: true,
    zip: "01067",
    day: "2024-05-01",
    at: "2024-03-30T23:30:00Z",
    actor: { login: "ann" },
    tags: ["a"],
    key: "k",
  },
  {
    id: 2,
    City: "Ulm",
    price: 9,
    fee: "9",
    paid: false,
    seen: "5 Jan 2024",
    zip: "80331",
    day: "2024-05-02",
    at: "2024-03-31 22:30:00+00",
    actor: { login: "bob" },
    odd: 1,
  },
  {
    id: 3,
    City: "Rom",
    price: "",
    paid: "",
    zip: "00100",
    day: "",
    at: "2024-04-01T08:00:00-0400",
    odd: "n/a",
    last: 1_714_557_600,
    "a.b": 5,
    seen: "12 Dec 2023",
  },
]);
await store("users", [
  { id: "1", login: "ann" },
  { id: "3", login: "cat" },
]);
await post("topics", { name: "empty" });
const ODD = [
  '{"oid":"x","p":10.00,"q":4,"v":"1.10","t":"2024-05-02T00:00:00Z","n":7,"is":"true","value":1}',
  '{"oid":"y","p":6.00,"q":3,"v":"1.1"}',
];
await store("odd", ODD);
await store("mixed", [{ n: 10 }, { n: 9 }]);
await post("topics/mixed/produce?partition=0", "not JSON");

const ZONED = "date_trunc('day', at, 'Europe/Berlin')";

test.each([
  [
    "select city, sum(price) from orders group by city order by 1",
    [
      ["Rom", null],
      ["Ulm", 19.5],
    ],
  ],
  ["select o.actor.login from orders o where actor.login > 'b'", [["bob"]]],
  ['select "a.b", last from orders where last > 0', [[5, 1_714_557_600]]],
  ["select id from orders order by price desc limit 1", [[1]]],
  ["select to_number(fee) from orders order by 1", [[9], [10.5], [null]]],
  [
    "select max((value->>'fee')::varchar), max(to_number(value->>'fee')) from orders",
    [["9", 10.5]],
  ],
  ["select min(to_time(seen)) from orders", [["2023-12-12 00:00:00"]]],
  ["select zip from orders where paid", [["01067"]]],
  ["select paid from orders", [[true], [false], [null]]],
  [
    'select v, "is" from odd',
    [
      ["1.10", "true"],
      ["1.1", null],
    ],
  ],
  [
    "select odd::varchar, try_cast(odd as double), to_number(odd) from orders where id > 1",
    [
      ["1", 1, 1],
      ["n/a", null, null],
    ],
  ],
  ["select field_key, _key from orders where id = 1", [["k", null]]],
  ["select field_value, _value, value->>'n' from odd where q = 4", [[1, ODD[0], 7]]],
  [
    "select day, at from orders where day = '2024-05-01T00:00Z'",
    [["2024-05-01", "2024-03-30 23:30:00"]],
  ],
  ["select id from orders where at >= '2024-04-01T13:00+01:00'", [[3]]],
  ["select day from orders where id = 1 union all select 'total'", [["2024-05-01"], ["total"]]],
  ["select coalesce(day, at) from orders where id = 1", [["2024-05-01 00:00:00"]]],
  [
    `with recursive hours(h) as (select date_trunc('hour', min(at)) from orders
       union all select h + interval 1 hour from hours where h < '2024-03-31T02:00Z')
     select count(*) from hours`,
    [[4]],
  ],
  [
    "select to_time(1714640400), unixepoch(at) from orders limit 1",
    [["2024-05-02 09:00:00", 1_711_841_400]],
  ],
  ["select id from orders where date(at) >= '2024-04-01T00:00:00Z'", [[3]]],
  ["select id from orders where to_time(last) = '2024-05-01 10:00:00'", [[3]]],
  ["select date_part('hour', t, 'America/New_York'), n / 2 from odd where q = 4", [[20, 3.5]]],
  ["select date_trunc('day', day, 'America/New_York') from orders limit 1", [["2024-05-01"]]],
  [`select ${ZONED} from orders`, [["2024-03-31"], ["2024-04-01"], ["2024-04-01"]]],
  [`select id from orders where ${ZONED} = '2024-03-31'`, [[1]]],
  [
    "select date_part('hour', last), date_trunc('week', last * 1000) from orders where last > 0",
    [[10, "2024-04-29"]],
  ],
  ["select value->'tags'->>0, tags[1] from orders where tags is not null", [["a", "a"]]],
  ["select login from orders o join users u on o.id = u.id order by 1", [["ann"], ["cat"]]],
  ["select login from orders join users using (id) order by 1", [["ann"], ["cat"]]],
  ["select actor.login from orders join users actor2 using (id) where id = 1", [["ann"]]],
  [
    "with a as (select id from orders), b as (select id from users) select count(*) from a natural join b",
    [[2]],
  ],
  [
    "select city, sum(price) as price from orders group by 1 having sum(price) > 15",
    [["Ulm", 19.5]],
  ],
  ["select round(price) as price from orders where price > 10", [[11]]],
  [
    "select login as zip from users where login not in (select zip from orders) order by 1",
    [["ann"], ["cat"]],
  ],
  [
    "select city, count(*) as id from orders where id > 1 group by 1 order by 1",
    [
      ["Rom", 1],
      ["Ulm", 1],
    ],
  ],
  [
    "select date_trunc('day', max(at), 'Asia/Tokyo'), unixepoch(max(at)), to_time(max(at)) from orders",
    [["2024-04-01", 1_711_972_800, "2024-04-01 12:00:00"]],
  ],
  [
    "select date_part('hour', lag(at) over (order by id)) from orders order by id",
    [[null], [23], [22]],
  ],
  ["select anything from empty", []],
  [
    "select oid, p / q from odd",
    [
      ["x", 2.5],
      ["y", 2],
    ],
  ],
  ["select offset, _value, headers from odd where q = 4", [[0, ODD[0], null]]],
  ["select stddev(id), percentile(id, 75), median(price) from orders", [[1, 2.5, 9.75]]],
  [
    "select n, value->>'n' from mixed order by 2",
    [
      [9, 9],
      [10, 10],
      [null, null],
    ],
  ],
  ["select count(*) from mixed l, mixed r where l.value->>'n' = r.value->>'n'", [[2]]],
  [`select (e.value->>'n')::int from json_each('[{"n":1}]') e`, [[1]]],
  ["select 'nan'::double, '-inf'::double", [["NaN", "-Infinity"]]],
])("%s", async (statement, rows) => {
  const reply = await sql(statement);
  expect([reply.message, reply.rows]).toEqual([undefined, rows]);
});

const [AT, DAY] = ["'2024-03-31T01:30+02:00'", "'2024-05-01T00:00Z'"];
test.each([
  `case at when ${AT} then true end`,
  `at in (select timestamptz '2024-03-31T01:30:00+02:00')`,
  `id = 1 and ${AT} in (select at from orders)`,
  `${AT} in (day, at)`,
  `${AT} between at and day`,
  `at is not distinct from ${AT}`,
  `nullif(at, ${AT}) is null`,
  `coalesce(day, at) = ${DAY}`,
  `${"id < 9 and ".repeat(250)} at = ${AT}`,
])("times are compared as such in %s", async (condition) => {
  const reply = await sql(`select id from orders where ${condition}`);
  expect([reply.message, reply.rows]).toEqual([undefined, [[1]]]);
});

test("a parameter beside a time is read as one, and the reply names the columns as written, and the types", async () => {
  const { columns, rows, stats } = await sql({
    sql: "select actor.login, price, paid, zip, day, tags, id  +  1 from orders where at < ?",
    params: ["2024-03-31T00:00Z"],
  });
  expect(columns).toEqual(["actor.login", "price", "paid", "zip", "day", "tags", "id  +  1"]);
  expect(rows).toEqual([["ann", 10.5, true, "01067", "2024-05-01", ["a"], 2]]);
  expect(stats.tables.orders.columns).toEqual({
    id: "number",
    actor: "json",
    "actor.login": "text",
    price: "number",
    paid: "boolean",
    zip: "text",
    day: "date",
    tags: "json",
    at: "time",
  });
});

test("a field that the selected records lack is null", async () => {
  expect((await sql({ sql: "select tags from orders", records_max: 1 })).rows).toEqual([[null]]);
});

test("* has the built-in columns and then the fields, also those that a name would not get", async () => {
  const { columns, rows } = await sql("select * from orders");
  const column = (name) => rows.map((row) => row[columns.indexOf(name)]);
  expect(columns.slice(0, 7)).toEqual([
    "partition",
    "offset",
    "time_ms",
    "key",
    "value",
    "headers",
    "id",
  ]);
  expect(["odd", "field_key", "actor"].map(column)).toEqual([
    [null, 1, "n/a"],
    ["k", null, null],
    [{ login: "ann" }, { login: "bob" }, null],
  ]);
});

test.each([
  ["select prise from orders", /The nearest is price/],
  ["select value->>'prise' from orders", /prise/],
  [`select id from orders where (at, id) = (${AT}, 1)`, /would be compared as text/],
  [`select at from orders intersect select ${AT}`, /would be compared as text/],
  ["select 1 from orders o where exists (from users u where u.nope = o.id)", /has the field nope/],
  ["select strftime(at, '%S.%nZ') from orders", /garbles what follows %n/],
  ["select strftime(at, '%S.%n' || 'Z') from orders", /format as one plain string/],
  ["select strftime(at, id::varchar) from orders", /format as one plain string/],
  ["select user from orders", /has the field user/],
  ["select id, to from orders", /keyword.*double quotes/],
  ["select tags.name from orders", /not a struct/],
  ["select tags[0] from orders", /first item of a list is \[1\]/],
  ["select city from orders natural join users", /name the fields with using/],
  ["select city from orders natural join (select 1 as id)", /natural join would compare/],
  ["select id from orders, users", /orders\.id.*users\.id/],
  ["select key from orders", /field_key for the field, or _key for the column/],
  ["select value from odd", /field_value for the field, or _value for the column/],
  ["select odd from orders", /such as 1 and "n\/a", which have no common type/],
  ["select fee, b'10' from orders order by id", /with a constant bit string/],
  ["select value->'id' from orders order by 1", /JSON would be ordered/],
  ["select max(columns('^odd$')) from orders", /JSON would be ordered/],
  [
    "select 1 from orders where json_extract(value, 'id') < value->'price'",
    /JSON would be ordered/,
  ],
  ["select list_sort(list(value->'id')) from orders", /JSON would be ordered/],
  ["select max((value->'price', id)) from orders", /JSON would be ordered/],
  ["select max(json_extract_string(value, '$.price')) from orders", /would make text of a number/],
  ["select sum(fee) from orders", /Strings stay text, as in fee/],
  ["select id from orders order by fee", /ordered as text\. Write to_number\(fee\)/],
  ["select id from orders order by value->>'fee'", /ordered as text\. Write to_number\(value->>/],
  ["select max(value->>'seen') from orders", /ordered as text\. Write to_time\(value->>/],
  ["select max(f) from (select value->>'fee' as f from orders)", /ordered as text/],
  [
    "with s as (select value->>'fee' as f from orders) select * from s order by s.f",
    /ordered as text/,
  ],
  ["select max(seen) from orders", /ordered as text\. Write to_time\(seen\)/],
  ["select 1 from orders o join users u on o.id = u.login", /Could not convert string 'ann'/],
  ["select 1 from orders where day = 'May'", /"May"/],
  ["select date_trunc('eon', at) from orders", /"eon" not recognized/],
  ["select timestamp '2024-05-01 12:00:00+02'", /write timestamptz/],
  [`select id from orders where ${ZONED} < at`, /compares only with a constant/],
  ["select id / 0 from orders", /by zero/i],
  ["select id // 0 from orders", /by zero/i],
  ["select price % (id - 1) from orders", /by zero/i],
  [`select e.value->>'n' from json_each('[{"n":1}]') e`, /cast its result/],
])("%j is refused", async (body, message) => {
  expect(await sql(body)).toMatchObject({
    error: "invalid_sql",
    message: expect.stringMatching(message),
  });
});

await store("fees", [
  {
    id: "7",
    n: 2,
    fee: "9.50",
    fees: ["9", "10"],
    frost: "-1.5",
    rate: "9.25",
    code: "a-10",
    deep: { fee: "9", code: "b" },
  },
  {
    id: "10",
    n: 1,
    fee: "100.00",
    frost: "-9.5",
    rate: "10.5",
    code: "a-09",
    deep: { fee: "10", code: "a" },
  },
]);
const SUMMER = Array.from({ length: 40 }, (_, i) => ({ at: `2024-10-27T02:${10 + i}:00+02:00` }));
await store("autumn", [...SUMMER, { at: "2024-10-27T02:05:00+01:00" }]);

test.each([
  "select max(case when n > 0 then F end) from fees",
  "select max(if(n > 0, '0', F)) from fees",
  "select max(coalesce(F, '0')) from fees",
  "select n, F from fees union all select 0, '1' order by 2",
  "select 0 as n, '1' as x union all select n, F from fees order by x",
  "select * from (select n, F from fees) order by 2",
  "select * exclude (n) from (select n, F as x from fees) order by all",
  "with a as (select coalesce(F, '0') as x from fees) select max(x) from a",
  "with a(x) as (select F from fees) select max(x) from a",
  "select max(x) from (select F from fees) as a(x)",
  "with a as (select F as x from fees), b as (select x as y from a) select max(y) from b",
  "select n, any_value(F) as x from fees group by n order by x",
  "select 1 as n union all by name select F as x from fees order by x",
  "select list_max(list(F)) from fees",
  "select n from fees order by replace(F, ',', '')",
  "select n from fees a order by (select F from fees where n = 1)",
  "with fees as (select F as x from fees) select max(x) from fees",
  "select max(x) from (with t as (select F as x from fees) from t), (with t as (select 1 as y) from t)",
  "with c as (select F as y from fees) select max(x) from (select * rename (y as x) from c)",
  "with c as (select F as y, n from fees) select max(n) from (select * replace (y as n) from c)",
  "with c as (select {'p': F} as z from fees) select max(z.p) from c",
  "select max(x) from (values (1, '0'), (2, (select F from fees where n = 1))) v(i, x)",
  "select n from fees order by F || ''",
  "select n from fees where F > '50'",
  "select n from fees where F not between '1' and '50'",
  "select a.n from (select n, F as x from fees) a join (select '50' as y) on x < y",
  "select F from fees order by 1 collate nocase",
  "select n from fees order by (F) collate nocase",
  "select median(F) from fees",
  "select list_max([code, F]) from fees",
  "select arg_max(n, F) from fees",
  "select greatest('50', F) from fees",
  "select list(n order by F) from fees",
  "select max(columns('x')) from (select F as x from fees)",
  "select max(v) from (select code, F as x from fees) unpivot (v for k in (code, x))",
])("%s is refused, since it would order numbers as text", async (statement) => {
  for (const field of ["fee", "value->>'fee'"])
    expect((await sql(statement.replace("F", field))).message).toContain("ordered as text");
});

test.each([
  "select max(x) from fees, unnest(fees) as u(x)",
  "select n from fees where '50' > all (select fee from fees)",
  "with fees as (select * from fees) select max(fee) from fees",
  "with fees as (select n, fee from fees) select max(fee) from fees",
  "select to_number(fee) as fee, rank() over (order by fee) from fees",
  "with c as (select fee as x from fees) select 1 from c where exists (from orders where x > '50')",
  "select max(fee) from (select * replace (to_number(fee) as fee) from fees union all from fees)",
  "select max(fee) from fees left join (select '1' as fee) using (fee)",
  "select * exclude (partition, offset, time_ms, key, value, headers, id, n) from fees order by 1",
  "select max(columns('^fee$')) from fees",
  "select max(x) from (select '1' as x union all by name select * rename (fee as x) from fees)",
  "select max(v) from fees unpivot (v for k in (code, fee))",
  "select list_sort(fees) from fees",
  "select max(deep.fee) from fees",
  "select min(frost) from fees",
  "select min(rate) from fees",
  "select max(value->>'at') from autumn",
  "select 1 from autumn where value->>'at' > '2024-10-27T02:30'",
  "select 1 from orders where value->>'seen' > '2024-05-01'",
])("%s is refused too", async (statement) => {
  expect((await sql(statement)).message).toContain("ordered as text");
});

test.each([
  ["with c as (select id, n from fees) select * from c order by 2 limit 1", [["10", 1]]],
  ["select max(case when fee = '9.50' then n end) from fees", [[2]]],
  ["select f.id from fees f join orders o on o.id = f.n order by o.id", [["10"], ["7"]]],
  [
    "with c as (select fee from fees) select sum(to_number(fee)) as fee from c order by fee",
    [[109.5]],
  ],
  ["with c as (select to_number(fee) as fee from fees) select max(fee) from c", [[100]]],
  ["with fees as (select to_number(fee) as fee from fees) select max(fee) from fees", [[100]]],
  [
    "select max(fee) from (select * replace (to_number(fee) as fee) from (select fee from fees))",
    [[100]],
  ],
  ["with c as (select {'fee': fee, 'n': n} as s from fees) select max(s.n) from c", [[2]]],
  ["with c as (select n, to_number(fee) as fee from fees) select max(fee) from users, c", [[100]]],
  ["select min(code) from fees", [["a-09"]]],
  ["select max(fee::varchar), max((value->>'fee')::text) from fees", [["9.50", "9.50"]]],
  [
    "select fee from fees where n < 1e999 and not isnan('inf'::float) order by n",
    [["100.00"], ["9.50"]],
  ],
  ["select count(*) from autumn where value->>'at' >= '2024-10-27'", [[41]]],
  ["select id from orders where value->'price' > 10 and value->'price' > 9.5 and id = 1", [[1]]],
  [
    "select '1e-20'::json > 0, '1e25'::json > 1, '1e20'::json between 0.5 and 1e30, '9007199254740993'::json = 9007199254740992",
    [[true, true, true, false]],
  ],
  ["select value->'price' = 11, value->'price' > 0.5 from orders where id = 1", [[false, true]]],
  ["select max(json_extract_string(fees, 0)), max(fees->>1) from fees", [["9", "10"]]],
  ["select n from fees where value->'n' > 1 and json_extract(value, '$.n') < 2.5", [[2]]],
  [
    "select json_extract_string(value, '$.n'), lag(fee, 1, 0) over (order by n) from fees order by n",
    [
      ["1", "0"],
      ["2", "100.00"],
    ],
  ],
  ["select fee, regexp_extract(code, '(.)-', ['a']).a from fees where n > 1", [["9.50", "a"]]],
  [
    "select n, json_group_array(n), hamming(fee, fee) from fees group by n, fee order by all",
    [
      [1, [1], 0],
      [2, [2], 0],
    ],
  ],
  ["select count(*) from (from autumn using sample 3)", [[3]]],
  ["select count(*) from autumn using sample 100 percent", [[41]]],
  ["select n from fees order by lpad(fee, 8, '0')", [[2], [1]]],
  ["select left(value->>'at', 10) from autumn group by 1 order by 1", [["2024-10-27"]]],
  ["select arg_max(fee, n), max(deep.code), max(length(fee)) from fees", [["9.50", "b", 6]]],
  ["select id from (select * from fees) order by code collate nocase", [["10"], ["7"]]],
  [
    "select (select max(n) from fees) = '2.4', (select fee from fees where n = 2) = 10",
    [[false, false]],
  ],
  [
    "select id from orders where day between '2024-05-01 10:00' and (select max(day) from orders)",
    [[2]],
  ],
  [
    "select n from fees a group by n having sum(n) between 2 and (select max(b.n) from fees b where b.n <= a.n)",
    [[2]],
  ],
])("%s gives %j", async (statement, rows) => {
  expect(await sql(statement)).toMatchObject({ rows });
});

test("a subquery that looks a field up does not read all pairs", async () => {
  for (const topic of ["many", "more"])
    await store(
      topic,
      Array.from({ length: 40_000 }, (_, id) => ({ id: topic === "many" ? id : -id })),
    );
  const { rows } = await sql(
    "select count(*) from many a where not exists (select 1 from more b where b.id = a.id)",
  );
  expect(rows).toEqual([[39_999]]);
  const most = await sql(
    "select count((select max(b.offset) from more b where b.id = a.id)) from many a",
  );
  expect(most.rows).toEqual([[1]]);
});
