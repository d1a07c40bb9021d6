// Notes for each topic the names that may mean its columns, and whether a statement needs all of them.

import { refusalBy } from "../guards/table.ts";
import { isResult, roleOf } from "../roles.ts";
import { named, scopesOf, sourcesIn } from "../scopes.ts";
import type { Node } from "../tree.ts";
import type { Needs } from "./needs-types.ts";
import type { Topics } from "./topics.ts";

/** Notes what one node names. Throws `Refused`. @param around The nodes around it, the nearest last. */
export function noteNames(topics: Topics, node: Node, around: readonly Node[]): void {
  if (node.class === "COLUMN_REF") noteUse(topics, node, node.column_names ?? [], around);
  // `name.lower()` is a call whose path begins with a column.
  if (node.class === "FUNCTION" && node.qualified_name?.path[1] !== undefined)
    noteUse(topics, node, node.qualified_name.path.slice(0, -1), around);
  // In `items[1].price` and `address['city']`, an expression precedes the name.
  const key = /^(?:STRUCT|ARRAY)_EXTRACT$/.test(node.type ?? "") ? node.children?.[1] : undefined;
  if (key?.literal?.kind === "STRING") noteUse(topics, node, ["", key.literal.text ?? ""], around);
  for (const name of node.using_columns ?? []) noteUse(topics, node, [name], []);
  if (node.ref_type === "NATURAL" && topics.readBy(node).length > 0) throw refusalBy("naturalJoin");
  noteAllColumns(topics, node, around);
}

/** `*` and `#2` need all columns of their `from`, and so do a pivot and `t(a, b)`, which renames by position. */
function noteAllColumns(topics: Topics, node: Node, around: readonly Node[]): void {
  const isStar = node.class === "STAR" || node.class === "POSITIONAL_REFERENCE";
  // `order by all` and `exists (select * …)` read no further column.
  const isIdle =
    around.at(-1)?.null_order !== undefined || around.at(-2)?.subquery_type === "EXISTS";
  const from = around.findLast((outer) => outer.from_table)?.from_table;
  const whole = node.type === "PIVOT" || node.column_name_alias?.length ? node : undefined;
  for (const topic of topics.readBy(isStar && !isIdle ? from : whole)) {
    topic.isAll = true;
    topic.isPassedOn ||= !isStar || !isResult(node, around) || Boolean(node.rename_list?.length);
  }
}

/** @param names The parts of a name, such as `o`, `address` and `city`. */
function noteUse(
  topics: Topics,
  node: Node,
  names: readonly string[],
  around: readonly Node[],
): void {
  const [own = [], ...outer] = node.using_columns?.length ? [sourcesIn(node)] : scopesOf(around);
  /** The table that the first part names, if it names one. */
  const tables = named(names[0] ?? "", [own, ...outer]);
  // The name of a table alone stands for its whole row.
  if (names.length === 1)
    for (const topic of tables?.flatMap((one) => topics.readBy(one)) ?? [])
      Object.assign(topic, { isAll: true, isPassedOn: true });
  const role = roleOf(node, around);
  if (role === undefined) return;
  const use = { node, role, parent: around.at(-1) };
  const isAmong = (sources: readonly Node[], topic: Needs): boolean =>
    sources.some((one) => topics.at(one) === topic);

  if (tables === undefined || names.length === 1) {
    // A bare name, as in `city` or `address.city`, can belong to any table in sight.
    const mayBeOuter = own.length === 1 && around.some((one) => one.class === "SUBQUERY");
    for (const topic of topicsBehind(topics, [own, ...outer].flat()))
      topic.uses.push({ ...use, steps: names, isDirect: isAmong(own, topic), mayBeOuter });
    return;
  }
  const steps = names.slice(1);
  for (const topic of topicsBehind(topics, tables))
    topic.uses.push({ ...use, steps, isDirect: isAmong(tables, topic), mayBeOuter: false });
  // In `select user.name from user`, the first part can be a field too.
  if (tables.some((one) => !one.alias))
    for (const topic of topics.all)
      topic.uses.push({
        node,
        steps: names,
        role: "count",
        parent: undefined,
        isDirect: false,
        mayBeOuter: false,
      });
}

/** The topics from which the columns of some sources can come. Those of a subquery can come from any. */
function topicsBehind(topics: Topics, sources: readonly Node[]): Iterable<Needs> {
  const isKnown = sources.length > 0 && sources.every((one) => topics.at(one) || one.function);
  return isKnown ? new Set(sources.flatMap((one) => topics.readBy(one))) : topics.all;
}
