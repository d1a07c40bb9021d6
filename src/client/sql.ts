// Runs SQL over topics.

import type * as Wire from "../server/http/schemas/reply-types.ts";
import type { CallOptions, Cluster } from "./cluster.ts";
import { CALL_OPTIONS, optionCheck } from "./options.ts";

/** What a statement can be given. */
export interface SqlOptions extends CallOptions {
  /** The values for `?` and `:name`, in the order of their first use. */
  readonly params?: readonly (string | number | boolean | null)[] | undefined;
  /** Reads only the records since then: a date, or a duration such as `15m`. */
  readonly since?: Date | string | undefined;
  readonly recordsMax?: number | undefined;
}

const checkSql = optionCheck<SqlOptions>("sql", {
  params: 1,
  since: 1,
  recordsMax: 1,
  ...CALL_OPTIONS,
});

/** The result of a statement. */
export interface SqlResult<Row> {
  readonly columns: readonly string[];
  /** Each row by the names of the columns. Of two columns with one name, it has the last. */
  readonly rows: readonly Row[];
  /** As the HTTP API returns it. `covers` is `all` unless a limit has left out records. */
  readonly stats: { readonly covers: string; readonly [name: string]: unknown };
}

/** The longest time that a node gives a statement or a join. */
export const QUERY_MS_MAX = 120_000;

/** Runs one `select`, which sees every write that was acknowledged before. */
export async function sql<Row>(
  cluster: Cluster,
  statement: string,
  options: SqlOptions = {},
): Promise<SqlResult<Row>> {
  checkSql(options);
  const { params, since, recordsMax, signal, timeoutMs = cluster.timeoutMs } = options;
  const body = JSON.stringify({
    sql: statement,
    params,
    since,
    records_max: recordsMax,
    timeout_ms: Math.min(QUERY_MS_MAX, Math.ceil(timeoutMs)),
  });
  const path = "/broker/sql?consistency=linearizable";
  const call = { path, body, isRepeatable: true, signal, timeoutMs };
  const { columns, rows, stats } = await cluster.json<Wire.SqlReply>(
    call,
    "select it as text with ::varchar, or rounded with ::double",
  );
  const named = (row: readonly unknown[]) =>
    Object.fromEntries(columns.map((name, at) => [name, row[at]])) as Row;
  return { columns, rows: rows.map(named), stats };
}
