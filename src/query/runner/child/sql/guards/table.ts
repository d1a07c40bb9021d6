// The guards: the statements that are refused, most of them because DuckDB would give a wrong answer without an error.
//
// Each rule has a name, an `example` that it refuses, and the `advised` form that its message leads to. A test runs both, and the
// manual lists both. They read a topic `t` with records like this one, and a topic `u` whose records have only an `id`:
//
//   {"id":1, "fee":"9.50", "price":"20.50", "rate":"0.0000000004", "odd":"n/a", "key":"k",
//    "at":"2024-05-01T10:00:00Z", "tags":["a"], "trade":{"b":1,"B":2}}
//
// Three kinds of code find them: `traps.ts` in the syntax tree, `orders.ts` in DuckDB's plan, and the code that gives fields their
// names and types. The last three rules depend on values, so macros raise them while the statement runs (`functions.ts`).

import type { Refused } from "../../refused.ts";
import { invalid } from "../tree.ts";

interface Guard {
  readonly example: string;
  readonly advised: string;
  message(...parts: string[]): string;
}

/** The rules, by name. */
export const GUARDS = {
  absentField: {
    example: "select count(err) from t",
    advised: "select count(json_extract_string(value, '$.err')) from t",
    message: (name, advice) => `No record that was read has the field ${name}. ${advice}`,
  },
  builtInName: {
    example: "select max(key) from t",
    advised: "select max(field_key) from t",
    message: (name, table) =>
      `${name} is both a field of ${table} and a built-in column: write field_${name} for the field, or _${name} for the column`,
  },
  caseTwins: {
    example: "select sum(trade.b), sum(trade.B) from t",
    advised: "select sum(value->>'$.trade.b'), sum(value->>'$.trade.B') from t",
    message: (paths) => `Fields differ only in case, which SQL ignores: write ${paths}`,
  },
  outerName: {
    example: "select count(*) from t where exists (from u where fee is null)",
    advised: "select count(*) from t where exists (from u where u.fee is null)",
    message: (name, table) =>
      `${name} can mean a field that the records read of ${table} lack, or that of another table: write its table before it`,
  },
  naturalJoin: {
    example: "select count(*) from t natural join u",
    advised: "select count(*) from t join u using (id)",
    message: () =>
      "A natural join would compare the built-in columns too: name the fields with using",
  },
  mixedTypes: {
    example: "select sum(odd) from t",
    advised: "select sum(try_cast(odd as double)) from t",
    message: (field, examples, type) =>
      `${field} has values such as ${examples}, which have no common type. Write (${field})::varchar for their text, or try_cast(${field} as ${type}), which is null for what is no number`,
  },
  textOrder: {
    example: "select max(fee) from t",
    advised: "select max(to_number(fee)) from t",
    message: (strings, advice) => `${strings}, which would be ordered as text. ${advice}`,
  },
  textBound: {
    example: "select count(*) from t where price < '100'",
    advised: "select count(*) from t where to_number(price) < 100",
    message: (strings, bound, advice) =>
      `${strings}, which would be ordered as text against ${bound}. ${advice}`,
  },
  oddConstant: {
    example: "select fee, b'10' from t order by id",
    advised: "select fee::varchar, '10'::varchar::bit from t order by id",
    message: () =>
      "Cannot check the order of texts in a statement with a constant bit string, or an integer of over 38 digits: write it as a string with two casts, as in '10'::varchar::bit",
  },
  jsonOrder: {
    example: "select max(value->'id') from t",
    advised: "select max((value->'id')::bigint) from t",
    message: () =>
      "JSON would be ordered as text, with its quotes: cast it to a number, or to varchar for the order of texts, or read its string with ->>'$'",
  },
  jsonLike: {
    example: "select count(*) from t where value->'fee' like '9%'",
    advised: "select count(*) from t where value->'fee'->>'$' like '9%'",
    message: () => "JSON would be matched as text, with its quotes: read its string with ->>'$'",
  },
  listIndexZero: {
    example: "select min(tags[0]) from t",
    advised: "select min(tags[1]) from t",
    message: () => "The first item of a list is [1], and that of JSON is ->>0",
  },
  timestampOffset: {
    example: "select timestamp '2024-05-01 12:00:00+02'",
    advised: "select timestamptz '2024-05-01 12:00:00+02'",
    message: (text) => `A timestamp drops the offset of '${text}': write timestamptz`,
  },
  timeInRow: {
    example: "select id from t where (at, id) = ('2024-05-01T10:00Z', 1)",
    advised: "select id from t where (at, id) = ('2024-05-01T10:00Z'::timestamptz, 1)",
    message: (text) =>
      `Here '${text}' would be compared as text: cast it to timestamptz, date or varchar`,
  },
  localTime: {
    example: "select count(*) from t where date_trunc('day', at, 'CET') < at",
    advised: "select count(*) from t where date_trunc('day', at, 'CET') at time zone 'CET' < at",
    message: () =>
      "date_trunc with a zone gives a local time, which compares only with a constant without an offset. Write date_trunc('day', x, zone) at time zone zone for the moment itself",
  },
  computedFormat: {
    example: "select min(strftime(at, '%Y' || '-%m')) from t",
    advised: "select min(strftime(at, '%Y-%m')) from t",
    message: () => "strftime needs its format as one plain string, as in strftime(at, '%Y-%m')",
  },
  textAfterNanos: {
    example: "select min(strftime(at, '%S.%nZ')) from t",
    advised: "select min(strftime(at, '%S.%n') || 'Z') from t",
    message: () => "strftime garbles what follows %n: write strftime(at, '%S.%n') || 'Z'",
  },
  toChar: {
    example: "select min(to_char(at, 'YYYY-MM')) from t",
    advised: "select min(strftime(at, '%Y-%m')) from t",
    message: () =>
      "There is no to_char: write strftime(at, '%Y-%m') for a time, or printf('%.2f', x) for a number",
  },
  jsonElements: {
    example: "select count(*) from t, jsonb_array_elements(tags)",
    advised: "select count(*) from t, unnest(tags) as items(item)",
    message: (name) => `There is no ${name}: write unnest(list) as items(item)`,
  },
  nestedNumeric: {
    example: "select [0.0004]::numeric[]",
    advised: "select [0.0004]::decimal(38, 9)[]",
    message: () =>
      "Inside a list or a struct, numeric keeps only three decimals: write decimal(38, 9), or double",
  },
  longNumeric: {
    example: "select sum(rate::numeric) from t",
    advised: "select sum(rate::decimal(38, 18)) from t",
    message: () =>
      "A value has more than the three decimals that numeric keeps: give the scale, as in decimal(38, 18), or write double",
  },
  numberAsText: {
    example: "select max(json_extract_string(value, '$.id')) from t",
    advised: "select max(json_extract_string(value, '$.id')::bigint) from t",
    message: () =>
      "This ->> or json_extract_string would make text of a number: cast its result, or name the field and use unnest for a list",
  },
  structAsJson: {
    example:
      "select min(json_extract_string(place, '$.city')) from (select {'city': 'Ulm'} as place)",
    advised: "select min(place.city) from (select {'city': 'Ulm'} as place)",
    message: () =>
      "This is a struct or a list, and no longer the JSON of its record: write x.key or unnest(x), or begin the path at value",
  },
} satisfies Record<string, Guard>;

/** The name of a rule. */
export type GuardName = keyof typeof GUARDS;

/** The refusal of a statement by a rule, to be thrown. */
export const refusalBy = (name: GuardName, ...parts: string[]): Refused =>
  invalid((GUARDS[name] as Guard).message(...parts));
