// Statements that name fields as columns, over untidy records. Each answer equals that of plain DuckDB.
//
// The node gets each value in a drawn spelling, and DuckDB gets the value that is meant, in a typed column.

import { afterAll, expect, setDefaultTimeout, test } from "bun:test";
import { DuckDBInstance } from "@duckdb/node-api";
import { Prng } from "../../../support/prng.ts";
import { runs, SEED } from "../../../support/seeded.ts";
import { startHttpNode } from "../../../support/sim/http-node.ts";

setDefaultTimeout(300_000);
const node = await startHttpNode();
const duck = await (await DuckDBInstance.create()).connect();
afterAll(() => node[Symbol.asyncDispose]());

const random = new Prng(SEED);
const pick = (choices) => choices[random.below(choices.length)];
const same = (value) => value;
const iso = (ms) => new Date(ms).toISOString();
const drawTime = () =>
  Date.UTC(2024, 2, 25) + random.below(20 * 24) * 3_600_000 + pick([0, 61_000]);

/** For each kind of value: its type in DuckDB, how to draw one, and its spellings. */
const KINDS = {
  whole: {
    type: "bigint",
    draw: () => random.below(12) - 2,
  },
  amount: {
    type: "double",
    draw: () => (2 * random.below(4000) - 199) / 4,
  },
  flag: {
    type: "boolean",
    draw: () => random.chance(0.5),
  },
  time: {
    type: "timestamp",
    draw: drawTime,
    meant: (ms) => iso(ms).slice(0, 19),
    spellings: [
      iso,
      (ms) => iso(ms).slice(0, 19).replace("T", " "),
      (ms) => iso(ms - 4 * 3_600_000).replace(".000Z", "-0400"),
      (ms) => iso(ms).replace("T", " ").replace(".000Z", "+00"),
    ],
  },
  day: {
    type: "date",
    draw: () => Math.floor(drawTime() / 86_400_000) * 86_400_000,
    meant: (ms) => iso(ms).slice(0, 10),
    spellings: [(ms) => iso(ms).slice(0, 10)],
  },
  word: {
    type: "varchar",
    draw: () => pick(["Paris", "paris", "Łódź", "o'Fallon", "New York", "a,b"]),
  },
  code: {
    type: "varchar",
    draw: () => pick(["01067", "00501", "08540"]),
  },
};
const FIELDS = {
  id: "whole",
  qty: "whole",
  price: "amount",
  paid: "flag",
  created: "time",
  due: "day",
  city: "word",
  zip: "code",
  "actor.rank": "whole",
};

/** Stores drawn records as a topic and as a table of DuckDB. */
async function fill(name, count) {
  const writers = Object.entries(FIELDS).map(([field, kindName]) => {
    const { draw, meant = same, spellings = [same], type } = KINDS[kindName];
    const own = [pick(spellings), pick(spellings)];
    // In a column of text, an empty string is a value.
    const gaps = type === "varchar" ? [null, undefined] : [null, undefined, ""];
    const gapShare = pick([0, 0.1, 0.6]);
    return (row) => {
      const value = draw();
      // A field with nothing but gaps has no type.
      return row > 0 && random.chance(gapShare)
        ? [field, pick(gaps), null]
        : [field, pick(own)(value), meant(value)];
    };
  });
  const rows = Array.from({ length: count }, (_, row) => writers.map((write) => write(row)));
  const recordOf = (row, at) => {
    const { "actor.rank": rank, ...others } = Object.fromEntries(
      row.map((one) => [one[0], one[at]]),
    );
    return { ...others, actor: { rank } };
  };
  await post(
    `topics/${name}/produce-ndjson`,
    rows.map((row) => JSON.stringify(recordOf(row, 1))).join("\n"),
  );
  const { "actor.rank": rank, ...types } = Object.fromEntries(
    Object.entries(FIELDS).map(([field, kind]) => [field, KINDS[kind].type]),
  );
  await duck.run(
    `create table ${name} as select unnest(from_json($1::json, '${JSON.stringify([{ ...types, actor: { rank } }])}'), max_depth := 2)`,
    [JSON.stringify(rows.map((row) => recordOf(row, 2)))],
  );
}

const post = (path, body) =>
  fetch(`${node.url}/broker/${path}`, {
    method: "POST",
    headers: { authorization: "Bearer dev" },
    body,
  }).then((reply) => reply.json());

const order = () => pick(["=", "<>", "<", "<=", ">", ">="]);
const text = (value) => `'${value.replaceAll("'", "''")}'`;
const timeLiteral = () => text(iso(drawTime()).slice(0, pick([10, 19, 24])));

/** @param t The alias of a table with its dot, or nothing. */
const condition = (t) =>
  pick([
    () => `${t}${pick(["qty", "QTY", "actor.rank"])} ${order()} ${KINDS.whole.draw()}`,
    () => `${t}price between ${KINDS.amount.draw() - 900} and ${KINDS.amount.draw()}`,
    () => `${t}qty in (1, '2', 3)`,
    () => `${t}qty * ${t}price > 2000`,
    () => pick([`${t}paid`, `not ${t}paid`, `${t}paid = true`, `${t}paid = 'false'`]),
    () => `${t}created ${order()} ${timeLiteral()}`,
    () => `${t}due ${order()} '${iso(drawTime()).slice(0, 10)}'`,
    () => `${t}created between ${timeLiteral()} and '2024-04-10'`,
    () => `${t}created ${order()} ${t}due`,
    () => `case ${t}created when ${timeLiteral()} then false else true end`,
    () => `${t}due in (select ${pick([`${t}created`, `date(${t}created)`])})`,
    () => `${timeLiteral()} between ${t}created and ${t}due`,
    () => `coalesce(${t}created, '2024-04-01T12:00:00Z') ${order()} ${timeLiteral()}`,
    () => `date(${t}created) = ${t}due`,
    () => `date_part('hour', ${t}created) between 7 and 12`,
    () => `${t}city ${order()} ${text(KINDS.word.draw())}`,
    () => `${t}city like 'p%'`,
    () => `${t}zip = '01067'`,
    () => `${t}${pick(Object.keys(FIELDS))} is ${pick(["", "not "])}null`,
    () => `(${condition(t)} ${pick(["and", "or"])} ${condition(t)})`,
  ])();
const grouping = (t) =>
  pick([
    ...["city", "zip", "paid", "qty", "due", "actor.rank", "qty / 3"].map((name) => t + name),
    `date(${t}created)`,
    `date(date_trunc('${pick(["week", "month", "day", "quarter"])}', ${t}${pick(["created", "due"])}))`,
    `date_trunc('hour', ${t}created)`,
    `date_part('${pick(["dow", "isodow", "doy", "week", "month", "minute"])}', ${t}created)`,
  ]);
const measure = (t) =>
  pick([
    "count(*)",
    `count(${pick(["", "distinct "])}${t}${pick(Object.keys(FIELDS))})`,
    `${pick(["sum", "avg", "min", "max", "stddev", "median"])}(${t}${pick(["price", "qty", "actor.rank"])})`,
    `sum(${t}qty * ${t}price)`,
    `${pick(["min", "max"])}(${t}created)`,
    `max(${t}${pick(["due", "zip"])})`,
    `count(distinct ${condition(t)})`,
    `count(*) filter (where ${condition(t)})`,
  ]);
const joined = () => pick(["id", "id", "city", "due", "zip", "actor.rank"]);
const statement = (a, b) =>
  pick([
    () => `select ${measure("")}, ${measure("")} from ${a} where ${condition("")}`,
    () =>
      `select ${grouping("")}, ${measure("")} from ${a} where ${condition("")} group by 1 order by 1`,
    () =>
      `select city, sum(price) as price from ${a} group by city having sum(price) > 500 order by 1`,
    () => `select qty, price, due from ${a} where ${condition("")} order by 1 desc, 2, 3 limit 5`,
    (on = joined()) =>
      `select ${grouping("b.")}, ${measure("a.")} from ${a} a ${pick(["", "left "])}join ${b} b on a.${on} = b.${on} where ${condition("a.")} group by 1 order by 1`,
    () => `select count(*) from ${a} join ${b} using (${pick(["id", "zip", "due"])})`,
    () =>
      `select ${measure("")} from ${a} where id in (select qty from ${b} where ${condition("")})`,
    () =>
      `select count(*) from ${a} a where not exists (select 1 from ${b} b where b.id = a.id and ${condition("b.")})`,
    () =>
      `with c as (select * from ${a} where ${condition("")}) select ${grouping("")}, ${measure("")} from c group by 1 order by 1`,
    () =>
      `select count(*) from (select created as t, due as d from ${a}) where t ${order()} ${timeLiteral()}`,
  ])();

/** Sums may differ in their last digits. */
const plain = (rows) =>
  rows.map((row) =>
    row.map((cell) => {
      const isNumber = typeof cell === "number" || /^-?(?:0|[1-9]\d*)$/.test(cell);
      return isNumber ? Number(Number(cell).toPrecision(9)) + 0 : cell;
    }),
  );

test(`answers in the plain form equal DuckDB's (SEED=${SEED})`, async () => {
  for (let round = 0; round < runs(8); round++) {
    const [a, b] = [`a${round}`, `b${round}`];
    await fill(a, pick([3, 40, 200]));
    await fill(b, pick([5, 30]));
    for (let i = 0; i < 40; i++) {
      const sql = statement(a, b);
      const { rows, message } = await post("sql", sql);
      expect(message, sql).toBeUndefined();
      expect(plain(rows), sql).toEqual(plain((await duck.runAndReadAll(sql)).getRowsJson()));
    }
  }
});
