// Finds the expressions whose values a statement orders. It begins at each place that orders, and follows the values back through
// the expressions that hand them on unchanged, and through the columns of subqueries, to the fields. A name stands for every column
// of the statement that has it, so a doubtful value counts as ordered.

import { argumentsOf, folded, functionOf, literalOf, type Node, sourcesIn, walk } from "./tree.ts";

/** A column of a query, and the expressions that fill it: one for each side of a union. */
interface Column {
  readonly name: string;
  readonly values: readonly Node[];
}

/** Each `select *, *` doubles the columns of its source. */
const COLUMNS_MAX = 1000;

const HANDS_ON =
  /^(?:if|ifnull|nullif|[lr]?trim|first|last|mode|lag|lead|unnest|(?:any|first|last|nth)_value|arg_?m(?:in|ax)|m(?:in|ax)_by)$/;

/** The expressions that are sorted, or of whose values the least or the greatest is chosen. */
export const sortedIn = (statement: Node): ReadonlySet<Node> => traced(statement, isSorted);

/** The same, and those that are compared by size. */
export const orderedIn = (statement: Node): ReadonlySet<Node> =>
  traced(
    statement,
    (node, parent) =>
      isSorted(node, parent) || /^COMPARE_(?:LESS|GREATER|BETWEEN)/.test(parent?.type ?? ""),
  );

function isSorted(node: Node, parent: Node | undefined): boolean {
  const name = functionOf(parent);
  const isExtreme = /^(?:min|max|least|greatest|median|quantile\w*)$/.test(name);
  const isKey =
    /^(?:arg_?(?:min|max)|(?:min|max)_by)$/.test(name) && argumentsOf(parent ?? {})[1] === node;
  return parent?.null_order !== undefined || isExtreme || isKey;
}

function traced(statement: Node, isStart: typeof isSorted): ReadonlySet<Node> {
  const queries = new Queries();
  const found = new Set<Node>();
  const columns: Column[] = [];
  walk(statement, (node) => queries.takeDefinitions(node));
  walk(statement, (node, around) => {
    if (isStart(node, around.at(-1))) found.add(node);
    const own = queries.columnsOf(node);
    columns.push(...own);
    for (const { values } of numberedIn(node, own)) for (const value of values) found.add(value);
  });
  const named = Map.groupBy(columns, ({ name }) => name);
  // The loop also reaches what it adds.
  for (const node of found) {
    const sources = node.column_names ? named.get(nameOf(node.column_names)) : undefined;
    for (const part of sources?.flatMap(({ values }) => values) ?? handedOnBy(node))
      found.add(part);
  }
  return found;
}

const nameOf = (steps: readonly string[]): string => folded(steps.at(-1) ?? "");

/** The columns that the `order by` of a query names by their numbers, or with `all`. */
function numberedIn({ modifiers = [] }: Node, columns: readonly Column[]): readonly Column[] {
  const orders = modifiers.flatMap((one) => (one as Node["order_bys"])?.orders ?? []);
  return orders.flatMap(({ expression: by }) =>
    by?.class === "STAR" ? columns : (columns[Number(literalOf(by, "INTEGER")) - 1] ?? []),
  );
}

/** The parts of an expression whose value can be its own. */
function handedOnBy(node: Node): readonly Node[] {
  if (node.class === "CASE")
    return [...(node.case_checks ?? []).map(({ then_expr }) => then_expr), node.else_expr ?? {}];
  if (/^(?:OPERATOR_COALESCE|ARRAY_EXTRACT)$/.test(node.type ?? "")) return node.children ?? [];
  if (node.subquery_type === "SCALAR") return node.subquery?.node.select_list ?? [];
  return HANDS_ON.test(functionOf(node)) ? argumentsOf(node) : [];
}

/** Knows the columns of queries and of their sources. Those of a topic are unknown, and need not be: uses name them. */
class Queries {
  readonly #definitions = new Map<string, Node>();
  readonly #columns = new Map<Node, readonly Column[]>();

  takeDefinitions({ cte_map: definitions }: Node): void {
    for (const { key, value } of definitions?.map ?? []) this.#definitions.set(folded(key), value);
  }

  columnsOf(node: Node | undefined): readonly Column[] {
    if (node === undefined || node.class !== undefined) return [];
    const known = this.#columns.get(node);
    if (known !== undefined) return known;
    // A recursive definition meets itself.
    this.#columns.set(node, []);
    const names = node.column_name_alias ?? node.aliases ?? [];
    const columns = this.#find(node)
      .slice(0, COLUMNS_MAX)
      .map(({ name, values }, i) => ({ name: folded(names[i] ?? name), values }));
    this.#columns.set(node, columns);
    return columns;
  }

  #find(node: Node): readonly Column[] {
    if (node.select_list) return node.select_list.flatMap((item) => this.#itemOf(item, node));
    if (node.function) return [{ name: functionOf(node.function), values: [node.function] }];
    if (node.table_name) return this.columnsOf(this.#definitions.get(folded(node.table_name)));
    const inner = node.query_node ?? node.subquery?.node;
    if (inner !== undefined) return this.columnsOf(inner);
    const sides = node.cte_name ? [node.left, node.right] : node.setop_type ? node.children : [];
    const [first = [], ...others] = (sides ?? []).map((side) => this.columnsOf(side));
    return first.map(({ name, values }, i) => ({
      name,
      values: [...new Set([...values, ...others.flatMap((side) => side[i]?.values ?? [])])],
    }));
  }

  #itemOf(item: Node, select: Node): readonly Column[] {
    if (item.class !== "STAR")
      return [{ name: item.alias || nameOf(item.column_names ?? []), values: [item] }];
    const table = folded(item.relation_name ?? "");
    const excluded = item.exclude_list?.map(folded);
    return sourcesIn(select.from_table)
      .filter(({ alias, table_name: name = "" }) => table === "" || folded(alias || name) === table)
      .flatMap((source) => this.columnsOf(source))
      .filter(({ name }) => !excluded?.includes(name));
  }
}
