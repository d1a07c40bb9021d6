// Simple and slow implementations of queries and joins, written from the reference documentation only, and random requests
// and records to compare them with the real ones. Numbers are small, so that doubles are exact.

import fc from "fast-check";
import type { Fields, Value } from "../../../src/query/operators/compare.ts";
import type { TimedRecord } from "./run.ts";

const FIELDS = ["a", "b", "c"] as const;

/** Values that are often equal or similar: numbers, strings of the same numbers, and values of other types. */
export const value: fc.Arbitrary<Value> = fc.oneof(
  { weight: 4, arbitrary: fc.integer({ min: -2, max: 4 }) },
  { weight: 3, arbitrary: fc.constantFrom("1", "2", "1.0", "-1", "x", "xy", "", "1e0", "03") },
  { weight: 1, arbitrary: fc.constantFrom(0.5, 1.5, 9007199254740993n, true, false, null) },
  { weight: 1, arbitrary: fc.constantFrom<Value[]>([1], ["1", 2], { k: 1 }, [], {}) },
);

/** Generates random records. Each has some of the known fields, and most have a valid timestamp. */
export const records: fc.Arbitrary<TimedRecord[]> = fc
  .array(
    fc.record({
      record: fc
        .record(
          {
            a: value,
            b: value,
            c: value,
            ts: fc.oneof(
              { weight: 8, arbitrary: fc.integer({ min: -50, max: 150 }) },
              {
                weight: 1,
                arbitrary: fc.constantFrom<Value[]>(
                  "20",
                  "1970-01-01T00:00:00.030Z",
                  null,
                  "never",
                ),
              },
            ),
            n: fc.record({ d: value }),
          },
          { requiredKeys: [] },
        )
        .map((record) => record as Fields),
      appendMs: fc.nat({ max: 3 }),
    }),
    { maxLength: 30 },
  )
  .map((list) => {
    // The append times of the generated records must never decrease, as in a real log.
    let appendMs = 0;
    return list.map(({ record, appendMs: step }) => {
      appendMs += step;
      return { record, appendMs };
    });
  });

const field = fc.constantFrom(...FIELDS, "n.d", "n", "zz");

const test = fc.oneof(
  fc.record({ field, op: fc.constantFrom("eq", "ne", "contains"), value }),
  fc.record({
    field,
    op: fc.constantFrom("lt", "le", "gt", "ge"),
    value: fc.constantFrom<Value[]>(0, 1, 2.5, "1", "x", ""),
  }),
  fc.record({ field, op: fc.constant("in"), value: fc.array(value, { maxLength: 3 }) }),
  fc.record({ field, op: fc.constant("exists"), value: fc.boolean() }),
);

/** Generates a random list of filter conditions for a query. */
export const filter = fc.array(
  fc.oneof(
    { weight: 3, arbitrary: test },
    { weight: 1, arbitrary: fc.record({ any: fc.array(test, { maxLength: 3 }) }) },
  ),
  { maxLength: 3 },
);

export const window = fc.option(
  fc.record({
    type: fc.constantFrom("tumbling", "hopping", "session"),
    size_ms: fc.integer({ min: 1, max: 40 }),
    hop_ms: fc.integer({ min: 1, max: 40 }),
    gap_ms: fc.integer({ min: 1, max: 20 }),
    field: fc.constantFrom("ts", undefined),
    allowed_lateness_ms: fc.constantFrom(undefined, 0, 10, 60),
  }),
  { nil: undefined },
);

export const aggregate = fc.record({
  group_by: fc.subarray([...FIELDS, "n.d"], { maxLength: 2 }),
  measures: fc.constant([
    { op: "count" },
    { op: "count", field: "b", as: "with_b" },
    { op: "sum", field: "a" },
    { op: "avg", field: "a" },
    { op: "min", field: "a" },
    { op: "max", field: "b" },
  ]),
});

type Condition =
  | { readonly field: string; readonly op: string; readonly value: unknown }
  | { readonly any: readonly Condition[] };

const get = (record: Fields, path: string): Value | undefined =>
  path
    .split(".")
    .reduce<Value | undefined>(
      (place, step) =>
        typeof place === "object" && place !== null && !Array.isArray(place)
          ? (place as Fields)[step]
          : undefined,
      record,
    );

const isNumeric = (v: unknown): boolean =>
  typeof v === "number" ||
  typeof v === "bigint" ||
  (typeof v === "string" && /^-?(0|[1-9]\d*)(\.\d+)?(e\d+)?$/.test(v));
const toNumber = (v: unknown): number | bigint => (typeof v === "bigint" ? v : Number(v));
const isReallyNumber = (v: unknown): boolean => typeof v === "number" || typeof v === "bigint";

/** Compares two field values. Returns -1, 0 or 1, or undefined if the values cannot be compared. */
function order(a: unknown, b: unknown): number | undefined {
  if (typeof a === "string" && typeof b === "string") return a < b ? -1 : a > b ? 1 : 0;
  if (!isReallyNumber(a) && !isReallyNumber(b)) return undefined;
  if (!isNumeric(a) || !isNumeric(b)) return undefined;
  const [x, y] = [toNumber(a), toNumber(b)];
  return x < y ? -1 : x > y ? 1 : 0;
}

const json = (v: unknown): string =>
  JSON.stringify(v, (_, item: unknown) =>
    typeof item === "bigint"
      ? { bigint: String(item) }
      : typeof item === "object" && item !== null && !Array.isArray(item)
        ? Object.fromEntries(Object.entries(item).sort(([a], [b]) => (a < b ? -1 : 1)))
        : item,
  );
const isEqual = (a: unknown, b: unknown): boolean =>
  order(a, b) === 0 ||
  (order(a, b) === undefined && !isReallyNumber(a) && !isReallyNumber(b) && json(a) === json(b));

/** Reference implementation of a query's filter: whether a record fulfils a condition. */
export function twinHolds(record: Fields, condition: Condition): boolean {
  if ("any" in condition) return condition.any.some((one) => twinHolds(record, one));
  const { op, value: wanted } = condition;
  const found = get(record, condition.field);
  if (op === "exists") return (found !== undefined) === wanted;
  if (found === undefined) return false;
  const o = order(found, wanted);
  switch (op) {
    case "eq":
      return isEqual(found, wanted);
    case "ne":
      return !isEqual(found, wanted);
    case "lt":
      return o !== undefined && o < 0;
    case "le":
      return o !== undefined && o <= 0;
    case "gt":
      return o !== undefined && o > 0;
    case "ge":
      return o !== undefined && o >= 0;
    case "in":
      return (wanted as unknown[]).some((one) => isEqual(found, one));
    default:
      if (typeof found === "string")
        return wanted === "" || (typeof wanted === "string" && found.split(wanted).length > 1);
      return Array.isArray(found) && found.some((one) => isEqual(one, wanted));
  }
}

/** Converts the value of a record's timestamp field `ts` to milliseconds. */
const timeIn = (v: Value | undefined): number | undefined =>
  v === "1970-01-01T00:00:00.030Z" ? 30 : isNumeric(v) ? Number(v) : undefined;

type WindowSpec = {
  readonly [key: string]: unknown;
  readonly type: string;
  readonly size_ms: number;
  readonly hop_ms: number;
  readonly gap_ms: number;
};

/** All of a query's time windows that contain `time`, found by trying each window. */
function windowsOf(spec: WindowSpec, time: number): [number, number][] {
  const hop = spec.type === "tumbling" ? spec.size_ms : spec.hop_ms;
  const found: [number, number][] = [];
  for (let k = -400; k <= 400; k++) {
    const start = k * hop;
    if (start <= time && time < start + spec.size_ms) found.push([start, start + spec.size_ms]);
  }
  return found;
}

const sumOf = (values: readonly unknown[]): { sum: number | bigint | null; avg: number | null } => {
  const numbers = values.filter(isNumeric).map(toNumber);
  if (numbers.length === 0) return { sum: null, avg: null };
  if (numbers.some((n) => typeof n === "bigint")) {
    const whole = numbers.every((n) => typeof n === "bigint" || Number.isInteger(n));
    if (!whole) return { sum: Number.NaN, avg: Number.NaN };
    const sum = numbers.reduce<bigint>((total, n) => total + BigInt(n), 0n);
    return { sum: String(Number(sum)) === String(sum) ? Number(sum) : sum, avg: Number.NaN };
  }
  const sum = (numbers as number[]).reduce((total, n) => total + n, 0);
  return { sum: sum + 0, avg: sum / numbers.length + 0 };
};

/** The minimum or maximum of the numbers among the values, or of the texts if there are no numbers. @param field The values of all groups. */
function extreme(
  values: readonly unknown[],
  direction: number,
  field: readonly unknown[],
): unknown {
  const isNumberField =
    field.some(isReallyNumber) &&
    field.every((v) => typeof v !== "string" || v === "" || isNumeric(v));
  if (isNumberField && !values.some(isNumeric)) return null;
  if (isNumberField || values.some(isReallyNumber))
    return values
      .filter(isNumeric)
      .map(toNumber)
      .reduce((best, n) => ((n < best ? -1 : 1) === direction && n !== best ? n : best));
  const texts = values.filter((v): v is string => typeof v === "string");
  return texts.length === 0 ? null : texts.sort()[direction < 0 ? 0 : texts.length - 1];
}

interface TwinGroup {
  readonly id: string;
  readonly values: readonly Value[];
  /** Start and end of a query's time window. For a session window, the times of its records determine them. */
  readonly start: number;
  readonly end: number;
  readonly members: { readonly time: number; readonly record: Fields }[];
}

/** Reference implementation of a query's aggregates, over the records that passed its filter. */
export function twinAggregates(
  list: readonly TimedRecord[],
  groupBy: readonly string[],
  spec: WindowSpec | undefined,
): { rows: Record<string, unknown>[]; late: number } {
  let groups: TwinGroup[] = [];
  const order: string[] = [];
  let newest = Number.NEGATIVE_INFINITY;
  let late = 0;
  for (const { record, appendMs } of list) {
    const values = groupBy.map((path) => get(record, path) ?? null);
    const id = values.map(json).join("\u0000");
    const time =
      spec === undefined ? 0 : spec["field"] === undefined ? appendMs : timeIn(get(record, "ts"));
    if (time === undefined) continue;
    newest = Math.max(newest, time);
    const lateness = spec?.["allowed_lateness_ms"] as number | undefined;
    const closed = newest - (lateness ?? Number.POSITIVE_INFINITY);
    const member = { time, record };
    if (spec?.type === "session") {
      const { gap_ms: gap } = spec;
      const isNear = (group: TwinGroup): boolean =>
        group.id === id && group.end >= closed && group.start - gap <= time && time <= group.end;
      const near = groups.filter(isNear);
      if (!order.includes(id)) order.push(id);
      if (near.length === 0 && time + gap < closed) {
        late += 1;
        continue;
      }
      const members = [...near.flatMap((group) => group.members), member];
      const times = members.map((one) => one.time);
      const merged = {
        id,
        values,
        start: Math.min(...times),
        end: Math.max(...times) + gap,
        members,
      };
      groups = [...groups.filter((group) => !near.includes(group)), merged];
      continue;
    }
    const windows: [number, number][] = spec === undefined ? [[0, 1]] : windowsOf(spec, time);
    const open = windows.filter(([, end]) => spec === undefined || end > closed);
    if (open.length < windows.length) late += 1;
    for (const [start, end] of open) {
      if (!order.includes(id)) order.push(id);
      const known = groups.find((group) => group.id === id && group.start === start);
      if (known === undefined) groups.push({ id, values, start, end, members: [member] });
      else known.members.push(member);
    }
  }
  if (spec === undefined && groupBy.length === 0 && groups.length === 0)
    groups.push({ id: "", values: [], start: 0, end: 0, members: [] });
  groups.sort((a, b) => a.start - b.start || order.indexOf(a.id) - order.indexOf(b.id));
  const valuesOf = (name: string) =>
    [...groups.values()].flatMap(({ members }) => members.map(({ record }) => record[name]));
  const rows = groups.map(({ values, start, end, members }) => {
    const as = members.map(({ record }) => get(record, "a"));
    const bs = members.map(({ record }) => get(record, "b"));
    const { sum, avg } = sumOf(as);
    return {
      group: Object.fromEntries(groupBy.map((path, i) => [path, values[i]])),
      ...(spec !== undefined && { window_start_ms: start, window_end_ms: end }),
      count: members.length,
      with_b: bs.filter((v) => v !== undefined && v !== null).length,
      sum_a: sum,
      avg_a: avg,
      min_a: extreme(as, -1, valuesOf("a")),
      max_b: extreme(bs, 1, valuesOf("b")),
    };
  });
  return { rows, late };
}

/** Reference implementation of a join: tries every pair of records. */
export function twinJoin(
  spec: {
    readonly keys: readonly string[];
    readonly type: string;
    readonly size_ms: number;
    readonly allowed_lateness_ms: number | undefined;
    readonly isOnField: boolean;
    readonly dedupe: string;
  },
  left: readonly TimedRecord[],
  right: readonly TimedRecord[],
): { pairs: [number | null, number | null][]; late: number } {
  const { isOnField, size_ms: size } = spec;
  type Member = { offset: number; keys: Value[]; time: number; isUsed: boolean };
  const kept: Record<"left" | "right", Member[]> = { left: [], right: [] };
  const newest = { left: Number.NEGATIVE_INFINITY, right: Number.NEGATIVE_INFINITY };
  let late = 0;
  const arrivals = [
    ...left.map((one, offset) => ({ ...one, offset, side: "left" as const })),
    ...right.map((one, offset) => ({ ...one, offset, side: "right" as const })),
  ].sort(
    (a, b) =>
      a.appendMs - b.appendMs ||
      (a.side === b.side ? a.offset - b.offset : a.side === "left" ? -1 : 1),
  );
  for (const { record, appendMs, offset, side } of arrivals) {
    const time = isOnField ? timeIn(record["ts"]) : appendMs;
    if (time === undefined) continue;
    newest[side] = Math.max(newest[side], time);
    const lateness = spec.allowed_lateness_ms ?? Number.POSITIVE_INFINITY;
    if (time < Math.min(newest.left, newest.right) - lateness - size) {
      late += 1;
      continue;
    }
    const keys = spec.keys.map((key) => get(record, key));
    kept[side].push({ offset, keys: keys as Value[], time, isUsed: false });
  }
  const pairs: [number | null, number | null][] = [];
  const isMissing = (key: unknown): boolean => key === undefined || key === null;
  for (const l of kept.left) {
    for (const r of kept.right) {
      if (l.keys.some(isMissing) || r.keys.some(isMissing)) continue;
      if (Math.abs(l.time - r.time) > size || !l.keys.every((key, i) => isEqual(key, r.keys[i])))
        continue;
      if (spec.dedupe === "once" && l.offset > r.offset) continue;
      if (spec.dedupe === "one_to_one" && (l.isUsed || r.isUsed)) continue;
      pairs.push([l.offset, r.offset]);
      l.isUsed = true;
      r.isUsed = true;
    }
    if (!l.isUsed && (spec.type === "left" || spec.type === "full")) pairs.push([l.offset, null]);
  }
  if (spec.type === "right" || spec.type === "full")
    for (const r of kept.right) if (!r.isUsed) pairs.push([null, r.offset]);
  return { pairs, late };
}
