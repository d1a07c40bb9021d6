// The functions that statements have beyond DuckDB's own, and those that rewritten statements call.

import { decodeText, encodeText } from "../../../../base/lib/codecs/bytes.ts";
import { JsonScanner } from "../../../../base/lib/json/json-scanner.ts";
import { toNumber, toTime } from "../../../operators/mod.ts";
import type { Database } from "./duckdb.ts";
import type { Structure } from "./field-types.ts";
import type { Finding, Misleading } from "./guards/misleading.ts";
import { GUARDS } from "./guards/table.ts";
import { HALF_PAIR, withoutMark } from "./stage.ts";
import { callOf, folded, functionOf, type Node, stringOf } from "./tree.ts";

const IS_NUMBER =
  "regexp_matches(typeof(x), '^(U?(TINY|SMALL|BIG|HUGE)?INT(EGER)?|DOUBLE|FLOAT|DECIMAL.*)$')";

/**
 * Functions that only choose a type by that of their argument, for `cast_to_type`. A macro with typed parameters cannot, since it
 * does not see the type of an aggregate or an alias. Any number fits `double`, and the types not listed keep theirs.
 */
const CHOICES = {
  time_type: { double: "timestamptz", varchar: "timestamptz" },
  continuous_type: { double: "double", varchar: "varchar", timestamptz_ns: "timestamptz_ns" },
  day_type: { timestamp: "date", timestamptz: "date" },
} as const;
const KEPT = {
  date: "date",
  time: "time",
  timetz: "timetz",
  timestamp: "timestamp",
  timestamptz: "timestamptz",
  interval: "interval",
} as const;

const MACROS = [
  // Without a column of their name, these would give the word `duckdb`. With a parameter, they give an error.
  ...["user", "current_user", "session_user", "current_role"].map((name) => `"${name}"(x) as x`),
  `to_number(x) as read_number(x::varchar, '.')::double, (x, mark) as read_number(x::varchar, mark)::double`,
  `unix_time(x) as case
    when x >= 1e12 and x < 1e13 then to_timestamp(x / 1000)
    when x >= 1e9 and x < 1e10 then to_timestamp(x)
    else read_time(x::varchar, 'number')::timestamptz end`,
  `to_time(x) as if(${IS_NUMBER}, unix_time(try_cast(x as double)), read_time(x::varchar, '')::timestamptz),
    (x, day_order) as read_time(x::varchar, day_order)::timestamptz`,
  `known_time(x) as coalesce(to_time(x), if(nullif(x::varchar, '') is null, null, error('This is no time: ' || x::varchar)))`,
  `time_of(x) as if(${IS_NUMBER} or typeof(x) = 'VARCHAR', cast_to_type(known_time(x), time_type(x)), cast_to_type(x, time_type(x)))`,
  // A date without a time of day is the same in every zone.
  `local_time(x, zone) as if(typeof(x) = 'DATE', try_cast(x as timestamp), timezone(zone, time_of(x)::timestamptz))`,
  `date_trunc(unit, x) as system.main.date_trunc(unit, time_of(x)),
    (unit, x, zone) as system.main.date_trunc(unit, local_time(x, zone))`,
  `date_part(unit, x) as system.main.date_part(unit, time_of(x)),
    (unit, x, zone) as system.main.date_part(unit, local_time(x, if(lower(unit) = 'epoch', 'UTC', zone)))`,
  `unixepoch(x) as floor(epoch(time_of(x)))::bigint, () as floor(epoch(now()))::bigint`,
  `is_coarse(x) as regexp_matches(typeof(x), '^(U?(TINY|SMALL|BIG|HUGE)?INT(EGER)?|DECIMAL.*,(1?[0-7]|8|9)[)])$')`,
  `is_text(x) as typeof(x) in ('VARCHAR', 'JSON')`,
  `is_date(x) as typeof(x) = 'DATE'`,
  `is_json(x) as typeof(x) = 'JSON'`,
  `as_decimal(x) as x::decimal(38, 18)`,
  `as_double(x) as x::double`,
  // A float that was computed has an error that is no digit of its own: relative in 0.1 * 3, and of the operands in 100.1 - 100.
  `float_error(x, rounded) as greatest(if(typeof(x) = 'FLOAT', 1e-7, 1e-14) * abs(try_cast(x as double)), if(rounded = 0, 0, 1e-10))`,
  String.raw`has_more_decimals(x, rounded) as if(typeof(x) in ('DOUBLE', 'FLOAT') or regexp_matches(x::varchar, '[eE]'),
    abs(try_cast(x as double) - rounded::double) > float_error(x, rounded),
    rounded is not null and regexp_matches(x::varchar, '\.\d{3}0*[1-9]'))`,
  `unrounded(x, rounded) as if(has_more_decimals(x, rounded), refuse_numeric(x::varchar)::decimal(18, 3), rounded)`,
  // A macro copies its argument to each use, so nested casts would multiply. A lambda gets it once, and an error shows its name.
  `as_numeric(x) as list_transform([x], lambda expression: unrounded(expression, expression::decimal(18, 3)))[1]`,
  `try_numeric(x) as list_transform([x], lambda expression: unrounded(expression, try_cast(expression as decimal(18, 3))))[1]`,
  `as_time(x) as x::timestamptz`,
  `unquoted(x) as if(x::varchar ^@ '"', json_extract_string(x::varchar, '$'), x::varchar)`,
  `day_of(x) as cast_to_type(x, day_type(x))`,
  `continuous(x) as cast_to_type(x, continuous_type(x))`,
  `utf8_of(x) as if(encode(decode(x, 'replace')) = x, decode(x, 'replace'), null)`,
  `text_of(x) as if(typeof(x) = 'BLOB', utf8_of(try_cast(x as blob)), x::varchar)`,
  `not_struct(x) as if(regexp_matches(typeof(x), 'STRUCT\\(|TIME.*\\]'),
    error(${stringOf(GUARDS.structAsJson.message())}), x)`,
  `json_of(x) as if(typeof(x) in ('BLOB', 'VARCHAR'), if(json_valid(text_of(x)), text_of(x), null), to_json(not_struct(x))::varchar)`,
  `no_number(x, path) as if(json_type(json_extract(x, path)) in ('BIGINT', 'UBIGINT', 'DOUBLE'),
    error(${stringOf(GUARDS.numberAsText.message())}),
    json_extract_string(x, path))`,
];

/** The macros of one statement, which each read a value `v`. Equal calls must stay equal, as in `select` and `group by`. */
export class Macros {
  readonly definitions: string[] = [];
  readonly misleading: Misleading[] = [];
  readonly #names = new Map<string, string>();

  /** @param findings The misleading strings in the macro's result, which has the type `type`. */
  callOf(body: string, operand: Node, type: Structure, findings: readonly Finding[]): Node {
    const name = this.#names.getOrInsertComputed(JSON.stringify([body, findings]), () => {
      const fresh = `read_${this.definitions.length}`;
      const source = { type, isCall: (node: Node): boolean => functionOf(node) === fresh };
      this.definitions.push(`${fresh}(v) as ${body}`);
      this.misleading.push(...findings.map((finding) => ({ source, ...finding })));
      return fresh;
    });
    return callOf(name, operand);
  }
}

/** Defines the functions that macros call. */
export function defineFunctions(database: Database): void {
  database.define("read_number", 2, (text, mark) => toNumber(text, mark)?.toString());
  database.define("read_time", 2, (text, order) =>
    toTime(order === "number" ? Number(text) : text, order),
  );
  database.define("exact_json", 2, exactJson);
  // DuckDB's own `error` is volatile, which a window's order, a repeated alias and `try` do not allow.
  database.define("refuse_numeric", 1, () => {
    throw new Error(GUARDS.longNumeric.message());
  });
  for (const [name, types] of Object.entries(CHOICES))
    database.declare(name, { ...KEPT, ...types });
}

/** Defines the macros that some SQL calls, since each takes a millisecond. */
export function defineMacros(database: Database, sql: string, more: Macros): void {
  // A macro calls only earlier ones.
  const needed: string[] = [];
  const text = folded(sql);
  for (const macro of [...MACROS, ...more.definitions].reverse()) {
    const name = /\w+/.exec(macro)?.[0] ?? "";
    if ([text, ...needed].some((caller) => caller.includes(name))) needed.unshift(macro);
  }
  for (const macro of needed) database.run(`create or replace macro ${macro}`);
}

const STRING_OR_NUMBER = /"(?:[^"\\]|\\.)*"|[\d.eE+-]{17,}/g;

/**
 * Rewrites JSON so that DuckDB parses it; undefined if it is no JSON. Half of a surrogate pair becomes the replacement character.
 * @param mark Unless it is `none`, long fractions become strings that begin with it. DuckDB does not round those.
 */
function exactJson(text: string, mark: string): string | undefined {
  if (!/^\ufeff?\s*(?:[{["]|[\w.+-]+\s*$)/.test(text)) return undefined;
  const json = new JsonScanner(withoutMark(encodeText(text)));
  try {
    json.value();
    json.end();
  } catch {
    return undefined;
  }
  const whole = decodeText(json.out.subarray(0, json.length)).replace(HALF_PAIR, (all, half) =>
    half === undefined ? all : "\\ufffd",
  );
  if (mark === "none") return whole;
  return whole.replace(STRING_OR_NUMBER, (all) => (/^[^"]*\./.test(all) ? `"${mark}${all}"` : all));
}
