// Fields of a JSON body that a request gives in its URL instead. An ignored filter would make the request do more than was asked.

import * as v from "valibot";
import { fail, type Result, succeed } from "../../../base/lib/result.ts";
import { type Refusal, refuse } from "../../../base/model/errors.ts";
import { invalidParameter } from "../../../base/model/invalid-parameter.ts";
import { queryUrlOf } from "../query-url.ts";

/** What JSON writes without quotes. */
const LITERAL = /^(?:0|-?[1-9]\d*|true|false)$/;

/** With any separator, also a percent-encoded one, and with a letter of `run` missing or swapped. */
const DRY_RUN = /[?&]dry(?:[-_.+]|%[\da-f]{2})?[run]{2,3}(?:=(?!(?:0|false|no|off)(?:&|$))|&|$)/i;

/** Whether a URL asks for a dry run, in any spelling. An empty value does: it may come from a variable that was not set. */
export const isDryRunUrl = (url: string): boolean => DRY_RUN.test(url);

/**
 * Adds to a parsed body the URL parameters that name its fields. Refuses one that the body or the URL contradicts.
 * @param isEmpty Whether the request has no body. It needs none if its URL has a field.
 */
export function withUrlFields(
  schema: object,
  parsed: Result<unknown, Refusal>,
  isEmpty: boolean,
  url: string,
): Result<unknown, Refusal> {
  const body = parsed.ok ? parsed.value : isEmpty && {};
  if (typeof body !== "object" || body === null || Array.isArray(body)) return parsed;
  const { entries } = schema as v.ObjectSchema<v.ObjectEntries, undefined>;
  const merged: Record<string, unknown> = { ...body };
  for (const pair of queryUrlOf(url).search.slice(1).split("&")) {
    const [name = "", raw = ""] = pair.split(/=(.*)/s);
    const field = Object.hasOwn(entries, name) ? entries[name] : undefined;
    // The route reads a dry run from the URL itself.
    if (field === undefined || name === "dry_run") continue;
    const text = decoded(name.endsWith("_b64") ? raw : raw.replaceAll("+", " "));
    if (text === undefined)
      return fail(invalidParameter(name, raw, "must be percent-encoded UTF-8"));
    const value = typed(field, text);
    if (Object.hasOwn(merged, name) && !isSameValue(field, merged[name], value))
      return fail(
        invalidParameter(name, value, "must not have two values in the URL and the body"),
      );
    merged[name] = value;
  }
  if (Object.keys(merged).length === Object.keys(body).length) return parsed;
  // Without a topic, a rule of retention would apply to all.
  if (Object.hasOwn(entries, "ttl_ms") && !Object.hasOwn(merged, "topic"))
    return fail(refuse("missing_fields", "A rule in the URL must name its topic"));
  return succeed(merged);
}

/** A field may accept several spellings of a value. */
const isSameValue = (field: v.ObjectEntries[string], one: unknown, other: unknown): boolean =>
  v.safeParse(field, one).output === v.safeParse(field, other).output;

const typed = (field: v.ObjectEntries[string], text: string): unknown =>
  !v.is(field, text) && LITERAL.test(text) ? JSON.parse(text) : text;

function decoded(text: string): string | undefined {
  try {
    return decodeURIComponent(text);
  } catch {
    return undefined;
  }
}
