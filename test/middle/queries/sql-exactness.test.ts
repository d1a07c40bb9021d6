// Statements to which DuckDB alone, or a struct in place of JSON, would give a wrong answer; and those over a quiet part of a topic.

import { afterAll, expect, setDefaultTimeout, test } from "bun:test";
import { startHttpNode } from "../../support/sim/http-node.ts";

setDefaultTimeout(60_000);
const node = await startHttpNode();
afterAll(() => node[Symbol.asyncDispose]());
const post = async (path, body) => {
  const headers = { authorization: "Bearer dev" };
  return (await fetch(`${node.url}/broker/${path}`, { method: "POST", headers, body })).json();
};
const sql = (body) => post("sql", JSON.stringify(body));
const TOPICS = {
  t: [
    '{"amount":"9.50","day":"2024-05-01","at":"2024-05-01T10:00:00Z","ms":120,"user":"ann","p":0.5,"labels":{"app":"a","t":"2024-05-01T10:00:00+02:00"},"m":{"a":{"b":1}},"items":[{"sku":"pen"}],"req":{"path":"/a","user":"u"}}',
    '{"amount":"100.00","day":"2024-05-02","at":"2024-05-02T10:00:00\\u002B00:00","ms":80,"p":1.0000000000000001e-05,"labels":{"team":"x"},"m":"none","req":{"path":"/b"}}',
  ],
  other: ['{"id":1}'],
  scores: ['{"id":1,"score":7,"place":{"city":"Ulm"}}'],
};
for (const [name, lines] of Object.entries(TOPICS)) {
  await post("topics", JSON.stringify({ name, partitions: 1 }));
  await post(`topics/${name}/produce-ndjson`, lines.join("\n"));
}

test.each([
  [
    "select m->'a'->>'b', items->0->>'sku', user || '/' || req->>'path' from t limit 1",
    [["1", "pen", "ann//a"]],
  ],
  ["select count(*) from t where json_extract(value, '$.m')->'a'->>'b' = '1'", [[1]]],
  ["select e.key from t, json_each(labels) e order by 1", [["app"], ["t"], ["team"]]],
  ["select labels->>'t', labels.app from t limit 1", [["2024-05-01T10:00:00+02:00", "a"]]],
  ["select m, m.a.b + 1 from (select * from t where m.a.b = 1)", undefined],
  ["select ms from (select * from t where m.a.b = 1)", [[120]]],
  [
    "select amount = 10, amount in (100), value->>'amount' = 10 from t",
    [
      [false, false, false],
      [false, true, false],
    ],
  ],
  [
    "select ms = '119.6', ms > '119.6', value->>'ms' = '119.6' from t limit 1",
    [[false, true, false]],
  ],
  ["select day from t where day >= '2024-05-01T10:00:00Z'", [["2024-05-02"]]],
  ["select max(at), min(p) from t", [["2024-05-02 10:00:00", 0.000_01]]],
  [
    "select date_trunc('day', at, 'Asia/Tokyo') as at from t where at < now() order by 1 limit 1",
    [["2024-05-01"]],
  ],
  ["select user from other where id in (select ms from t where user = 'ann')", undefined],
  ["select items->>0, items[1] from t", undefined],
  ["select json_keys(l) from (select labels from t) u(l)", undefined],
  [
    "select m.app from (select * rename (labels as m) from t where labels->>'app' = 'a')",
    undefined,
  ],
  ["select labels->>'app' from t union all select 'x'", [["a"], [null], ["x"]]],
  [
    "select 1 from (select 1.000000000000000001 n, '1234567890123456790' s) where n = '1.000000000000000002' or s in (5, 1234567890123456789)",
    [],
  ],
  ["select user > '1.5', user between '1.5' and 'z' from t limit 1", [[true, true]]],
  [
    "with x as (select true as m) select sum(try_cast(x.m as int)), count(t.m::varchar) from x, t",
    [[2, 2]],
  ],
  [
    "select a = 10, a::double = '9.5', d > '2024-04-30 10:00' from (select amount a, day d from t) limit 1",
    [[false, true, true]],
  ],
  ["select m::varchar from t", [['{"a":{"b":1}}'], ["none"]]],
  [
    "select req.path from t union all by name select 'x' as path order by 1",
    [["/a"], ["/b"], ["x"]],
  ],
  ["with a as (select items as i, items->>0 as j from t) select i[1], j from a", undefined],
  [
    "select (case when ms > 0 then amount end) = 10, day between '2024-05-01 10:00' and current_date from t limit 1",
    [[false, false]],
  ],
  ["select max(coalesce(amount, '0')) from t", undefined],
  ["select 1 from t where json_extract(value, '$.user') like 'a%'", undefined],
  ["select max(e.value) from t, json_each(labels) e", undefined],
])("%s", async (statement, rows) => {
  const reply = await sql({ sql: statement });
  if (rows === undefined) expect(reply).toMatchObject({ error: "invalid_sql" });
  else expect(reply.rows ?? reply.message).toEqual(rows);
});

test.each([
  [2, "select user, round(avg(ms)) as ms from t group by 1", []],
  [1, "select count(*) from other o where exists (select 1 from t where t.id = o.id)", [[0]]],
  [1, "select id, ms from other left join t using (id)", [[1, null]]],
  [1, "select id from other union all select id from t", [[1], [null]]],
  [
    1,
    "select id from other where id in (select id from t)",
    expect.stringContaining("write its table"),
  ],
  [1, "with r as (select o.*, 1 as rn from t o) select o.ms from r o where o.rn = 1", [[80]]],
  [1, "select req.user, user, items from t", [[null, null, null]]],
  [2, "select item.sku, items[1].sku from t, unnest(items) as u(item)", []],
  [
    2,
    "select at - lag(at) over (order by at) > interval 1 hour, time_bucket(interval 1 hour, day) from t where ms > 1",
    [],
  ],
])("from offset %d on, %s", async (offset, statement, rows) => {
  const reply = await sql({ sql: statement, from_offsets: { t: [offset] } });
  expect(reply.rows ?? reply.message).toEqual(rows);
});

test("a schema's double is one, and a field that it declares is null only where it belongs", async () => {
  const schema_text =
    'syntax = "proto3"; message Score { message Place { string city = 1; optional string zip = 2; } int32 id = 1; double score = 2; Place place = 3; optional string note = 4; }';
  const decode = { type: "proto", encoding: "json", schema_text };
  const reply = await sql({ sql: "select typeof(score), note, place.zip from scores", decode });
  expect(reply.rows ?? reply.message).toEqual([["DOUBLE", null, null]]);
  expect(await sql({ sql: "select zip from scores", decode })).toMatchObject({
    error: "invalid_sql",
  });
});
