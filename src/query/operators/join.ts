// A windowed equi-join of two inputs, whose records arrive one by one in the order of their append times. It first collects
// all records except late ones, and produces the pairs once both inputs have ended.

import { fail, type Result, succeed } from "../../base/lib/result.ts";
import type { TimeUnit } from "../../base/lib/time-number.ts";
import { type Refusal, refuse } from "../../base/model/errors.ts";
import { equals, type Fields, keyText, markOf, type Value } from "./compare.ts";
import { Bucket } from "./join-bucket.ts";
import { limitExceeded, type StreamLimits } from "./limits.ts";
import { fieldsIn, MissingFields, warningsOfShares } from "./omissions.ts";
import { compilePaths, invalid, type Read } from "./path.ts";
import { type Condition, compileFilter, type Predicate } from "./predicate.ts";
import { compileProjection, type Project } from "./project.ts";
import { memoryOf, type StreamRecord } from "./record.ts";
import { NewestTimes, TIME_MS_MAX, Times } from "./time.ts";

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
  readonly max_rows: number;
  readonly missing_as: "null" | "empty";
}

/** Names the left or the right input of a join. */
export type SideName = "left" | "right";

interface SidePlan {
  readonly wants: Predicate;
  /** The filter adds its warnings to this list while it runs. */
  readonly warnings: readonly string[];
  readonly keys: readonly Read[];
  readonly times: Times;
  readonly project: Project;
  readonly missing: MissingFields;
  /** Whether the join returns the unmatched records of this side, as in an outer join. */
  readonly isOuter: boolean;
}

/** The compiled plan of a join of two topics. */
export interface JoinPlan {
  readonly left: SidePlan;
  readonly right: SidePlan;
  readonly spec: JoinSpec;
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
  return right.ok ? succeed({ left: left.value, right: right.value, spec }) : right;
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
    wants: wants.value,
    warnings,
    keys: keys.value,
    times: times.value,
    project: project.value,
    missing: new MissingFields([
      ...spec[`${side}_keys`],
      spec[`${side}_field`],
      ...fieldsIn(spec[`${side}_filter`]),
      ...spec[`${side}_fields`],
    ]),
    isOuter,
  });
}

/** A record that a join keeps in memory until both inputs have ended. */
interface Member {
  /** The record's fields that appear in the join's output. */
  readonly shown: Fields;
  readonly keys: readonly Value[];
  /** Whether the record has all join keys. Otherwise it matches nothing, as in SQL, but an outer join returns it. */
  readonly hasKeys: boolean;
  readonly timeMs: number;
  readonly partition: number;
  readonly offset: number;
  isMatched: boolean;
}

/** One row of the result of a join. */
export interface JoinRow {
  readonly [field: string]: Value;
  readonly key: string;
  readonly left_ts_ms: number | null;
  readonly right_ts_ms: number | null;
  readonly left: Fields | null;
  readonly right: Fields | null;
}

/** Approximate bytes of a record that a join keeps in memory, besides its fields and keys. */
const MEMBER_BYTES = 500;

class Side {
  readonly plan: SidePlan;
  readonly members: Member[] = [];
  newestMs = Number.NEGATIVE_INFINITY;
  readonly newestByPartition = new NewestTimes();
  /** Number of records on this side of the join that passed its filter. */
  matched = 0;
  /** Number of records on this side of the join that lack one of the join keys. */
  withoutKey = 0;
  withoutTime = 0;
  late = 0;

  constructor(plan: SidePlan) {
    this.plan = plan;
  }
}

/** The state of a running join: collects the records of both sides, then produces the pairs. */
export class JoinRun {
  readonly #plan: JoinPlan;
  readonly #limits: StreamLimits;
  readonly left: Side;
  readonly right: Side;
  #rowsMax: number;
  #bytes = 0;
  #pairs = 0;
  /** The least distance of equal keys outside the window; 0 once any are inside. */
  #missMs = Infinity;
  rows = 0;
  /** Number of joined rows that were not returned because of `max_rows`. */
  rowsLeftOut = 0;
  outerLeft = 0;
  outerRight = 0;

  constructor(plan: JoinPlan, limits: StreamLimits) {
    this.#plan = plan;
    this.#limits = limits;
    this.left = new Side(plan.left);
    this.right = new Side(plan.right);
    this.#rowsMax = plan.spec.max_rows;
  }

  /** Makes the join return no more rows, because the reply is large enough. */
  shut(): void {
    this.#rowsMax = Math.min(this.#rowsMax, this.rows);
  }

  /** Warnings for the client about the fields and times of the joined records. */
  get warnings(): readonly string[] {
    const all = (["left", "right"] as const).flatMap((name) => {
      const [side, records] = [this[name], `${name} records`];
      const { missing, warnings, times } = side.plan;
      const shares = warningsOfShares(side, side.matched, records);
      return [...missing.warnings(records), ...warnings, ...times.warnings, ...shares];
    });
    const ms = Math.abs(this.#missMs);
    if (ms > 0 && ms < Infinity)
      all.push(
        `Keys match only outside the window of ${this.#plan.spec.size_ms} ms: the nearest right record is ${ms} ms ${this.#missMs > 0 ? "after" : "before"} its left one`,
      );
    return all;
  }

  /** The join's watermark: the lesser of both sides' newest timestamps, minus the allowed lateness; undefined if a side is empty. */
  get watermarkMs(): number | undefined {
    const newest = Math.min(this.left.newestMs, this.right.newestMs);
    if (newest === Number.NEGATIVE_INFINITY) return undefined;
    return newest - (this.#plan.spec.allowed_lateness_ms ?? 0);
  }

  /** Adds a record to the left or right side of the join. Returns a refusal when a limit is exceeded. */
  take(name: SideName, record: StreamRecord): Refusal | undefined {
    const side = this[name];
    const { wants, times, keys: reads, project, missing } = side.plan;
    missing.take(record);
    if (!wants(record)) return undefined;
    side.matched += 1;
    const timeMs = times.of(record);
    if (timeMs === undefined) {
      side.withoutTime += 1;
      return undefined;
    }
    if (timeMs > side.newestMs) side.newestMs = timeMs;
    const { allowed_lateness_ms: allowedMs, size_ms: sizeMs } = this.#plan.spec;
    const newestMs = Math.min(
      side.newestByPartition.advance(record.partition, timeMs),
      (name === "left" ? this.right : this.left).newestMs,
    );
    if (allowedMs !== undefined && timeMs < newestMs - allowedMs - sizeMs) {
      side.late += 1;
      return undefined;
    }
    const keys = reads.map((read) => read(record) ?? null);
    // A null join key never matches, as in SQL. Otherwise all records without a value would match each other.
    const hasKeys = !keys.includes(null);
    if (!hasKeys) side.withoutKey += 1;
    if (!hasKeys && !side.plan.isOuter) return undefined;
    const { partition, offset } = record;
    const shown = project(record);
    side.members.push({ shown, keys, hasKeys, timeMs, partition, offset, isMatched: false });
    this.#bytes += MEMBER_BYTES + memoryOf(shown) + memoryOf(keys);
    const { stateBytesMax } = this.#limits;
    return this.#bytes > stateBytesMax ? limitExceeded("state_bytes", stateBytesMax) : undefined;
  }

  /**
   * Yields the rows of the join: each left record with its matches, in the order of the right records, or alone if
   * unmatched left records are requested. Unmatched right records follow at the end. Sometimes yields undefined, so that
   * the caller can let other work run.
   */
  *pairs(): Generator<JoinRow | undefined, Refusal | undefined> {
    const { spec } = this.#plan;
    const buckets = new Map<string, Bucket<Member>>();
    let steps = 0;
    for (const right of this.right.members) {
      if (++steps % STEPS_PER_YIELD === 0) yield undefined;
      if (right.hasKeys)
        buckets.getOrInsertComputed(markOfAll(right.keys), () => new Bucket()).add(right);
    }
    for (const left of this.left.members) {
      if (++steps % STEPS_PER_YIELD === 0) yield undefined;
      const bucket = left.hasKeys ? buckets.get(markOfAll(left.keys)) : undefined;
      const fromMs = left.timeMs - (spec.left_first ? 0 : spec.size_ms);
      const toMs = left.timeMs + spec.size_ms;
      if (this.#missMs !== 0)
        for (const right of bucket?.around(fromMs, toMs) ?? []) this.#noteMiss(left, right);
      for (const right of bucket?.within(fromMs, toMs) ?? []) {
        this.#pairs += 1;
        if (this.#pairs > this.#limits.pairsMax)
          return limitExceeded("pairs", this.#limits.pairsMax);
        if (++steps % STEPS_PER_YIELD === 0) yield undefined;
        if (!this.#doMatch(left, right)) continue;
        left.isMatched = true;
        right.isMatched = true;
        if (this.#hasRoom()) yield this.#row(left, right);
        if (spec.dedupe === "one_to_one") break;
      }
      if (left.isMatched || !this.left.plan.isOuter) continue;
      this.outerLeft += 1;
      if (this.#hasRoom()) yield this.#row(left, undefined);
    }
    if (!this.right.plan.isOuter) return undefined;
    for (const right of this.right.members) {
      if (++steps % STEPS_PER_YIELD === 0) yield undefined;
      if (right.isMatched) continue;
      this.outerRight += 1;
      if (this.#hasRoom()) yield this.#row(undefined, right);
    }
    return undefined;
  }

  #hasRoom(): boolean {
    if (this.rows < this.#rowsMax) {
      this.rows += 1;
      return true;
    }
    this.rowsLeftOut += 1;
    return false;
  }

  #noteMiss(left: Member, right: Member | undefined): void {
    if (right === undefined || !haveEqualKeys(left, right)) return;
    const distanceMs = right.timeMs - left.timeMs;
    if (Math.abs(distanceMs) < Math.abs(this.#missMs)) this.#missMs = distanceMs;
  }

  /** Whether two records within the window make a pair. */
  #doMatch(left: Member, right: Member): boolean {
    const { dedupe, keeps_ties: keepsTies } = this.#plan.spec;
    if (!haveEqualKeys(left, right)) return false;
    this.#missMs = 0;
    // With `dedupe: "once"`, a join keeps only one of the pairs (a, b) and (b, a). Any consistent order of the records can decide which.
    const order = left.offset - right.offset || left.partition - right.partition;
    if (dedupe === "once" && (order > 0 || (order === 0 && !keepsTies))) return false;
    return !(dedupe === "one_to_one" && right.isMatched);
  }

  #row(left: Member | undefined, right: Member | undefined): JoinRow {
    const none = this.#plan.spec.missing_as === "empty" ? {} : null;
    const keys = left?.keys ?? right?.keys ?? [];
    return {
      key: keys.map(keyText).join("|"),
      left_ts_ms: left?.timeMs ?? null,
      right_ts_ms: right?.timeMs ?? null,
      left: left === undefined ? none : left.shown,
      right: right === undefined ? none : right.shown,
    };
  }
}

const haveEqualKeys = (left: Member, right: Member): boolean =>
  left.keys.every((key, i) => equals(key, right.keys[i] as Value));

/** Number of record pairs that a join compares before its generator yields to other work: about ten microseconds. */
const STEPS_PER_YIELD = 256;

/** A hash key for the join keys of a record: equal join keys always have the same hash key. */
function markOfAll(keys: readonly Value[]): string {
  if (keys.length === 1) return markOf(keys[0] as Value);
  let mark = "";
  for (const key of keys) {
    const one = markOf(key);
    mark += `${one.length}:${one}`;
  }
  return mark;
}
