// Shows where some texts arrive in a statement.
//
// DuckDB passes the collation of a text on to all that is made of it, through expressions, subqueries, unions and stars. So a copy of
// the statement is bound in which the suspects have a collation as their *mark*. The copy never runs. For example:
//
//   select max(x) from (select trim(fee) as x from t)
//
// In the copy, `t` gives `fee` the mark. Its plan shows that the argument of `max` has the mark too (`plan.ts`).

import { quoted } from "../../../../../base/lib/text/sql-name.ts";
import type { Database } from "../duckdb.ts";
import type { Structure } from "../field-types.ts";
import { ownSelect, selectFrom, textOf } from "../parse.ts";
import {
  argumentsOf,
  callOf,
  constant,
  functionOf,
  isSummary,
  isTextType,
  type Node,
  replace,
  stringOf,
  walk,
} from "../tree.ts";
import { type Bound, planOf } from "./plan.ts";

/** Where a value enters a statement: as the column of a topic, or through the calls that pass a test. */
export type Source = { readonly type: Structure } & (
  | { readonly table: string; readonly column: string }
  | { readonly isCall: (node: Node) => boolean }
);

/** A text whose order may mislead. */
export interface Suspect {
  readonly source: Source;
  /** The keys that lead from the source to the text. */
  readonly keys: readonly string[];
}

/** This collation changes no order. */
const MARK = "posix";

/** What these make of a text is another text, and no longer its number or time. */
const MAKES_TEXT =
  /^(?:substr(?:ing)?|left|right|lpad|printf|format|regexp_extract|md5|sha\d+|json_(?:group_)?(?:array|object))$/;

/** The plan of a bound statement in which these suspects have the mark. Throws `Refused`. */
export const markedPlan = (
  database: Database,
  statement: Node,
  suspects: readonly Suspect[],
): Bound => planOf(database, markedText(database, statement, suspects));

/** Whether a type of such a plan has the mark, or contains it. */
export const isMarked = (type: Bound["return_type"]): boolean =>
  JSON.stringify(type ?? {}).includes(`"collation":"${MARK}"`);

function markedText(database: Database, statement: Node, suspects: readonly Suspect[]): string {
  const sources = Array.from(
    Map.groupBy(suspects, ({ source }) => source),
    ([source, own]) => ({
      ...source,
      type: own.reduce((type, { keys }) => withMark(type, keys), source.type),
    }),
  );
  const calls = sources.filter((source) => "isCall" in source);
  const copy = structuredClone(statement);
  const nodes: Node[] = [];
  walk(copy, (node) => nodes.push(node));
  for (const node of nodes.reverse()) {
    const type = isNewText(node) ? "VARCHAR" : calls.find(({ isCall }) => isCall(node))?.type;
    // What a summary orders is left out of its result (`summaries.ts`).
    if (isSummary(node))
      node.query = selectFrom(ownSelect(database, "select 1 from (select 1)"), node.query ?? {});
    else if (type === undefined) simplify(node);
    else {
      const structure = constant("STRING", JSON.stringify(type));
      replace(node, callOf("from_json", callOf("to_json", node), structure));
    }
  }
  const columns = sources.filter((source) => "table" in source);
  const tables = Array.from(
    Map.groupBy(columns, ({ table }) => quoted(table)),
    ([table, own]) => {
      const list = own.map(
        ({ column, type }) =>
          `from_json(to_json(${quoted(column)}), ${stringOf(JSON.stringify(type))}) as ${quoted(column)}`,
      );
      return `${table} as (select * replace (${list}) from ${table})`;
    },
  );
  const sql = textOf(database, copy);
  return tables.length === 0 ? sql : `with ${tables} from (${sql})`;
}

/** With a list of names, `regexp_extract` makes a struct. */
const isNewText = (node: Node): boolean =>
  isTextType(node.type_expr) ||
  (MAKES_TEXT.test(functionOf(node)) && functionOf(argumentsOf(node)[2]) !== "list_value");

/** Rewrites what would lose a mark, or is slow to bind, into another expression of its type. */
function simplify(node: Node): void {
  const name = functionOf(node);
  const children = [...argumentsOf(node)];
  if (node.class === "COLLATE") replace(node, node.child ?? {});
  if (name === "json_of") replace(node, callOf("to_json", ...children));
  // A list takes the type of its first item alone.
  if (name === "list_value" && children.length > 1)
    replace(node, callOf(name, { class: "OPERATOR", type: "OPERATOR_COALESCE", children }));
}

function withMark(type: Structure, keys: readonly string[]): Structure {
  if (typeof type === "string") return `VARCHAR COLLATE ${MARK}`;
  if (Array.isArray(type)) return [withMark(type[0], keys)];
  const members = type as Record<string, Structure>;
  const key = keys[0] ?? "";
  return { ...members, [key]: withMark(members[key] ?? "", keys.slice(1)) };
}
