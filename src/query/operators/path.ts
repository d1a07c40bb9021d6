// Reads a part of a record for a query by its path: a field of the value such as `user.name` or `tags.0`, or metadata of
// the record such as `$offset`.

import { fail, type Result, succeed } from "../../base/lib/result.ts";
import { Decimal } from "../../base/lib/text/decimal.ts";
import { nearestOf } from "../../base/lib/text/nearest.ts";
import { type Refusal, refuse } from "../../base/model/errors.ts";
import type { Fields, Value } from "./compare.ts";
import type { StreamRecord } from "./record.ts";

/** Reads one field of a record or result row; undefined when the field is missing. */
export type Read<From = StreamRecord> = (from: From) => Value | undefined;

/** Compiles a field path into a reader function. `parameter` names the path's place in the request, for error messages. */
export type CompilePath<From = StreamRecord> = (
  path: string,
  parameter: string,
) => Result<Read<From>, Refusal>;

/** Maximum length of a field path in characters. */
export const PATH_CHARS_MAX = 1024;
/** Maximum number of dot-separated steps in a field path. */
const PATH_STEPS_MAX = 64;

/** Readers of reserved field paths such as `$key`. A field with such a name in a record's value is addressed as `$value.$key`. */
const PARTS: Readonly<Record<string, Read>> = {
  $key: (record) => record.key,
  $partition: (record) => record.partition,
  $offset: (record) => record.offset,
  $time_ms: (record) => record.timeMs,
  $headers: (record) => record.headers,
  $value: (record) => record.value,
  $event_time_ms: (record) => record.eventTimeMs,
  $header_list: (record) => record.headerList,
  $value_type: (record) => record.valueType,
};

const own = (fields: Fields, name: string): Value | undefined =>
  Object.hasOwn(fields, name) ? fields[name] : undefined;

/**
 * Compiles a field path such as `user.name` into a reader function. A field whose own name contains the dots has priority
 * over the nested field. A number is the position of an item in a list.
 */
export function compilePath(path: string, parameter: string): Result<Read, Refusal> {
  if (path === "" || path.length > PATH_CHARS_MAX)
    return fail(invalid(parameter, `must name a field in 1 to ${PATH_CHARS_MAX} characters`));
  const steps = path.split(".");
  if (steps.length > PATH_STEPS_MAX)
    return fail(invalid(parameter, `must have at most ${PATH_STEPS_MAX} steps`));
  const [first = "", ...rest] = steps;
  if (first.startsWith("$")) {
    const part = Object.hasOwn(PARTS, first) ? PARTS[first] : undefined;
    if (part === undefined) return fail(invalid(parameter, unknownPart(path, first)));
    if (rest.length === 0) return succeed(part);
    const name = rest.join(".");
    return succeed((record) => valueAt(part(record), rest, name));
  }
  if (rest.length > 0) return succeed((record) => valueAt(record.value, steps, path));
  // Properties that every JavaScript object inherits are not fields of a record.
  return succeed(path in {} ? (record) => own(record.value, path) : (record) => record.value[path]);
}

const unknownPart = (path: string, part: string): string =>
  `begins with $ and must be one of ${Object.keys(PARTS).join(", ")}; the nearest is ${nearestOf(part, Object.keys(PARTS))}. The field ${path} of the value is $value.${path}`;

/** @param name The whole path, which has priority as the name of one field. */
const valueAt = (
  from: Value | undefined,
  steps: readonly string[],
  name: string,
): Value | undefined =>
  isFields(from) && Object.hasOwn(from, name) ? from[name] : walk(from, steps, 0);

/** Whether a step of a path is a position in a list. */
export const isIndex = (step: string): boolean => /^\d+$/.test(step);

/**
 * Follows the steps of a path from the one at `at` into objects and lists. A step into a list that is not an index applies to all
 * items, and the result is a list. Where a step leads nowhere, it is tried with the next ones as one name with dots.
 */
export function walk(
  from: Value | undefined,
  steps: readonly string[],
  at: number,
): Value | undefined {
  let key = steps[at];
  if (key === undefined) return from;
  if (Array.isArray(from))
    return isIndex(key) ? walk(from[Number(key)], steps, at + 1) : ofAll(from, steps.slice(at));
  if (!isFields(from)) return undefined;
  for (let next = at + 1; ; key += `.${steps[next++]}`) {
    const found = walk(own(from, key), steps, next);
    if (found !== undefined || next === steps.length) return found;
  }
}

/** The values at a field path in all items of a list; undefined when no item has the field. */
function ofAll(items: readonly Value[], steps: readonly string[]): Value | undefined {
  const name = steps.join(".");
  const found = items.flatMap((item) => valueAt(item, steps, name) ?? []);
  return found.length === 0 ? undefined : found;
}

/** Whether a value is an object with fields. */
export const isFields = (value: Value | undefined): value is Fields =>
  typeof value === "object" &&
  value !== null &&
  !Array.isArray(value) &&
  !(value instanceof Decimal);

/** Compiles several field paths into reader functions. */
export function compilePaths(
  paths: readonly string[],
  parameter: string,
): Result<readonly Read[], Refusal> {
  const reads: Read[] = [];
  for (const [i, path] of paths.entries()) {
    const read = compilePath(path, `${parameter}.${i}`);
    if (!read.ok) return read;
    reads.push(read.value);
  }
  return succeed(reads);
}

/** Creates the error for an invalid query parameter. `rule` completes the message "Parameter ... is not valid: it ...". */
export const invalid = (parameter: string, rule: string): Refusal =>
  refuse("invalid_parameter", `Parameter ${parameter} is not valid: it ${rule}`, { parameter });

/** Sets a field of a row, whatever its name: `__proto__` must become an ordinary field, too. */
export function setField(fields: Record<string, Value>, name: string, value: Value): void {
  if (name === "__proto__") {
    Object.defineProperty(fields, name, {
      value,
      enumerable: true,
      configurable: true,
      writable: true,
    });
  } else fields[name] = value;
}
