// Reads from DuckDB's plan of a statement which values it sorts, and which it compares by size.

import type { Database } from "../duckdb.ts";
import { invalid, stringOf } from "../tree.ts";
import { refusalBy } from "./table.ts";

/** A type in a plan. */
interface BoundType {
  readonly id?: string;
  readonly type_info?: {
    /** The fields of a struct. */
    readonly child_types?: readonly { readonly first: string; readonly second: BoundType }[];
  };
}

/** A part of a plan, as `json_serialize_plan` gives it. */
export interface Bound {
  readonly type?: unknown;
  readonly comparison?: string;
  readonly null_order?: string;
  readonly qname?: { readonly path: readonly string[] };
  readonly return_type?: BoundType;
  readonly expression?: Bound;
  readonly children?: readonly Bound[];
  readonly left?: Bound;
  readonly right?: Bound;
  /** Of a constant. */
  readonly value?: { readonly is_null: boolean; readonly value?: unknown };
  readonly error_message?: string;
}

/** Values that meet by size. `kind` is DuckDB's name, such as `COMPARE_LESSTHAN`, or `least` or `greatest`. */
export interface Comparison {
  readonly kind: string;
  readonly operands: readonly Bound[];
}

/**
 * The names of the functions that sort, or choose by size: `min`, `max_by`, `arg_max`, `list_sort`, `greatest`, `median` and so on,
 * but not `minute`.
 */
const SORTS =
  /(?<![a-z])(?:arg)?(?:min|max)(?![a-z])|sort|grade_up|least|greatest|median|quantile|percentile/i;
/** Of those, `arg_max(a, b)` and `max_by(a, b)` order only `b`. */
const SORTS_BY_SECOND = /^arg|_by$/;
const BY_SIZE = /^COMPARE_(?:LESS|GREATER|(?:NOT_)?BETWEEN)/;

/** Whether the text of a statement has any word or sign that orders. If not, no plan is needed. */
export const mayOrder = (sql: string): boolean =>
  SORTS.test(sql) || /order by|between|summarize|[^->][<>]/i.test(sql);

/** Binds a statement without running it. Throws `Refused`. */
export function planOf(database: Database, sql: string): Bound {
  const [row] = database.rows(
    `select json_serialize_plan(${stringOf(sql)}, skip_null := true, skip_empty := true)`,
  );
  // DuckDB writes numbers that JSON lacks, and nothing at all for some constants.
  const json = row?.[0]?.replace(/(?<=":)-?(?:Infinity|NAN)/g, "0");
  if (!json) throw refusalBy("oddConstant");
  const plan: Bound = JSON.parse(json);
  if (plan.error_message !== undefined) throw invalid(plan.error_message);
  return plan;
}

/** The name of the function that a part calls; empty for any other part. */
export const calledBy = ({ qname }: Bound): string => qname?.path.at(-1) ?? "";

const partsOf = (part: unknown): readonly Bound[] =>
  typeof part === "object" && part !== null ? [part, ...Object.values(part).flatMap(partsOf)] : [];

/** The values that a plan sorts, or of which it chooses the least or the greatest. */
export const sortedIn = (plan: Bound): readonly Bound[] =>
  partsOf(plan).flatMap((part) => {
    const { null_order: order, expression = {}, children = [] } = part;
    if (order !== undefined) return [expression];
    if (!SORTS.test(calledBy(part))) return [];
    return SORTS_BY_SECOND.test(calledBy(part)) ? children.slice(1, 2) : children;
  });

/** The comparisons by size in a plan, those of its joins too. */
export const comparisonsIn = (plan: Bound): readonly Comparison[] =>
  partsOf(plan).flatMap((part) => {
    const { type, comparison = `${type}`, left = {}, right = {}, children = [left, right] } = part;
    if (BY_SIZE.test(comparison)) return [{ kind: comparison, operands: children }];
    const name = calledBy(part);
    return name === "least" || name === "greatest" ? [{ kind: name, operands: children }] : [];
  });

/** The fields of the structs that a plan sorts, each with its type. */
export const sortedFieldsIn = (plan: Bound): readonly (readonly [string, BoundType])[] =>
  sortedIn(plan).flatMap(
    ({ return_type: type }) =>
      type?.type_info?.child_types?.map(({ first, second }) => [first, second] as const) ?? [],
  );

/** Whether a type is JSON, or contains it. */
export const hasJson = (type: BoundType | undefined): boolean =>
  JSON.stringify(type ?? {}).includes('"alias":"JSON"');
