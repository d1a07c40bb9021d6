// Which sources of rows a place in a statement can see.

import { folded, functionOf, type Node } from "./tree.ts";

/** The tables, subqueries and table functions that a `from` joins. */
export function sourcesIn(from: (Node & { source?: Node }) | undefined): readonly Node[] {
  if (from?.type === "JOIN") return [...sourcesIn(from.left), ...sourcesIn(from.right)];
  if (from?.type === "PIVOT") return sourcesIn(from.source);
  return from === undefined || from.type === "EMPTY" ? [] : [from];
}

/** The source that a name stands for in the nearest scope that has one. */
export const named = (
  name: string,
  scopes: readonly (readonly Node[])[],
): readonly Node[] | undefined =>
  scopes
    .map((sources) =>
      sources.filter(
        (one) => folded(one.alias || (one.table_name ?? functionOf(one.function))) === folded(name),
      ),
    )
    .find(({ length }) => length > 0);

/** The sources of the select around a node, and of those further out whose columns it can see. */
export function scopesOf(around: readonly Node[]): readonly (readonly Node[])[] {
  const at = around.findLastIndex((outer) => outer.from_table || outer.setop_type);
  const select = around[at];
  if (select === undefined) return [];
  const isInner = around.slice(0, at).some(({ subquery }) => subquery);
  return [sourcesIn(select.from_table), ...(isInner ? scopesOf(around.slice(0, at)) : [])];
}

/** What the nearest `with` defines under a name. A definition sees only the earlier ones, and itself if it is recursive. */
export function definitionOf(name: string, around: readonly Node[]): Node | undefined {
  const visible = around.map((outer, i) => {
    if (folded(outer.cte_name ?? "") === name) return outer;
    const definitions = outer.cte_map?.map ?? [];
    const own = definitions.findIndex(({ value }) => Object.values(value).includes(around[i + 1]));
    const seen = own < 0 ? definitions : definitions.slice(0, own);
    return seen.find(({ key }) => folded(key) === name)?.value;
  });
  return visible.findLast((definition) => definition !== undefined);
}
