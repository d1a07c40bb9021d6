// The functions that statements have beyond DuckDB's own, and those that rewritten statements call.

import { decodeText, encodeText } from "../../../../base/lib/bytes.ts";
import { JsonScanner } from "../../../../base/lib/json-scanner.ts";
import { toNumber, toTime } from "../../../operators/mod.ts";
import type { Database } from "./duckdb.ts";
import { HALF_PAIR, withoutMark } from "./stage.ts";

/** A macro with several forms takes the first whose types fit. Any number fits `double`. Only one form can have types. */
const MACROS = [
  `to_number(x) as read_number(x::varchar, '.')::double, (x, mark) as read_number(x::varchar, mark)::double`,
  `to_time(x double) as case
      when x >= 1e12 and x < 1e13 then to_timestamp(x / 1000)
      when x >= 1e9 and x < 1e10 then to_timestamp(x)
      else read_time(x::varchar, 'number')::timestamptz end,
    (x) as read_time(x::varchar, '')::timestamptz,
    (x, day_order) as read_time(x::varchar, day_order)::timestamptz`,
  `known_time(x) as coalesce(to_time(x), if(nullif(x::varchar, '') is null, null, error('This is no time: ' || x)))`,
  `time_in(x varchar) as known_time(x), (x) as x`,
  `time_of(x double) as known_time(x), (x) as time_in(x)`,
  // A date without a time of day is the same in every zone.
  `local_time(x date, zone) as x, (x, zone) as timezone(zone, time_of(x)::timestamptz)`,
  `date_trunc(unit, x) as system.main.date_trunc(unit, time_of(x)),
    (unit, x, zone) as system.main.date_trunc(unit, local_time(x, zone))`,
  `date_part(unit, x) as system.main.date_part(unit, time_of(x)),
    (unit, x, zone) as system.main.date_part(unit, local_time(x, if(lower(unit) = 'epoch', 'UTC', zone)))`,
  `unixepoch(x) as floor(epoch(time_of(x)))::bigint, () as floor(epoch(now()))::bigint`,
  `day_of(x interval) as x, (x) as x::date`,
  `continuous(x double) as x::double, (x) as x`,
  `text_of(x blob) as try(decode(x)), (x) as x`,
  `json_of(x varchar) as if(json_valid(x), x, null), (x) as x`,
  `no_number(x, path) as if(json_type(x, path) in ('BIGINT', 'UBIGINT', 'DOUBLE'),
    error('This ->> would make text of a number: cast its result, or name the field and use unnest for a list'),
    json_extract_string(x, path))`,
];

/** Defines the functions in a database. */
export function defineFunctions(database: Database): void {
  database.define("read_number", 2, (text, mark) => toNumber(text, mark)?.toString());
  database.define("read_time", 2, (text, order) =>
    toTime(order === "number" ? Number(text) : text, order),
  );
  database.define("exact_json", 2, exactJson);
  for (const macro of MACROS) database.run(`create macro ${macro}`);
}

const STRING_OR_NUMBER = /"(?:[^"\\]|\\.)*"|[\d.eE+-]{17,}/g;

/**
 * Rewrites JSON so that DuckDB parses it; undefined if it is no JSON. Half of a surrogate pair becomes the replacement character.
 * @param isLong Whether long fractions become strings, which DuckDB converts without rounding.
 */
function exactJson(text: string, isLong: string): string | undefined {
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
  if (isLong !== "true") return whole;
  return whole.replace(STRING_OR_NUMBER, (all) => (/^[^"]*\./.test(all) ? `"${all}"` : all));
}
