// Finds in a syntax tree which topics a statement reads, and what of their records. DuckDB alone knows the scope of a name, so
// each name counts for every topic, unless a table qualifies it. A name too many only loads a column too many.

import { comparedBy, isResult, type Role, roleOf } from "./roles.ts";
import { definitionOf, named, scopesOf, sourcesIn } from "./scopes.ts";
import { argumentsOf, folded, functionOf, invalid, literalOf, type Node, walk } from "./tree.ts";

const TABLES_MAX = 16;

/** The keys and indexes that lead into a record. */
export type Path = readonly (string | number)[];

/** One place in a statement that names a column, or a field inside of one. */
export interface Use {
  readonly node: Node;
  /** As they are spelled, without the table. The first is empty if an expression precedes the second. */
  readonly steps: readonly string[];
  readonly role: Role;
  readonly parent: Node | undefined;
  /** Whether the select around it reads this topic itself, and whether it could also mean a column of a select further out. */
  readonly isDirect: boolean;
  readonly mayBeOuter: boolean;
}

/** `value->>'path'` with a constant path. */
export interface Arrow {
  readonly node: Node;
  readonly value: Node;
  readonly path: Path;
  readonly isCast: boolean;
  /** What it is compared with. */
  readonly bounds: readonly Node[];
}

/** What a statement needs of one topic. */
export interface Needs {
  /** As the statement spells it. */
  readonly name: string;
  readonly uses: Use[];
  readonly arrows: Arrow[];
  /** Whether `*` or the like stands for all its columns. */
  isAll: boolean;
  /** Whether all its columns go on into other expressions or selects, where they can have other names. */
  isPassedOn: boolean;
  /** How many records suffice. */
  rowsMax: number;
}

/** Finds the topics of a statement, in the order of their first use. */
export function needsOf(statement: Node): readonly Needs[] {
  const reader = new NameReader();
  walk(statement, (node, around) => reader.takeRelation(node, around));
  walk(statement, (node, around) => reader.takeName(node, around));
  const topics = [...reader.topics.values()];
  if (topics.length > TABLES_MAX) throw invalid(`Statement reads more than ${TABLES_MAX} tables`);
  if (topics.length === 1) for (const topic of topics) topic.rowsMax = rowsPeekedBy(statement);
  return topics;
}

class NameReader {
  readonly topics = new Map<string, Needs>();
  readonly #topicAt = new Map<Node, Needs>();
  #hasJsonTables = false;
  /** The parts of the paths of arrows. */
  readonly #taken = new Set<Node>();
  /** Whether the statement gives the name `value` to a column of its own. */
  #definesValue = false;

  takeRelation(node: Node, around: readonly Node[]): void {
    const defined = node.class ? [node.alias ?? ""] : (node.column_name_alias ?? []);
    const listed = node.cte_map?.map.flatMap(({ value }) => value.aliases ?? []) ?? [];
    const isInner = around.some((outer) => outer.subquery || outer.cte_map?.map.length);
    this.#definesValue ||= [...(isInner || !node.class ? defined : []), ...listed].some(
      (name) => folded(name) === "value",
    );
    this.#hasJsonTables ||= functionOf(node.function).startsWith("json_");
    if (node.type !== "BASE_TABLE") return;
    const name = node.table_name ?? "";
    const path = node.qualified_name?.path ?? [];
    if (path.length > 1)
      throw invalid(`No such table: ${path.join(".")}. Write a topic name with . in double quotes`);
    if (definitionOf(folded(name), around)) return;
    const fresh = {
      name,
      uses: [],
      arrows: [],
      isAll: false,
      isPassedOn: false,
      rowsMax: Infinity,
    };
    this.#topicAt.set(node, this.topics.getOrInsert(folded(name), fresh));
  }

  takeName(node: Node, around: readonly Node[]): void {
    const parent = around.at(-1);
    if (this.#taken.has(node)) return;
    if (functionOf(node) === "->>") this.#takeArrow(node, around);
    if (node.class === "COLUMN_REF") this.#takeUse(node, node.column_names ?? [], around);
    // As in `name.lower()`.
    if (node.class === "FUNCTION" && node.qualified_name?.path[1] !== undefined)
      this.#takeUse(node, node.qualified_name.path.slice(0, -1), around);
    const key = /^(?:STRUCT|ARRAY)_EXTRACT$/.test(node.type ?? "") ? node.children?.[1] : undefined;
    if (key?.literal?.kind === "STRING") this.#takeUse(node, ["", key.literal.text ?? ""], around);
    for (const name of node.using_columns ?? []) this.#takeUse(node, [name], []);
    if (node.ref_type === "NATURAL" && this.#topicsIn(node).length > 0)
      throw invalid(
        "A natural join would compare the built-in columns too: name the fields with using",
      );
    const select = around.findLast((outer) => outer.from_table);
    const isStar = node.class === "STAR" || node.class === "POSITIONAL_REFERENCE";
    const isIdle = parent?.null_order !== undefined || around.at(-2)?.subquery_type === "EXISTS";
    const whole = node.type === "PIVOT" || node.column_name_alias?.length ? node : undefined;
    for (const topic of this.#topicsIn(isStar && !isIdle ? select?.from_table : whole)) {
      topic.isAll = true;
      topic.isPassedOn ||= !isStar || !isResult(node, around) || Boolean(node.rename_list?.length);
    }
  }

  #takeUse(node: Node, names: readonly string[], around: readonly Node[]): void {
    const [first = "", second] = names;
    const [own = [], ...outer] = node.using_columns?.length ? [sourcesIn(node)] : scopesOf(around);
    const relations = named(first, [own, ...outer]);
    if (second === undefined)
      for (const topic of relations?.flatMap((one) => this.#topicsIn(one)) ?? [])
        Object.assign(topic, { isAll: true, isPassedOn: true });
    const isQualified = relations !== undefined && second !== undefined;
    const role = roleOf(node, around);
    if (role === undefined) return;
    const isInExpression = around.some((one) => one.class === "SUBQUERY");
    const sources = isQualified ? relations : [own, ...outer].flat();
    const isKnown =
      sources.length > 0 && sources.every((one) => this.#topicAt.has(one) || one.function);
    const steps = isQualified ? names.slice(1) : names;
    for (const topic of isKnown
      ? new Set(sources.flatMap((one) => this.#topicsIn(one)))
      : this.topics.values()) {
      const isDirect = (isQualified ? relations : own).some(
        (one) => this.#topicAt.get(one) === topic,
      );
      topic.uses.push({
        node,
        steps,
        role,
        parent: around.at(-1),
        isDirect,
        mayBeOuter: !isQualified && isInExpression && own.length === 1,
      });
    }
    // A table can have the name of one of its objects.
    if (isQualified && relations.some((one) => !one.alias))
      for (const topic of this.topics.values())
        topic.uses.push({
          node,
          steps: names,
          role: "count",
          parent: undefined,
          isDirect: false,
          mayBeOuter: false,
        });
  }

  /** Notes `value->>'a'` or `value->'a'->>'b'`, if `value` is surely that of a topic. */
  #takeArrow(node: Node, around: readonly Node[]): void {
    let [value, step] = argumentsOf(node);
    const [parts, steps]: [Node[], (Path | undefined)[]] = [[], [pathOf(step)]];
    for (; value?.syntax_type === "SINGLE_ARROW"; value = value.lhs) {
      parts.push(value);
      steps.unshift(pathOf(value.expr));
    }
    const names = value?.column_names?.map(folded) ?? [];
    if (value === undefined || names.at(-1) !== "value" || steps.includes(undefined)) return;
    const relations = names.length === 2 ? named(names[0] ?? "", scopesOf(around)) : undefined;
    const from = around.findLast((outer) => outer.from_table)?.from_table;
    const sources = names.length === 1 ? sourcesIn(from) : relations;
    const isSure = (source: Node): boolean =>
      this.#topicAt.has(source) || (!this.#definesValue && !this.#hasJsonTables);
    if (sources === undefined || !sources.every(isSure)) return;
    const direct = sources.every((source) => this.#topicAt.has(source)) ? sources : [];
    const topics = direct.flatMap((source) => this.#topicsIn(source));
    const isCast = /^(?:cast|count)$/.test(roleOf(node, around) ?? "");
    const bounds = comparedBy(around.at(-1)).filter((operand) => operand !== node);
    const arrow = { node, value, path: steps.flat() as Path, isCast, bounds };
    for (const topic of topics.length > 0 ? topics : this.topics.values()) topic.arrows.push(arrow);
    for (const part of [...parts, value]) this.#taken.add(part);
  }

  #topicsIn(from: Node | undefined): readonly Needs[] {
    return sourcesIn(from).flatMap((source) => this.#topicAt.get(source) ?? []);
  }
}

const PATH_STEP = /\.(?:"((?:[^"\\]|\\.)*)"|([^.[\]"*]+))|\[(?:#(?=-))?(-?\d+)\]/gy;

/** The path that a constant after an arrow stands for; undefined if it is no constant, or has a wildcard. */
function pathOf(node: Node | null | undefined): Path | undefined {
  const [index, text] = [literalOf(node, "INTEGER"), literalOf(node, "STRING")];
  if (index !== undefined) return [Number(index)];
  if (text === undefined || text.startsWith("/")) return undefined;
  if (!text.startsWith("$")) return [text];
  const steps = [...text.slice(1).matchAll(PATH_STEP)];
  if (steps.map(([all]) => all).join("") !== text.slice(1)) return undefined;
  return steps.map(
    ([, quoted, key, at]) => quoted?.replaceAll(/\\(.)/g, "$1") ?? key ?? Number(at),
  );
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
