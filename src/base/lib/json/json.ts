// JSON that keeps the value of numbers: integers beyond 2^53 are `bigint`, both when parsed and when written. `parseExactJson`
// also keeps the digits of decimals. A number that no double can hold is an error, never infinity.

import { Decimal, exactNumber } from "../text/decimal.ts";

/** A JSON value. Numbers are finite. Only `parseExactJson` returns a `Decimal`. */
export type Json =
  | null
  | boolean
  | number
  | bigint
  | string
  | Decimal
  | readonly Json[]
  | { readonly [key: string]: Json };

/** Maximum nesting of JSON. Deeper nesting is refused, because later code may process a value recursively. */
export const JSON_DEPTH_MAX = 200;

/**
 * Matches JSON text with numbers that a double may not hold: 16 digits may exceed 2^53, and an exponent of three digits
 * may exceed a double's range. The pattern may also match inside a JSON string.
 */
const HAS_LARGE = /(?:^|[^.\d])\d{16}|\d[eE]\+?\d{3}/;
/** Matches JSON numbers with 15 digits or more, or with an exponent of three digits. It may also match inside a JSON string. */
const LONG_NUMBER = /[\d.]{16,}(?:[eE][+-]?\d+)?|\d[eE][+-]?\d{3,}/g;

/** Matches a whole JSON number. */
const NUMBER = /^-?(?:0|[1-9]\d*)(?:\.\d+)?(?:[eE][+-]?\d+)?$/;
/** Matches the start of a string, or a number that has an exponent or more than 15 characters. */
const STRING_OR_LONG = /"|(?<![\w.+-])(?:[\d.-]{16}|[\d.-]{1,15}[eE])[\w.+-]*/g;
/** Greater than every number that `STRING_OR_LONG` does not match. */
const FIRST_PLACEHOLDER = 1e15;

/** Parses JSON text. @throws SyntaxError when it is invalid, is nested too deeply or has a number out of range. */
export const parseJson = (text: string): Json => parse(text, HAS_LARGE.test(text), false);

/** Parses JSON text like `parseJson`. A decimal number whose digits do not fit into a double becomes a `Decimal`. */
export const parseExactJson = (text: string): Json => parse(text, hasInexactNumber(text), true);

/** Whether a number in JSON text may have more digits than a double keeps. Most long numbers are just a double printed in full. */
function hasInexactNumber(text: string): boolean {
  LONG_NUMBER.lastIndex = 0;
  for (let match = LONG_NUMBER.exec(text); match !== null; match = LONG_NUMBER.exec(text)) {
    const [source] = match;
    const number = Number(source);
    const isExact = Number.isSafeInteger(number) || source.includes(".");
    if (!isExact || String(number) !== source) return true;
  }
  return false;
}

function parse(text: string, needsCare: boolean, keepsDecimals: boolean): Json {
  // Skip the depth check for JSON that is too short to exceed the nesting limit.
  if (text.length > 2 * JSON_DEPTH_MAX && depthOf(text) > JSON_DEPTH_MAX)
    throw new SyntaxError(`Nested deeper than ${JSON_DEPTH_MAX}`);
  if (!needsCare) return JSON.parse(text);
  const { marked, sources } = withPlaceholders(text);
  const restored = (value: unknown): unknown => {
    if (typeof value === "number") {
      if (value < FIRST_PLACEHOLDER) return value + 0;
      const source = sources[value - FIRST_PLACEHOLDER] as string;
      const exact = exactNumber(source);
      if (exact === undefined) throw new SyntaxError("Number is out of range or too long");
      return exact instanceof Decimal && !keepsDecimals ? Number(source) : exact;
    }
    if (Array.isArray(value)) for (let i = 0; i < value.length; i++) value[i] = restored(value[i]);
    else if (typeof value === "object" && value !== null) {
      const members = value as Record<string, unknown>;
      for (const name of Object.keys(members)) members[name] = restored(members[name]);
    }
    return value;
  };
  return restored(JSON.parse(marked)) as Json;
}

/** Replaces each long number by one that tells its place in `sources`. A reviver would take up to a second for a megabyte. */
function withPlaceholders(text: string): { readonly marked: string; readonly sources: string[] } {
  const sources: string[] = [];
  let [marked, end] = ["", 0];
  for (let match = STRING_OR_LONG.exec(text); match !== null; match = STRING_OR_LONG.exec(text)) {
    const [source] = match;
    if (source === '"') STRING_OR_LONG.lastIndex = endOfString(text, match.index) + 1;
    else if (NUMBER.test(source)) {
      marked += `${text.slice(end, match.index)}${FIRST_PLACEHOLDER + sources.length}`;
      sources.push(source);
      end = match.index + source.length;
    }
  }
  return { marked: marked + text.slice(end), sources };
}

/** Writes JSON text. Bigints are written as integers. */
export function writeJson(value: Json): string {
  try {
    return JSON.stringify(value);
  } catch {
    // `JSON.stringify` can fail here only because the value contains a bigint, so use the slower serializer that supports bigints.
    return writeExactJson(value);
  }
}

/** As `writeJson`. It is slower for plain values, but far faster for many decimals. */
export function writeExactJson(value: Json): string {
  if (typeof value === "bigint") return value.toString();
  if (value instanceof Decimal) return value.json;
  if (typeof value !== "object" || value === null) return JSON.stringify(value);
  // Concatenation is lazy. `join` would copy a long string again at each level of nesting.
  let text = "";
  if (Array.isArray(value)) {
    for (const item of value) text += `${text && ","}${writeExactJson(item) ?? "null"}`;
    return `[${text}]`;
  }
  for (const [key, item] of Object.entries(value))
    if (item !== undefined) text += `${text && ","}${JSON.stringify(key)}:${writeExactJson(item)}`;
  return `{${text}}`;
}

/** Valid JSON without the white space between its tokens. */
export function compactJson(text: string): string {
  let [kept, from] = ["", 0];
  for (let at = 0; at < text.length; at++) {
    const code = text.charCodeAt(at);
    if (code === QUOTE) at = endOfString(text, at);
    else if (code <= SPACE) {
      kept += text.slice(from, at);
      from = at + 1;
    }
  }
  return kept + text.slice(from);
}

const SPACE = 32;
const QUOTE = 34;
const BACKSLASH = 92;

/** The deepest nesting of brackets in JSON text, ignoring brackets inside strings. */
function depthOf(text: string): number {
  let depth = 0;
  let deepest = 0;
  for (let i = 0; i < text.length; i++) {
    const code = text.charCodeAt(i);
    if (code === QUOTE) {
      i = endOfString(text, i);
    } else if (code === 91 || code === 123) {
      depth += 1;
      if (depth > deepest) deepest = depth;
    } else if (code === 93 || code === 125) {
      depth -= 1;
    }
  }
  return deepest;
}

/** Position of the closing quote of the JSON string that begins at `start`. */
function endOfString(text: string, start: number): number {
  let end = text.indexOf('"', start + 1);
  while (end > 0) {
    let slashes = 0;
    while (text.charCodeAt(end - 1 - slashes) === BACKSLASH) slashes += 1;
    if (slashes % 2 === 0) return end;
    end = text.indexOf('"', end + 1);
  }
  return text.length;
}
