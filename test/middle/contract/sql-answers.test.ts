// The questions of docs/guides/sql.md, asked over 20,000 records: the answers must equal those of plain DuckDB over the same
// records.

import { expect, test } from "bun:test";
import { join } from "node:path";
import { DuckDBInstance } from "@duckdb/node-api";
import { testDirectory } from "../../support/disk/test-directory.ts";
import { startNode } from "../../support/process/node.ts";

const RECORDS = 20_000;
const PARTITIONS = 4;

/** The example queries of the SQL page for plain DuckDB, keyed by the first words of their question. */
const FOR_DUCKDB: Readonly<Record<string, string>> = {
  "How many events per minute":
    "select date_trunc('minute', \"at\")::timestamp::text, count(*) from visits group by 1 order by 1",
  "Which 2 users": 'select "user", count(*) from visits group by 1 order by 2 desc, 1 limit 2',
  "How many different users":
    'select (hour("at") + 2) % 24, count(distinct "user") from visits group by 1 order by 1',
  "How long do 95 %":
    "select type, round(quantile_cont(ms, 0.95)) from visits group by 1 order by 1",
  "What is the last event":
    'select "user", type, "at"::timestamp::text from visits qualify row_number() over (partition by "user" order by "at" desc) = 1 order by 1',
  "How many users have viewed":
    'with steps as (select min("at") filter (type = \'view\') as viewed, max("at") filter (type = \'buy\') as bought from visits group by "user") select count(viewed), count(*) filter (bought > viewed) from steps',
  "How many sessions":
    'with gaps as (select "user", epoch("at") - lag(epoch("at")) over (partition by "user" order by "at") as gap from visits) select "user", count(*) filter (gap is null or gap > 1800) from gaps group by 1 order by 1',
  "Which share":
    "select type, avg(case when status >= 400 then 1 else 0 end) from visits group by 1 order by 1",
  "What was the turnover":
    "select item.sku, sum(item.price) from (select unnest(items) as item from visits) group by 1 order by 1",
  "Which errors": 'select "user", status from visits where status >= 400 order by 1',
};

/** Creates test event `i`. The events have few distinct users, so that every example query returns several rows. */
function eventOf(i: number): object {
  const mixed = Math.imul(i + 1, 2_654_435_761) >>> 0;
  const type = ["view", "view", "buy", "search"][mixed % 4];
  const items = [
    { sku: `s${mixed % 7}`, price: mixed % 50 },
    { sku: `s${mixed % 3}`, price: 1 },
  ];
  return {
    user: `u${(mixed >>> 8) % 300}`,
    type,
    ms: mixed % 997,
    status: mixed % 11 === 0 ? 503 : 200,
    at: new Date(Date.UTC(2024, 4) + i * 4000).toISOString(),
    ...(type === "buy" && { items }),
  };
}

/** The example questions of docs/guides/sql.md, with their SQL statements. */
async function questions(): Promise<readonly (readonly [string, string])[]> {
  const page = await Bun.file("docs/guides/sql.md").text();
  const plain = [...page.matchAll(/^(\w[^\n]*\?)[^\n?]*\n\n```sh\nsql "([^"]*)"\n```$/gm)];
  const withBody = [
    ...page.matchAll(/^(\w[^\n]*\?)[^\n?]*\n\n```sh\ncurl[^\n]*\n\{"sql":"([^"]*)"/gm),
  ];
  return [...plain, ...withBody].map(([, question = "", sql = ""]) => [question, sql]);
}

const steady = (rows: readonly (readonly unknown[])[]): unknown =>
  rows.map((row) =>
    row.map((cell) =>
      typeof cell === "bigint" || typeof cell === "number"
        ? Number(Number(cell).toPrecision(12))
        : cell,
    ),
  );

test("ten questions have the same answers as in DuckDB, each in one request", async () => {
  const directory = testDirectory();
  await using node = await startNode({ dataDir: join(directory, "data") });
  const post = (path: string, body: string) =>
    fetch(`${node.url}${path}`, { method: "POST", headers: { authorization: "Bearer dev" }, body });
  await post("/broker/topics", `{"name":"visits","partitions":${PARTITIONS}}`);
  const lines = Array.from({ length: RECORDS }, (_, i) => JSON.stringify(eventOf(i)));
  for (let partition = 0; partition < PARTITIONS; partition++) {
    const own = lines.filter((_, i) => i % PARTITIONS === partition).join("\n");
    const reply = await post(`/broker/topics/visits/produce-ndjson?partition=${partition}`, own);
    expect(reply.status).toBe(200);
  }
  const file = join(directory, "visits.ndjson");
  await Bun.write(file, lines.join("\n"));
  const duckdb = await (await DuckDBInstance.create(":memory:")).connect();
  await duckdb.run(`create table visits as select * from read_json('${file}')`);

  const asked = await questions();
  expect(asked).toHaveLength(10);
  for (const [question, sql] of asked) {
    const [, other = ""] =
      Object.entries(FOR_DUCKDB).find(([words]) => question.startsWith(words)) ?? [];
    const expected = (await duckdb.runAndReadAll(other)).getRows();
    const reply = await post(
      "/broker/sql",
      JSON.stringify({ sql, params: sql.includes("?") ? [400] : [], since: "15m" }),
    );
    const { rows, message } = await reply.json();
    expect(message).toBeUndefined();
    expect({ question, rows: steady(rows) }).toEqual({ question, rows: steady(expected) });
    expect(rows.length).toBeGreaterThan(0);
  }
}, 300_000);
