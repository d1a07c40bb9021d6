// Orders a later key of an `order by` as numbers, if all its strings are plain numbers. Such a key only breaks ties, and is mostly an id:
//
//   order by total desc, 1    becomes    order by total desc, nullif(uid, '')::decimal(38, 0), uid::varchar
//
// The result still shows the strings. To learn which keys those are, a copy of the statement sorts by `{key_0: uid}` in their place.

import type { Database } from "../duckdb.ts";
import { callOf, castOf, constant, contains, folded, literalOf, type Node, walk } from "../tree.ts";
import { isMarked, markedPlan } from "./marks.ts";
import type { Misleading } from "./misleading.ts";
import { sortedFieldsIn } from "./plan.ts";

const DECIMAL_DIGITS_MAX = 38;

/** One key of an `order by`, which is not its first. */
interface LaterKey {
  readonly orders: Node[];
  readonly order: Node;
  /** What it sorts by, also if it names a column of the result. */
  readonly expression: Node;
}

/** Rewrites those keys of a bound statement. */
export function orderLaterKeys(
  database: Database,
  statement: Node,
  suspects: readonly Misleading[],
): void {
  const keys = laterKeysIn(statement);
  const byScale = Map.groupBy(suspects, ({ plainScale }) => plainScale);
  if (keys.length === 0 || byScale.size === Number(byScale.has(undefined))) return;
  const probe = structuredClone(statement);
  for (const [i, { order, expression }] of laterKeysIn(probe).entries()) {
    const field = { name: `key_${i}`, expression: { ...expression, alias: "" } };
    order.expression = { ...callOf("struct_pack"), arguments: [field] };
  }
  /** The most decimals of each key; infinite if some of its strings are no plain numbers. */
  const scales = new Map<string, number>();
  for (const [scale = Infinity, alike] of byScale)
    for (const [name, type] of sortedFieldsIn(markedPlan(database, probe, alike)))
      if (type.id === "VARCHAR" && isMarked(type))
        scales.set(name, Math.max(scale, scales.get(name) ?? 0));
  for (const [i, { orders, order, expression }] of keys.entries()) {
    const scale = scales.get(`key_${i}`) ?? Infinity;
    if (scale === Infinity) continue;
    // A text that is only made of such strings, as by `uid || ' ms'`, fails at the cast.
    const filled = callOf("nullif", expression, constant("STRING", ""));
    const byNumber = {
      ...order,
      expression: castOf(filled, "DECIMAL", [DECIMAL_DIGITS_MAX, scale]),
    };
    const byText = { ...order, expression: castOf(expression, "VARCHAR") };
    orders.splice(orders.indexOf(order), 1, byNumber, byText);
  }
}

function laterKeysIn(statement: Node): readonly LaterKey[] {
  const keys: LaterKey[] = [];
  walk(statement, (node, around) => {
    const { orders = [] } = node;
    const select = around.at(-1)?.modifiers?.includes(node) ? around.at(-1) : undefined;
    for (const order of orders.slice(1)) {
      const written = order.expression ?? {};
      const expression = select === undefined ? written : resolved(written, select);
      if (expression !== undefined && !contains(expression, isStar))
        keys.push({ orders, order, expression });
    }
  });
  return keys;
}

const isStar = (node: Node): boolean => node.class === "STAR";

/** The expression for which a position or an alias stands. Undefined in a union, and for a position behind a star. */
function resolved(key: Node, { select_list: items }: Node): Node | undefined {
  if (items === undefined) return undefined;
  const position = key.index ?? Number(literalOf(key, "INTEGER") ?? 0);
  if (position > 0) {
    const isBehindStar = items.slice(0, position).some((item) => contains(item, isStar));
    return isBehindStar ? undefined : items[position - 1];
  }
  const name = key.column_names?.length === 1 ? folded(key.column_names[0] ?? "") : undefined;
  return items.findLast(({ alias }) => alias && folded(alias) === name) ?? key;
}
