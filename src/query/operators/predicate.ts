// Compiles a query's filter conditions into one function. A condition on a missing field is false, even for `ne`. Only `exists: false` and
// `not` match missing fields.

import { fail, type Result, succeed } from "../../base/lib/result.ts";
import { isAmbiguousDate } from "../../base/lib/text/time-text.ts";
import type { Refusal } from "../../base/model/errors.ts";
import {
  compare,
  equals,
  excerptOf,
  isNumber,
  markOf,
  numberBeside,
  numberOf,
  type Value,
} from "./compare.ts";
import { type CompilePath, compilePath, invalid } from "./path.ts";
import type { StreamRecord } from "./record.ts";
import { TIME_ADVICE } from "./time.ts";
import { areTimes, compileTimeOrder, type Guessed, instantOf } from "./time-filter.ts";
import { compileBoundCheck, sentenceOf } from "./value-warnings.ts";

/** The comparison operators that a query's filter conditions can use. */
export const OPERATORS = [
  "eq",
  "ne",
  "lt",
  "le",
  "gt",
  "ge",
  "in",
  "contains",
  "starts_with",
  "ends_with",
  "exists",
] as const;

type Operator = (typeof OPERATORS)[number];

/** Alternative names of the operators in filter conditions. */
export const OPERATOR_ALIASES = {
  lte: "le",
  gte: "ge",
  "=": "eq",
  "!=": "ne",
  "<": "lt",
  "<=": "le",
  ">": "gt",
  ">=": "ge",
} as const satisfies Readonly<Record<string, Operator>>;

/** A filter condition, as a query's request specifies it: a test of one field, or a combination of other conditions. */
export interface Condition {
  readonly field?: string | undefined;
  readonly op?: Operator | keyof typeof OPERATOR_ALIASES | undefined;
  readonly value?: Value | undefined;
  readonly ignore_case?: boolean | undefined;
  readonly any?: readonly Condition[] | undefined;
  readonly all?: readonly Condition[] | undefined;
  readonly not?: Condition | undefined;
}

/** Maximum number of filter conditions in one list, including nested conditions. */
export const CONDITIONS_MAX = 256;
/** Maximum number of values in the list of one `in` filter condition. */
export const IN_VALUES_MAX = 10_000;
const NESTING_MAX = 16;

/** A compiled filter: tests whether a record or a result row meets the conditions. */
export type Predicate<From = StreamRecord> = (from: From) => boolean;

/**
 * Compiles filter conditions, all of which a record must meet.
 * @param place Their request parameter, for errors.
 * @param warnings Gets the warnings about times, also while the filter runs: at most one for each condition.
 */
export const compileFilter = (
  conditions: readonly Condition[],
  place: string,
  warnings?: string[],
): Result<Predicate, Refusal> => compileConditions(conditions, place, compilePath, warnings);

/** Compiles filter conditions on records or result rows. `compile` creates the readers of their fields. */
export function compileConditions<From>(
  conditions: readonly Condition[],
  place: string,
  compile: CompilePath<From>,
  warnings: string[] = [],
): Result<Predicate<From>, Refusal> {
  const compiled = new Compiler(compile, place, warnings).all(conditions, place, 0);
  if (!compiled.ok) return compiled;
  const [first, ...others] = compiled.value;
  if (first === undefined) return succeed(() => true);
  if (others.length === 0) return succeed(first);
  return succeed((from) => first(from) && others.every((holds) => holds(from)));
}

class Compiler<From> {
  readonly #compile: CompilePath<From>;
  readonly #parameter: string;
  readonly #warnings: string[];
  #count = 0;

  constructor(compile: CompilePath<From>, parameter: string, warnings: string[]) {
    this.#warnings = warnings;
    this.#compile = compile;
    this.#parameter = parameter;
  }

  all(
    conditions: readonly Condition[],
    place: string,
    depth: number,
  ): Result<Predicate<From>[], Refusal> {
    const all: Predicate<From>[] = [];
    for (const [i, condition] of conditions.entries()) {
      const compiled = this.#one(condition, `${place}.${i}`, depth);
      if (!compiled.ok) return compiled;
      all.push(compiled.value);
    }
    return succeed(all);
  }

  #one(condition: Condition, place: string, depth: number): Result<Predicate<From>, Refusal> {
    this.#count += 1;
    if (this.#count > CONDITIONS_MAX)
      return fail(invalid(this.#parameter, `must have at most ${CONDITIONS_MAX} conditions`));
    if (depth > NESTING_MAX)
      return fail(invalid(place, `must not be nested deeper than ${NESTING_MAX}`));
    const { field, op, value, ignore_case: ignoresCase, any, all, not } = condition;
    const parts = [field, any, all, not].filter((part) => part !== undefined);
    const hasTest = op !== undefined || value !== undefined || ignoresCase !== undefined;
    if (parts.length !== 1 || (field === undefined && hasTest))
      return fail(
        invalid(place, "must be {field, op, value}, {any: [...]}, {all: [...]} or {not: {...}}"),
      );
    if (any !== undefined) {
      const some = this.all(any, `${place}.any`, depth + 1);
      return some.ok ? succeed((from) => some.value.some((holds) => holds(from))) : some;
    }
    if (all !== undefined) {
      const each = this.all(all, `${place}.all`, depth + 1);
      return each.ok ? succeed((from) => each.value.every((holds) => holds(from))) : each;
    }
    if (not !== undefined) {
      const inner = this.#one(not, `${place}.not`, depth + 1);
      return inner.ok ? succeed((from) => !inner.value(from)) : inner;
    }
    return this.#test(condition, place);
  }

  #test(
    { field = "", op: name, value, ignore_case: ignoresCase = false }: Condition,
    place: string,
  ): Result<Predicate<From>, Refusal> {
    const read = this.#compile(field, `${place}.field`);
    if (!read.ok) return read;
    const get = read.value;
    if (name === undefined) return fail(invalid(`${place}.op`, "is required"));
    const op = name in OPERATOR_ALIASES ? OPERATOR_ALIASES[name as "gte"] : (name as Operator);
    if (op === "exists") {
      if (value !== undefined && typeof value !== "boolean")
        return fail(invalid(`${place}.value`, "must be true or false, or omitted"));
      const isWanted = value !== false;
      return succeed((from) => (get(from) !== undefined) === isWanted);
    }
    if (value === undefined) return fail(invalid(`${place}.value`, "is required"));
    if (op in ORDERS && typeof value === "string" && isAmbiguousDate(value))
      this.#warnings.push(
        `Parameter ${place}.value is compared as a text, not as a time: write a date with the year first, like 2025-06-01`,
      );
    let hasWarned = false;
    const warn = (warning: string): void => {
      if (!hasWarned) this.#warnings.push(warning);
      hasWarned = true;
    };
    const test = compileOperator(op, ignoresCase ? lower(value) : value, { field, place }, warn);
    if (!test.ok) return test;
    const holds = test.value;
    return succeed((from) => {
      const found = get(from);
      return found !== undefined && holds(ignoresCase ? lower(found) : found);
    });
  }
}

/** Converts a text, or the texts of a list, to lower case. */
const lower = (value: Value): Value => {
  if (typeof value === "string") return value.toLowerCase();
  return Array.isArray(value) ? value.map(lower) : value;
};

type Test = (found: Value) => boolean;

function compileOperator(
  op: Exclude<Operator, "exists">,
  value: Value,
  { field, place }: { readonly field: string; readonly place: string },
  warn: (warning: string) => void,
): Result<Test, Refusal> {
  const guessed: Guessed = (reading) =>
    warn(`Numbers that ${place} compares with a time were read as ${reading}`);
  const beside = typeof value === "string" ? numberBeside(value) : undefined;
  const wanted = (found: Value): Value =>
    typeof found === "string" ? value : (beside?.(found) ?? value);
  const timeOrder = compileTimeOrder(value, guessed, (text) =>
    warn(
      `Strings that ${place} compares with a time cannot be read as times, such as ${excerptOf(text)}, and were compared as text: ${TIME_ADVICE}`,
    ),
  );
  const isEqual: Test = (found) => {
    const order = timeOrder?.(found);
    return order === undefined ? equals(found, wanted(found)) : order === 0;
  };
  switch (op) {
    case "eq":
      return succeed(isEqual);
    case "ne":
      return succeed((found) => !isEqual(found));
    case "contains":
      return succeed((found) => contains(found, value));
    case "in":
      return Array.isArray(value) && value.length <= IN_VALUES_MAX
        ? succeed(compileIn(value, guessed))
        : fail(invalid(`${place}.value`, `must be a list of at most ${IN_VALUES_MAX} values`));
    case "starts_with":
    case "ends_with": {
      if (typeof value !== "string") return fail(invalid(`${place}.value`, "must be a text"));
      return succeed(
        op === "starts_with"
          ? (found) => typeof found === "string" && found.startsWith(value)
          : (found) => typeof found === "string" && found.endsWith(value),
      );
    }
    default: {
      if (!isNumber(value) && typeof value !== "string")
        return fail(invalid(`${place}.value`, `must be a number or a text for ${op}`));
      const accepts = ORDERS[op];
      let check = typeof value === "string" ? compileBoundCheck(value, accepts) : undefined;
      const remedy = numberOf(value) === undefined ? "" : `write ${place}.value as a number, or `;
      return succeed((found) => {
        const byTime = timeOrder?.(found);
        const order = byTime ?? compare(found, wanted(found));
        const isAccepted = order !== undefined && accepts(order);
        const warning =
          byTime === undefined && typeof found === "string" && check?.(found, isAccepted);
        if (warning) {
          warn(sentenceOf(field, warning, remedy));
          check = undefined;
        }
        return isAccepted;
      });
    }
  }
}

const ORDERS = {
  lt: (order: number) => order < 0,
  le: (order: number) => order <= 0,
  gt: (order: number) => order > 0,
  ge: (order: number) => order >= 0,
} as const;

/** Compiles the `in` operator as a hash lookup, because its list of values can be long. */
function compileIn(values: readonly Value[], guessed: Guessed): Test {
  const byMark = Map.groupBy(values, markOf);
  const isListed: Test = (found) =>
    byMark.get(markOf(found))?.some((value) => equals(found, value)) ?? false;
  const instants = values.flatMap((value) => instantOf(value) ?? []);
  if (instants.length === 0) return isListed;
  const byInstant = Map.groupBy(instants, ({ nanos }) => nanos);
  return (found) => {
    if (isListed(found)) return true;
    const time = instantOf(found);
    return (
      time !== undefined &&
      (byInstant.get(time.nanos) ?? []).some((one) => areTimes(time, one, guessed))
    );
  };
}

/** The `contains` filter operator: whether a text contains another text, or a list contains a value. */
function contains(found: Value, wanted: Value): boolean {
  if (typeof found === "string") return typeof wanted === "string" && found.includes(wanted);
  return Array.isArray(found) && found.some((member) => equals(member, wanted));
}
