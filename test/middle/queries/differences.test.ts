// Runs each row of the manual's table of the differences between queries and SQL on both.

import { afterAll, expect, setDefaultTimeout, test } from "bun:test";
import { join } from "node:path";
import { startHttpNode } from "../../support/sim/http-node.ts";

setDefaultTimeout(60_000);
const node = await startHttpNode();
afterAll(() => node[Symbol.asyncDispose]());
const post = async (path: string, body: string) => {
  const headers = { authorization: "Bearer dev" };
  return (await fetch(`${node.url}/broker/${path}`, { method: "POST", headers, body })).json();
};

const page = await Bun.file(join(import.meta.dir, "../../../docs/guides/queries.md")).text();
const [[names, ...records], [, ...questions]] = page
  .slice(page.indexOf("## Differences from SQL"))
  .split("\n\n")
  .filter((part) => part.startsWith("|"))
  .map((table) =>
    table
      .trim()
      .replaceAll("`", "")
      .split("\n")
      .toSpliced(1, 1)
      .map((line) => line.slice(2, -2).split(" | ")),
  );
const lines = records.map((cells) => `{${cells.map((cell, at) => `"${names[at]}":${cell}`)}}`);
await post("topics/t/produce-ndjson?partition=0", [...lines, "not json"].join("\n"));

const count = (field: string, op: string, value: unknown) => ({
  op: "count",
  filter: [{ field, op, value }],
});
/** The measure and the statement for each question. */
const FORMS: Record<string, [object, string]> = {
  "How many records are there?": [{ op: "count" }, "count(*) from t"],
  'How many have a region other than "us"?': [
    count("region", "ne", "us"),
    "count(*) from t where region <> 'us'",
  ],
  "How many have a size below the number 50?": [
    count("size", "lt", 50),
    "count(*) from t where size < 50",
  ],
  'How many have a size below the string "50"?': [
    count("size", "lt", "50"),
    "count(*) from t where size < '50'",
  ],
  "What is the sum of size?": [{ op: "sum", field: "size" }, "sum(size) from t"],
  "What is the largest size?": [{ op: "max", field: "size" }, "max(size) from t"],
  "What is the sum of fee?": [{ op: "sum", field: "fee" }, "sum(fee) from t"],
};

test("the table has each question", () => {
  expect(questions.map(([question]) => question)).toEqual(Object.keys(FORMS));
});

test.each(questions)("%s A query gives %s, and SQL %s", async (question, ofQuery, ofSql) => {
  const [measure, statement] = FORMS[question];
  const aggregate = { measures: [{ ...measure, as: "answer" }] };
  const query = await post(
    "query",
    JSON.stringify({ source: { topic: "t", offset: 0 }, aggregate }),
  );
  const sql = await post("sql", `select ${statement}`);

  const hasWarning = query.stats.warnings?.some((warning: string) => warning.startsWith("Field"));
  expect(JSON.stringify(query.aggregates[0].answer) + (hasWarning ? ", with a warning" : "")).toBe(
    ofQuery,
  );
  expect(sql.ok ? JSON.stringify(sql.rows[0][0]) : "refused").toBe(ofSql);
});
