// Runs an SQL statement over records, in a database of its own:
//
// 1. `parse` makes a syntax tree, and `needsOf` finds in it the topics and the names that it reads.
// 2. A `TableLoader` stages those parts of each topic's records, and notes what kinds of values each field has.
// 3. `bind` derives types from that, and applies the guards (`guards/table.ts`). Then the tree becomes text again.
// 4. The rows go to the node as DuckDB computes them.

import { type Json, writeJson } from "../../../../base/lib/json/json.ts";
import { skippedNotes } from "../../../../base/lib/text/skipped-notes.ts";
import type { Coverage } from "../../messages.ts";
import type { SqlEngine, SqlRequest, TableSource } from "../../sql-request.ts";
import type { NodeChannel } from "../node-channel.ts";
import { RecordDecoder, type SkippedRecords } from "../record-decoder.ts";
import { ReplyWriter } from "../reply-writer.ts";
import { distinctNames, rowWriter } from "../row-writer.ts";
import { bind } from "./bind.ts";
import { Database } from "./duckdb.ts";
import { TableLoader } from "./load.ts";
import { needsOf } from "./needs/needs.ts";
import { parse } from "./parse.ts";
import type { View } from "./view.ts";

/** What a reply says about one table. */
interface TableStats extends Partial<SkippedRecords> {
  readonly records: number;
  /** The offsets from which a later request can continue, one per partition. */
  readonly next_offsets: readonly number[];
  readonly since_ms?: number;
  readonly columns?: View["types"];
}

/** Runs an SQL statement. The last rows stay in `node.body`, for the caller to send. */
export async function runSql(
  node: NodeChannel,
  request: SqlRequest,
  engine: SqlEngine,
): Promise<Coverage> {
  const startMs = performance.now();
  using database = new Database(engine);
  const statement = parse(database, request);
  const topics = needsOf(statement);
  const names = topics.map(({ name }) => name);
  const sources =
    names.length === 0 ? [] : (node.ask({ ask: "tables", names }).answer as TableSource[]);
  const tables: TableLoader[] = [];
  for (const [i, needs] of topics.entries()) {
    const source = sources[i] as TableSource;
    const parameter = `tables.${needs.name}.decode`;
    const decoder =
      source.decode && (await RecordDecoder.open(node, source.decode, source.topic, parameter));
    const table = new TableLoader(database, i, needs, source, decoder);
    table.load(node, i);
    tables.push(table);
  }
  const loadedMs = performance.now();

  const { views, result } = bind(database, statement, tables);
  const stats = Object.fromEntries(
    tables.map((table, i) => [table.needs.name, statsOf(table, views[i])]),
  );
  const total = (member: "records" | "skipped"): number =>
    Object.values(stats).reduce((sum, table) => sum + (table[member] ?? 0), 0);
  const covers = sources.every(({ isWhole }) => isWhole) ? "all" : "page";
  const notes = request.form === "json" ? [] : skippedNotes(stats);
  const reply = new ReplyWriter(node, { covers, skipped: total("skipped"), notes });
  const writer = rowWriter(request, distinctNames(result.names));
  reply.write(writer.beginning);
  let rows = 0;
  for (const cells of result.rows) {
    reply.write(writer.row(cells, rows === 0));
    rows += 1;
  }
  const times = {
    load_ms: Math.round(loadedMs - startMs),
    run_ms: Math.round(performance.now() - loadedMs),
  };
  const ending = { records: total("records"), rows, covers, ...times, tables: stats };
  reply.write(writer.ending(writeJson(ending as unknown as Json)));
  return reply.end();
}

function statsOf(
  { records, decoder, source: { ranges, sinceMs } }: TableLoader,
  view: View | undefined,
): TableStats {
  const failures = decoder?.failures;
  return {
    records,
    next_offsets: ranges.map(({ to }) => to),
    ...(sinceMs !== undefined && { since_ms: sinceMs }),
    ...(failures && failures.skipped + (failures.undecoded_keys ?? 0) > 0 && failures),
    ...(view && Object.keys(view.types).length > 0 && { columns: view.types }),
  };
}
