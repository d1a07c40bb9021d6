// Runs an SQL statement over records, in a database of its own:
//
// 1. `parse` makes a syntax tree, and `needsOf` finds in it the topics and the names that it reads.
// 2. A `TableLoader` stages those parts of each topic's records, and notes what kinds of values each field has.
// 3. `viewOf` and `typeArrows` derive types from that, and the tree becomes text again.
// 4. The rows go to the node as DuckDB computes them.

import { type Json, writeJson } from "../../../../base/lib/json.ts";
import { skippedNotes } from "../../../../base/lib/skipped-notes.ts";
import { written } from "../../../../base/lib/sql-name.ts";
import type { Coverage } from "../../messages.ts";
import type { SqlEngine, SqlRequest, TableSource } from "../../sql-request.ts";
import type { NodeChannel } from "../node-channel.ts";
import { RecordDecoder, type SkippedRecords } from "../record-decoder.ts";
import { Refused } from "../refused.ts";
import { ReplyWriter } from "../reply-writer.ts";
import { distinctNames, rowWriter } from "../row-writer.ts";
import { absent, mayLack } from "./absent.ts";
import { typeArrows } from "./arrows.ts";
import { adapt, checkTraps, guardArrows } from "./dialect.ts";
import { Database } from "./duckdb.ts";
import { defineFunctions } from "./functions.ts";
import { TableLoader } from "./load.ts";
import { needsOf } from "./needs.ts";
import { parse, textOf } from "./parse.ts";
import { type Result, resultOf } from "./result.ts";
import { folded, invalid, type Node } from "./tree.ts";
import { type View, viewOf } from "./view.ts";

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

const LACKS_COLUMN =
  /^Binder Error: (?:Referenced (?:column|table) "(.+?)" (?:was )?not found|(?:Values list|Table) "(.+?)" does not have a column named "(.+?)"|Column "(.+?)" does not exist on)/;
const NULLS_MAX = 200;

/** Creates the views, and binds the statement. A table gets each column that DuckDB misses, if its records may lack that. */
function bind(
  database: Database,
  statement: Node,
  tables: readonly TableLoader[],
): { views: readonly View[]; result: Result } {
  const views = tables.map((table) => viewOf(table, []));
  const keys = tables.flatMap(({ stage }) => [...stage.root.members.keys()].map(folded));
  const isEmpty = tables.some(({ stage }) => stage.rows === 0);
  checkTraps(statement, new Set(isEmpty ? [...keys, "user"] : keys));
  const macros = typeArrows(tables);
  guardArrows(statement);
  adapt(statement);
  const sql = textOf(database, statement);
  defineFunctions(database, sql, macros);
  for (const view of views) database.run(view.sql);
  const nulls = new Map(tables.map((table) => [table, [] as string[]]));
  for (let round = 0; ; round++)
    try {
      return { views, result: resultOf(database, sql) };
    } catch (error) {
      if (!(error instanceof Refused)) throw error;
      const [, bare, , qualified, shared] = LACKS_COLUMN.exec(error.message) ?? [];
      const name = bare ?? qualified ?? shared;
      if (name === undefined) throw explained(error, views);
      const isNull = ([table, had]: [TableLoader, string[]]): boolean =>
        !had.includes(name) &&
        table.needs.uses.some(({ steps: [first = ""] }) => folded(first) === folded(name)) &&
        (table.stage.rows === 0 || !keys.includes(folded(name))) &&
        mayLack(table, table.stage.root, name);
      const [table, names] = nulls.entries().find(isNull) ?? [];
      if (table === undefined || names === undefined || round === NULLS_MAX) {
        const isField = tables.length > 0 && !keys.includes(folded(name));
        throw isField
          ? absent(
              name,
              tables.map(({ stage }) => stage.root),
              `$.${written(name)}`,
            )
          : error;
      }
      names.push(name);
      database.run(viewOf(table, names).sql);
    }
}

/** Adds to DuckDB's complaint about text which fields are text. */
function explained(error: Refused, views: readonly View[]): Refused {
  const texts = views.flatMap(({ types }) =>
    Object.keys(types).filter((name) => types[name] === "text"),
  );
  if (!/^Binder Error.*VARCHAR/.test(error.message) || texts.length === 0) return error;
  return invalid(
    `${error.message.replace(/\.$/, "")}. Strings stay text, as in ${texts.slice(0, 8).join(", ")}: convert them with a cast, to_number or to_time`,
  );
}
