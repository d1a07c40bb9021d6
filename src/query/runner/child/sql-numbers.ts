// The numbers of records as SQLite's JSON functions see them: it has 64-bit integers and doubles, and ranks any text above
// any number.

import { Decimal } from "../../../base/lib/decimal.ts";
import { type Json, writeJson } from "../../../base/lib/json.ts";

/** More than the 15 significant digits that every double keeps. */
const LONG_DIGITS = /[1-9](?:\.?\d){14,}\.?[1-9]/;

/** Whether a decimal has a fraction that SQLite rounds. */
export function isRounded(value: Decimal): boolean {
  const text = value.toString();
  return text.length > 16 && text.includes(".") && LONG_DIGITS.test(text);
}

/** Gets the name of a field with a fraction that SQLite rounds. */
type OnRounded = (field: string) => void;

/** Writes a decoded record as JSON in which every decimal is a number, also those that a query returns as texts. */
export const writeForSql = (value: Json, onRounded?: OnRounded): string =>
  hasDecimal(value) ? writeDecimals(value, "value", onRounded) : writeJson(value);

const hasDecimal = (value: Json): boolean =>
  typeof value === "object" &&
  value !== null &&
  (value instanceof Decimal || Object.values(value).some(hasDecimal));

function writeDecimals(value: Json, field: string, onRounded: OnRounded | undefined): string {
  if (value instanceof Decimal) {
    if (isRounded(value)) onRounded?.(field);
    return value.toString();
  }
  if (typeof value !== "object" || value === null) return writeJson(value);
  if (Array.isArray(value))
    return `[${value.map((item) => writeDecimals(item, field, onRounded)).join(",")}]`;
  const members = Object.entries(value).map(
    ([key, item]) => `${JSON.stringify(key)}:${writeDecimals(item, key, onRounded)}`,
  );
  return `{${members.join(",")}}`;
}
