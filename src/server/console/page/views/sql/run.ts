// Runs a statement for the SQL view. A result can have millions of rows, so only its beginning is read.

import { type Json, parseExactJson, writeExactJson } from "../../../../../base/lib/json/json.ts";
import { Decimal } from "../../../../../base/lib/text/decimal.ts";
import { AyderError, type Call } from "../../../../../client/mod.ts";
import type { SqlReply } from "../../../../http/schemas/reply-types.ts";
import { ayder, type Fields } from "../../node.ts";
import type { Cell, Rows } from "./rows.ts";

const ROWS_MAX = 50_000;
const CHARS_MAX = 8_000_000;
/** Longer than a statement may run by default. */
const TIMEOUT_MS = 60_000;

/** The rows of a statement. */
export interface Result extends Rows {
  /** Undefined if the result has more rows than were read. */
  readonly stats: SqlReply["stats"] | undefined;
  /** What the headers say, which come before the rows. */
  readonly notes: readonly string[];
}

/** A statement, and whether its tables are decoded by the schema registry. */
export interface Statement {
  readonly sql: string;
  readonly isDecoded: boolean;
}

/** The member of a request that decodes its tables. The view names the records that are left out. */
export const DECODE = { decode: { type: "registry", on_error: "skip" } } as const;

/** The call that runs a statement. */
export const sqlCall = ({ sql, isDecoded }: Statement, accept?: string): Call => ({
  path: "/broker/sql",
  body: isDecoded ? JSON.stringify({ sql, ...DECODE }) : sql,
  timeoutMs: TIMEOUT_MS,
  ...(accept !== undefined && { headers: { accept } }),
});

const notesOf = (headers: Headers): readonly string[] =>
  JSON.parse(`[${headers.get("ayder-warning") ?? ""}]`);

const cellOf = (value: Json): Cell =>
  value === null ||
  typeof value === "string" ||
  typeof value === "number" ||
  typeof value === "bigint" ||
  value instanceof Decimal
    ? value
    : writeExactJson(value);

/** Runs a statement. Throws `AyderError`, also for an error that comes after some rows. */
export async function run(statement: Statement, signal: AbortSignal): Promise<Result> {
  const { headers, pieces } = await ayder.cluster.open({
    ...sqlCall(statement, "application/x-ndjson"),
    signal,
  });
  const decoder = new TextDecoder();
  const rows: Readonly<Record<string, Json>>[] = [];
  let last: Fields;
  let [rest, chars] = ["", 0];
  for await (const piece of pieces) {
    const lines = (rest + decoder.decode(piece, { stream: true })).split("\n");
    rest = lines.pop() ?? "";
    chars += piece.length;
    for (const line of lines.filter(Boolean).map((text): Fields => parseExactJson(text)))
      if (line.row === undefined) last = line;
      else rows.push(line.row);
    if (last === undefined && (rows.length > ROWS_MAX || chars > CHARS_MAX)) break;
  }
  if (last?.ok === false) throw new AyderError(last.error, last.message);
  const columns: readonly string[] = last?.columns ?? Object.keys(rows[0] ?? {});
  return {
    columns,
    rows: rows.map((row) => columns.map((name) => cellOf(row[name] ?? null))),
    stats: last?.stats,
    notes: notesOf(headers),
  };
}

/** Runs a statement again, and saves all its rows as a file. Returns the warnings. */
export async function download(statement: Statement): Promise<readonly string[]> {
  const { headers, pieces } = await ayder.cluster.open(sqlCall(statement, "text/csv"));
  const file = new Blob((await Array.fromAsync(pieces)) as BlobPart[], { type: "text/csv" });
  const link = Object.assign(document.createElement("a"), {
    href: URL.createObjectURL(file),
    download: "result.csv",
  });
  link.click();
  setTimeout(() => URL.revokeObjectURL(link.href), TIMEOUT_MS);
  return notesOf(headers);
}
