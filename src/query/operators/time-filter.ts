// Compares a field with a time in a filter condition. A filter has no `unit`, so a number that is compared with a written
// time is read in the unit that its size suggests. Joins do not guess: they hash their keys before they see the other side.

import { Decimal, type Numeric } from "../../base/lib/text/decimal.ts";
import { likelyUnit, type TimeUnit, UNIT_NAMES } from "../../base/lib/text/time-number.ts";
import { nanosInText, timeInDigits } from "../../base/lib/text/time-text.ts";
import { compareNumbers, numberOf, type Value } from "./compare.ts";

/** A time in nanoseconds since 1970, and the form in which it was written. */
export interface Instant {
  readonly nanos: bigint;
  readonly form: TimeUnit | "digits" | "text";
}

/** Is told how a number was read, if not as milliseconds: for example "seconds since 1970". */
export type Guessed = (reading: string) => void;

/** The instant that a value may stand for; undefined if it cannot be a time. */
export function instantOf(value: Value): Instant | undefined {
  const number = numberOf(value);
  if (number === undefined) {
    const nanos = typeof value === "string" ? nanosInText(value) : undefined;
    return nanos === undefined ? undefined : { nanos, form: "text" };
  }
  const double = number instanceof Decimal ? number.double : Number(number);
  const dateMs = timeInDigits(double);
  if (dateMs !== undefined) return { nanos: BigInt(dateMs) * 1_000_000n, form: "digits" };
  const form = likelyUnit(double);
  return form && { nanos: inNanos(number, double, form), form };
}

function inNanos(number: Numeric, double: number, unit: TimeUnit): bigint {
  if (unit === "ns") return typeof number === "bigint" ? number : BigInt(double);
  // A double holds a recent time to the microsecond.
  return BigInt(Math.round(double * { s: 1e6, ms: 1e3, us: 1 }[unit])) * 1000n;
}

/** Whether two values count as times: at least one must be written as a time. Reports a guessed unit. */
export function areTimes(a: Instant, b: Instant, guessed: Guessed): boolean {
  if (a.form !== "text" && b.form !== "text") return false;
  const form = a.form === "text" ? b.form : a.form;
  if (form === "digits") guessed("dates like 20240501");
  else if (form !== "text" && form !== "ms") guessed(`${UNIT_NAMES[form]} since 1970`);
  return true;
}

/**
 * Compiles the comparison of fields with a condition's value as instants. The result is undefined where the general
 * rules of `compare` apply; there is no function if the value cannot be a time.
 * @param unread Is told of a string that is no time, although the value is written as one.
 */
export function compileTimeOrder(
  value: Value,
  guessed: Guessed,
  unread: (text: string) => void,
): ((found: Value) => number | undefined) | undefined {
  const wanted = instantOf(value);
  if (wanted === undefined || isMilliseconds(value, wanted)) return undefined;
  return (found) => {
    if (wanted.form !== "text" && typeof found !== "string") return undefined;
    const time = instantOf(found);
    if (time === undefined && wanted.form === "text" && typeof found === "string" && found !== "")
      unread(found);
    if (time === undefined || isMilliseconds(found, time) || !areTimes(time, wanted, guessed))
      return undefined;
    return compareNumbers(time.nanos, wanted.nanos);
  };
}

/** `compare` handles a number of milliseconds itself, and ignores smaller fractions of the text beside it. */
const isMilliseconds = (value: Value, { form }: Instant): boolean =>
  form === "ms" && typeof value === "number";
