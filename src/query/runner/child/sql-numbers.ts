// The numbers of records as SQLite's JSON functions see them: it has 64-bit integers and doubles, and ranks any text above
// any number.

import { Decimal } from "../../../base/lib/decimal.ts";
import { type Json, writeJson } from "../../../base/lib/json.ts";

/** Writes a decoded record as JSON in which every decimal is a number, also those that a query returns as texts. */
export const writeForSql = (value: Json): string =>
  hasDecimal(value) ? writeDecimals(value) : writeJson(value);

const hasDecimal = (value: Json): boolean =>
  typeof value === "object" &&
  value !== null &&
  (value instanceof Decimal || Object.values(value).some(hasDecimal));

function writeDecimals(value: Json): string {
  if (value instanceof Decimal) return value.toString();
  if (typeof value !== "object" || value === null) return writeJson(value);
  if (Array.isArray(value)) return `[${value.map(writeDecimals).join(",")}]`;
  const members = Object.entries(value).map(
    ([key, item]) => `${JSON.stringify(key)}:${writeDecimals(item)}`,
  );
  return `{${members.join(",")}}`;
}
