// `date_trunc` with a zone gives the local time without its zone, so DuckDB would compare it as UTC. This finds such comparisons.

import { comparedBy } from "../roles.ts";
import { definitionOf, sourcesIn } from "../scopes.ts";
import { argumentsOf, contains, folded, functionOf, literalOf, type Node, walk } from "../tree.ts";

/** The local times of one statement. */
export class LocalTimes {
  /** The zone of each alias of such a time. */
  readonly #aliases = new Map<string, string>();

  /** The names that mean a topic's field, although an alias has the same name. */
  readonly #fields = new Set<Node>();

  /** @param fields The names of all loaded fields, in lower case. */
  constructor(statement: Node, fields: ReadonlySet<string>) {
    walk(statement, (node, around) => {
      if (fields.has(folded(node.column_names?.at(-1) ?? "")) && isOfTopic(node, around))
        this.#fields.add(node);
    });
    for (let known = -1; known < this.#aliases.size; ) {
      known = this.#aliases.size;
      walk(statement, (node) => {
        const zone = node.alias ? this.#zoneOf(node) : undefined;
        if (zone !== undefined) this.#aliases.set(folded(node.alias ?? ""), zone);
      });
    }
  }

  /** Whether a node compares a local time with anything but a plain constant, or a time of the same zone. */
  isMixedIn(node: Node): boolean {
    const operands = operandsOf(node);
    const zones = operands.map((operand) => this.#zoneOf(operand));
    const zone = zones.find((one) => one !== undefined);
    return (
      zone !== undefined &&
      operands.some((operand, i) => zones[i] !== zone && !isPlainConstant(operand))
    );
  }

  #zoneOf(node: Node | undefined): string | undefined {
    if (node === undefined) return undefined;
    const [name, operands] = [functionOf(node), argumentsOf(node)];
    if (name === "date_trunc" && operands.length === 3)
      return literalOf(operands[2], "STRING") ?? "";
    if (node.class === "COLUMN_REF" && !this.#fields.has(node))
      return this.#aliases.get(folded(node.column_names?.at(-1) ?? ""));
    if (node.subquery_type === "SCALAR") return this.#zoneOf(node.subquery?.node.select_list?.[0]);
    if (node.class === "CAST")
      return /^(?:time|date)/i.test(node.type_expr?.type_name ?? "")
        ? this.#zoneOf(node.child)
        : undefined;
    const isKept =
      /^(?:\+|min|max|lag|lead|first\w*|last\w*|any_value|date_trunc|date_add|greatest|least)$/.test(
        name,
      );
    const isShifted = name === "-" && this.#zoneOf(operands[1]) === undefined;
    const parts =
      isKept || isShifted
        ? operands
        : node.type === "OPERATOR_COALESCE"
          ? (node.children ?? [])
          : [];
    return parts.map((part) => this.#zoneOf(part)).find((zone) => zone !== undefined);
  }
}

/** The values that a node compares or subtracts. */
function operandsOf(node: Node): readonly Node[] {
  const name = functionOf(node);
  if (/^(?:-|age|greatest|least|nullif|date_?(?:diff|sub))$/.test(name)) return argumentsOf(node);
  if (node.subquery_type === "ANY")
    return [node.child ?? {}, ...(node.subquery?.node.select_list ?? [])];
  return comparedBy(node);
}

/** Whether a name is read from a topic itself: by the topic's name, or outside of `having` and `order by` of a select over topics. */
function isOfTopic(
  { column_names: [first = "", second] = [] }: Node,
  around: readonly Node[],
): boolean {
  const at = around.findLastIndex((outer) => outer.from_table);
  const [select, clause] = [around[at], around[at + 1]];
  const sources = sourcesIn(select?.from_table).filter(
    ({ alias, table_name: name = "" }) =>
      second === undefined || folded(alias || name) === folded(first),
  );
  const isTopic = ({ table_name: name }: Node): boolean =>
    name !== undefined && !definitionOf(folded(name), around);
  const isLate =
    clause !== undefined &&
    [select?.having, select?.qualify, ...(select?.modifiers ?? [])].includes(clause);
  return sources.length > 0 && sources.every(isTopic) && (second !== undefined || !isLate);
}

const isPlainConstant = (node: Node): boolean =>
  !contains(node, (part) => {
    const isOther =
      part.class !== undefined && !/^(?:CONSTANT|CAST|TYPE|FUNCTION)$/.test(part.class);
    const isMoment = /^(?:now|today|to_time(?:stamp)?|timezone|\w*current\w*)$/.test(
      functionOf(part),
    );
    const hasZone = /tz$|with time zone/i.test(part.type_expr?.type_name ?? "");
    return (
      isOther ||
      isMoment ||
      hasZone ||
      /\d:\d\d[\d:.]* ?[-+A-Za-z]/.test(literalOf(part, "STRING") ?? "")
    );
  });
