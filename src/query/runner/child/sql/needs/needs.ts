// Finds in a syntax tree which topics a statement reads, and what of their records, so that only that is loaded. For example:
//
//   select o.city, value->>'$.fee' from orders o join users using (id) where active
//
//   orders: the names `city`, `id` and `active`, and the path `$.fee`
//   users:  the names `id` and `active`, and the path `$.fee`
//
// Which table has `active` depends on records that are not loaded yet. So a name without a table counts for every topic in sight.
// That is safe: a topic that lacks the field loads nothing for it, and DuckDB decides later what the name means.

import { functionOf, literalOf, type Node, walk } from "../tree.ts";
import type { Needs } from "./needs-types.ts";
import { ValuePaths } from "./paths.ts";
import { Topics } from "./topics.ts";
import { noteNames } from "./uses.ts";

/** Finds the topics of a statement, in the order of their first use. Throws `Refused`. */
export function needsOf(statement: Node): readonly Needs[] {
  const topics = new Topics(statement);
  const paths = new ValuePaths(statement, topics);
  walk(statement, (node, around) => {
    if (paths.covers(node)) return;
    if (functionOf(node) === "->>") paths.note(node, around);
    noteNames(topics, node, around);
  });
  const [only, another] = topics.all;
  if (only !== undefined && another === undefined) only.rowsMax = rowsPeekedBy(statement);
  return topics.all;
}

/** `select * from t limit 10` needs only ten records. */
function rowsPeekedBy(select: Node): number {
  const { select_list: items = [], from_table: from, modifiers = [] } = select;
  const [limit, ...others] = modifiers;
  const isPlain =
    items.length === 1 &&
    items[0]?.class === "STAR" &&
    !items[0].expr &&
    items[0].replace_list?.length === 0 &&
    from?.type === "BASE_TABLE" &&
    select.cte_map?.map.length === 0 &&
    select.aggregate_handling === "STANDARD_HANDLING" &&
    [
      select.where_clause,
      select.having,
      select.qualify,
      select.sample,
      from.sample,
      limit?.offset,
    ].every((part) => !part) &&
    select.group_expressions?.length === 0 &&
    others.length === 0 &&
    limit?.limit_type === "ROW_COUNT";
  return (isPlain && Number(literalOf(limit.limit, "INTEGER"))) || Infinity;
}
