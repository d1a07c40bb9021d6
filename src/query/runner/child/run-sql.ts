// Runs an SQL statement over records: loads its tables, and sends the rows to the node.

import type { DatabaseSync } from "node:sqlite";
import { writeJson } from "../../../base/lib/json.ts";
import { skippedNotes } from "../../../base/lib/skipped-notes.ts";
import type { Coverage } from "../messages.ts";
import type { SqlEngine, SqlRequest } from "../sql-request.ts";
import { shownOf } from "./fields/tables.ts";
import { withTypedComparisons } from "./fields/typed-comparisons.ts";
import type { NodeChannel } from "./node-channel.ts";
import { ReplyWriter } from "./reply-writer.ts";
import { type Cell, distinctNames, rowWriter } from "./row-writer.ts";
import { indexJoins } from "./sql-indexes.ts";
import { warningsOfNulls } from "./sql-nulls.ts";
import { attempt, checkParameters, openDatabase, prepare, rowsOf } from "./sql-statement.ts";
import { type Loaded, loadTables } from "./sql-tables.ts";
import { markTopics, unmarked } from "./sql-text.ts";
import { FieldUses } from "./sql-uses.ts";
import { warningsByValues } from "./sql-warnings.ts";
import { wordsOf } from "./sql-words.ts";

/** Runs an SQL statement. The last rows stay in `node.body`, for the caller to send. */
export async function runSql(
  node: NodeChannel,
  request: SqlRequest,
  _engine: SqlEngine,
): Promise<Coverage> {
  const startMs = performance.now();
  const loaded = await loadTables(node, markTopics(request.sql), request.tableBytesMax);
  const { covers, stats: tables, hugeIntegers } = loaded;
  const freeBytes = request.tableBytesMax - (loaded.image?.length ?? 0);
  using database = openDatabase(loaded.image);
  const loadedMs = performance.now();

  const { params } = request;
  const { names, shown } = columnsOf(database, loaded);
  checkParameters(database, loaded.sql, params.length);
  const { sql, warnings } = finalStatement(database, loaded, request, freeBytes);
  const writer = rowWriter(request, names);
  const rows = rowsOf(prepare(database, sql), params);

  const skipped = Object.values(tables).reduce((sum, table) => sum + (table.skipped ?? 0), 0);
  const notes = request.form === "json" ? [] : [...skippedNotes(tables), ...warnings];
  const reply = new ReplyWriter(node, { covers, skipped, notes });
  reply.write(writer.beginning);
  let count = 0;
  for (;;) {
    const { done, value: cells } = attempt(() => rows.next());
    if (done === true) break;
    reply.write(writer.row(hugeIntegers.restore(shown(cells)), count === 0));
    count += 1;
  }
  const endMs = performance.now();
  const stats = {
    records: Object.values(tables).reduce((sum, { records }) => sum + records, 0),
    rows: count,
    covers,
    load_ms: Math.round(loadedMs - startMs),
    run_ms: Math.round(endMs - loadedMs),
    tables,
    ...(warnings.length > 0 && { warnings }),
  };
  reply.write(writer.ending(writeJson(stats as unknown as Parameters<typeof writeJson>[0])));
  return reply.end();
}

/** Names the result's columns after the statement as the client wrote it, and picks the cells of a row that are shown. */
function columnsOf(database: DatabaseSync, { sql, written, columns }: Loaded) {
  const all = attempt(() => prepare(database, sql).columns()).map(({ name }) => name);
  const isShown = columns.size > 0 ? shownOf(all) : [];
  const shown = <T>(cells: readonly T[]): readonly T[] =>
    isShown.includes(false) ? cells.filter((_, i) => isShown[i]) : cells;
  const asWritten = (name: string): string =>
    written
      .entries()
      .reduce((text, [ours, theirs]) => text.replaceAll(ours, () => theirs), unmarked(name));
  return { names: distinctNames(shown(all).map(asWritten)), shown: shown<Cell> };
}

/** Judges a statement by its tables, prepares these for it, and returns the text that is run. */
function finalStatement(
  database: DatabaseSync,
  loaded: Loaded,
  request: SqlRequest,
  freeBytes: number,
) {
  const { sql, columns, schema, values, hugeIntegers } = loaded;
  const tables = [...values.keys()];
  const words = wordsOf(sql, request.params);
  const uses = new FieldUses(sql, words, tables, columns);
  const compared = withTypedComparisons(sql, words, uses);
  const valueWarnings = [
    ...warningsOfNulls(database, uses, values),
    ...warningsByValues(database, sql, uses.all, tables),
  ];
  const exact = hugeIntegers.install(database, compared.sql);
  // With huge integers, `->>` is another function than the one that an index would use.
  if (exact.warning === undefined) {
    const rowsIn = (table: string): number => values.get(table)?.rows ?? 0;
    indexJoins(database, exact.sql, uses.all, { schema, rowsOf: rowsIn, freeBytes });
  }
  const warnings = [
    ...compared.warnings,
    ...valueWarnings,
    ...loaded.warnings,
    ...(exact.warning ? [exact.warning] : []),
  ];
  return { sql: exact.sql, warnings };
}
