// Compiles the aggregate functions of a query.

import { fail, type Result, succeed } from "../../base/lib/result.ts";
import type { Refusal } from "../../base/model/errors.ts";
import {
  type Accumulator,
  Count,
  Distinct,
  Edge,
  Extreme,
  Percentile,
  Sum,
} from "./accumulators.ts";
import { FieldKind } from "./field-kind.ts";
import { compilePath, invalid, type Read } from "./path.ts";
import { type Condition, compileFilter, type Predicate } from "./predicate.ts";
import type { StreamRecord } from "./record.ts";

/** The names of the aggregate functions that queries support. */
export const MEASURES = [
  "count",
  "distinct",
  "sum",
  "avg",
  "min",
  "max",
  "percentile",
  "first",
  "last",
] as const;

/** The name of an aggregate function in a query. */
export type MeasureOp = (typeof MEASURES)[number];

/** One aggregate of a query, as its HTTP request specifies it. */
export interface MeasureSpec {
  readonly op: MeasureOp;
  readonly field?: string | undefined;
  readonly as?: string | undefined;
  /** For the `percentile` aggregate: which percentile to compute, from 0 to 100. */
  readonly percent?: number | undefined;
  readonly filter?: readonly Condition[] | undefined;
}

/** A compiled aggregate: its name in the reply, and a function that creates accumulators. */
export interface Measure {
  readonly name: string;
  /** Selects the records that the aggregate includes; undefined: all records. */
  readonly wants: Predicate | undefined;
  readonly read: Read | undefined;
  readonly make: () => Accumulator;
  /** For `min` and `max`: what the field has had in all groups. */
  readonly kind: FieldKind;
}

/** Maximum number of aggregates in one query. */
export const MEASURES_MAX = 64;
const RESERVED = new Set(["key", "group", "window_start_ms", "window_end_ms"]);
const WITHOUT_FIELD: ReadonlySet<MeasureOp> = new Set(["count", "first", "last"]);

/** Compiles the aggregate functions of a query. Without any, the query counts records. */
export function compileMeasures(
  specs: readonly MeasureSpec[],
  warnings: string[],
): Result<readonly Measure[], Refusal> {
  if (specs.length > MEASURES_MAX)
    return fail(invalid("aggregate.measures", `must have at most ${MEASURES_MAX} items`));
  const measures: Measure[] = [];
  const names = new Set<string>();
  const wanted: readonly MeasureSpec[] = specs.length === 0 ? [{ op: "count" }] : specs;
  for (const [i, { op, field, as, percent, filter }] of wanted.entries()) {
    const place = `aggregate.measures.${i}`;
    if (field === undefined && !WITHOUT_FIELD.has(op))
      return fail(invalid(`${place}.field`, `is required for ${op}`));
    if ((op === "percentile") !== (percent !== undefined))
      return fail(invalid(`${place}.percent`, "is required for percentile, and only there"));
    const wants =
      filter === undefined ? undefined : compileFilter(filter, `${place}.filter`, warnings);
    if (wants?.ok === false) return wants;
    // Without a field, the aggregates `first` and `last` return the whole value of the record.
    const read =
      op === "count" && field === undefined
        ? undefined
        : compilePath(field ?? "$value", `${place}.field`);
    if (read?.ok === false) return read;
    const word = percent === undefined ? op : `p${percent}`;
    const name = as ?? (field === undefined || op === "count" ? op : `${word}_${field}`);
    if (RESERVED.has(name) || names.has(name))
      return fail(invalid(`${place}.as`, `must be a unique name, but ${name} is already in use`));
    names.add(name);
    const kind = new FieldKind();
    const make = makerOf(op, field !== undefined, percent ?? 0, kind);
    measures.push({ name, wants: wants?.value, read: read?.value, make, kind });
  }
  return succeed(measures);
}

function makerOf(
  op: MeasureOp,
  hasField: boolean,
  percent: number,
  kind: FieldKind,
): () => Accumulator {
  switch (op) {
    case "count":
      return () => new Count(hasField);
    case "distinct":
      return () => new Distinct();
    case "sum":
      return () => new Sum(false);
    case "avg":
      return () => new Sum(true);
    case "min":
      return () => new Extreme(-1, kind);
    case "max":
      return () => new Extreme(1, kind);
    case "percentile":
      return () => new Percentile(percent);
    case "first":
      return () => new Edge(false);
    case "last":
      return () => new Edge(true);
  }
}

/** Adds a record to every aggregate whose filter it passes. @returns the bytes by which the aggregates' state has grown. */
export function takeAll(
  measures: readonly Measure[],
  accumulators: readonly Accumulator[],
  record: StreamRecord,
  timeMs: number,
): number {
  let bytes = 0;
  for (let i = 0; i < measures.length; i++) {
    const { wants, read } = measures[i] as Measure;
    if (wants?.(record) === false) continue;
    bytes += (accumulators[i] as Accumulator).take(read?.(record), timeMs);
  }
  return bytes;
}
