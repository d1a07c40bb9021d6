// Finds the expressions whose values a statement orders. It begins at each place that orders, and follows the values back through
// the expressions that hand them on, and through the columns of subqueries, to the fields.

import { named, scopesOf, sourcesIn } from "./scopes.ts";
import { argumentsOf, folded, functionOf, literalOf, type Node, walk } from "./tree.ts";

/** A column of a query, and the expressions that fill it: one for each side of a union. */
interface Column {
  readonly name: string;
  readonly values: readonly Node[];
}

/** Each `select *, *` doubles the columns of its source. */
const COLUMNS_MAX = 1000;

/** Stands for the columns of a topic, which are not known yet. */
const FIELDS: Column = { name: "*", values: [] };

const HANDS_ON =
  /^(?:if|ifnull|nullif|[lr]?trim|replace|row|list|list_value|array_agg|unnest|first|last|mode|lag|lead|(?:any|first|last|nth)_value|arg_?m(?:in|ax)|m(?:in|ax)_by)$/;
const BY_SIZE = /^COMPARE_(?:LESS|GREATER|BETWEEN)/;

/** The expressions that are sorted, or of whose values the least or the greatest is chosen. */
export const sortedIn = (statement: Node): ReadonlySet<Node> => traced(statement, isSorted);

/** The same, and those that are compared by size. */
export const orderedIn = (statement: Node): ReadonlySet<Node> =>
  traced(
    statement,
    (node, parent) =>
      isSorted(node, parent) || BY_SIZE.test(parent?.comparison_type ?? parent?.type ?? ""),
  );

function isSorted(node: Node, parent: Node | undefined): boolean {
  const name = functionOf(parent);
  const isExtreme = /^(?:(?:list_)?(?:min|max|sort)|least|greatest|median|quantile\w*)$/.test(name);
  const isKey =
    /^(?:arg_?(?:min|max)|(?:min|max)_by)$/.test(name) && argumentsOf(parent ?? {})[1] === node;
  return parent?.null_order !== undefined || isExtreme || isKey;
}

function traced(statement: Node, isStart: typeof isSorted): ReadonlySet<Node> {
  const queries = new Queries();
  const found = new Set<Node>();
  const places = new Map<Node, readonly Node[]>();
  walk(statement, (node) => queries.takeDefinitions(node));
  walk(statement, (node, around) => {
    if (isStart(node, around.at(-1))) found.add(node);
    if (node.column_names) places.set(node, [...around]);
    for (const value of valuesOf(numberedIn(node, queries.columnsOf(node)))) found.add(value);
  });
  const ordered = new Set<Node>();
  // The loop also reaches what it adds.
  for (const node of found) {
    const around = places.get(node);
    const columns = around ? queries.meantBy(node, around) : queries.columnsOf(node);
    // A name that means only columns of subqueries says nothing about a field of that name.
    if (around === undefined || columns.includes(FIELDS)) ordered.add(node);
    for (const part of [...valuesOf(columns), ...handedOnBy(node)]) found.add(part);
  }
  return ordered;
}

const valuesOf = (columns: readonly Column[]): readonly Node[] =>
  columns.flatMap(({ values }) => values);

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
  if (node.class === "COLLATE") return [node.child ?? {}];
  if (node.subquery_type === "SCALAR") return [node.subquery?.node ?? {}];
  return HANDS_ON.test(functionOf(node)) ? argumentsOf(node) : [];
}

/** Knows the columns of queries and of their sources. */
class Queries {
  readonly #definitions = new Map<string, Node>();
  readonly #columns = new Map<Node, readonly Column[]>();

  takeDefinitions({ cte_map: definitions }: Node): void {
    for (const { key, value } of definitions?.map ?? []) this.#definitions.set(folded(key), value);
  }

  /** The columns that a name can mean in its place. */
  meantBy({ column_names: steps = [] }: Node, around: readonly Node[]): readonly Column[] {
    const scopes = scopesOf(around);
    const table = steps.length > 1 ? named(steps[0] ?? "", scopes) : undefined;
    // A name with further steps leads to a field inside of an object.
    if (steps.length > (table ? 2 : 1)) return [FIELDS];
    const name = nameOf(steps);
    const select = table ? undefined : around.findLast((one) => one.from_table || one.setop_type);
    const own = this.columnsOf(select).filter((column) => column.name === name);
    if (own.length > 0 && around.at(-3) === select && around.at(-1)?.null_order) return own;
    const inSources = (table ? [table] : scopes)
      .map((sources) => sources.flatMap((source) => this.#columnsNamed(name, source)))
      .find(({ length }) => length > 0);
    const isSure = inSources !== undefined && !inSources.includes(FIELDS);
    return isSure ? inSources : [FIELDS, ...(inSources ?? []), ...own];
  }

  #columnsNamed(name: string, source: Node): readonly Column[] {
    const columns = this.columnsOf(source);
    const same = columns.filter((column) => column.name === name);
    return same.length === 0 && columns.some((one) => one.name === FIELDS.name) ? [FIELDS] : same;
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
    const defined = node.table_name ? this.#definitions.get(folded(node.table_name)) : undefined;
    const inner = defined ?? node.query_node ?? node.subquery?.node;
    if (inner !== undefined) return this.columnsOf(inner);
    if (node.table_name) return [FIELDS];
    const sides = node.cte_name ? [node.left, node.right] : node.setop_type ? node.children : [];
    const [first = [], ...others] = (sides ?? []).map((side) => this.columnsOf(side));
    if (node.setop_type === "UNION_BY_NAME") return [...first, ...others.flat()];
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
