// Defines how values compare, for filters, joins, groups and aggregates. docs/guides/queries.md has a table of
// the cases, and test/quick/unit/streams/compare.test.ts checks them.

import { type Json, writeJson } from "../../base/lib/json/json.ts";
import {
  Decimal,
  exactNumber,
  NUMBER_CHARS_MAX,
  type Numeric,
} from "../../base/lib/text/decimal.ts";
import { nanosInText, timeInText } from "../../base/lib/text/time-text.ts";

/** A value in a decoded record. Numbers are finite, and keep all digits that they have in the record. */
export type Value = Json;

/** The decoded value of a record, as an object with fields. */
export type Fields = { readonly [field: string]: Value };

const NUMBER = /^-?(?:0|[1-9]\d*)(?:\.\d+)?(?:[eE][+-]?\d+)?$/;

/** Parses a text in the number format of JSON. Undefined when it is not a number, or out of range. */
export function numberInText(text: string): Numeric | undefined {
  const code = text.charCodeAt(0);
  // Check the first character before parsing a number, because most texts are not numbers.
  if (code !== 45 && !(code >= 48 && code <= 57)) return undefined;
  return text.length <= NUMBER_CHARS_MAX && NUMBER.test(text) ? exactNumber(text) : undefined;
}

/** Whether a value is a number, and not a numeric string. */
export const isNumber = (value: Value): value is Numeric =>
  typeof value === "number" ||
  typeof value === "bigint" ||
  (typeof value === "object" && value instanceof Decimal);

/** Converts a number or a numeric string to a number; undefined for any other value. */
export function numberOf(value: Value): Numeric | undefined {
  if (typeof value === "string") return numberInText(value);
  return isNumber(value) ? value : undefined;
}

/** The range of numbers that are treated as Unix times in milliseconds: from 1970-04-26 to the year 5138. */
const TIME_FROM = 1e10;
const TIME_TO = 1e14;

/**
 * Parses a string once, for comparisons with many values. The returned function gives the number to compare a value with: the
 * number in the string or, if the string is a date and the value may be a Unix time, the date in milliseconds.
 */
export function numberBeside(text: string): (other: Value) => Numeric | undefined {
  const number = numberInText(text);
  if (number !== undefined) return () => number;
  const time = timeInText(text);
  return (other) =>
    typeof other === "number" && other >= TIME_FROM && other < TIME_TO ? time : undefined;
}

/** Compares two numbers exactly. */
export function compareNumbers(a: Numeric, b: Numeric): number {
  // A `Decimal` is the only number that is an object.
  if (typeof a === "object" || typeof b === "object") return Decimal.of(a).compareTo(Decimal.of(b));
  return a < b ? -1 : a > b ? 1 : 0;
}

/** Compares two texts by code point. JavaScript compares by UTF-16 unit, which puts U+FFFD after U+1F600. */
export function compareTexts(a: string, b: string): number {
  const shared = Math.min(a.length, b.length);
  for (let i = 0; i < shared; i++) {
    const left = a.charCodeAt(i);
    const right = b.charCodeAt(i);
    if (left === right) continue;
    // UTF-16 surrogate pairs stand for code points above all single code units.
    const isLeftPair = left >= 0xd8_00 && left <= 0xdf_ff;
    const isRightPair = right >= 0xd8_00 && right <= 0xdf_ff;
    if (isLeftPair !== isRightPair) return isLeftPair ? 1 : -1;
    return left - right;
  }
  return a.length - b.length;
}

/** Compares two texts as instants; undefined unless both are times. */
function compareTimes(a: string, b: string): number | undefined {
  const right = nanosInText(b);
  const left = right === undefined ? undefined : nanosInText(a);
  return left === undefined || right === undefined ? undefined : compareNumbers(left, right);
}

/** The total order of texts for sorting: times by their instant, then all other texts by code point. */
export function sortTexts(a: string, b: string): number {
  const left = nanosInText(a);
  const right = nanosInText(b);
  if (left !== undefined && right !== undefined) return compareNumbers(left, right);
  return Number(left === undefined) - Number(right === undefined) || compareTexts(a, b);
}

/**
 * Compares two values: as numbers when at least one is a number and the other is a number or a text with a number or a time,
 * as instants when both are texts with times, and by code point when both are other texts.
 * Undefined when they cannot be ordered.
 */
export function compare(a: Value, b: Value): number | undefined {
  if (typeof a === "string" && typeof b === "string")
    return compareTimes(a, b) ?? compareTexts(a, b);
  const left = typeof a === "string" ? numberBeside(a)(b) : a;
  const right = typeof b === "string" ? numberBeside(b)(a) : b;
  if (left === undefined || right === undefined || !isNumber(left) || !isNumber(right))
    return undefined;
  return compareNumbers(left, right);
}

/** Whether two values are equal: numbers and texts as in `compare`, all others by JSON equality. */
export function equals(a: Value, b: Value): boolean {
  if (typeof a === "string" && typeof b === "string") return a === b || compareTimes(a, b) === 0;
  if (isNumber(a) || isNumber(b)) return compare(a, b) === 0;
  return isSameJson(a, b);
}

/** JSON equality: types must match, numbers compare by value, and the order of object fields does not matter. */
export function isSameJson(a: Value, b: Value): boolean {
  if (isNumber(a) || isNumber(b)) return isNumber(a) && isNumber(b) && compareNumbers(a, b) === 0;
  if (typeof a !== "object" || typeof b !== "object" || a === null || b === null) return a === b;
  if (Array.isArray(a) || Array.isArray(b)) {
    return (
      Array.isArray(a) &&
      Array.isArray(b) &&
      a.length === b.length &&
      a.every((item, i) => isSameJson(item, b[i]))
    );
  }
  const left = a as Fields;
  const right = b as Fields;
  const keys = Object.keys(left);
  return (
    keys.length === Object.keys(right).length &&
    keys.every(
      (key) => Object.hasOwn(right, key) && isSameJson(left[key] as Value, right[key] as Value),
    )
  );
}

/** A text that is the same for two values exactly when they are equal as JSON. */
export function identityOf(value: Value): string {
  if (typeof value === "string") return `s${value.length}:${value}`;
  if (typeof value === "boolean") return value ? "t" : "f";
  if (value === null) return "z";
  if (isNumber(value)) return `n${digitsOf(value)};`;
  if (Array.isArray(value)) return `[${value.map(identityOf).join("")}]`;
  const fields = value as Fields;
  const keys = Object.keys(fields).sort();
  return `{${keys.map((key) => identityOf(key) + identityOf(fields[key] as Value)).join("")}}`;
}

/** See `markOf`. */
export type Mark = string | number;

/**
 * A hash key for a value: values that are equal by `equals` always have the same key. A number has the same key as a text
 * with this number or time. Different spellings of a number as text also share a key, but `equals` tells them apart.
 */
export function markOf(value: Value): Mark {
  const number = numberOf(value) ?? (typeof value === "string" ? timeInText(value) : undefined);
  if (typeof number === "number" && Number.isSafeInteger(number)) return number;
  if (number !== undefined) {
    const digits = digitsOf(number);
    return Number.isSafeInteger(Number(digits)) ? Number(digits) : digits;
  }
  if (typeof value === "string") return value;
  // All objects share one hash key: equal objects may spell their numbers differently, so their text cannot be the key. `equals` tells them apart.
  return typeof value === "object" ? "o" : String(value);
}

/** Prints a number. Equal numbers give the same text, whether they are doubles, bigints or decimals. */
function digitsOf(number: Numeric): string {
  const simplest = number instanceof Decimal ? number.simplest() : number;
  // Doubles beyond 2^53 are integers and can equal a bigint.
  return typeof simplest === "number" &&
    Number.isInteger(simplest) &&
    !Number.isSafeInteger(simplest)
    ? `${BigInt(simplest)}`
    : `${simplest}`;
}

/** Formats a value as a part of the `key` field of a result row. */
export function keyText(value: Value): string {
  if (typeof value === "string") return value;
  return value instanceof Decimal ? value.toString() : writeJson(value);
}

const EXCERPT_CHARS_MAX = 60;

/** The start of a value as JSON, for a warning. */
export function excerptOf(value: Value): string {
  const text = writeJson(value);
  return text.length > EXCERPT_CHARS_MAX ? `${text.slice(0, EXCERPT_CHARS_MAX)}…` : text;
}
