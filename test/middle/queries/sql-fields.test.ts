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
    price: "10.50",
    paid: "TRUE",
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
    price: "9",
    paid: "false",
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
  },
]);
await store("users", [
  { id: "1", login: "ann" },
  { id: "3", login: "cat" },
]);
await post("topics", { name: "empty" });
const ODD = [
  '{"oid":"x","p":10.00,"q":4,"v":"1.10","t":"2024-05-02T00:00:00Z","n":7,"d":{"n":2.0}}',
  '{"oid":"y","p":6.00,"q":3,"v":"1.1"}',
];
await store("odd", ODD);

test.each([
  [
    "select city, sum(price) from orders group by city order by 1",
    [
      ["Rom", null],
      ["Ulm", 19.5],
    ],
  ],
  ["select o.actor.login from orders o where actor.login > 'b'", [["bob"]]],
  ["select a.b, last from orders where last", [[5, 1_714_557_600]]],
  ["select id from orders order by price desc limit 1", [[1]]],
  ["select zip from orders where paid", [["01067"]]],
  ["select id from orders where paid = 'false' or paid is null", [[2], [3]]],
  [
    "select day, at from orders where day = '2024-05-01T00:00Z'",
    [["2024-05-01", "2024-03-30 23:30:00"]],
  ],
  ["select id from orders where at >= '2024-04-01T13:00+01:00'", [[3]]],
  ["select day = '2024-05-01T00:00Z' first from orders limit 1", [[1]]],
  ["select day from orders where id = 1 union all select 'total'", [["2024-05-01"], ["total"]]],
  ["select day from orders intersect select '2024-05-01'", [["2024-05-01"]]],
  [
    "select case when id = 1 then day else substr(day, 1, 7) end from orders where id < 3",
    [["2024-05-01"], ["2024-05"]],
  ],
  ["select nullif(day, at), nullif(id, at) from orders where id = 1", [["2024-05-01", 1]]],
  ["select min(iif(id = 1, at, '2024-03-30T09:00Z')) from orders", [["2024-03-30 09:00:00"]]],
  [
    `with x as (select date_trunc('month', day) m from orders union all select 'total')
     select sum(m = '2024-05'), sum(m between '2024-04' and '2024-05') from x`,
    [[2, 2]],
  ],
  [
    `with x as (select day d from orders union all select strftime('%Y-%m', day) from orders)
     select sum(cast(d as text) = '2024-05-01'), sum(cast(d as text) = '2024-05') from x`,
    [[1, 2]],
  ],
  [
    `with recursive hours(h) as (select date_trunc('hour', min(at)) from orders
       union all select datetime(h, '+1 hour') from hours where h < '2024-03-31T02:00Z')
     select count(*) from hours`,
    [[4]],
  ],
  ["select max(distinct at) = '2024-04-01T12:00Z' from orders", [[1]]],
  ["select iif(id = 1, to_time(1714640400), at) from orders limit 1", [["2024-05-02 09:00:00"]]],
  ["select iif(id = 1, '5-Jan-2024', day) from orders limit 1", [["2024-01-05"]]],
  ["select date_trunc('month', day) = '2024-05' from orders where id = 2", [[1]]],
  [
    "select id from (select id, lead(day, 1, at) over (order by id) p from orders) where p = '2024-05-02'",
    [[1]],
  ],
  ["select coalesce(day, at) from orders where id = 1", [["2024-05-01 00:00:00"]]],
  ["select distinct paid = 'true' from orders", [[1], [0], [null]]],
  ["select count(distinct day = at) from orders", [[1]]],
  ["select coalesce(day, 7), coalesce(day, 'none') from orders where id = 3", [[7, "none"]]],
  [`select lag(at, 1, '2024-03-30T09:00Z') over (order by id) < at from orders limit 1`, [[1]]],
  ["select day from orders where id = 1 except select date('2024-05-01')", []],
  [
    "select max(day) from orders union all select max(at) from orders",
    [["2024-05-02"], ["2024-04-01 12:00:00"]],
  ],
  ["select tags->>0 from orders where tags is not null", [["a"]]],
  ["select login from orders o join users u on o.id = u.id", [["ann"], ["cat"]]],
  ["select login from orders join users using (id)", [["ann"], ["cat"]]],
  ["select city, sum(price) as price from orders group by 1 having price > 15", [["Ulm", 19.5]]],
  ["select anything from empty", []],
  ["select round(price) as price from orders where price > 10", [[11]]],
  ["select date_part('hour', t, 'America/New_York'), n / 2 from odd where q = 4", [[20, 3]]],
  [
    "with a as (select id from orders), b as (select id from users) select count(*) from a natural join b",
    [[2]],
  ],
  [
    "select login as zip from users where login not in (select zip from orders)",
    [["ann"], ["cat"]],
  ],
  [
    "select city, count(*) as id from orders where id > 1 group by 1",
    [
      ["Rom", 1],
      ["Ulm", 1],
    ],
  ],
  ["select actor.login from orders join users actor2 using (id) where id = 1", [["ann"]]],
  [
    "select oid, p / q from odd",
    [
      ["x", 2.5],
      ["y", 2],
    ],
  ],
  ["select id from orders where date(at) >= '2024-04-01T00:00:00Z'", [[3]]],
  ["select id from orders where to_time(last) >= '2024-05-01 11:00:00'", []],
  [
    "select id from (select id, lag(at) over (order by id) as p from orders) where p > '2024-03-31T09:00Z'",
    [[3]],
  ],
  ["select (select max(at) from orders) > '2024-04-01T11:00Z'", [[1]]],
  ["select date_trunc('day', day, 'America/New_York') from orders limit 1", [["2024-05-01"]]],
  ["select offset, value, headers from odd where q = 4", [[0, ODD[0], null]]],
  [
    "select date_trunc('day', at, 'Europe/Berlin') from orders",
    [["2024-03-31"], ["2024-04-01"], ["2024-04-01"]],
  ],
  [
    "select date_part('hour', last), date_trunc('week', last * 1000) from orders where last",
    [[10, "2024-04-29"]],
  ],
  ["select stddev(id), stddev_pop(1) from orders", [[1, 0]]],
  ["select id from orders where city regexp '^R.m$'", [[3]]],
])("%s", async (statement, rows) => {
  const reply = await sql(statement);
  expect([reply.message, reply.rows, reply.stats?.warnings]).toEqual([undefined, rows, undefined]);
});

const [AT, DAY] = ["'2024-03-31T01:30+02:00'", "'2024-05-01T00:00Z'"];
test.each([
  `case at when ${AT} then 1 end`,
  `case at when '2020-01-01' then 0 when ${AT} then 1 else 0 end`,
  `case ${AT} when at then 1 end`,
  "case paid when 'true' then 1 end",
  `at in (select ${AT})`,
  `at in (select ${AT} union select '2020-01-01' order by 1)`,
  `at in (values (${AT}))`,
  "at in times",
  `not at not in (select ${AT})`,
  "paid in (select 'TRUE')",
  `id = 1 and ${AT} in (select at from orders)`,
  "id = 1 and day in (select datetime(day) from orders)",
  "id = 1 and datetime(day) in (select day from orders)",
  `${AT} in (day, at)`,
  `(at, id) = (${AT}, 1)`,
  `(${DAY}, ${AT}) = (day, at)`,
  `(at, id) <= (${AT}, 1)`,
  `(id, at, day) in (select 1, ${AT}, ${DAY})`,
  `(id, at) in (values (1, ${AT}))`,
  `(at, id) = (select ${AT}, 1)`,
  `(id, ${AT}) in (select id, at from orders)`,
  `${AT} between at and day`,
  "'2024-05-01' between day and datetime(day)",
  `${AT} is at`,
  `at is not distinct from ${AT}`,
  `(at is distinct from ${AT}) = 0`,
  `${AT} >= at = 1`,
  `at collate nocase = ${AT}`,
  `nullif(at, ${AT}) is null`,
  `max(at, ${AT}) = ${AT}`,
  `coalesce(at, '2020-01-01') = ${AT}`,
  `coalesce(day, at) = ${DAY}`,
  `iif(id = 1, ${DAY}, at) = '2024-05-01'`,
  `if(id = 1, at, null) = ${AT}`,
  `if(id = 2, null, id = 1, ${AT}, at) = '2024-03-30 23:30:00'`,
  `id = 1 and ${AT} between (select min(at) from orders) and (select min(at) from orders)`,
  `iif(id = 1, ${AT}, at) || '' = '2024-03-30 23:30:00'`,
  `iif(id = 1, ${AT} || '', at) || '' = ${AT}`,
  "id = 1 and coalesce(nullif(at, at), 1714719600) > '2024-05-01'",
  "id = 1 and coalesce(nullif(day, day), '20240503') = '20240503'",
  `at in (with x as (select at from orders where 0 union all select t from times) select * from x)`,
  `at in (select at from (select at from orders where 0 union all values (${AT})))`,
  `at = coalesce((select at from orders where 0 union select t from times), null)`,
  `id = 1 and (select distinct at = ${AT}) and (select all paid = 'true')`,
  `id = 1 and datetime(at, '+' || id || ' hours') = '2024-03-31T00:30Z'`,
  `coalesce(nullif(paid, 'false'), at = ${AT} and at = ${AT})`,
  "paid = not false",
  "id = 1 and coalesce(at, 'never') <> 'never' and nullif(at, 'n/a') = at",
  `at in (select at from orders where 0 union select t from times)`,
  `at = (select ${AT} where ${"1 = 1 and ".repeat(40)} 1)`,
  `${"id < 9 and ".repeat(250)} at = ${AT}`,
])("times and booleans are compared as such in %s", async (condition) => {
  const reply = await sql(
    `with times(t) as (select ${AT}) select id from orders where ${condition}`,
  );
  expect([reply.message, reply.rows, reply.stats?.warnings]).toEqual([undefined, [[1]], undefined]);
});

test("a parameter beside a time is read as one, and the reply names the types", async () => {
  const { columns, rows, stats } = await sql({
    sql: "select actor.login, price, paid, zip, day, tags from orders where at < ?",
    params: [Date.UTC(2024, 2, 31)],
  });
  expect(columns).toEqual(["actor.login", "price", "paid", "zip", "day", "tags"]);
  expect(rows).toEqual([["ann", 10.5, 1, "01067", "2024-05-01", '["a"]']]);
  expect(stats.tables.orders.columns).toEqual({
    "actor.login": "text",
    price: "number",
    paid: "boolean",
    zip: "text",
    day: "date",
    tags: "json",
    at: "time",
  });
});

test("a recursive column of times and dates is joined as times, and warns of its spellings", async () => {
  const { rows, stats } = await sql(
    `with recursive days(d) as (select datetime(min(day)) from orders union all select date(d, '+1 day') from days where d < '2024-05-02')
     select count(id) from days left join (select id, datetime(day) t from orders) on t = d group by d`,
  );
  expect([rows, stats.warnings]).toEqual([[[1], [1]], [expect.stringMatching(/union all takes/)]]);
});

test("* has no fields", async () => {
  const { columns } = await sql("select *, id from (select * from orders where price > 1)");
  expect(columns).toEqual(["partition", "offset", "time_ms", "key", "value", "headers", "id"]);
});

test.each([
  ["select prise from orders", /did you mean price\?/],
  ["select id, to from orders", /name of a field, write it in double quotes/],
  ["select pirce from orders", /did you mean price\?/],
  ["select tags.name from orders", /If tags is a list/],
  ["select tags[1] from orders", /Write list->>1/],
  ["select city from orders natural join users", /name the fields with using/],
  ["select id from orders, json_each(tags)", /ambiguous column name: id/],
  ["select city from orders natural join (select 1 as id)", /natural join would compare/],
  ["select login from orders", /did you mean actor\.login\?/],
  ["select id from orders, users", /field of orders and of users/],
  ["select date_trunc('eon', at) from orders", /must be one of year/],
])("%s is refused", async (statement, message) => {
  expect(await sql(statement)).toMatchObject({
    error: "invalid_sql",
    message: expect.stringMatching(message),
  });
});

test.each([
  ["select odd from orders", /mixed values, such as 1 and "n\/a"/],
  ["select date(at) as day, count(*) from orders group by day", /day means the alias/],
  ["select city as id, id as own from orders group by city, id", /id means the field/],
  ["select v from odd", /"1.1" and "1.10", which count as one number/],
  ["select oid from odd", /does not mean the field of odd/],
  [
    "with w(id) as (values (7)) select id from w where id not in (select id from users)",
    /does not mean the field of users/,
  ],
  ["select price as id from orders where id > 1", /In where, id means the field/],
  ["select id from orders where at > current_date - 7", /a date counts as its year/],
  ["select at from orders intersect select '2024-03-30T23:30Z'", /intersect takes it as a string/],
  ["select day d from orders except select at as t from orders", /except takes it as a string/],
  [
    "select coalesce(at, '9999-12-31') from orders union select coalesce(null, '9999-12-31')",
    /union takes it as a string/,
  ],
  [
    "select 1 from orders where iif(id = 1, strftime('%Y-%m', day), day) = '2024-05-01'",
    /2024-05 is compared as 2024-05-01/,
  ],
  ["select '2024-05-01T00:00Z' union select day from orders", /union takes it as a string/],
  [
    "with a as (select day from orders), b as (select at from orders) select * from a except select * from b",
    /except takes it as a string/,
  ],
  [
    "select 1 from (select at t from orders) join (select day t from orders) using (t)",
    /has the types time and date/,
  ],
  [
    "select 1 from (select at t from orders) natural join (select day t from orders)",
    /has the types time and date/,
  ],
  [
    "select 1 from orders join (select login as id from users) using (id)",
    /has the types number and text/,
  ],
  ["select 1 from orders join (select '2024-03-30T23:30Z' at) using (at)", /types time and text/],
  ["select 'x' union select day from orders except select '2024-05-01T00:00Z'", /except takes it/],
  [
    "select distinct d from (select day d from orders union all select at from orders)",
    /union all takes it/,
  ],
  ["select prise from orders, empty", /did you mean price/],
  ["select key from orders", /built-in one, which hides the field/],
  ["select value->>'city' from orders", /has the path city.*did you mean City/],
  ["select date(value->>'at') from orders", /is null for values of orders such as "2024-03-31/],
  [
    "select 1 from orders o join users u on o.id = u.login",
    /compared with login of users, which is text/,
  ],
  ["select 1 from orders where day = 'May'", /compared with "May", which is none/],
  [{ sql: "select tags from orders", records_max: 1 }, /in none of the records that were loaded/],
])("%j warns", async (body, warning) => {
  expect((await sql(body)).stats.warnings.join("\n")).toMatch(warning);
});

test("a join by ->> keeps its rows and their order, also beside a record that is no JSON", async () => {
  const rows = Array.from({ length: 50 }, (_, i) => ({ n: i, k: (i * 7) % 5 }));
  await store("lefts", rows);
  await store("rights", rows);
  const pairs = (on) =>
    sql(`select l.offset, r.offset from lefts l, rights r where json_valid(r.value) and ${on}`);
  const scanned = await pairs("l.value->>'k' - (r.value->>'k') = 0");
  expect(scanned.rows).toHaveLength(500);
  expect((await pairs("l.value->>'k' = r.value->>'k'")).rows).toEqual(scanned.rows);
  await post("topics/rights/produce?partition=0", "not JSON");
  expect((await pairs("l.value->>'k' = r.value->>'k'")).rows).toEqual(scanned.rows);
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

test("comparisons of times keep their indexes", async () => {
  const visit = (_, i) => {
    const at = new Date(Date.UTC(1970, 0, 1 + i, 6)).toISOString();
    return { user: i >> 1, at, day: at.slice(0, 10) };
  };
  await store("visits", Array.from({ length: 40_000 }, visit));
  const latest = "from visits b where b.user = a.user";
  for (const [statement, count] of [
    [`select count(*) from visits a where at in (select max(at) ${latest})`, 20_000],
    [`select count(*) from visits a where day in (select max(at) ${latest})`, 0],
    [
      `with x as (select coalesce(day, '2024-05-01') d, count(*) from visits group by 1)
       select count(*) from x join x y on x.d = y.d`,
      40_000,
    ],
  ]) {
    const { message, rows } = await sql(statement);
    expect([message, rows]).toEqual([undefined, [[count]]]);
  }
});
