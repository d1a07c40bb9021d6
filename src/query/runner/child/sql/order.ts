// Finds the texts that a statement orders. DuckDB passes the collation of a text on to all that is made of it, through
// expressions, subqueries, unions and stars. So a copy of the statement is bound in which the suspects have a collation as their
// mark, and its plan shows whether a mark arrives where values are sorted or compared by size. The copy never runs.

import { quoted } from "../../../../base/lib/text/sql-name.ts";
import type { Database } from "./duckdb.ts";
import type { Structure } from "./field-types.ts";
import { textOf } from "./parse.ts";
import {
  argumentsOf,
  callOf,
  constant,
  functionOf,
  invalid,
  type Node,
  replace,
  stringOf,
  walk,
} from "./tree.ts";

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

/** A part of a plan, as `json_serialize_plan` gives it. */
interface Bound {
  readonly type?: unknown;
  readonly comparison?: string;
  readonly null_order?: string;
  readonly qname?: { readonly path: readonly string[] };
  readonly return_type?: object;
  readonly expression?: Bound;
  readonly children?: readonly Bound[];
  readonly left?: Bound;
  readonly right?: Bound;
  readonly error_message?: string;
}

/** This collation changes no order. */
const MARK = "posix";

const SORTS =
  /(?<![a-z])(?:arg)?(?:min|max)(?![a-z])|sort|grade_up|least|greatest|median|quantile|percentile/i;
const BY_SIZE = /^COMPARE_(?:LESS|GREATER|(?:NOT_)?BETWEEN)/;
/** What these make of a text is another text, and no longer its number or time. */
const MAKES_TEXT =
  /^(?:substr(?:ing)?|left|right|lpad|printf|format|regexp_extract|md5|sha\d+|json_(?:group_)?(?:array|object))$/;
const TEXT_TYPE = /^(?:(?:n?var|bp)?char|text|string)$/i;

/** Whether the text of a statement has any word or sign that orders. */
export const mayOrder = (sql: string): boolean =>
  SORTS.test(sql) || /order by|between|[^->][<>]/i.test(sql);

/** Yields the suspects that a bound statement orders. Throws `Refused` if it orders JSON. */
export function* orderedAmong<One extends Suspect>(
  database: Database,
  statement: Node,
  suspects: readonly One[],
): Generator<One, undefined> {
  if (!ordersMark(database, markedText(database, statement, suspects))) return;
  const half = suspects.length >> 1;
  if (half === 0) yield* suspects;
  else
    for (const some of [suspects.slice(0, half), suspects.slice(half)])
      yield* orderedAmong(database, statement, some);
}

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
    if (type === undefined) simplify(node);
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
  TEXT_TYPE.test(node.type_expr?.type_name ?? "") ||
  (MAKES_TEXT.test(functionOf(node)) && functionOf(argumentsOf(node)[2]) !== "list_value");

/** Rewrites what would lose a mark, or is slow to bind, into another expression of its type. */
function simplify(node: Node): void {
  const [name, children] = [functionOf(node), [...argumentsOf(node)]];
  if (node.class === "COLLATE") replace(node, node.child ?? {});
  if (name === "json_of") replace(node, callOf("to_json", ...children));
  // A list takes the type of its first item alone.
  if (name === "list_value" && children.length > 1)
    replace(node, callOf(name, { class: "OPERATOR", type: "OPERATOR_COALESCE", children }));
}

function withMark(type: Structure, keys: readonly string[]): Structure {
  if (typeof type === "string") return `VARCHAR COLLATE ${MARK}`;
  if (Array.isArray(type)) return [withMark(type[0], keys)];
  const [members, key] = [type as Record<string, Structure>, keys[0] ?? ""];
  return { ...members, [key]: withMark(members[key] ?? "", keys.slice(1)) };
}

function ordersMark(database: Database, sql: string): boolean {
  const [row] = database.rows(
    `select json_serialize_plan(${stringOf(sql)}, skip_null := true, skip_empty := true)`,
  );
  // DuckDB writes numbers that JSON lacks, and nothing at all for some constants.
  const json = row?.[0]?.replace(/(?<=":)-?(?:Infinity|NAN)/g, "0");
  if (!json)
    throw invalid(
      "Cannot check the order of texts in a statement with a constant bit string, or an integer of over 38 digits",
    );
  const plan: Bound = JSON.parse(json);
  if (plan.error_message !== undefined) throw invalid(plan.error_message);
  const types = JSON.stringify(orderedIn(plan).map(({ return_type: type }) => type));
  if (types.includes('"alias":"JSON"'))
    throw invalid(
      "JSON would be ordered as text, with its quotes: cast it to a number, or to varchar for the order of texts, or read its string with ->>'$'",
    );
  return types.includes(`"collation":"${MARK}"`);
}

const orderedIn = (part: unknown): readonly Bound[] =>
  typeof part === "object" && part !== null
    ? [...sortedBy(part), ...comparedBy(part), ...Object.values(part).flatMap(orderedIn)]
    : [];

/** The values that a part sorts, or of which it chooses the least or the greatest. */
function sortedBy({
  null_order: order,
  expression = {},
  qname,
  children = [],
}: Bound): readonly Bound[] {
  const name = qname?.path.at(-1) ?? "";
  if (order !== undefined) return [expression];
  if (!SORTS.test(name)) return [];
  return /^arg|_by$/.test(name) ? children.slice(1, 2) : children;
}

const comparedBy = ({
  type,
  comparison,
  children,
  left = {},
  right = {},
}: Bound): readonly Bound[] =>
  BY_SIZE.test(comparison ?? `${type}`) ? (children ?? [left, right]) : [];
