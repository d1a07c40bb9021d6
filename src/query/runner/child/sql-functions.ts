// The functions that statements have beyond those of SQLite.

import type { DatabaseSync, SQLOutputValue } from "node:sqlite";
import { RE2JS } from "re2js";
import {
  datePart,
  dateTrunc,
  dayOf,
  isMidnight,
  type Scalar,
  sqlTime,
  toNumber,
  toTime,
} from "../../operators/mod.ts";

const PURE = { deterministic: true, useBigIntArguments: true };
const PATTERNS_KEPT = 100;

/** Takes the value of a call, which is neither null nor bytes, and its other arguments. */
type Reader = (value: Scalar, ...others: SQLOutputValue[]) => Scalar | undefined;

const zoneOf = (zone: SQLOutputValue | undefined): string | undefined =>
  zone === undefined ? undefined : `${zone}`;
const whole = (number: number | undefined): Scalar | undefined =>
  Number.isInteger(number) ? BigInt(number as number) : number;

/** What a comparison with a column of times makes of its other side. A value that is no time stays. */
function comparedTime(value: Scalar, form: unknown, order: unknown): Scalar {
  if (form === "instant") return toTime(value, order) ?? value;
  const time = sqlTime(value, order);
  return time !== undefined && form === "date" && isMidnight(time) ? dayOf(time) : (time ?? value);
}

/** What a comparison with a column of booleans makes of its other side. */
const comparedFlag = (value: Scalar): Scalar =>
  /^(?:true|false)$/i.test(`${value}`) ? BigInt(`${value}`.length === 4) : value;

/** Each function with the place of its value among its arguments. */
const READERS: Readonly<Record<string, readonly [at: number, read: Reader]>> = {
  to_number: [0, toNumber],
  to_time: [0, toTime],
  compared_time: [0, comparedTime],
  compared_flag: [0, comparedFlag],
  date_trunc: [1, (value, unit, zone) => dateTrunc(unit, value, zoneOf(zone))],
  date_part: [1, (value, unit, zone) => whole(datePart(unit, value, zoneOf(zone)))],
};

const patterns = new Map<string, RE2JS>();

/** Whether a pattern matches a part of a text. RE2 takes linear time. */
function regexp(pattern: SQLOutputValue, text: SQLOutputValue): bigint | null {
  if (pattern === null || typeof text === "object") return null;
  if (patterns.size > PATTERNS_KEPT) patterns.clear();
  const compiled = patterns.getOrInsertComputed(`${pattern}`, (source) => RE2JS.compile(source));
  return BigInt(compiled.matcher(`${text}`).find());
}

/** Welford's running sums. */
interface Spread {
  count: number;
  mean: number;
  squares: number;
}

/** Adds a value to the sums, or with `sign` -1 takes it out, as a window's frame moves on. */
function shifted(spread: Spread, value: SQLOutputValue, sign: 1 | -1): Spread {
  if (typeof value === "object") return spread;
  // SQLite's own aggregates also count a text that is no number as 0.
  const number = Number.parseFloat(`${value}`) || 0;
  const distance = number - spread.mean;
  spread.count += sign;
  if (spread.count === 0) return { count: 0, mean: 0, squares: 0 };
  spread.mean += (sign * distance) / spread.count;
  spread.squares += sign * distance * (number - spread.mean);
  return spread;
}

/** Defines the functions in a database. */
export function defineFunctions(database: DatabaseSync): void {
  for (const [name, [at, read]] of Object.entries(READERS))
    database.function(name, { ...PURE, varargs: true }, (...all) => {
      const [value = null] = all.splice(at, 1);
      return typeof value === "object" ? null : (read(value, ...all) ?? null);
    });
  database.function("regexp", PURE, regexp);
  // The types allow only values of SQL as the state, but the runtime keeps any.
  for (const [name, lost] of Object.entries({ stddev: 1, stddev_samp: 1, stddev_pop: 0 }))
    database.aggregate(name, {
      ...PURE,
      start: (): Spread => ({ count: 0, mean: 0, squares: 0 }),
      step: (spread: Spread, value: SQLOutputValue) => shifted(spread, value, 1),
      inverse: (spread: Spread, value: SQLOutputValue) => shifted(spread, value, -1),
      result: ({ count, squares }: Spread) =>
        count > lost ? Math.sqrt(Math.max(0, squares) / (count - lost)) : null,
    } as unknown as Parameters<DatabaseSync["aggregate"]>[1]);
}
