// What a statement can reach: all records of its topics, also beyond its memory, and nothing else.

import { afterAll, beforeAll, expect, setDefaultTimeout, test } from "bun:test";
import { existsSync } from "node:fs";
import { join } from "node:path";
import { silentLogger } from "../../../src/base/lib/runtime/logger.ts";
import { QueryProcesses } from "../../../src/query/runner/mod.ts";
import { ContractClient } from "../../suites/http/client.ts";
import { temporaryDirectory } from "../../support/disk/real-disk.ts";
import { program, type RunningNode, startNode } from "../../support/process/node.ts";
import { temporarySqlSite } from "../../support/process/sql-site.ts";

setDefaultTimeout(300_000);
const MIB = 1 << 20;
const RECORDS = 1_100_000;
const directory = temporaryDirectory();
const FILE = join(directory.path, "secret.csv");
let node: RunningNode;
let client: ContractClient;

const sql = (body: string | object, options = {}) =>
  client.post("/broker/sql?timeout_ms=120000", body, options);

beforeAll(async () => {
  const env = { RF_BEARER_TOKENS: "dev,narrow@read=mine", RF_HTTP_ADDR: "127.0.0.1:0" };
  node = await startNode({ dataDir: directory.path, env });
  client = await ContractClient.connect(node.url);
  for (const topic of ["mine", "secret"]) await client.produce(await client.topic(1, topic), topic);
  await Bun.write(FILE, "word\nhidden\n");
});
afterAll(async () => {
  await node[Symbol.asyncDispose]();
  directory.clean();
});

test("a statement counts more than a million records, and one with a limit reads no more", async () => {
  await client.topic(2, "many");
  const lines = '{"n":2}\n'.repeat(50_000);
  for (let i = 0; i < RECORDS / 50_000; i++)
    await client.post(`/broker/topics/many/produce-ndjson?partition=${i % 2}`, lines);

  expect((await sql("select count(*), sum(n) from many")).json).toMatchObject({
    rows: [[RECORDS, 2 * RECORDS]],
    stats: { records: RECORDS, covers: "all" },
  });
  expect((await sql("select * from many limit 10")).json.stats).toMatchObject({
    records: 10,
    rows: 10,
  });
});

test.each([
  "select * from read_text('DATA/secret.csv')",
  "select (select content from read_blob('DATA/sql-spill/*/*'))",
  "select * from glob('DATA/**')",
  "select * from 'DATA/secret.csv'",
  'select * from "DATA/sql-spill/1/*.csv"',
  "select * from query('select * from read_csv(''DATA/secret.csv'')')",
  "copy (select 1) to 'DATA/made'",
  "attach 'DATA/made'",
  "select * from mine, stage.t0",
  "select * from mine, memory.stage.t0",
  "select * from information_schema.tables",
  "select * from duckdb_settings()",
  "select current_setting('temp_directory')",
  "set enable_external_access = true",
  "reset lock_configuration",
  "pragma memory_limit = '100GB'",
  "select 1; set threads = 8",
])("%s is refused", async (statement) => {
  const { json, text } = await sql(statement.replace("DATA", directory.path));

  expect(json.error, text).toBeOneOf(["invalid_sql", "invalid_parameter", "topic_not_found"]);
  expect(text).not.toContain("hidden");
  expect(existsSync(join(directory.path, "made"))).toBe(false);
});

test.each([
  "select (select value from secret) from mine",
  "with secret as (select * from secret) select * from secret",
  "select * from (with secret as (select 1) select * from secret), secret",
  "select * from main.secret",
  "select * from query_table('secret')",
])(
  "%s gets no topic outside its token, also after another token has read it",
  async (statement) => {
    expect((await sql("select value from secret")).json.rows).toEqual([["secret"]]);

    const { json, text } = await sql(statement, { token: "narrow" });

    expect(json.error, text).toBeOneOf(["invalid_sql", "forbidden"]);
  },
);

test("an error after the first rows ends lines with that error, and breaks other replies off", async () => {
  const statement = "select if(n < 300000, n, error('too far')) as n from range(400000) r(n)";

  const { status, text } = await sql(statement, { headers: { accept: "application/x-ndjson" } });

  const lines = text.trim().split("\n");
  expect([status, lines[0]]).toEqual([200, '{"row":{"n":0}}']);
  expect(JSON.parse(lines.at(-1) ?? "")).toMatchObject({
    ok: false,
    error: "invalid_sql",
    message: expect.stringContaining("too far"),
  });
  for (const accept of ["text/csv", "application/json"])
    await expect(sql(statement, { headers: { accept } })).rejects.toThrow();
});

test.each([
  [4096, { ok: true }],
  [32, { error: { code: "limit_exceeded", fields: { limit: "spill_bytes", max: 16 * MIB } } }],
])(
  "a sort of more than its memory, with %d MiB of disk to spare, gives %j",
  async (mib, outcome) => {
    const pool = new QueryProcesses({
      program,
      logger: silentLogger.component("test"),
      processesMax: 1,
      memoryBytesMax: 128 * MIB,
      limitBytes: 4096 * MIB,
      sqlSite: { ...temporarySqlSite(), spareDiskBytes: () => mib * MIB },
      nodeBytes: () => 0,
    });
    using _ = { [Symbol.dispose]: () => pool.stop() };
    const sorted = "select n from range(10000000) r(n) order by hash(n) offset 9999999";
    const unused = (): never => expect.unreachable();

    const running = pool.run({
      request: { kind: "sql", sql: sorted, params: [], form: "csv" },
      host: { tables: unused, schemas: unused, records: unused, send: unused },
      timeMsMax: 280_000,
      signal: new AbortController().signal,
    });

    expect(await running).toMatchObject(outcome);
  },
);
