// Gives loaded tables their views, and a statement its final text, and has DuckDB bind it.
//
// A table that has no rows, or only a part of its topic, can lack a field that the statement names. Only the binder knows which
// names those are, and what it would accept for them, so each of its complaints adds or retypes a column of nulls.

import { written } from "../../../../base/lib/text/sql-name.ts";
import { Refused } from "../refused.ts";
import { absent, mayLack } from "./absent.ts";
import { typeArrows } from "./arrows.ts";
import { widenComparisons } from "./dialect/comparisons.ts";
import { adapt } from "./dialect/rewrites.ts";
import type { Database } from "./duckdb.ts";
import { defineFunctions, defineMacros, Macros } from "./functions.ts";
import { guardArrows, readsValue } from "./guards/loose-arrows.ts";
import { guardOrders } from "./guards/orders.ts";
import { mayOrder } from "./guards/plan.ts";
import { refusalBy } from "./guards/table.ts";
import { checkTraps } from "./guards/traps.ts";
import { BUILT_IN, type TableLoader } from "./load.ts";
import { textOf } from "./parse.ts";
import { type Result, resultOf } from "./result.ts";
import { folded, invalid, type Node } from "./tree.ts";
import { createView, type View, viewOf } from "./view.ts";

const LACKS_COLUMN =
  /^Binder Error: (?:Referenced (?:column|table) "(.+?)" (?:was )?not found|(?:Values list|Table) ".+?" does not have a column named "(.+?)"|Column "(.+?)" (?:does not exist on|referenced that exists in)|Macro "?(\w*user|current_role)"?\(\))/;
/** A null without a type suits most uses. These suit the others. */
const TYPED_NULLS = ["null::timestamptz", "if(false, [null], null)"];
const ROUNDS_MAX = 200;

/** A column of nulls. */
interface Missing {
  readonly table: TableLoader;
  readonly name: string;
  sql: string;
}

/** Throws `Refused`. */
export function bind(
  database: Database,
  statement: Node,
  tables: readonly TableLoader[],
): { readonly views: readonly View[]; readonly result: Result } {
  const keys = new Set(tables.flatMap(({ stage }) => [...stage.root.members.keys()].map(folded)));
  const macros = new Macros();
  checkTraps(statement, keys);
  checkOuterNames(tables, keys);
  const views = tables.map((table) => viewOf(table, macros));
  typeArrows(tables, macros);
  guardArrows(statement, readsValue);
  adapt(statement);
  widenComparisons(statement);
  const sql = textOf(database, statement);
  defineFunctions(database);
  defineMacros(database, sql, macros);
  const missing: Missing[] = [];
  let rounds = 0;
  const attempt = (): Result | Refused => {
    for (const [i, table] of tables.entries()) {
      const nulls = missing
        .filter((one) => one.table === table)
        .map(({ name, sql }) => [name, sql] as const);
      database.run(createView(table, [...(views[i]?.columns ?? []), ...nulls]));
    }
    try {
      return resultOf(database, sql);
    } catch (error) {
      if (error instanceof Refused && ++rounds < ROUNDS_MAX) return error;
      throw error;
    }
  };
  let outcome = attempt();
  while (outcome instanceof Refused) {
    const name = LACKS_COLUMN.exec(outcome.message)?.slice(1).find(Boolean);
    if (name === undefined) {
      outcome = retyped(missing, outcome, attempt) ?? raise(explained(outcome, views));
      continue;
    }
    const candidates = candidatesFor(name, tables);
    const next = candidates.find(
      (one) =>
        lacks(one.table, one.name, keys) &&
        !missing.some((had) => had.table === one.table && had.name === one.name),
    );
    const roots = tables.map(({ stage }) => stage.root);
    if (next === undefined) {
      const qualified = candidates.find(
        (one) => one.name !== folded(name) && isUnknown(one.table, one.name),
      );
      const field = qualified?.name ?? name;
      const isField = tables.length > 0 && !keys.has(folded(field));
      throw isField
        ? absent(field, roots, `$.${written(field)}`)
        : invalid(`No table of this select has the column ${field}`);
    }
    missing.push(next);
    outcome = attempt();
  }
  if (!mayOrder(sql)) return { views, result: outcome };
  const misleading = [...views.flatMap((view) => view.misleading()), ...macros.misleading];
  const mayHaveJson =
    /json|->/i.test(sql) || views.some(({ types }) => Object.values(types).includes("json"));
  guardOrders(database, statement, misleading, mayHaveJson);
  const guarded = textOf(database, statement);
  if (guarded === sql) return { views, result: outcome };
  defineMacros(database, guarded, macros);
  return { views, result: resultOf(database, guarded) };
}

/** The columns that a complaint can be about. In a subquery, the binder complains of the table before a name that it misses. */
const candidatesFor = (name: string, tables: readonly TableLoader[]): readonly Missing[] =>
  tables.flatMap((table) =>
    table.needs.uses
      .filter(({ node, steps }) =>
        [steps[0], node.column_names?.[0]].some((step) => folded(step ?? "") === folded(name)),
      )
      .map(({ steps: [first = ""] }) => ({ table, name: folded(first), sql: "null" })),
  );

function raise(error: Error): never {
  throw error;
}

const isUnknown = ({ stage }: TableLoader, name: string): boolean =>
  !stage.root.members.keys().some((key) => folded(key) === folded(name)) &&
  !Object.hasOwn(BUILT_IN, folded(name).replace(/^_/, ""));

/** Whether a table gets nulls for a name. @param keys The fields of all tables. */
const lacks = (table: TableLoader, name: string, keys: ReadonlySet<string>): boolean =>
  table.needs.uses.some(
    ({ steps: [first = ""], isDirect }) =>
      folded(first) === folded(name) && (isDirect || !keys.has(folded(name))),
  ) &&
  isUnknown(table, name) &&
  mayLack(table, table.stage.root, name);

/** In a subquery, DuckDB would take the field of a table further out for one that its own table happens to lack. */
function checkOuterNames(tables: readonly TableLoader[], keys: ReadonlySet<string>): void {
  for (const table of tables)
    for (const {
      steps: [name = ""],
      isDirect,
      mayBeOuter,
    } of table.needs.uses)
      if (isDirect && mayBeOuter && keys.has(folded(name)) && lacks(table, name, keys))
        throw refusalBy("outerName", name, table.needs.name);
}

/** Gives a column of nulls the first type that ends a complaint. Returns what binding gives then. */
function retyped(
  missing: readonly Missing[],
  complaint: Refused,
  attempt: () => Result | Refused,
): Result | Refused | undefined {
  let best: { readonly column: Missing; readonly sql: string } | undefined;
  for (const column of missing.filter(({ sql }) => sql === "null"))
    for (const sql of TYPED_NULLS) {
      column.sql = sql;
      const outcome = attempt();
      if (!(outcome instanceof Refused) || LACKS_COLUMN.test(outcome.message)) return outcome;
      column.sql = "null";
      // A complaint that names neither new type is about another column.
      if (outcome.message !== complaint.message && !/TIME ZONE|"NULL"\[\]/.test(outcome.message))
        best ??= { column, sql };
    }
  if (best === undefined) return undefined;
  best.column.sql = best.sql;
  return attempt();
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
