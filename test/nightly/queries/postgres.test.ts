// Asks PostgreSQL and a node the same text over the same seeded records. The answers must be equal, except for the listed
// differences.

import { afterAll, beforeAll, describe, expect, setDefaultTimeout, test } from "bun:test";
import pg from "pg";
import { temporaryDirectory } from "../../support/disk/real-disk.ts";
import { hasPostgres, startPostgres } from "../../support/postgres.ts";
import { Prng } from "../../support/prng.ts";
import { startNode } from "../../support/process/node.ts";
import { SEED } from "../../support/seeded.ts";
import { Digits, parseDigits } from "../../support/streams/digits.ts";
import { OTHER_ANSWERS, QUESTIONS, REFUSED } from "../../support/streams/postgres-questions.ts";
import { TABLES, TYPES } from "../../support/streams/postgres-tables.ts";

setDefaultTimeout(120_000);
const PARTITIONS = 3;
const RELATIVE_ERROR_MAX = 1e-12;
/** PostgreSQL's quotients and roots of exact numbers have more decimals than any amount here. DuckDB computes them as doubles. */
const QUOTIENT = /\.\d{9}/;

/** A number of PostgreSQL that is the result of rounding. */
class Rounded {
  constructor(readonly number: number) {}
}

const asExact = (text: string) => new Digits(text);
const asRounded = (text: string) => new Rounded(Number(text));
/** No item of the lists here needs quotes, except the empty string. */
const listOf = (item: (text: string) => unknown) => (text: string) =>
  text === "{}" ? [] : text.slice(1, -1).replaceAll('""', "").split(",").map(item);

/** Turns PostgreSQL's text into the cell of a reply, by the OID of its type. Other types are compared as text. */
const CELLS: Readonly<Record<number, (text: string) => unknown>> = {
  16: (boolean) => boolean === "t",
  20: asExact,
  23: asExact,
  701: asRounded,
  1009: listOf(String),
  1016: listOf(asExact),
  1022: listOf(asRounded),
  1184: (timestamptz) => timestamptz.replace(/\+00$/, ""),
  1700: (numeric) => (QUOTIENT.test(numeric) ? asRounded(numeric) : asExact(numeric)),
};

/** `theirs`, in which each rounded number is replaced by ours if the two are close. */
function aligned(theirs: unknown, ours: unknown): unknown {
  if (Array.isArray(theirs))
    return theirs.map((one, i) => aligned(one, Array.isArray(ours) ? ours[i] : undefined));
  if (!(theirs instanceof Rounded && ours instanceof Digits)) return theirs;
  const error = Math.abs(Number(ours.text) - theirs.number);
  return error <= RELATIVE_ERROR_MAX * Math.abs(theirs.number) ? ours : theirs;
}

describe.if(hasPostgres())(`beside PostgreSQL (SEED=${SEED})`, () => {
  const stack = new AsyncDisposableStack();
  let client: InstanceType<typeof pg.Client>;
  let url: string;

  const post = (path: string, body: string) =>
    fetch(`${url}/broker/${path}`, {
      method: "POST",
      headers: { authorization: "Bearer dev" },
      body,
    });

  /** The node's rows, or the message of its refusal. */
  async function ours(sql: string): Promise<unknown> {
    const reply = await post("sql", JSON.stringify({ sql }));
    const { rows, message } = parseDigits(await reply.text()) as Record<string, unknown>;
    return rows ?? message;
  }

  async function theirs(text: string): Promise<unknown[][]> {
    const types = { getTypeParser: (oid: number) => CELLS[oid] ?? String };
    return (await client.query({ text, rowMode: "array", types })).rows;
  }

  async function expectEqualAnswers(ourSql: string, theirSql: string): Promise<void> {
    const [rows, expected] = await Promise.all([ours(ourSql), theirs(theirSql)]);
    expect(expected).not.toBeEmpty();
    expect(rows).toEqual(aligned(expected, rows));
  }

  beforeAll(async () => {
    const { port } = stack.use(await startPostgres());
    client = new pg.Client(`postgres://postgres@127.0.0.1:${port}/postgres`);
    await client.connect();
    stack.defer(() => client.end());
    const { path, clean } = temporaryDirectory();
    stack.defer(clean);
    ({ url } = stack.use(await startNode({ dataDir: path })));

    await client.query(`set time zone 'UTC'; ${TYPES}`);
    const random = new Prng(SEED);
    for (const [name, { columns, count, draw }] of Object.entries(TABLES)) {
      const records = Array.from({ length: count }, (_, i) => draw(random, i + 1));
      await client.query(
        `create table ${name} as select fields.*, value
         from jsonb_array_elements($1) value, jsonb_to_record(value) fields(${columns})`,
        [`[${records}]`],
      );
      await post("topics", JSON.stringify({ name, partitions: PARTITIONS }));
      for (let partition = 0; partition < PARTITIONS; partition++) {
        const lines = records.filter((_, i) => i % PARTITIONS === partition).join("\n");
        const reply = await post(`topics/${name}/produce-ndjson?partition=${partition}`, lines);
        expect(reply.status).toBe(200);
      }
    }
  });
  afterAll(() => stack.disposeAsync());

  for (const [subject, statements] of Object.entries(QUESTIONS))
    for (const sql of statements) test(`${subject}: ${sql}`, () => expectEqualAnswers(sql, sql));

  for (const { reason, sql, edit } of OTHER_ANSWERS)
    test(`another answer: ${reason}`, async () => {
      const rows = await ours(sql);
      expect(rows).not.toEqual(aligned(await theirs(sql), rows));
      await expectEqualAnswers(sql, sql.replace(...edit));
    });

  for (const { reason, sql, edit } of REFUSED)
    test(`refused: ${reason}`, async () => {
      expect((await post("sql", JSON.stringify({ sql }))).status).toBe(400);
      await expectEqualAnswers(sql.replace(...edit), sql);
    });
});
