// DuckDB's syntax tree, as `json_serialize_sql` gives it, and the spelling of SQL that we write ourselves.

import { refuse } from "../../../../base/model/errors.ts";
import { Refused } from "../refused.ts";

/** A part of the tree. Each has only the members of its `class` or `type`. */
export interface Node {
  class?: string;
  type?: string;
  alias?: string;
  function_name?: string;
  qualified_name?: { path: string[] };
  arguments?: { name: string; expression: Node }[];
  column_names?: string[];
  literal?: { kind: string; text?: string };
  identifier?: string;
  children?: Node[];
  child?: Node;
  left?: Node;
  right?: Node;
  input?: Node;
  lower?: Node;
  upper?: Node;
  lhs?: Node;
  expr?: Node | null;
  expression?: Node;
  case_checks?: { then_expr: Node }[];
  else_expr?: Node;
  syntax_type?: string;
  type_expr?: Node;
  type_name?: string;
  try_cast?: boolean;
  /** Of a reference like `#2`. */
  index?: number;
  orders?: Node[];
  /** Of `describe` and `summarize`. */
  query?: Node | null;
  show_type?: string;
  order_bys?: { type: string; orders: Node[] };
  null_order?: string;
  subquery?: { node: Node };
  subquery_type?: string;
  comparison_type?: string;
  select_list?: Node[];
  from_table?: Node;
  where_clause?: Node | null;
  having?: Node | null;
  qualify?: Node | null;
  sample?: Node | null;
  group_expressions?: Node[];
  aggregate_handling?: string;
  modifiers?: Node[];
  limit?: Node | null;
  limit_type?: string;
  offset?: Node | null;
  relation_name?: string;
  exclude_list?: string[];
  replace_list?: { key: string; value: Node }[];
  rename_list?: { key: { column: string }; value: string }[];
  values?: Node[][];
  cte_map?: { map: { key: string; value: Node }[] };
  query_node?: Node;
  cte_name?: string;
  aliases?: string[];
  table_name?: string;
  column_name_alias?: string[];
  using_columns?: string[];
  ref_type?: string;
  setop_type?: string;
  function?: Node;
}

/** Calls `visit` with each node and the nodes around it, the nearest last. A node comes before its parts, as `visit` has left them. */
export function walk(
  node: Node,
  visit: (node: Node, around: readonly Node[]) => void,
  around: Node[] = [],
): void {
  visit(node, around);
  around.push(node);
  const descend = (part: unknown): void => {
    if (typeof part !== "object" || part === null) return;
    if ("type" in part && typeof part.type === "string") walk(part as Node, visit, around);
    else Object.values(part).forEach(descend);
  };
  Object.values(node).forEach(descend);
  around.pop();
}

/** Whether an expression or one of its parts passes a test. */
export function contains(node: Node, test: (part: Node) => boolean): boolean {
  let isFound = false;
  walk(node, (part) => {
    isFound ||= test(part);
  });
  return isFound;
}

/** Turns a node into another expression, in its place and with its alias. `other` must not contain the node itself. */
export function replace(node: Node, other: Node): void {
  replaceWhole(node, { ...other, alias: node.alias ?? "" });
}

/** Turns a node of any kind into another, in its place. */
export function replaceWhole(node: Node, other: Node): void {
  for (const key of Object.keys(node)) delete node[key as keyof Node];
  Object.assign(node, other);
}

/** The operands of a function or an operator. */
export const argumentsOf = (node: Node): readonly Node[] =>
  node.arguments?.map(({ expression }) => expression) ?? [];

/** The name of the function or operator that a node calls; empty for any other node. */
export const functionOf = (node: Node | undefined): string => folded(node?.function_name ?? "");

/** Whether a node converts its operand, which then needs no type of its own. */
export const isConversion = (node: Node | undefined): boolean =>
  node?.class === "CAST" || /^to_(?:time|number)$/.test(functionOf(node));

/** Whether a node is the type `numeric` or `decimal` without a precision. */
export const isBareNumeric = (node: Node | undefined): boolean =>
  node?.class === "TYPE" &&
  /^(?:decimal|numeric|dec)$/i.test(node.type_name ?? "") &&
  !node.children?.length;

/** Whether a node is the type `varchar`, under any of its names. */
export const isTextType = (node: Node | undefined): boolean =>
  /^(?:(?:n?var|bp)?char|text|string)$/i.test(node?.type_name ?? "");

/** Whether a source of rows is a `summarize`. */
export const isSummary = (node: Node | undefined): boolean => node?.show_type === "SUMMARY";

/** The text of a constant of this kind. */
export const literalOf = (
  node: Node | null | undefined,
  kind: "STRING" | "INTEGER" | "NUMERIC",
): string | undefined => (node?.literal?.kind === kind ? (node.literal.text ?? "") : undefined);

/** Makes a constant. */
export const constant = (kind: string, text: string): Node => ({
  class: "CONSTANT",
  type: "VALUE_CONSTANT",
  literal: { kind, text },
});

/** Makes the call of a function, with copies of the operands. */
export const callOf = (name: string, ...operands: readonly Node[]): Node => ({
  class: "FUNCTION",
  type: "FUNCTION",
  function_name: name,
  qualified_name: { path: [name] },
  order_bys: { type: "ORDER_MODIFIER", orders: [] },
  arguments: operands.map((operand) => ({ name: "", expression: { ...operand, alias: "" } })),
});

/** Makes a cast of a copy of an expression. @param sizes Such as the precision and the scale of a decimal. */
export const castOf = (operand: Node, type: string, sizes: readonly number[] = []): Node => ({
  class: "CAST",
  type: "OPERATOR_CAST",
  child: { ...structuredClone(operand), alias: "" },
  type_expr: {
    class: "TYPE",
    type: "TYPE",
    type_name: type,
    qualified_name: { path: [type] },
    children: sizes.map((size) => constant("INTEGER", `${size}`)),
  },
});

/** DuckDB ignores the case of ASCII letters in names. */
export const folded = (name: string): string => name.replace(/[A-Z]+/g, (run) => run.toLowerCase());

/** A string as SQL. */
export const stringOf = (text: string): string => `'${text.replaceAll("'", "''")}'`;

/** The refusal of a statement, to be thrown. */
export const invalid = (message: string): Refused => new Refused(refuse("invalid_sql", message));
