// Checks parameters and bodies of requests against schemas, and builds the error message when they do not fit.

import * as v from "valibot";
import { fail, type Result, succeed } from "../../lib/result.ts";
import { type Refusal, refuse } from "../../model/errors.ts";
import { strayMember } from "./unknown-members.ts";

const SHOWN_CHARS_MAX = 64;

/** Formats a value as JSON for an error message. Bigints (integers beyond 2^53) become strings, since `JSON.stringify` refuses them. */
const asJson = (input: unknown): string | undefined =>
  JSON.stringify(input, (_, value: unknown) => (typeof value === "bigint" ? `${value}` : value));

/** Formats an invalid value for an error message. A number beyond 2^53 has lost its exact value and is not shown. */
function shown(input: unknown): string {
  if (input === "") return "empty";
  if (typeof input === "bigint") return `${input}`;
  if (typeof input === "number" && Math.abs(input) > Number.MAX_SAFE_INTEGER)
    return "a number beyond 2^53";
  const text = typeof input === "string" ? input : (asJson(input) ?? "nothing");
  return text.length > SHOWN_CHARS_MAX ? `${text.slice(0, SHOWN_CHARS_MAX)}…` : text;
}

const nameOf = (issue: v.BaseIssue<unknown>): string =>
  issue.path?.map((item) => String(item.key)).join(".") ?? "body";

/** The refusal of an invalid request parameter. `rule` continues a sentence that begins with "it". */
export const invalidParameter = (name: string, value: unknown, rule: string): Refusal =>
  refuse("invalid_parameter", `Parameter ${name} is ${shown(value)}: it ${rule}`, {
    parameter: name,
  });

const TOPIC_NAMES = new Set(["topic", "name", "source.topic", "left.topic", "right.topic"]);
const SOURCE_NAMES = new Set(["source", "left", "right"]);

/** Whether a Valibot validation issue is about a missing value. An empty topic name counts as missing. */
const isMissing = (issue: v.BaseIssue<unknown>): boolean =>
  issue.input === undefined || (issue.input === "" && TOPIC_NAMES.has(nameOf(issue)));

function refusalOf(issues: readonly v.BaseIssue<unknown>[]): Refusal {
  const names = [...new Set(issues.filter(isMissing).map(nameOf))];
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
  return invalidParameter(nameOf(issue), issue.input, issue.message);
}

/** The violated rule in words, for a schema without its own error message. The text continues a sentence that begins with "it". */
function ruleOf({ expected }: v.BaseIssue<unknown>): string {
  if (expected === "Object") return "must be an object";
  if (expected === "Array") return "must be a list";
  return `must be ${expected}`;
}

/** Validates a value from a request against a schema. */
export function check<Out>(
  schema: v.GenericSchema<unknown, Out>,
  input: unknown,
): Result<Out, Refusal> {
  const parsed = v.safeParse(schema, input, { message: ruleOf });
  return parsed.success ? succeed(parsed.output) : fail(refusalOf(parsed.issues));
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
 * Validates a JSON request body against a schema, whatever its content type. Refuses unknown members.
 * @param parse Parses the body's text; throws when it is not JSON.
 */
export function checkJson<Out>(
  schema: v.GenericSchema<unknown, Out>,
  bytes: Uint8Array,
  parse: (text: string) => unknown = JSON.parse,
): Result<Out, Refusal> {
  let value: unknown;
  try {
    value = parse(new TextDecoder("utf-8", { fatal: true }).decode(bytes));
  } catch (error) {
    const reason = error instanceof Error ? error.message : String(error);
    return fail(refuse("invalid_json", `Request body is not valid JSON: ${shown(reason)}`));
  }
  if (typeof value !== "object" || value === null || Array.isArray(value)) {
    return fail(refuse("invalid_json"));
  }
  const stray = strayMember(schema, value);
  if (stray !== undefined) return fail(invalidParameter(stray.name, stray.value, stray.rule));
  return check(schema, value);
}
