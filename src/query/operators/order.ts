// Compiles a query's `order_by`. The order is total: booleans, numbers, times, other texts, lists and objects, and then null and missing fields.

import { writeJson } from "../../base/lib/json/json.ts";
import { fail, type Result, succeed } from "../../base/lib/result.ts";
import type { Refusal } from "../../base/model/errors.ts";
import {
  compareNumbers,
  compareTexts,
  isNumber,
  numberOf,
  sortTexts,
  type Value,
} from "./compare.ts";
import { type CompilePath, invalid, type Read } from "./path.ts";
import type { StreamRecord } from "./record.ts";

/** Maximum number of fields in one `order_by`. */
export const ORDER_FIELDS_MAX = 16;

/** One field of a query's `order_by`, as the HTTP request specifies it. */
export interface OrderField {
  readonly field: string;
  readonly desc?: boolean | undefined;
}

/** The sort key of a record or result row: the values of its `order_by` fields. */
export type Rank = readonly (Value | undefined)[];

/** A compiled `order_by` clause. */
export interface Order<From = StreamRecord> {
  rankOf(from: From): Rank;
  /** @param numeric Has a bit for each field whose strings are read as numbers. */
  compare(a: Rank, b: Rank, numeric: number): number;
}

/** Compiles an `order_by` clause. @param place The name of its request parameter, for error messages. */
export function compileOrder<From>(
  fields: readonly OrderField[],
  place: string,
  compile: CompilePath<From>,
): Result<Order<From>, Refusal> {
  if (fields.length > ORDER_FIELDS_MAX)
    return fail(invalid(place, `must have at most ${ORDER_FIELDS_MAX} fields`));
  const reads: Read<From>[] = [];
  for (const [i, { field }] of fields.entries()) {
    const read = compile(field, `${place}.${i}.field`);
    if (!read.ok) return read;
    reads.push(read.value);
  }
  return succeed({
    rankOf: (from) => reads.map((read) => read(from)),
    compare(a, b, numeric) {
      for (let i = 0; i < fields.length; i++) {
        const read = numeric & (1 << i) ? asNumber : asIs;
        const order = compareRanked(read(a[i]), read(b[i]), fields[i]?.desc ?? false);
        if (order !== 0) return order;
      }
      return 0;
    },
  });
}

const asIs = (value: Value = null): Value => value;
const asNumber = (value: Value = null): Value => numberOf(value) ?? value;

/** Compares two values for sorting. Null is last, in descending order, too. */
function compareRanked(a: Value, b: Value, isDescending: boolean): number {
  if (a === null || b === null) return Number(a === null) - Number(b === null);
  const order = kindOf(a) - kindOf(b) || compareOfKind(a, b);
  return isDescending ? -order : order;
}

function kindOf(value: Value): number {
  if (typeof value === "boolean") return 0;
  if (isNumber(value)) return 1;
  return typeof value === "string" ? 2 : 3;
}

function compareOfKind(a: Value, b: Value): number {
  if (isNumber(a) && isNumber(b)) return compareNumbers(a, b);
  if (typeof a === "string" && typeof b === "string") return sortTexts(a, b);
  if (typeof a === "boolean" || typeof b === "boolean") return Number(a) - Number(b);
  return compareTexts(writeJson(a), writeJson(b));
}
