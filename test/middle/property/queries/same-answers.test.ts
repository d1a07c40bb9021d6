// Queries and joins give the same answers as SQL statements of the same node, with random records and conditions.

import { expect, test } from "bun:test";
import { Prng } from "../../../support/prng.ts";
import { SEED } from "../../../support/seeded.ts";
import { startHttpNode } from "../../../support/sim/http-node.ts";

const RECORDS = 300;
const REQUESTS = 60;
const CITIES = ["Paris", "New York", "Łódź", "Köln", "o'Fallon"];
const OPERATORS = { eq: "=", ne: "<>", lt: "<", le: "<=", gt: ">", ge: ">=" } as const;

const quoted = (text: string): string => `'${text.replaceAll("'", "''")}'`;

test(`queries and joins give the same answers as SQL (SEED=${SEED})`, async () => {
  const random = new Prng(SEED);
  const pick = <T>(choices: readonly T[]): T => choices[random.below(choices.length)] as T;
  await using node = await startHttpNode();
  const post = async (path: string, body: object) => {
    const query = path === "/broker/topics" ? "" : "?timeout_ms=120000";
    const reply = await fetch(`${node.url}${path}${query}`, {
      method: "POST",
      headers: { authorization: "Bearer dev" },
      body: JSON.stringify(body),
    });
    const text = await reply.text();
    if (!reply.ok) throw new Error(text);
    return JSON.parse(text);
  };
  /** Runs an SQL statement, and returns its rows as sorted JSON strings. */
  const sql = async (statement: string): Promise<string[]> => {
    const { rows } = await post("/broker/sql", { sql: statement });
    return rows.map((row: unknown[]) => JSON.stringify(row)).sort();
  };
  const source = (topic: string) => ({ topic, offset: 0, limit: "all" });
  for (const topic of ["visits", "users"]) {
    await post("/broker/topics", { name: topic, partitions: 1 + random.below(6) });
    const produce = Array.from({ length: RECORDS }, (_, id) => ({
      topic,
      value: JSON.stringify({ id, city: pick(CITIES), n: random.below(50) - 25 }),
    }));
    await fetch(`${node.url}/broker/txn`, {
      method: "POST",
      headers: { authorization: "Bearer dev" },
      body: JSON.stringify({ produce }),
    });
  }

  /** Creates a random filter condition in two forms: for the JSON query API and in SQL. */
  const condition = () => {
    const op = pick(Object.keys(OPERATORS) as (keyof typeof OPERATORS)[]);
    if (random.chance(0.5)) {
      const value = random.below(50) - 25;
      return { filter: { field: "n", op, value }, where: `value->>'n' ${OPERATORS[op]} ${value}` };
    }
    const value = pick(CITIES);
    const where = `value->>'city' ${OPERATORS[op]} ${quoted(value)}`;
    return { filter: { field: "city", op, value }, where };
  };
  for (let i = 0; i < REQUESTS; i++) {
    const conditions = Array.from({ length: 1 + random.below(3) }, condition);
    const filter = conditions.map((one) => one.filter);
    const where = conditions.map((one) => one.where).join(" and ");
    const transform = { left_fields: ["id"], emit_rows: RECORDS };
    const found = await post("/broker/query", { source: source("visits"), filter, transform });
    expect(found.rows.map(({ id }: { id: number }) => JSON.stringify([id])).sort()).toEqual(
      await sql(`select value->>'id' from visits where ${where}`),
    );

    const measures = [
      { op: "count" },
      { op: "sum", field: "n", as: "sum" },
      { op: "min", field: "n", as: "min" },
      { op: "max", field: "n", as: "max" },
    ];
    const aggregate = { group_by: ["city"], measures };
    const groups = await post("/broker/query", { source: source("visits"), filter, aggregate });
    expect(
      groups.aggregates
        .map((row: Record<string, unknown>) =>
          JSON.stringify([
            (row["group"] as { readonly city: string }).city,
            row["count"],
            row["sum"],
            row["min"],
            row["max"],
          ]),
        )
        .sort(),
    ).toEqual(
      await sql(`select value->>'city', count(*), sum(value->>'n'), min(value->>'n'), max(value->>'n')
        from visits where ${where} group by 1`),
    );
  }

  for (const fields of [["n"], ["city", "n"]]) {
    const joined = await post("/broker/join", {
      left: source("visits"),
      right: source("users"),
      on: { left_keys: fields, right_keys: fields },
      window: { size_ms: 3_600_000 },
      emit: { left_fields: ["id"], right_fields: ["id"], max_rows: 5000 },
    });
    const pairs = joined.rows.map(
      ({ left, right }: { left: { id: number }; right: { id: number } }) =>
        JSON.stringify([left.id, right.id]),
    );
    const on = fields.map((name) => `a.value->>'${name}' = b.value->>'${name}'`).join(" and ");
    expect(pairs.sort()).toEqual(
      await sql(`select a.value->>'id', b.value->>'id' from visits a join users b on ${on}`),
    );
    expect(pairs.length).toBeGreaterThan(0);
  }
}, 300_000);
