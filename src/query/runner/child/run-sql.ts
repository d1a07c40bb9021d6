// Runs an SQL statement over records: finds its tables, loads them, and sends the rows to the node.

import { writeJson } from "../../../base/lib/json.ts";
import { skippedNotes } from "../../../base/lib/skipped-notes.ts";
import type { Coverage } from "../messages.ts";
import type { SqlRequest, TableSource } from "../sql-request.ts";
import { DatabaseImage } from "./database-image.ts";
import type { HugeIntegers } from "./huge-integers.ts";
import type { NodeChannel } from "./node-channel.ts";
import { ReplyWriter } from "./reply-writer.ts";
import { distinctNames, rowWriter } from "./row-writer.ts";
import {
  attempt,
  checkParameters,
  openDatabase,
  prepare,
  rowsOf,
  tablesOf,
} from "./sql-statement.ts";
import { markTopics, unmarked } from "./sql-text.ts";
import { warningsByValues } from "./sql-warnings.ts";
import { TableLoader, type TableStats } from "./table-loader.ts";

/** The tables of an SQL statement, loaded into an in-memory SQLite database file. */
interface Loaded {
  readonly image: Uint8Array | undefined;
  readonly covers: "all" | "page";
  readonly tables: Readonly<Record<string, TableStats>>;
  readonly warnings: readonly string[];
  readonly hugeIntegers?: HugeIntegers;
}

/** Runs an SQL statement. The last rows stay in `node.body`, for the caller to send. */
export async function runSql(node: NodeChannel, request: SqlRequest): Promise<Coverage> {
  const startMs = performance.now();
  const sql = markTopics(request.sql);
  const read = tablesOf(sql);
  const {
    image,
    covers,
    tables,
    hugeIntegers,
    warnings: caveats,
  } = await load(node, { ...request, sql }, read);
  using database = openDatabase(image);
  const loadedMs = performance.now();

  const { params } = request;
  // The columns are named after the statement as the client wrote it.
  const written = prepare(database, sql);
  checkParameters(database, sql, params.length);
  const names = distinctNames(attempt(() => written.columns()).map(({ name }) => unmarked(name)));
  const doubts = warningsByValues(database, { ...request, sql }, read.names);
  const exact = hugeIntegers?.install(database, sql);
  const statement = exact?.warning === undefined ? written : prepare(database, exact.sql);
  const warnings = [
    ...(request.warnings ?? []),
    ...doubts,
    ...caveats,
    ...(exact?.warning ? [exact.warning] : []),
  ];
  const writer = rowWriter(request, names);
  const rows = rowsOf(statement, params);

  const skipped = Object.values(tables).reduce((sum, table) => sum + (table.skipped ?? 0), 0);
  const notes = request.form === "json" ? [] : [...skippedNotes(tables), ...warnings];
  const reply = new ReplyWriter(node, { covers, skipped, notes });
  reply.write(writer.beginning);
  let count = 0;
  for (;;) {
    const { done, value: cells } = attempt(() => rows.next());
    if (done === true) break;
    reply.write(writer.row(hugeIntegers?.restore(cells) ?? cells, count === 0));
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

async function load(
  node: NodeChannel,
  { sql, tableBytesMax }: SqlRequest,
  { names, further }: ReturnType<typeof tablesOf>,
): Promise<Loaded> {
  if (names.length === 0) return { image: undefined, covers: "all", tables: {}, warnings: [] };
  const sources = node.ask({ ask: "tables", names: names.map(unmarked) })
    .answer as readonly TableSource[];
  const image = new DatabaseImage(
    sources.reduce((sum, { bytes }) => sum + bytes, 0),
    further,
  );
  const loader = new TableLoader(node, image, tableBytesMax);
  // A topic can be named `__proto__`.
  const tables: Record<string, TableStats> = Object.create(null);
  const warnings: string[] = [];
  for (const [i, source] of sources.entries()) {
    const name = names[i] ?? "";
    tables[unmarked(name)] = await loader.load(i, name, source);
    warnings.push(...loader.warningsFor(sql, unmarked(name)));
  }
  const { hugeIntegers } = loader;
  const isWhole = sources.every((source) => source.isWhole);
  return {
    image: image.finish(),
    covers: isWhole ? "all" : "page",
    tables,
    hugeIntegers,
    warnings,
  };
}
