// A PostgreSQL table of the types that Debezium converts, and questions that SQL must answer as PostgreSQL does.

import { join } from "node:path";

/** Schemas and records of a real connector, with PostgreSQL's answers. `RECORD=1` makes the test of Debezium write it again. */
export const FIXTURE = join(import.meta.dir, "debezium.json");

export const TABLE = `create table kinds (id int primary key, free numeric, price numeric(10, 2),
  hundreds numeric(5, -2), tiny numeric(3, 5), cash money, wide numeric, day date, at timestamp,
  at_ms timestamp(3), ends timestamp, zoned timestamptz, clock time, zoned_clock timetz, span interval,
  term interval, counts int[], prices numeric(10, 2)[], frees numeric[], days date[], due date)`;

/** The first rows are for the snapshot, and the others for the stream of changes. */
export const ROWS = [
  `(1, 19.75, 19.75, 1200, 0.00123, 12.34, 12345678901234567.891, '2024-02-29', '2024-02-29 12:00:00.000001',
    '2024-02-29 12:00:00.5', 'infinity', '2024-02-29 12:00:00+02', '23:59:59.999999', '00:30+02', '1 day 2 hours',
    '1 month', '{1,2}', '{1.25,-0.5}', '{0.125,100}', '{2024-01-01,1969-12-31}', 'infinity'),
   (2, 5.5, -0.01, -300, -0.00001, -1, 1, '1969-12-31', '1969-12-31 23:59:59.5', '1969-12-31 23:59:59.5',
    '2024-01-01', '2024-02-29 10:00:00.5+00', '00:00:01', '12:00+00', '-1.5 seconds', '1 year', '{}', '{}', '{}', '{}', '-infinity')`,
  `(3, -1000.001, 99999999.99, 9999900, 0.00999, 1000.5, 2, '9999-12-31', '2262-12-31 00:00', '2000-01-01',
    '-infinity', '2024-02-29 10:00:00.25+00', '12:00', '13:00+00', '100 hours', '2 days', '{-7,null}', '{3.10}',
    '{-2.5}', '{2030-06-01}', '-infinity'),
   (4${", null".repeat(19)}, 'infinity')`,
].map((rows) => `insert into kinds values ${rows}`);

const TOPIC = '"shop.public.kinds"';
const after = (column: string): string => `value->>'$.after.${column}'`;
const DAYS = "% - date '1970-01-01'";
const ISO = `'YYYY-MM-DD"T"HH24:MI:SS.US'`;

/** A column, the aggregates to ask for, and how PostgreSQL gives the result `%` in the same form. */
const COLUMNS = [
  ...["free", "price", "hundreds", "tiny"].map((name) => [name, "sum min max", "%::float8"]),
  ["cash", "sum min max", "%::numeric::float8"],
  ["day", "min max", DAYS],
  ["at", "min max", "(extract(epoch from %) * 1000000)::float8"],
  ["at_ms", "min max", "(extract(epoch from %) * 1000)::float8"],
  ["zoned", "min max", `to_char(% at time zone 'UTC', ${ISO}) || 'Z'`],
  ["clock", "min max", "(extract(epoch from %) * 1000000)::float8"],
  ["span", "sum min max", "(extract(epoch from %) * 1000000)::float8"],
  ...["counts[]", "prices[]", "frees[]"].map((name) => [name, "sum min max", "%::float8"]),
  ["days[]", "min max", DAYS],
];

/** Pairs of statements with one row. */
export const QUESTIONS = COLUMNS.map(([name = "", aggregates = "", form = ""]) => {
  const column = name.replace("[]", "");
  const isList = column !== name;
  const select = (cell: (aggregate: string) => string) => aggregates.split(" ").map(cell).join();
  const theirs = select((it) => form.replace("%", `${it}(${isList ? "item" : column})`));
  const ours = select((it) => `${it}(x)`);
  const cells = isList
    ? `select unnest(after.${column}) as x from ${TOPIC}`
    : `select ${after(column)} as x from ${TOPIC}`;
  return {
    column,
    postgres: `select ${theirs} from kinds${isList ? `, unnest(${column}) item` : ""}`,
    ayder: `select ${ours} from (${cells})`,
  };
});
