// The schemas of times in URL parameters and JSON bodies. They refuse a number that looks like seconds, except as an event time:
// stored records can have any, and clients and commands copy them.

import * as v from "valibot";
import { otherUnitRule } from "../../../base/lib/text/time-number.ts";
import {
  PAST_TIME_RULE,
  type PastTime,
  pastTimeIn,
  timeInText,
} from "../../../base/lib/text/time-text.ts";
import { EVENT_TIME_MS_MAX, isNoEventTime } from "../../../base/model/record.ts";
import { integerInBody, type Parameter, parsed } from "./parameters.ts";

const SAFE_MAX = Number.MAX_SAFE_INTEGER;
const TIME_RULE = `must be a whole number from 0 to ${SAFE_MAX}, or a time with the year first, like 2025-06-01T12:00Z`;
/** The rule for `event_time_ms`, as error messages state it. */
export const EVENT_TIME_RULE = `must be a whole number from ${-EVENT_TIME_MS_MAX} to ${SAFE_MAX} other than -1, or a time with the year first, like 2025-06-01T12:00Z`;

/** Restores the `+` of a time zone: in a URL it means a space. */
const withPlus = (text: string): string =>
  text.replace(/((?:\d:\d\d|T\d{4,6})(?:[.,]\d+)? ?) (\d\d(?::?\d\d)?)$/, "$1+$2");

/** No record is older than 1970, and negative times mean "not given" internally. */
function msInText(text: string): number | undefined {
  const ms = timeInText(text);
  return ms === undefined ? undefined : Math.max(0, ms);
}

function msInQuery(text: string): number | undefined {
  if (!/^(?:\d+|-0+)$/.test(text)) return msInText(withPlus(text));
  return Number(text) <= SAFE_MAX ? Math.abs(Number(text)) : undefined;
}

const textInBody = <Out>(parse: (text: string) => Out | undefined, rule: string) =>
  v.pipe(
    v.string(rule),
    v.check((text) => parse(text) !== undefined, rule),
    v.transform((text) => parse(text) as Out),
  );

/** A URL parameter with a time, or a duration until now like `15m`. */
export const pastTimeInQuery = (description: string): Parameter<PastTime | undefined> =>
  parsed((text) => pastTimeIn(withPlus(text)), PAST_TIME_RULE, description, "15m");

/** Schema of a time, or a duration until now like `15m`, in a JSON body. */
export const pastTimeInBody = (description: string) =>
  v.pipe(textInBody(pastTimeIn, PAST_TIME_RULE), v.description(description));

/** A URL parameter with milliseconds since 1970, which may also be written as a time. */
export function timeInQuery(description: string): Parameter<number | undefined> {
  const parse = (text: string): number | undefined =>
    otherUnitRule(Number(text)) === undefined ? msInQuery(text) : undefined;
  return parsed(parse, ({ input }) => otherUnitRule(Number(input)) ?? TIME_RULE, description, {
    schema: { type: "integer", minimum: 0, maximum: SAFE_MAX },
  });
}

/** An event time is negative before 1970. */
function eventMsInText(text: string): number | undefined {
  const ms = timeInText(text);
  return ms === undefined || isNoEventTime(ms) ? undefined : ms;
}

function eventMsInQuery(text: string): number | undefined {
  if (!/^-?\d+$/.test(text)) return eventMsInText(withPlus(text));
  if (!/^-0*[1-9]/.test(text)) return msInQuery(text);
  return isNoEventTime(Number(text)) ? undefined : Number(text);
}

/** Like `timeInQuery`, for an event time: its number is negative before 1970. */
export const eventTimeInQuery = (description: string): Parameter<number | undefined> =>
  parsed(eventMsInQuery, EVENT_TIME_RULE, description, {
    schema: { type: "integer", minimum: -EVENT_TIME_MS_MAX, maximum: SAFE_MAX },
  });

const inMilliseconds = v.check(
  (ms: number) => otherUnitRule(ms) === undefined,
  ({ input }) => otherUnitRule(input) ?? TIME_RULE,
);

/** Schema of milliseconds since 1970 in a JSON body, which may also be written as a time. */
export const timeInBody = (description: string) =>
  orText(v.pipe(integerInBody(0, SAFE_MAX, description), inMilliseconds), msInText, TIME_RULE);

/** Like `timeInBody`, for an event time: its number is negative before 1970. */
export function eventTimeInBody(description: string) {
  const number = integerInBody(-EVENT_TIME_MS_MAX, SAFE_MAX, description);
  return orText(v.pipe(number, v.notValue(-1, EVENT_TIME_RULE)), eventMsInText, EVENT_TIME_RULE);
}

/** Also takes a time as a string. The OpenAPI document states only the number, so that generated clients keep their types. */
function orText<Schema extends v.GenericSchema<number>>(
  number: Schema,
  parse: (text: string) => number | undefined,
  rule: string,
): Schema {
  const text = textInBody(parse, rule);
  const run: Schema["~run"] = (dataset, config) =>
    (typeof dataset.value === "string" ? text : number)["~run"](dataset, config);
  return { ...number, "~run": run };
}
