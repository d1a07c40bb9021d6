// The HTTP route for SQL statements over topics. A child process runs each statement; the node finds the topics that it reads.

import { limits } from "../../../base/config/mod.ts";
import { parseJson } from "../../../base/lib/json/json.ts";
import { succeed } from "../../../base/lib/result.ts";
import { guarded } from "../guarded.ts";
import { answerByProcess, formOf, type ProcessWork } from "../query/process-reply.ts";
import { findTables, type Table } from "../query/query-tables.ts";
import type { Call, Outcome, Route, RouteDoc } from "../route.ts";
import { checkQuery } from "../schemas/check.ts";
import { SqlBody, SqlParameters, type SqlQuery, SqlReply } from "../schemas/sql.ts";
import type { HttpServices } from "../services.ts";
import { withJson } from "../with-json.ts";

const DOC: RouteDoc = {
  method: "POST",
  path: "/broker/sql",
  id: "sql",
  summary: "Run an SQL statement",
  description:
    "Runs one statement that reads, over committed records of the node that receives the request. Every topic is a table. The body is the text of the statement, or JSON with further fields. With `Accept: application/x-ndjson` the reply has one line per row, and the last line has the remaining fields. With `Accept: text/csv` the first line has the names of the columns, and the header `Ayder-Covers` says whether all requested records were read. `Ayder-Skipped` counts those that could not be decoded, and `Ayder-Warning` says why.",
  tag: "streams",
  access: "read",
  isLocal: true,
  mayRedirect: true,
  query: SqlParameters,
  body: SqlBody,
  reply: SqlReply,
  otherForms: ["application/x-ndjson", "text/csv"],
};

/** Creates the HTTP route that runs SQL statements over topics. */
export const sqlRoutes = (services: HttpServices): readonly Route[] => [
  guarded(services, DOC, (call) => {
    const parameters = checkQuery(SqlParameters, call.request.url);
    if (!parameters.ok) return parameters;
    const { consistency, formulas, strict, timeout_ms: timeoutMs } = parameters.value;
    const options = {
      consistency,
      keepsFormulas: formulas === "keep",
      acceptsLoss: strict === false,
    };
    return withJson(
      services,
      call,
      SqlBody,
      (query) => runSql(services, call, { timeout_ms: timeoutMs, ...query }, options),
      { parse: parseBody },
    );
  }),
];

/** Parses a request body that is either plain SQL or JSON. An SQL statement never begins with a brace, and the JSON always does. */
const parseBody = (text: string): unknown =>
  /^\s*\{/.test(text) ? parseJson(text) : { sql: text };

function runSql(
  services: HttpServices,
  call: Call,
  query: SqlQuery,
  {
    consistency,
    keepsFormulas,
    acceptsLoss,
  }: Pick<ProcessWork, "consistency"> & Readonly<Record<"keepsFormulas" | "acceptsLoss", boolean>>,
): Promise<Outcome> {
  const form = formOf(call.request, ["lines", "csv"]);
  let tables: readonly Table[] = [];
  const request = {
    kind: "sql",
    sql: query.sql,
    params: (query.params ?? []) as (string | number | null)[],
    form,
    keepsFormulas,
  } as const;
  return answerByProcess(services, call, {
    form,
    timeMsMax: query.timeout_ms || limits.STREAM_TIME_MS_DEFAULT,
    consistency,
    open: () =>
      succeed({
        request,
        topicOf: (source) => tables[source]?.topic,
        lossAt: (source, partition, offset) =>
          acceptsLoss ? undefined : tables[source]?.lossAt(partition, offset),
        tables: async (names) => {
          const found = await findTables(services, call.grant, query, names, acceptsLoss);
          if (!found.ok) return found;
          tables = found.value;
          return succeed(tables.map(({ source }) => source));
        },
      }),
  });
}
