// Converts decoded floating-point numbers to JSON. NaN and infinities become texts, as in the JSON encoding of Protobuf.

import type { Value } from "../compare.ts";

/** Converts a double to a JSON value: the double itself, or the text `NaN`, `Infinity` or `-Infinity`. */
export const floatValue = (value: number): Value =>
  Number.isFinite(value) ? value : String(value);

/** A 32-bit float preserves any decimal of this many digits; printing a float exactly needs at most three more. */
const FLOAT_DIGITS = 6;
/** Integers up to this value are exact as 32-bit floats. */
const FLOAT_INTEGER_MAX = 2 ** 24;

/** A 32-bit float as the shortest decimal that stands for it: 1.1, and not 1.100000023841858. */
export function shortFloat(value: number): Value {
  if (Number.isInteger(value) && Math.abs(value) <= FLOAT_INTEGER_MAX) return value;
  const float = Math.fround(value);
  if (!Number.isFinite(float)) return floatValue(float);
  for (let digits = FLOAT_DIGITS; ; digits++) {
    const short = Number(float.toPrecision(digits));
    if (Math.fround(short) === float) return short;
  }
}

/** Parses the text `NaN`, `Infinity` or `-Infinity`; undefined for any other value. */
export function floatOfWord(word: Value): number | undefined {
  if (word === "NaN") return Number.NaN;
  if (word === "Infinity" || word === "INF") return Number.POSITIVE_INFINITY;
  return word === "-Infinity" || word === "-INF" ? Number.NEGATIVE_INFINITY : undefined;
}
