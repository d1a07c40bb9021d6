// Rewrites the expressions whose meaning a macro cannot change (`../functions.ts`). Each function changes one kind of node, in its place.

import { READS_JSON } from "../roles.ts";
import {
  argumentsOf,
  callOf,
  castOf,
  constant,
  functionOf,
  isBareNumeric,
  literalOf,
  type Node,
  replace,
  walk,
} from "../tree.ts";

const DAYS_OR_MORE = /^(?:day|week|month|quarter|year)s?$/i;

/** With many more, the error of a double would show: 1.005 would be 1.00499…, and round down. */
const SPARE_PLACES = 8;
const ROUNDED_PLACES_MAX = 20;

/** Adapts a statement to our dialect. */
export function adapt(statement: Node): void {
  walk(statement, (node) => {
    widenRounded(node);
    keepDigits(node);
    addPercentile(node);
    interpolateAsDouble(node);
    checkJsonOperand(node);
  });
  for (const item of statement.select_list ?? []) showDayAsDate(item);
}

const isCastToNumeric = (node: Node | undefined): node is Node =>
  node?.class === "CAST" && isBareNumeric(node.type_expr);

/** A cast like that of a node, to a decimal of this size. */
const decimalCastOf = (node: Node, digits: number, scale: number): Node => ({
  ...castOf(node.child ?? {}, "DECIMAL", [digits, scale]),
  try_cast: node.try_cast === true,
});

/** In PostgreSQL's idiom `round(avg(x)::numeric, 5)`, the cast gets enough decimals for the rounding, also in a `coalesce`. */
function widenRounded(node: Node): void {
  const [value, places] = argumentsOf(node);
  if (functionOf(node) !== "round") return;
  const wanted = places === undefined ? 0 : Number(literalOf(places, "INTEGER"));
  for (const one of (value?.type === "OPERATOR_COALESCE" && value.children) || [value])
    if (isCastToNumeric(one) && wanted <= ROUNDED_PLACES_MAX)
      replace(one, decimalCastOf(one, 38, Math.max(0, wanted) + SPARE_PLACES));
}

/** DuckDB's `numeric` is `decimal(18, 3)`, where PostgreSQL's keeps all digits. So the cast fails at a value that it would round. */
function keepDigits(node: Node): void {
  if (isCastToNumeric(node))
    replace(node, callOf(node.try_cast ? "try_numeric" : "as_numeric", node.child ?? {}));
}

/** `percentile(x, 95)` becomes `quantile_cont(x, 95 / 100)`. It keeps its `filter` and its window. */
function addPercentile(node: Node): void {
  const [values = {}, percent] = argumentsOf(node);
  if (functionOf(node) !== "percentile" || percent === undefined) return;
  const share = callOf("divide", callOf("continuous", percent), constant("NUMERIC", "1e2"));
  const call = callOf("quantile_cont", values, share);
  Object.assign(node, {
    function_name: call.function_name,
    qualified_name: call.qualified_name,
    arguments: call.arguments,
  });
}

/** Between two decimals, DuckDB would cut off the digits that their type lacks: the median of 0.1 and 0.2 would be 0.1. */
function interpolateAsDouble(node: Node): void {
  const name = functionOf(node);
  if (name !== "median" && name !== "quantile_cont") return;
  const isWithinGroup = name !== "median" && argumentsOf(node).length === 1;
  const values = isWithinGroup ? node.order_bys?.orders[0]?.expression : argumentsOf(node)[0];
  if (values !== undefined) replace(values, callOf("continuous", values));
}

/** A struct has the keys of other records too, so JSON functions must refuse it. `->>` also gives null for a text that is no JSON. */
function checkJsonOperand(node: Node): void {
  const name = functionOf(node);
  const read = READS_JSON.test(name) ? argumentsOf(node)[0] : undefined;
  const json = node.syntax_type === "SINGLE_ARROW" ? node.lhs : read;
  if (json !== undefined && json.class !== "CONSTANT")
    replace(json, callOf(name === "->>" ? "json_of" : "not_struct", json));
}

/** A column of the result like `date_trunc('day', at)` shows `2024-05-01`, without a time of day. */
function showDayAsDate(item: Node): void {
  const unit = literalOf(argumentsOf(item)[0], "STRING") ?? "";
  if (functionOf(item) === "date_trunc" && DAYS_OR_MORE.test(unit))
    replace(item, callOf("day_of", item));
}
