// What a statement does with a value, as far as that decides which type the value needs.

import { argumentsOf, folded, functionOf, isConversion, type Node } from "./tree.ts";

/** `json`: read as JSON. `cast`: converted. `count`: only counted or tested for null. `shown`: a column of the result, under its own name. */
export type Role = "json" | "cast" | "count" | "shown" | "other";

/** The functions that look into the JSON that is their first argument. */
export const READS_JSON =
  /^(?:->>|json_(?:each|tree|type|keys|exists|contains|value|structure|array_length|extract\w*))$/;

/** Undefined if the node is a name that stands for an alias of the select list. @param around The nodes around it, the nearest last. */
export function roleOf(node: Node, around: readonly Node[]): Role | undefined {
  const [parent, modifier, select] = [around.at(-1), around.at(-2), around.at(-3)];
  const isItem = (item: Node): boolean =>
    folded(item.alias ?? "") === folded(node.column_names?.join() ?? "?");
  if (
    modifier?.type === "ORDER_MODIFIER" &&
    parent?.null_order &&
    select?.select_list?.some(isItem)
  )
    return undefined;
  const name = functionOf(parent);
  const isJson =
    (READS_JSON.test(name) || name === "to_json") && argumentsOf(parent ?? {})[0] === node;
  const isArrow = parent?.syntax_type === "SINGLE_ARROW" && parent.lhs === node;
  if (isJson || isArrow || /^json$/i.test(parent?.type_expr?.type_name ?? "")) return "json";
  if (isConversion(parent)) return "cast";
  if (/^OPERATOR_IS_(?:NOT_)?NULL$/.test(parent?.type ?? "") || name === "count") return "count";
  return isResult(node, around) && !node.alias ? "shown" : "other";
}

/** Whether an expression is a column of the statement's result. */
export const isResult = (node: Node, around: readonly Node[]): boolean =>
  around.at(-1)?.select_list?.includes(node) === true &&
  around.slice(0, -1).every((outer, i) => outer.children?.includes(around[i + 1] as Node));

/** The operands of a comparison, also of `in` and `between`; none for any other node. */
export function comparedBy(node: Node | undefined): readonly Node[] {
  if (!node?.type?.startsWith("COMPARE_")) return [];
  return (
    node.children ??
    [node.left, node.right, node.input, node.lower, node.upper].filter((part) => part !== undefined)
  );
}
