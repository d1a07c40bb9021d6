// Adapts a syntax tree to our functions, and refuses the forms to which DuckDB gives a wrong answer without an error.

import { isOrdered } from "./needs.ts";
import {
  argumentsOf,
  callOf,
  constant,
  contains,
  folded,
  functionOf,
  invalid,
  isConversion,
  literalOf,
  type Node,
  replace,
  walk,
} from "./tree.ts";

const WITH_OFFSET = /\d:\d\d(?:\.\d+)? ?(?:[+-](?!00(?::?00)?$)\d|(?!UTC$|Z$)[A-Za-z])/;
const USERS = /^(?:user|current_user|session_user|current_role)$/;
const DAYS_OR_MORE = /^(?:day|week|month|quarter|year)s?$/i;

/** Throws `Refused`. @param fields The names of all loaded fields, in lower case. */
export function checkTraps(statement: Node, fields: ReadonlySet<string>): void {
  const defined = new Set(fields);
  walk(statement, ({ alias = "", column_name_alias: listed = [], cte_map: definitions }) => {
    const inner = definitions?.map.flatMap(({ value }) => value.aliases ?? []) ?? [];
    for (const name of [...listed, ...inner]) defined.add(folded(name));
    defined.add(folded(alias));
  });
  const locals = new LocalTimes(statement);
  walk(statement, (node) => {
    const name = folded(node.column_names?.join(".") ?? "");
    const isOwnAlias = folded(node.alias ?? "") === name && !fields.has(name);
    if (USERS.test(name) && (!defined.has(name) || isOwnAlias))
      throw invalid(`No record that was read has the field ${name}`);
    const text = literalOf(node.child, "STRING") ?? "";
    if (
      /^(?:timestamp(?:_\w+)?|datetime)$/i.test(node.type_expr?.type_name ?? "") &&
      WITH_OFFSET.test(text)
    )
      throw invalid(`A timestamp drops the offset of '${text}': write timestamptz`);
    const isItem =
      node.type === "ARRAY_EXTRACT" ||
      /^(?:list|array)_(?:extract|element)$/.test(functionOf(node));
    if (isItem && literalOf((node.children ?? argumentsOf(node))[1], "INTEGER") === "0")
      throw invalid("The first item of a list is [1], and that of JSON is ->>0");
    const isSet = /^(?:INTERSECT|EXCEPT)$/.test(node.setop_type ?? "");
    const items = isSet ? node.children?.flatMap((side) => side.select_list ?? []) : undefined;
    for (const item of functionOf(node) === "row" ? argumentsOf(node) : (items ?? []))
      if (/^\d{4}-\d\d-\d\d(?:[T ]\d|$)/.test(literalOf(item, "STRING") ?? ""))
        throw invalid(
          `Here '${item.literal?.text}' would be compared as text: cast it to timestamptz, date or varchar`,
        );
    if (functionOf(node) === "current_setting") throw invalid("Statement cannot read settings");
    locals.check(node);
  });
}

/** Rewrites the calls that a macro cannot. */
export function adapt(statement: Node): void {
  walk(statement, (node) => {
    const [first, second] = argumentsOf(node);
    const name = functionOf(node);
    if (name === "percentile" && second !== undefined) {
      const share = callOf("divide", callOf("continuous", second), constant("NUMERIC", "1e2"));
      const { arguments: operands, qualified_name: path } = callOf(
        "quantile_cont",
        first ?? {},
        share,
      );
      Object.assign(node, {
        function_name: "quantile_cont",
        qualified_name: path,
        arguments: operands,
      });
    }
    // Between two decimals, DuckDB would cut off the digits that their type lacks.
    if (/^(?:median|quantile_cont)$/.test(functionOf(node))) {
      const isOrdered = argumentsOf(node).length === 1 && name !== "median";
      const values = isOrdered ? node.order_bys?.orders[0]?.expression : argumentsOf(node)[0];
      if (values !== undefined) replace(values, callOf("continuous", values));
    }
    if (name === "->>" && first !== undefined && second !== undefined)
      replace(first, callOf("json_of", first));
  });
  // Replies show the start of a day as a date.
  for (const item of statement.select_list ?? [])
    if (
      functionOf(item) === "date_trunc" &&
      DAYS_OR_MORE.test(literalOf(argumentsOf(item)[0], "STRING") ?? "")
    )
      replace(item, callOf("day_of", item));
}

/** Makes a `->>` without a type fail at a number if it is ordered, or looks like a typed one: its author expects a number. */
export function guardArrows(statement: Node): void {
  walk(statement, (node, around) => {
    const [value, path] = argumentsOf(node);
    const isValue = folded(value?.column_names?.at(-1) ?? "") === "value";
    if (
      functionOf(node) === "->>" &&
      (isValue || isOrdered(node, around.at(-1))) &&
      path?.literal &&
      !isConversion(around.at(-1)) &&
      !path.literal.text?.includes("*")
    )
      replace(node, callOf("no_number", callOf("json_of", value ?? {}), path));
  });
}

/** `date_trunc` with a zone gives the local time without its zone, so DuckDB would compare it as UTC. */
class LocalTimes {
  /** The zone of each alias of such a time. */
  readonly #aliases = new Map<string, string>();

  constructor(statement: Node) {
    for (let known = -1; known < this.#aliases.size; ) {
      known = this.#aliases.size;
      walk(statement, (node) => {
        const zone = node.alias ? this.#zoneOf(node) : undefined;
        if (zone !== undefined) this.#aliases.set(folded(node.alias ?? ""), zone);
      });
    }
  }

  check(node: Node): void {
    const operands = comparedBy(node);
    const zones = operands.map((operand) => this.#zoneOf(operand));
    const zone = zones.find((one) => one !== undefined);
    if (
      zone === undefined ||
      operands.every((operand, i) => zones[i] === zone || isPlainConstant(operand))
    )
      return;
    throw invalid(
      "date_trunc with a zone gives a local time, which compares only with a constant without an offset. Write date_trunc('day', x, zone) at time zone zone for the moment itself",
    );
  }

  #zoneOf(node: Node | undefined): string | undefined {
    if (node === undefined) return undefined;
    const [name, operands] = [functionOf(node), argumentsOf(node)];
    if (name === "date_trunc" && operands.length === 3)
      return literalOf(operands[2], "STRING") ?? "";
    if (node.class === "COLUMN_REF")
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
function comparedBy(node: Node): readonly Node[] {
  const name = functionOf(node);
  if (/^(?:-|age|greatest|least|nullif|date_?(?:diff|sub))$/.test(name)) return argumentsOf(node);
  if (node.subquery_type === "ANY")
    return [node.child ?? {}, ...(node.subquery?.node.select_list ?? [])];
  if (!node.type?.startsWith("COMPARE_")) return [];
  return (
    node.children ??
    [node.left, node.right, node.input, node.lower, node.upper].filter((part) => part !== undefined)
  );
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
