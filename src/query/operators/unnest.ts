// The `unnest` step of a query: splits a record into one record per item of a list field, and of each list on the way to it.

import { fail, type Result, succeed } from "../../base/lib/result.ts";
import type { Refusal } from "../../base/model/errors.ts";
import type { Fields, Value } from "./compare.ts";
import { compilePath, invalid, isFields, isIndex, walk } from "./path.ts";

/** Yields one copy of a record's value per item of a list field, with that item in place of the list. */
export type Unnest = (value: Fields) => Iterable<Fields>;

/** Compiles `unnest` for the path of a list field. A single value in its place is one item, and null is none. */
export function compileUnnest(path: string, parameter: string): Result<Unnest, Refusal> {
  if (path.startsWith("$")) return fail(invalid(parameter, "must name a field of the value"));
  const read = compilePath(path, parameter);
  const steps = path.split(".");
  return read.ok ? succeed((value) => unfolded(value, steps) as Iterable<Fields>) : read;
}

/** Yields copies of a value in which each list along a path is replaced by one of its items. */
function* unfolded(value: Value, steps: readonly string[]): Generator<Value> {
  const [step] = steps;
  if (step === undefined) {
    if (Array.isArray(value)) yield* value;
    else if (value !== null) yield value;
  } else if (Array.isArray(value) && isIndex(step)) {
    for (const inner of unfolded(value[Number(step)] ?? null, steps.slice(1)))
      yield value.with(Number(step), inner);
  } else if (Array.isArray(value)) {
    for (const item of value) yield* unfolded(item, steps);
  } else if (isFields(value)) {
    const count = stepsOfKey(value, steps);
    const key = steps.slice(0, count).join(".");
    if (!Object.hasOwn(value, key)) return;
    for (const inner of unfolded(value[key] as Value, steps.slice(count)))
      yield { ...value, [key]: inner };
  }
}

/** How many of the first steps of a path make the name of a field of an object. */
function stepsOfKey(fields: Fields, steps: readonly string[]): number {
  if (Object.hasOwn(fields, steps.join("."))) return steps.length;
  const leadsOn = (_: string, i: number): boolean => {
    const key = steps.slice(0, i + 1).join(".");
    return Object.hasOwn(fields, key) && walk(fields[key], steps, i + 1) !== undefined;
  };
  return steps.findIndex(leadsOn) + 1 || steps.length;
}
