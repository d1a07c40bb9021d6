// Keeps integers beyond 2^63 exact in SQL. SQLite reads them as doubles, so that neighbours become equal. Here each one
// gets a double of its own, in the same order and as near as possible, which `->>` returns and the reply turns back.

import { DatabaseSync, type SQLInputValue, type SQLOutputValue } from "node:sqlite";
import type { Cell } from "./row-writer.ts";
import { tokensOf } from "./sql-text.ts";

const INT64_MAX = "9223372036854775807";
const DIGITS = INT64_MAX.length;
/** A double cannot stand in for an integer with more digits. */
const DIGITS_MAX = 300;
/** Memory that one integer takes in the set and both maps, besides its digits. */
const ENTRY_BYTES = 200;
const BEFORE_NUMBER = new Set(Array.from(":,[ \t\r\n-", (sign) => sign.charCodeAt(0)));
const AFTER_NUMBER = new Set(Array.from(",]} \t\r\n", (sign) => sign.charCodeAt(0)));
/** These functions round, and their results could not be compared with exact ones. */
const ROUNDING = /^jsonb?_(?:extract|each|tree)$/i;

const INEXACT_ARITHMETIC = "Records have integers beyond 2^63: arithmetic and casts round them";
const ROUNDED =
  "Records have integers beyond 2^63, which this statement rounds: use -> for their exact digits, as a text";

const isDigit = (byte = 0): boolean => byte >= 48 && byte <= 57;
const isHuge = (digits: string): boolean =>
  digits.length <= DIGITS_MAX &&
  /^[1-9]\d*$/.test(digits) &&
  (digits.length > DIGITS || (digits.length === DIGITS && digits > INT64_MAX));

function nextDouble(value: number): number {
  const view = new DataView(new ArrayBuffer(8));
  view.setFloat64(0, value);
  view.setBigUint64(0, view.getBigUint64(0) + 1n);
  return view.getFloat64(0);
}

/** The integers beyond 64 bits in the tables of one statement. Only magnitudes are kept. */
export class HugeIntegers {
  readonly #found = new Set<string>();
  readonly #doubles = new Map<string, number>();
  readonly #digits = new Map<number, string>();
  #bytes = 0;
  #isTooMany = false;

  /** Collects the integers of a JSON text. Digits inside a string can be among them, which does no harm. */
  collect(bytes: Uint8Array, start: number, end: number): void {
    // It is enough to look at every 19th byte, because such an integer has at least 19 digits.
    for (let at = start + DIGITS - 1; at < end && !this.#isTooMany; at += DIGITS) {
      if (!isDigit(bytes[at])) continue;
      let from = at;
      while (from > start && isDigit(bytes[from - 1])) from -= 1;
      while (at < end && isDigit(bytes[at])) at += 1;
      if (at - from < DIGITS || at - from > DIGITS_MAX) continue;
      if (from > start && !BEFORE_NUMBER.has(bytes[from - 1] ?? 0)) continue;
      if (at < end && !AFTER_NUMBER.has(bytes[at] ?? 0)) continue;
      this.#add(String.fromCharCode(...bytes.subarray(from, at)));
    }
  }

  /** Gives up exactness if the integers need more memory than this. */
  limitTo(bytesMax: number): void {
    if (this.#found.size === 0 || this.#bytes <= bytesMax) return;
    this.#isTooMany = true;
    this.#found.clear();
  }

  /** Makes `->>` exact in a database. Returns the statement to run there, and what the client should know. */
  install(database: DatabaseSync, sql: string): { sql: string; warning?: string } {
    if (this.#found.size === 0 && !this.#isTooMany) return { sql };
    const tokens = [...tokensOf(sql)];
    if (tokens.some(({ text }) => ROUNDING.test(text))) return { sql, warning: ROUNDED };
    if (!sql.includes("->>")) return { sql };
    if (this.#isTooMany) return { sql, warning: ROUNDED };

    let exact = "";
    let from = 0;
    for (const { text, at } of tokens) {
      const end = at + text.length;
      if (!isHuge(text) || sql[at - 1] === "." || sql[end] === ".") continue;
      // With its sign, 2^63 is one of SQLite's integers.
      if (BigInt(text) === 2n ** 63n && sql.slice(0, at).trimEnd().endsWith("-")) continue;
      this.#add(text);
      exact += `${sql.slice(from, at)}huge_integer('${text}')`;
      from = end;
    }
    this.#assignDoubles();
    this.#defineFunctions(database);
    return { sql: exact + sql.slice(from), warning: INEXACT_ARITHMETIC };
  }

  /** Turns the doubles of a result row back into their integers. */
  restore(cells: readonly Cell[]): readonly Cell[] {
    if (this.#digits.size === 0) return cells;
    return cells.map((cell) => {
      const digits = typeof cell === "number" ? this.#digits.get(Math.abs(cell)) : undefined;
      return digits === undefined ? cell : BigInt(Number(cell) < 0 ? `-${digits}` : digits);
    });
  }

  #add(digits: string): void {
    if (!isHuge(digits) || this.#found.has(digits)) return;
    this.#found.add(digits);
    this.#bytes += ENTRY_BYTES + digits.length;
  }

  #assignDoubles(): void {
    let double = 0;
    for (const digits of [...this.#found].sort((a, b) => a.length - b.length || (a < b ? -1 : 1))) {
      // 2^63 itself is left out: its negative equals SQLite's lowest integer.
      double = Math.max(Number(digits), nextDouble(Math.max(double, 2 ** 63)));
      this.#doubles.set(digits, double);
      this.#digits.set(double, digits);
    }
  }

  #defineFunctions(database: DatabaseSync): void {
    // The built-in operators stay available in a database of their own.
    const plain = new DatabaseSync(":memory:", { readBigInts: true, returnArrays: true });
    const operator = (name: string): ((...operands: SQLInputValue[]) => SQLOutputValue) => {
      const statement = plain.prepare(`select ? ${name} ?`);
      return (...operands) => statement.get(...operands)?.[0] ?? null;
    };
    const [asValue, asJson] = [operator("->>"), operator("->")];
    const options = { deterministic: true, useBigIntArguments: true };
    database.function("huge_integer", options, (digits) => this.#doubles.get(`${digits}`) ?? null);
    database.function("->>", options, (json, path) => {
      const value = asValue(json, path);
      if (typeof value !== "number" || Math.abs(value) < 2 ** 63) return value;
      const double = this.#doubles.get(`${asJson(json, path)}`.replace("-", ""));
      return double === undefined ? value : double * Math.sign(value);
    });
  }
}
