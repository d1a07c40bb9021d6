// Adapts a syntax tree to our functions, and refuses the forms to which DuckDB gives a wrong answer without an error.

import { LocalTimes } from "./local-times.ts";
import type { Suspect } from "./order.ts";
import { comparedBy, READS_JSON } from "./roles.ts";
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

/** The untyped arrows of one path. */
type LooseArrows = Suspect & { readonly source: { readonly isCall: (node: Node) => boolean } };

const WITH_OFFSET = /\d:\d\d(?:\.\d+)? ?(?:[+-](?!00(?::?00)?$)\d|(?!UTC$|Z$)[A-Za-z])/;
const DAYS_OR_MORE = /^(?:day|week|month|quarter|year)s?$/i;

/** Throws `Refused`. @param fields The names of all loaded fields, in lower case. */
export function checkTraps(statement: Node, fields: ReadonlySet<string>): void {
  const locals = new LocalTimes(statement, fields);
  const items = new Set<string>();
  walk(statement, ({ alias, function: call }) => {
    if (functionOf(call).startsWith("json_"))
      items.add(`${folded(alias || functionOf(call))}.value`);
  });
  walk(statement, (node, around) => {
    const isJson =
      node.syntax_type === "SINGLE_ARROW" ||
      functionOf(node) === "json_extract" ||
      items.has(folded(node.column_names?.join(".") ?? ""));
    if (isJson && /^!?~~/.test(functionOf(around.at(-1))))
      throw invalid("JSON would be matched as text, with its quotes: read its string with ->>'$'");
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
    const sides = isSet ? node.children?.flatMap((side) => side.select_list ?? []) : undefined;
    for (const item of functionOf(node) === "row" ? argumentsOf(node) : (sides ?? []))
      if (/^\d{4}-\d\d-\d\d(?:[T ]\d|$)/.test(literalOf(item, "STRING") ?? ""))
        throw invalid(
          `Here '${item.literal?.text}' would be compared as text: cast it to timestamptz, date or varchar`,
        );
    if (functionOf(node) === "strftime") checkFormat(node);
    if (functionOf(node) === "current_setting") throw invalid("Statement cannot read settings");
    locals.check(node);
  });
}

/** DuckDB writes what follows `%n` over the nanoseconds, and only a plain string shows whether anything does. */
function checkFormat(call: Node): void {
  const format = argumentsOf(call)
    .map((one) => literalOf(one, "STRING"))
    .find((text) => text?.includes("%"));
  if (format === undefined)
    throw invalid("strftime needs its format as one plain string, as in strftime(at, '%Y-%m')");
  if (/(?<!%)(?:%%)*%n./s.test(format))
    throw invalid("strftime garbles what follows %n: write strftime(at, '%S.%n') || 'Z'");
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
    const json =
      node.syntax_type === "SINGLE_ARROW" ? node.lhs : READS_JSON.test(name) ? first : undefined;
    if (json !== undefined && json.class !== "CONSTANT")
      replace(json, callOf(name === "->>" ? "json_of" : "not_struct", json));
  });
  // Replies show the start of a day as a date.
  for (const item of statement.select_list ?? [])
    if (
      functionOf(item) === "date_trunc" &&
      DAYS_OR_MORE.test(literalOf(argumentsOf(item)[0], "STRING") ?? "")
    )
      replace(item, callOf("day_of", item));
}

/** The path of a `->>` that has no type, or of its function, if it is a constant without a wildcard. */
function loosePathOf(node: Node): string | undefined {
  const isArrow = /^(?:->>|json_extract_string)$/.test(functionOf(node));
  const path = isArrow ? argumentsOf(node)[1]?.literal?.text : undefined;
  return path?.includes("*") ? undefined : path;
}

/** Those arrows, as one suspect for each path: equal expressions must stay equal. */
export function looseArrowsIn(statement: Node): readonly LooseArrows[] {
  const paths = new Set<string | undefined>();
  walk(statement, (node) => paths.add(loosePathOf(node)));
  paths.delete(undefined);
  return Array.from(paths, (path) => ({
    source: { type: "VARCHAR", isCall: (node) => loosePathOf(node) === path },
    keys: [],
  }));
}

/** Whether an arrow looks like one that has a type. */
export const readsValue = (arrow: Node): boolean =>
  functionOf(arrow) === "->>" &&
  folded(argumentsOf(arrow)[0]?.column_names?.at(-1) ?? "") === "value";

/** Makes those of the arrows fail at a number that pass a test and are not cast: their author expects a number. */
export function guardArrows(statement: Node, test: (arrow: Node) => boolean): void {
  walk(statement, (node, around) => {
    const [value = {}, path = {}] = argumentsOf(node);
    if (loosePathOf(node) !== undefined && test(node) && !isConversion(around.at(-1)))
      replace(node, callOf("no_number", callOf("json_of", value), path));
  });
}

/** By the constants of a comparison: the types of its other side that would round or cut one of the two, and a type that does not. */
const WIDENINGS = [
  { kind: "INTEGER", constant: /^-?\d{16,19}$/, test: "is_text", cast: "as_decimal" },
  { kind: "INTEGER", constant: /^-?\d{1,15}$/, test: "is_text", cast: "as_double" },
  { kind: "NUMERIC", constant: /\d/, test: "is_json", cast: "as_double" },
  { kind: "STRING", constant: /^\d{4}-.*\d:\d/, test: "is_date", cast: "as_time" },
  { kind: "STRING", constant: /^-?\d*\.\d{1,18}$/, test: "is_coarse", cast: "as_decimal" },
] as const;

/** DuckDB converts one side of a comparison to the type of the other, so that `'9.50'` would equal 10. */
export function widenComparisons(statement: Node): void {
  const comparisons: Node[] = [];
  walk(statement, (node) => {
    if (comparedBy(node).length > 0) comparisons.unshift(node);
  });
  for (const node of comparisons) {
    const operands = comparedBy(node);
    const value = operands.find((operand) => operand.class !== "CONSTANT");
    const widening = WIDENINGS.find(({ kind, constant }) =>
      operands.some((operand) => constant.test(literalOf(operand, kind) ?? "")),
    );
    if (widening === undefined || value === undefined) continue;
    const widen = (): void => {
      const widened = structuredClone(node);
      const other = comparedBy(widened)[operands.indexOf(value)] as Node;
      replace(other, callOf(widening.cast, other));
      replace(node, callOf("if", callOf(widening.test, value), widened, node));
    };
    if (contains(node, (part) => part.class === "SUBQUERY")) withOperandsOnce(node, widen);
    else widen();
  }
}

/** Lets `rewrite` copy the operands of a comparison, which a lambda then gets once. DuckDB would run each copy of a subquery. */
function withOperandsOnce(node: Node, rewrite: () => void): void {
  const operands = comparedBy(node).filter((operand) => operand.class !== "CONSTANT");
  const rows = callOf("list_value", callOf("row", ...operands));
  const row = { class: "COLUMN_REF", type: "COLUMN_REF", column_names: ["operands"] };
  for (const [i, operand] of operands.entries())
    replace(operand, callOf("struct_extract_at", row, constant("INTEGER", `${i + 1}`)));
  rewrite();
  const lambda = {
    class: "LAMBDA",
    type: "LAMBDA",
    syntax_type: "LAMBDA_KEYWORD",
    lhs: row,
    expr: { ...node, alias: "" },
  };
  const results = callOf("list_transform", rows, lambda);
  replace(node, callOf("list_extract", results, constant("INTEGER", "1")));
}
