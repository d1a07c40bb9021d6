// Checks the definition of a join, and compiles what it does with the records of each side.

import { fail, type Result, succeed } from "../../base/lib/result.ts";
import type { TimeUnit } from "../../base/lib/text/time-number.ts";
import { type Refusal, refuse } from "../../base/model/errors.ts";
import { fieldsIn, MissingFields } from "./omissions.ts";
import { compilePaths, invalid, type Read } from "./path.ts";
import { type Condition, compileFilter, type Predicate } from "./predicate.ts";
import { compileProjection, type Project } from "./project.ts";
import { TIME_MS_MAX, Times } from "./time.ts";

/** The supported types of joins, as in SQL. */
export const JOIN_TYPES = ["inner", "left", "right", "full"] as const;

/** Maximum number of key fields in one join. */
export const JOIN_KEYS_MAX = 16;

/** A join without its input topics, as its HTTP request specifies it. */
export interface JoinSpec {
  readonly left_filter?: readonly Condition[] | undefined;
  readonly right_filter?: readonly Condition[] | undefined;
  readonly left_keys: readonly string[];
  readonly right_keys: readonly string[];
  readonly type: (typeof JOIN_TYPES)[number];
  readonly size_ms: number;
  /** Whether the right record of a joined pair must not be older than the left record. */
  readonly left_first: boolean;
  /** Milliseconds by which a record may arrive late and still be joined. Undefined: no record is too late. */
  readonly allowed_lateness_ms: number | undefined;
  readonly left_field?: string | undefined;
  readonly right_field?: string | undefined;
  readonly left_unit?: TimeUnit | undefined;
  readonly right_unit?: TimeUnit | undefined;
  readonly dedupe: "none" | "once" | "one_to_one";
  /**
   * With `dedupe: "once"`: whether a join returns pairs whose records have the same offset and partition. If a join is run
   * in both directions, only one of them should return such pairs.
   */
  readonly keeps_ties: boolean;
  readonly left_fields: readonly string[];
  readonly right_fields: readonly string[];
  readonly max_rows: number | undefined;
  readonly missing_as: "null" | "empty";
}

/** Names the left or the right input of a join. */
export type SideName = "left" | "right";

/** What a join does with the records of one side. */
export interface SidePlan {
  readonly name: SideName;
  readonly wants: Predicate;
  /** The filter adds its warnings to this list while it runs. */
  readonly warnings: readonly string[];
  readonly keys: readonly Read[];
  readonly times: Times;
  readonly project: Project;
  readonly missing: MissingFields;
  /** Whether the join returns the unmatched records of this side, as in an outer join. */
  readonly isOuter: boolean;
  /** Whether the times are append times, which come in order. */
  readonly isOrdered: boolean;
}

/** The compiled plan of a join of two topics. */
export interface JoinPlan {
  readonly left: SidePlan;
  readonly right: SidePlan;
  readonly spec: JoinSpec;
  /** Whether the times read so far tell how old a later record can be, so that the join can let go of older ones. */
  readonly isWindowed: boolean;
}

/** Validates the definition of a join, and compiles it into a plan. */
export function compileJoin(spec: JoinSpec): Result<JoinPlan, Refusal> {
  const { left_keys: leftKeys, right_keys: rightKeys } = spec;
  if (leftKeys.length === 0 || rightKeys.length === 0) return fail(refuse("missing_join_keys"));
  if (leftKeys.length !== rightKeys.length)
    return fail(
      invalid("on.right_keys", `must name as many fields as on.left_keys: ${leftKeys.length}`),
    );
  if (leftKeys.length > JOIN_KEYS_MAX)
    return fail(invalid("on.left_keys", `must have at most ${JOIN_KEYS_MAX} fields`));
  if (!(spec.size_ms >= 0 && spec.size_ms <= TIME_MS_MAX))
    return fail(invalid("window.size_ms", `must be from 0 to ${TIME_MS_MAX}`));
  const { type } = spec;
  const left = compileSide(spec, "left", type === "left" || type === "full");
  if (!left.ok) return left;
  const right = compileSide(spec, "right", type === "right" || type === "full");
  if (!right.ok) return right;
  const isWindowed =
    spec.allowed_lateness_ms !== undefined || (left.value.isOrdered && right.value.isOrdered);
  return succeed({ left: left.value, right: right.value, spec, isWindowed });
}

function compileSide(spec: JoinSpec, side: SideName, isOuter: boolean): Result<SidePlan, Refusal> {
  const warnings: string[] = [];
  const wants = compileFilter(spec[`${side}_filter`] ?? [], `${side}.filter`, warnings);
  if (!wants.ok) return wants;
  const keys = compilePaths(spec[`${side}_keys`], `on.${side}_keys`);
  if (!keys.ok) return keys;
  const times = Times.compile({
    field: spec[`${side}_field`],
    unit: spec[`${side}_unit`],
    fieldParameter: `window.${side}_field`,
    unitParameter: `window.${side}_unit`,
  });
  if (!times.ok) return times;
  const project = compileProjection(spec[`${side}_fields`], `emit.${side}_fields`);
  if (!project.ok) return project;
  return succeed({
    name: side,
    wants: wants.value,
    warnings,
    keys: keys.value,
    times: times.value,
    project: project.value,
    missing: new MissingFields(
      [...spec[`${side}_keys`], spec[`${side}_field`]],
      [...fieldsIn(spec[`${side}_filter`]), ...spec[`${side}_fields`]],
    ),
    isOuter,
    isOrdered: spec[`${side}_field`] === undefined,
  });
}
