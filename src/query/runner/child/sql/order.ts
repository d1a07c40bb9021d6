// Finds the expressions whose values a statement orders. It begins at each place that orders, and follows the values back through
// the expressions that hand them on, and through the columns of subqueries, to the fields.

import { definitionOf, named, scopesOf, sourcesIn } from "./scopes.ts";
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
  walk(statement, (node, around) => queries.takeSource(node, around));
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

/** A column of a `*` after its `replace` and `rename`. */
function changedBy({ replace_list, rename_list }: Node, { name, values }: Column): Column {
  const replaced = replace_list?.find(({ key }) => folded(key) === name)?.value;
  const renamed = rename_list?.find(({ key }) => folded(key.column) === name)?.value;
  return { name: renamed ?? name, values: replaced ? [replaced] : values };
}

/** One member of a column of structs; the whole column if none is named. */
function memberOf(column: Column, member: string | undefined): Column {
  if (member === undefined || column === FIELDS) return column;
  const members = column.values
    .flatMap((value) => (functionOf(value) === "struct_pack" ? argumentsOf(value) : []))
    .filter(({ alias = "" }) => folded(alias) === folded(member));
  return { name: member, values: members };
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
  /** By table: what a `with` defines under its name. Undefined for a topic. */
  readonly #definitions = new Map<Node, Node | undefined>();
  readonly #joinedBy = new Set<string>();
  readonly #columns = new Map<Node, readonly Column[]>();

  takeSource(node: Node, around: readonly Node[]): void {
    for (const name of node.using_columns ?? []) this.#joinedBy.add(folded(name));
    if (node.table_name) this.#definitions.set(node, definitionOf(folded(node.table_name), around));
  }

  /** All columns that a name can mean in its place. Only a source that surely has the name hides those further out. */
  meantBy({ column_names: steps = [] }: Node, around: readonly Node[]): readonly Column[] {
    const scopes = scopesOf(around);
    const table = steps.length > 1 ? named(steps[0] ?? "", scopes) : undefined;
    const [first = "", ...further] = table ? steps.slice(1) : steps;
    const name = folded(first);
    const select = table ? undefined : around.findLast((one) => one.from_table || one.setop_type);
    const own = this.columnsOf(select).filter((column) => column.name === name);
    const isSortKey = select?.modifiers?.some((one) => one === around.at(-2));
    // Further steps lead to a field inside of an object.
    const meant = further.length > 0 ? [FIELDS] : [];
    if (own.length > 0 && isSortKey && further.length === 0) return own;
    for (const sources of table ? [table] : scopes) {
      const columns = sources.flatMap((source) => this.#columnsNamed(name, source));
      const sure = columns.filter((column) => column !== FIELDS);
      // A topic beside a source with that name would make it ambiguous, unless they are joined by it.
      const found = sure.length > 0 && !this.#joinedBy.has(name) ? sure : columns;
      meant.push(...found.map((column) => memberOf(column, further[0])));
      if (sure.length > 0) return meant;
    }
    return [FIELDS, ...meant, ...own];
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
    const rows = node.values;
    if (rows?.[0])
      return rows[0].map((_, i) => ({
        name: `col${i}`,
        values: rows.flatMap((row) => row[i] ?? []),
      }));
    const inner = this.#definitions.get(node) ?? node.query_node ?? node.subquery?.node;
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
      .filter(({ name }) => !excluded?.includes(name))
      .map((column) => changedBy(item, column));
  }
}
