// Checks parameters and bodies of requests against schemas, and builds the error message when they do not fit.

import * as v from "valibot";
import { measureJson } from "../../../base/lib/json/json-shape.ts";
import { fail, type Result, succeed } from "../../../base/lib/result.ts";
import { type Refusal, refuse } from "../../../base/model/errors.ts";
import { cutText, invalidParameter } from "../../../base/model/invalid-parameter.ts";
import { bodyAsUtf8, parseBody } from "./body-text.ts";
import { jsonLimitsOf, shapeRefusal } from "./json-limits.ts";
import { RepeatedMember, strayMembers } from "./unknown-members.ts";
import { withUrlFields } from "./url-fields.ts";

/** Maximum number of missing fields that an error names. */
const MISSING_MAX = 20;
/** Validation of a value with more items than this ends at its first issue: each issue is an object with its whole path. */
const ALL_ISSUES_ITEMS_MAX = 500;

const nameOf = (issue: v.BaseIssue<unknown>): string =>
  issue.path?.map((item) => cutText(String(item.key))).join(".") ?? "body";

/** What JSON writes without quotes. */
const LITERAL = /^(?:-?\d[\d.]*|true|false|null)$/;
const TOPIC_NAMES = new Set(["topic", "name", "source.topic", "left.topic", "right.topic"]);
const SOURCE_NAMES = new Set(["source", "left", "right"]);

/** Whether a Valibot validation issue is about a missing value. An empty topic name counts as missing. */
const isMissing = (issue: v.BaseIssue<unknown>): boolean =>
  issue.input === undefined || (issue.input === "" && TOPIC_NAMES.has(nameOf(issue)));

function refusalOf(issues: readonly v.BaseIssue<unknown>[], isJson: boolean): Refusal {
  const names = [...new Set(issues.filter(isMissing).map(nameOf))].slice(0, MISSING_MAX);
  if (names.length > 0) {
    const [only] = names;
    if (names.length === 1 && TOPIC_NAMES.has(only ?? "")) return refuse("missing_topic");
    if (names.some((name) => SOURCE_NAMES.has(name)))
      return refuse("missing_source", `Source is required: ${names.join(", ")}`);
    if (names.includes("on")) return refuse("missing_join_keys");
    return refuse("missing_fields", `Required fields are missing: ${names.join(", ")}`, {
      missing: names,
    });
  }
  const [issue] = issues;
  if (issue === undefined) return refuse("invalid_parameter");
  const { input, message } = issue;
  const isQuoted = isJson && typeof input === "string" && LITERAL.test(input);
  return invalidParameter(nameOf(issue), isQuoted ? `the text "${input}"` : input, message);
}

/** The violated rule in words, for a schema without its own error message. The text continues a sentence that begins with "it". */
function ruleOf({ expected }: v.BaseIssue<unknown>): string {
  if (expected === "Object") return "must be an object";
  if (expected === "Array") return "must be a list";
  return `must be ${expected}`;
}

/** Subtracts the items of a value from `room`, and stops below 0. */
function itemsLeft(input: unknown, room: number): number {
  let left = room - 1;
  if (typeof input !== "object" || input === null) return left;
  for (const item of Array.isArray(input) ? input : Object.values(input)) {
    if (left < 0) break;
    left = itemsLeft(item, left);
  }
  return left;
}

/** Validates a value from a request against a schema. @param isJson Whether it comes from JSON, where `"4"` is not `4`. */
export function check<Out>(
  schema: v.GenericSchema<unknown, Out>,
  input: unknown,
  isJson = false,
): Result<Out, Refusal> {
  const abortEarly = itemsLeft(input, ALL_ISSUES_ITEMS_MAX) < 0;
  const parsed = v.safeParse(schema, input, { message: ruleOf, abortEarly });
  return parsed.success ? succeed(parsed.output) : fail(refusalOf(parsed.issues, isJson));
}

/** A schema of an object whose entries are the URL parameters of a route. */
export type ParameterSchema = v.ObjectSchema<v.ObjectEntries, undefined>;

/** Reads the undecoded values of the query parameters that `schema` defines. Unknown and empty parameters are ignored. */
function rawQuery(url: string, schema: ParameterSchema): Result<Record<string, string>, Refusal> {
  const values: Record<string, string> = {};
  const start = url.indexOf("?");
  if (start < 0) return succeed(values);
  for (const pair of url.slice(start + 1).split("&")) {
    const equals = pair.indexOf("=");
    const name = equals < 0 ? pair : pair.slice(0, equals);
    if (!Object.hasOwn(schema.entries, name)) continue;
    const value = equals < 0 ? "" : pair.slice(equals + 1);
    if (value === "") continue;
    if (Object.hasOwn(values, name))
      return fail(invalidParameter(name, value, "must not be repeated"));
    values[name] = value;
  }
  return succeed(values);
}

/** Validates the query parameters of a request URL against a schema. */
export function checkQuery<Schema extends ParameterSchema>(
  schema: Schema,
  url: string,
): Result<v.InferOutput<Schema>, Refusal> {
  const raw = rawQuery(url, schema);
  return raw.ok ? check(schema as v.GenericSchema<unknown, v.InferOutput<Schema>>, raw.value) : raw;
}

/** Validates the path parameters of a request against a schema. */
export function checkPath<Schema extends ParameterSchema>(
  schema: Schema,
  params: Readonly<Record<string, string>>,
): Result<v.InferOutput<Schema>, Refusal> {
  return check(schema as v.GenericSchema<unknown, v.InferOutput<Schema>>, params);
}

/**
 * Validates a JSON request body against a schema, whatever its content type. Checks the limits of that schema before it parses.
 * @param parse Parses the body's text; throws when it is not JSON.
 * @param url If given, its parameters count as fields of the body.
 * @param contentType Only its charset counts.
 */
export function checkJson<Out>(
  schema: v.GenericSchema<unknown, Out>,
  saved: Uint8Array,
  parse: (text: string) => unknown = JSON.parse,
  url?: string,
  contentType?: string | null,
): Result<Out, Refusal> {
  const utf8 = bodyAsUtf8(saved, contentType);
  if (!utf8.ok) return utf8;
  const bytes = utf8.value;
  const max = jsonLimitsOf(schema);
  const repeated = new RepeatedMember(bytes);
  const refusal = shapeRefusal("Request body", measureJson(bytes, 0, max, repeated.visit), max);
  if (refusal !== undefined) return fail(refusal);
  const parsed = parseBody(bytes, parse);
  if (parsed.ok && repeated.name !== undefined) return fail(repeatedRefusal(repeated.name));
  const value = url === undefined ? parsed : withUrlFields(schema, parsed, bytes.length === 0, url);
  return value.ok ? checkParsed(schema, value.value) : value;
}

/** The refusal of a body that has a member twice. */
export const repeatedRefusal = (name: string): Refusal =>
  refuse("invalid_parameter", `Parameter ${name} is repeated`, { parameter: name });

/** The schema for a route that takes no body. Many clients send an empty object with every POST. */
export const NoBody = v.object({});

/** Validates a parsed request body against a schema, and refuses a member that the schema does not have. */
export function checkParsed<Out>(
  schema: v.GenericSchema<unknown, Out>,
  value: unknown,
): Result<Out, Refusal> {
  if (typeof value !== "object" || value === null || Array.isArray(value)) {
    return fail(refuse("invalid_json"));
  }
  const [stray] = strayMembers(schema, value);
  if (stray !== undefined) return fail(invalidParameter(stray.name, stray.value, stray.rule));
  return check(schema, value, true);
}
