// Guesses the unit of a Unix time from its size.

import { timeInDigits } from "./time-text.ts";

/** The units that a Unix time can have. */
export const TIME_UNITS = ["s", "ms", "us", "ns"] as const;

/** The unit of a Unix time. */
export type TimeUnit = (typeof TIME_UNITS)[number];

/** The names of the units, for messages. */
export const UNIT_NAMES: Readonly<Record<TimeUnit, string>> = {
  s: "seconds",
  ms: "milliseconds",
  us: "microseconds",
  ns: "nanoseconds",
};

/** The unit in which a number is a plausible recent time; undefined if there is none. */
export function likelyUnit(number: number): TimeUnit | undefined {
  if (!(number >= 1e9 && number < 1e19)) return undefined;
  if (number < 1e10) return "s";
  if (number < 1e14) return "ms";
  return number < 1e17 ? "us" : "ns";
}

/** Less can be a last day such as 9999-12-31 in milliseconds. In microseconds, this is the year 2001. */
const FINER_MIN = 1e15;

/** The rule that a number of milliseconds since 1970 breaks if it looks like a time in another form; otherwise undefined. */
export function otherUnitRule(ms: number): string | undefined {
  const unit = ms < 1e14 || ms >= FINER_MIN ? (likelyUnit(ms) ?? "ms") : "ms";
  const isDate = timeInDigits(ms) !== undefined;
  if (unit === "ms" && !isDate) return undefined;
  return `must be milliseconds since 1970, but looks like ${isDate ? "a date" : UNIT_NAMES[unit]}`;
}
