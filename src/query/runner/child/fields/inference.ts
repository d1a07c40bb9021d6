// Infers the type of a field from all of its values, and converts them. A type that would lose a digit or a value is not taken.

import { Decimal, plainNumberIn } from "../../../../base/lib/decimal.ts";
import { writeJson } from "../../../../base/lib/json.ts";
import { isAmbiguousDate } from "../../../../base/lib/time-text.ts";
import { dayOf, excerptOf, sqlTime, type Value } from "../../../operators/mod.ts";
import type { Cell } from "../row-writer.ts";
import { isRounded } from "../sql-numbers.ts";

/** The type of a field's column. `date` is a time without a time of day. */
export type FieldType = "number" | "boolean" | "time" | "date" | "text" | "json";

/** The values of a field as a column. */
export interface Typed {
  readonly type: FieldType;
  /** The type in `create table`, by which SQLite converts what the column is compared with. */
  readonly declared: "integer" | "real" | "numeric" | "text";
  /** For times with the year last: `dmy` or `mdy`. */
  readonly order?: string | undefined;
  /** Set if no value tells the type. */
  readonly isBlank?: true | undefined;
  readonly cells: readonly Cell[];
  /** What a reader should know. It continues the name of the field. */
  readonly caveat?: string | undefined;
}

/** So many values tell whether a column of text is mostly something else. */
const JUDGED_MAX = 200;
const FLAG = /^(?:true|false)$/i;
/** Digits that are no number: they have a leading zero, or are too many. */
const CODE = /^\d+$/;
/** `to_time` reads these, but they can as well be months, numbers or versions. */
const NO_TIME = /^(?:\d{4}-\d\d|[\d.]{1,8}|\d+(?:\.\d+)?|\d\d?([.-])\d\d?\1\d\d|".*)$/;

/** A short text with a year and a time of day, and with no word but short ones. */
const LIKE_TIME = /^(?=.{12,60}$)(?=.*\b(?:19|20)\d\d\b)(?!.*\p{L}{10}).*\b\d\d?:\d\d\b/u;

const isEmpty = (value: Value): boolean => value === null || value === "";
const isNested = (value: Value): boolean =>
  typeof value === "object" && value !== null && !(value instanceof Decimal);

type Convert = (value: Value) => Cell | undefined;

const asNumber: Convert = (value) => {
  if (typeof value === "number") return value;
  if (typeof value === "bigint") return BigInt.asIntN(64, value) === value ? value : undefined;
  if (value instanceof Decimal) return value.double;
  return typeof value === "string" && plainNumberIn(value) !== undefined
    ? Number(value)
    : undefined;
};

const asFlag: Convert = (value) => {
  if (typeof value === "boolean") return Number(value);
  return typeof value === "string" && FLAG.test(value) ? Number(value.length === 4) : undefined;
};

const asTime =
  (order?: string): Convert =>
  (value) =>
    typeof value === "string" && !NO_TIME.test(value) ? sqlTime(value, order) : undefined;

const asText = (value: Value): Cell => {
  if (typeof value === "string" || value === null) return value;
  return value instanceof Decimal ? value.toString() : writeJson(value);
};

/** All values converted, with empty ones as null; undefined if one does not convert. */
function converted(values: readonly Value[], convert: Convert): Cell[] | undefined {
  const cells: Cell[] = [];
  let [last, cell]: [Value, Cell | undefined] = [null, null];
  for (const value of values) {
    if (value !== last) cell = isEmpty(value) ? null : convert(value);
    if (cell === undefined) return undefined;
    last = value;
    cells.push(cell);
  }
  return cells;
}

/** Versions such as 1.1 and 1.10 look like numbers. */
function caveatOfMerged(values: readonly Value[]): string | undefined {
  const padded = new Map<string, string>();
  for (const value of values)
    if (
      typeof value === "string" &&
      value.endsWith("0") &&
      value.includes(".") &&
      padded.size < JUDGED_MAX
    )
      padded.set(`${Number(value)}`, value);
  const short =
    padded.size > 0 && values.find((value) => typeof value === "string" && padded.has(value));
  return short
    ? `has the strings ${excerptOf(short)} and ${excerptOf(padded.get(`${short}`) ?? null)}, which count as one number: ->> keeps them apart`
    : undefined;
}

function numbers(values: readonly Value[], isReal: boolean): Typed | undefined {
  const cells = converted(values, asNumber);
  if (cells === undefined) return undefined;
  const hasFraction =
    isReal ||
    cells.some((cell) => typeof cell === "number" && !Number.isSafeInteger(cell)) ||
    values.some((value) => typeof value === "string" && value.includes("."));
  // A column of type `real` would round long integers.
  const real = cells.some((cell) => typeof cell === "bigint") ? "numeric" : "real";
  const long = values.find((value) => value instanceof Decimal && isRounded(value));
  const caveat = long && `has decimals of over 15 digits, such as ${long}, which are rounded`;
  return {
    type: "number",
    declared: hasFraction ? real : "integer",
    cells,
    caveat: (caveat as string | undefined) ?? caveatOfMerged(values),
  };
}

function times(values: readonly Value[]): Typed | undefined {
  const plain = converted(values, asTime());
  const orders = plain
    ? []
    : ["dmy", "mdy"].map((order) => ({ order, cells: converted(values, asTime(order)) }));
  const [first, other] = plain
    ? [{ order: undefined, cells: plain }]
    : orders.filter(({ cells }) => cells);
  if (first?.cells === undefined) return undefined;
  // Both orders fit, which matters unless day and month are always equal.
  if (other?.cells?.some((cell, row) => cell !== first.cells?.[row])) return undefined;
  const isDays = values.every((value) => !/:|\dT\d/.test(`${value}`));
  const cells = isDays ? first.cells.map((cell) => cell && dayOf(cell as string)) : first.cells;
  return { type: isDays ? "date" : "time", declared: "text", order: first.order, cells };
}

/** Why a column of text may not be what its reader takes it for. */
function caveatOfText(filled: readonly Value[]): string | undefined {
  const step = Math.ceil(filled.length / JUDGED_MAX);
  const judged = Array.from(
    { length: Math.ceil(filled.length / step) },
    (_, i) => filled[i * step] as Value,
  );
  const huge = filled.find((value) => typeof value === "bigint" && asNumber(value) === undefined);
  if (huge !== undefined) return `has integers beyond 2^63, such as ${huge}, so it is text`;
  const isUnclear = (value: Value): boolean => typeof value === "string" && isAmbiguousDate(value);
  if (2 * judged.filter(isUnclear).length >= judged.length)
    return `has dates such as ${excerptOf(judged.find(isUnclear) ?? null)}, whose order of day and month is unclear, so it is text: read it with to_time(…, 'dmy') or to_time(…, 'mdy')`;
  const unlike = filled.find((value) => typeof value !== "string");
  for (const convert of [asNumber, asFlag, asTime()]) {
    const fits = (value: Value): boolean => convert(value) !== undefined;
    const isMeant =
      (unlike !== undefined && fits(unlike)) || 2 * judged.filter(fits).length >= judged.length;
    const isOdd = (value: Value): boolean =>
      !fits(value) && (unlike !== undefined || !CODE.test(`${value}`));
    const odd = isMeant ? filled.find(isOdd) : undefined;
    if (odd !== undefined) return mixed(filled.find(fits) ?? null, odd);
  }
  if (unlike !== undefined) return mixed(unlike, filled.find((value) => !isNested(value)) ?? null);
  const unread = judged.filter((value) => LIKE_TIME.test(`${value}`));
  return 2 * unread.length >= judged.length
    ? `has times such as ${excerptOf(unread[0] ?? null)}, which cannot be read, so it is text`
    : undefined;
}

const mixed = (one: Value, other: Value): string =>
  `has mixed values, such as ${excerptOf(one)} and ${excerptOf(other)}, so it is text`;

/** Makes a column of the values of a field. @param isReal Whether whole numbers are written with a fraction. */
export function typed(values: readonly Value[], isReal = false): Typed {
  const text = (type: FieldType, caveat?: string): Typed => ({
    type,
    declared: "text",
    cells: values.map(asText),
    caveat,
  });
  if (values.every(isEmpty)) return { ...text("text"), isBlank: true };
  if (values.every((value) => value === null || isNested(value))) return text("json");
  const flags = converted(values, asFlag);
  if (flags !== undefined) return { type: "boolean", declared: "integer", cells: flags };
  return (
    numbers(values, isReal) ??
    times(values) ??
    text(
      "text",
      caveatOfText(values.some(isEmpty) ? values.filter((value) => !isEmpty(value)) : values),
    )
  );
}
