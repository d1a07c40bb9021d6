// Runs a statement, and converts its result into the cells of a reply. DuckDB turns every column into text, so one reader serves
// all of its types.

import type { Cell } from "../row-writer.ts";
import type { Database } from "./duckdb.ts";

/** How a column becomes text, where `$` is its name, and how that becomes a cell. */
type Conversion = readonly [sql: string, cell: (text: string) => Cell];

const asIs = (text: string): Cell => text;
const asJson = (json: string): Cell => ({ json });

/** A number has no more decimals than it needs, whatever the other rows have. DuckDB can write `-.50`. */
const asDecimal = (text: string): Cell =>
  asJson(text.replace(/^-?(?=\.)/, "$&0").replace(/\.0+$|(\.\d*[1-9])0+$/, "$1"));

/** JSON lacks these numbers, so they are strings, as in queries. */
const asDouble = (text: string): Cell => {
  const number = Number(text.replace("inf", "Infinity"));
  return Number.isFinite(number) ? { json: `${number}` } : `${number}`;
};

const asNested = (text: string): Cell =>
  asJson(
    /NaN|Infinity|[\n\r]/.test(text)
      ? text.replace(/"(?:[^"\\]|\\.)*"|(NaN|-?Infinity)|\s+/g, (all, word) =>
          word ? `"${word}"` : all.trim(),
        )
      : text,
  );

/** Keys and values are text where they can be, whatever the other rows have. */
const RECORD_BYTES = /^(?:key|value)$/i;

function conversionOf(name: string, type: string): Conversion {
  if (type === "JSON") return ["$::varchar", asNested];
  if (/^(?:STRUCT|MAP|UNION|TUPLE|VARIANT$)|\]$/.test(type)) {
    // Times are spelled in UTC, without a zone.
    const plain = type.replace(
      /"(?:[^"]|"")*"|(TIMESTAMP)(?: WITH TIME ZONE|TZ(_NS))/g,
      (all, word, nanos = "") => (word ? word + nanos : all),
    );
    return [`to_json($${plain === type ? "" : `::${plain}`})::varchar`, asNested];
  }
  if (/^(?:BOOLEAN|U?(?:TINY|SMALL|BIG|HUGE)INT|U?INTEGER|BIGNUM)$/.test(type))
    return ["$::varchar", asJson];
  if (type.startsWith("DECIMAL")) return ["$::varchar", asDecimal];
  if (/^(?:DOUBLE|FLOAT)$/.test(type)) return ["$::varchar", asDouble];
  if (type === "BLOB")
    return [RECORD_BYTES.test(name) ? "coalesce(try(decode($)), base64($))" : "base64($)", asIs];
  return ["$::varchar", type.startsWith("TIMESTAMP") ? (text) => text.replace(/\+00$/, "") : asIs];
}

/** The result of a statement. Its rows are computed as they are taken. */
export interface Result {
  readonly names: readonly string[];
  readonly rows: Iterable<readonly Cell[]>;
}

/** Binds a statement. Throws `Refused`, and so can its rows. */
export function resultOf(database: Database, sql: string): Result {
  const columns = database.rows(`describe ${sql}`).toArray();
  const conversions = columns.map(([name, type]) => conversionOf(name ?? "", type ?? ""));
  const list = conversions.map(([text], i) =>
    text.replace(/"(?:[^"]|"")*"|\$/g, (all) => (all === "$" ? `c${i}` : all)),
  );
  const rows = database.rows(
    `select ${list} from (${sql}) result(${columns.map((_, i) => `c${i}`)})`,
  );
  return {
    names: columns.map(([name]) => name ?? ""),
    rows: rows.map((texts) =>
      conversions.map(([, cell], i) => (texts[i] === null ? null : cell(texts[i] ?? ""))),
    ),
  };
}
