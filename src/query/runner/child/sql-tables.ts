// Loads the tables of a statement. One that is valid with the built-in columns gets its rows as they are stored. Any other gets
// the fields that it names as further columns.

import type { TableSource } from "../sql-request.ts";
import { DatabaseImage, type FurtherColumns, tableSql } from "./database-image.ts";
import { type Names, namesIn, withPathsQuoted } from "./fields/names.ts";
import { withAliasesFirst } from "./fields/rewrites.ts";
import { KeptRows } from "./fields/rows.ts";
import { type FieldColumn, fieldTablesOf, type LoadedTable } from "./fields/tables.ts";
import { FieldValues } from "./fields/values.ts";
import type { HugeIntegers } from "./huge-integers.ts";
import type { NodeChannel } from "./node-channel.ts";
import { Refused } from "./refused.ts";
import { lackedName, tableNamesBeside, tablesOf } from "./sql-statement.ts";
import { unmarked } from "./sql-text.ts";
import { TableLoader, type TableStats } from "./table-loader.ts";

/** What a statement reads. */
interface Reading {
  readonly sql: string;
  /** The text that the client wrote for the names that `sql` has in their place. */
  readonly written: ReadonlyMap<string, string>;
  readonly tables: readonly string[];
  readonly further: FurtherColumns;
  /** Set if the statement needs fields. */
  readonly names?: Names;
}

/** The tables of a statement, loaded into an in-memory SQLite database file. */
export interface Loaded extends Pick<Reading, "sql" | "written"> {
  readonly image: Uint8Array | undefined;
  /** The statements that create the tables. */
  readonly schema: readonly string[];
  readonly covers: "all" | "page";
  readonly stats: Readonly<Record<string, TableStats>>;
  /** By table, as the statement names it. */
  readonly values: ReadonlyMap<string, FieldValues>;
  readonly columns: ReadonlyMap<string, readonly FieldColumn[]>;
  readonly warnings: readonly string[];
  readonly hugeIntegers: HugeIntegers;
}

function readingOf(sql: string): Reading {
  try {
    const { names: tables, further } = tablesOf(sql);
    return { sql, written: new Map(), tables, further };
  } catch (error) {
    if (!(error instanceof Refused)) throw error;
    const paths = withPathsQuoted(sql);
    // A path of four steps is a syntax error.
    if (lackedName(error) === undefined && paths.written.size === 0) throw error;
    const names = namesIn(paths.sql);
    const tables = tableNamesBeside(paths.sql, names.shared);
    if (tables.length === 0) throw error;
    return { ...paths, tables, further: {}, names };
  }
}

/** Finds and loads the tables of a statement. Throws `Refused`. */
export async function loadTables(
  node: NodeChannel,
  statement: string,
  bytesMax: number,
): Promise<Loaded> {
  const { sql, written, tables, further, names } = readingOf(statement);
  const sources =
    tables.length === 0
      ? []
      : (node.ask({ ask: "tables", names: tables.map(unmarked) }).answer as readonly TableSource[]);
  const image = new DatabaseImage(
    names ? 0 : sources.reduce((sum, { bytes }) => sum + bytes, 0),
    further,
  );
  const loader = new TableLoader(node, bytesMax);
  // A topic can be named `__proto__`.
  const stats: Record<string, TableStats> = Object.create(null);
  const [warnings, loaded]: [string[], LoadedTable[]] = [[], []];
  const values = new Map<string, FieldValues>();
  for (const [i, source] of sources.entries()) {
    const name = tables[i] ?? "";
    const [fields, rows] = [new FieldValues(names?.spellings.keys()), names && new KeptRows(names)];
    if (rows === undefined) image.beginTable();
    stats[unmarked(name)] = await loader.load(i, name, source, rows ?? image, fields);
    if (rows === undefined) image.endTable(name);
    else loaded.push({ name, values: fields, rows, isPart: source.isPart });
    values.set(name, fields);
    warnings.push(...loader.warningsFor(sql, unmarked(name)));
  }
  const covers = sources.every((source) => source.isWhole) ? "all" : "page";
  const common = {
    sql,
    written,
    covers,
    stats,
    values,
    hugeIntegers: loader.hugeIntegers,
  } as const;
  if (names === undefined) {
    const schema = tables.map((name) => tableSql(name, further));
    return {
      ...common,
      image: tables.length > 0 ? image.finish() : undefined,
      schema,
      columns: new Map(),
      warnings,
    };
  }
  const aliased = withAliasesFirst(sql, (name) =>
    loaded.some((one) => one.values.spellingsOf(name).size > 0),
  );
  const withFields = fieldTablesOf(aliased.sql, names, loaded);
  for (const fields of values.values()) fields.dropValues();
  for (const [name, columns] of withFields.columns)
    if (columns.length > 0) {
      const types = columns.map((one) => [one.name, one.type] as const);
      Object.assign(stats[unmarked(name)] ?? {}, { columns: Object.fromEntries(types) });
    }
  return {
    ...common,
    ...withFields,
    sql: aliased.sql,
    warnings: [...aliased.warnings, ...withFields.warnings, ...warnings],
  };
}
