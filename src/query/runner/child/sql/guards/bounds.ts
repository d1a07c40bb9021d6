// Strings of one shape, such as `"20.50"` and `"43.50"`, are in order among themselves, and with a bound of that shape: `'30.00'`.
// This refuses every other bound, such as `'100'`, or a column whose shape is not known to be theirs.

import { Refused } from "../../refused.ts";
import type { Database } from "../duckdb.ts";
import { ownSelect, textOf } from "../parse.ts";
import { comparedBy } from "../roles.ts";
import { shapeOfText } from "../text-shape.ts";
import { argumentsOf, constant, contains, functionOf, type Node, replace, walk } from "../tree.ts";
import { isMarked, markedPlan } from "./marks.ts";
import type { Misleading } from "./misleading.ts";
import { type Bound, type Comparison, calledBy, comparisonsIn } from "./plan.ts";
import { refusalBy } from "./table.ts";

const DATE_CHARS = 10;
/** An offset other than that of UTC, at the end of a shape. */
const LOCAL_OFFSET = /:00(?:[.,]0+)? ?[+-](?!00(?::?00)?$)[\d:]+$/;

/** Throws `Refused`. @param suspects Strings that each have one shape. */
export function checkBounds(
  database: Database,
  statement: Node,
  suspects: readonly Misleading[],
): void {
  if (suspects.length === 0 || !contains(statement, (node) => operandsOf(node).length > 0)) return;
  const markedComparisons = (of: Node, some: readonly Misleading[]): readonly Comparison[] =>
    comparisonsIn(markedPlan(database, of, some))
      .flatMap(withoutRows)
      .filter(({ operands }) => operands.some((one) => isMarked(one.return_type)));
  if (markedComparisons(statement, suspects).length === 0) return;
  const copy = withComputedBounds(database, statement);
  for (const alike of Map.groupBy(suspects, ({ shape }) => shape).values()) {
    const faultOf = (some: readonly Misleading[]): string | undefined =>
      markedComparisons(copy, some)
        .map((comparison) => wrongBoundOf(comparison, some[0] as Misleading))
        .find((bound) => bound !== undefined);
    const bound = faultOf(alike);
    if (bound === undefined) continue;
    const { strings, advice } =
      alike.find((one) => faultOf([one]) === bound) ?? (alike[0] as Misleading);
    throw refusalBy("textBound", strings, bound, advice);
  }
}

const operandsOf = (node: Node): readonly Node[] => {
  if (/^(?:least|greatest)$/.test(functionOf(node))) return argumentsOf(node);
  if (!/LESS|GREATER|BETWEEN/.test(node.comparison_type ?? node.type ?? "")) return [];
  return node.child === undefined ? comparedBy(node) : [node.child];
};

/** A copy of a statement, in which each bound like `strftime(now(), '%Y-%m')` has become its text. */
function withComputedBounds(database: Database, statement: Node): Node {
  const copy = structuredClone(statement);
  walk(copy, (node) => {
    for (const operand of operandsOf(node)) {
      const hasInput = contains(operand, (part) =>
        /^(?:COLUMN_REF|SUBQUERY)$/.test(`${part.class}`),
      );
      const text = operand.class === "CONSTANT" || hasInput ? undefined : textIn(database, operand);
      if (text !== undefined) replace(operand, constant("STRING", text));
    }
  });
  return copy;
}

/** Undefined unless an expression gives a text by itself. */
function textIn(database: Database, expression: Node): string | undefined {
  const select = { ...ownSelect(database, "select 1"), select_list: [expression] };
  try {
    const sql = `select x::varchar from (${textOf(database, select)}) bound(x) where typeof(x) = 'VARCHAR'`;
    const [row] = database.rows(sql);
    return row?.[0] ?? undefined;
  } catch (error) {
    if (error instanceof Refused) return undefined;
    throw error;
  }
}

/** DuckDB casts a bound to the type of what it meets, and so gives it the mark. */
const withoutCasts = (operand: Bound): Bound =>
  operand.type === "OPERATOR_CAST" && isMarked(operand.return_type)
    ? withoutCasts(operand.children?.[0] ?? {})
    : operand;

/** Row values are compared item by item. */
function withoutRows({ kind, operands }: Comparison): readonly Comparison[] {
  const bare = operands.map(withoutCasts);
  if (!bare.every((one) => calledBy(one) === "row")) return [{ kind, operands: bare }];
  const items = bare[0]?.children ?? [];
  return items.flatMap((_, i) =>
    withoutRows({ kind, operands: bare.map(({ children }) => children?.[i] ?? {}) }),
  );
}

/** Describes the first operand that is not known to have the shape of the marked strings. */
function wrongBoundOf({ kind, operands }: Comparison, suspect: Misleading): string | undefined {
  for (const [place, { return_type: type, value: constant }] of operands.entries()) {
    if (isMarked(type) || constant?.is_null) continue;
    if (constant === undefined) return "a text that may have another shape";
    const text = `${constant.value ?? ""}`;
    if (!fits(text, suspect, isLowestOfRange(kind, place)))
      return `'${text}', which has another shape`;
  }
  return undefined;
}

/** Whether the operand at a place splits the others into those below it, and those from it on: as in `x >= bound` and `x < bound`. */
const isLowestOfRange = (kind: string, place: number): boolean =>
  place === 0
    ? /_(?:LESSTHANOREQUALTO|GREATERTHAN)$/.test(kind)
    : place === 1 && /_(?:GREATERTHANOREQUALTO|LESSTHAN|BETWEEN)$/.test(kind);

/** The beginning of a time is a bound too: a date always, and a time of day where it cannot be mistaken. */
function fits(bound: string, { shape = "", isTime }: Misleading, isLowest: boolean): boolean {
  const own = shapeOfText(bound);
  if (bound === "" || own === shape) return true;
  const isBeginning = isTime && shape.startsWith(own) && !/\d/.test(shape[own.length] ?? "");
  return isBeginning && (bound.length <= DATE_CHARS || (isLowest && !LOCAL_OFFSET.test(shape)));
}
