// Fields of a JSON body that a request gives in its URL instead. An ignored filter would make the request do more than was asked.

import * as v from "valibot";
import { nearestOf } from "../../../base/lib/nearest.ts";
import { fail, type Result, succeed } from "../../../base/lib/result.ts";
import { type Refusal, refuse } from "../../../base/model/errors.ts";
import { invalidParameter } from "../../../base/model/invalid-parameter.ts";
import { queryUrlOf } from "../query-url.ts";

/** What JSON writes without quotes. */
const LITERAL = /^(?:0|-?[1-9]\d*|true|false)$/;

/** Other words for a field, as `stemOf` gives them. */
const SYNONYMS = new Map([
  ["status", "state"],
  ["dead", "state"],
  ["max", "limit"],
  ["queue", "group"],
  ["keybase64", "key_b64"],
]);
/** These narrow other requests, so a route without them must not ignore them. */
const PLACES = new Set(["partition", "offset"]);
/** One wrong letter in a shorter field gives an unrelated word, such as `hey` for `key`. */
const TYPO_CHARS_MIN = 5;
/** With any separator, also a percent-encoded one, and with a letter of `run` missing or swapped. */
const DRY_RUN = /[?&]dry(?:[-_.+]|%[\da-f]{2})?[run]{2,3}(?:=(?!(?:0|false|no|off)(?:&|$))|&|$)/i;

/** Whether a URL asks for a dry run, in any spelling. An empty value does: it may come from a variable that was not set. */
export const isDryRunUrl = (url: string): boolean => DRY_RUN.test(url);

/**
 * Adds to a parsed body the URL parameters that name its fields. Refuses one that the body or the URL contradicts, and one that
 * is plainly meant as a field. Ignores all others, such as those of caches and tracing, unless the URL adds a field.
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
  const unknown: [name: string, text: string][] = [];
  for (const pair of queryUrlOf(url).search.slice(1).split("&")) {
    const [rawName = "", raw = ""] = pair.split(/=(.*)/s);
    const name = decoded(rawName) ?? rawName;
    // The route reads a dry run from the URL itself.
    if (pair === "" || isDryRunUrl(`?${rawName}`)) continue;
    const text = decoded(name.endsWith("_b64") ? raw : raw.replaceAll("+", " "));
    const field = Object.hasOwn(entries, name) ? entries[name] : undefined;
    if (field === undefined) {
      unknown.push([name, text ?? raw]);
      continue;
    }
    if (text === undefined)
      return fail(invalidParameter(name, raw, "must be percent-encoded UTF-8"));
    const value = typed(field, text);
    if (Object.hasOwn(merged, name) && !isSameValue(field, merged[name], value))
      return fail(
        invalidParameter(name, value, "must not have two values in the URL and the body"),
      );
    merged[name] = value;
  }
  const isInUrl = Object.keys(merged).length > Object.keys(body).length;
  const notKnown = `is not one of ${Object.keys(entries).join(", ")}`;
  for (const [name, text] of unknown) {
    // Libraries mark their own parameters with an underscore.
    if (name.startsWith("_")) continue;
    const rule = brokenRule(entries, merged, name, text) ?? (isInUrl ? notKnown : undefined);
    if (rule !== undefined) return fail(invalidParameter(name, text, rule));
  }
  if (!isInUrl) return parsed;
  const stray = Object.keys(body).find((name) => !Object.hasOwn(entries, name));
  if (stray !== undefined) return fail(invalidParameter(stray, merged[stray], notKnown));
  // Without a topic, a rule of retention would apply to all.
  if (Object.hasOwn(entries, "ttl_ms") && !Object.hasOwn(merged, "topic"))
    return fail(refuse("missing_fields", "A rule in the URL must name its topic"));
  return succeed(merged);
}

/** Why an unknown URL parameter cannot be ignored; undefined if it can. */
function brokenRule(
  entries: v.ObjectEntries,
  given: Readonly<Record<string, unknown>>,
  name: string,
  text: string,
): string | undefined {
  const stem = name === "job" ? "offset" : stemOf(name);
  // A request without a required field is refused anyway.
  const fields = Object.entries(entries).filter(
    ([known, field]) => known !== "dry_run" && v.is(field, undefined),
  );
  const [meant] =
    fields.find(([known]) => known === SYNONYMS.get(stem) || isSameWord(stem, stemOf(known))) ??
    fields.find(
      ([known, field]) => isTypo(stem, stemOf(known)) && v.is(field, typed(field, text)),
    ) ??
    [];
  if (meant === undefined) return PLACES.has(stem) ? "is not a filter of this route" : undefined;
  const isRedundant = Object.hasOwn(given, meant) && String(given[meant]) === text;
  return isRedundant ? undefined : `is not known; the nearest is ${meant}`;
}

/** A name in lower case, without punctuation, and without a first word that only says that it is a filter. */
const stemOf = (name: string): string =>
  name
    .toLowerCase()
    .replace(/\[\d*\]|[^a-z\d]/g, "")
    .replace(/^(?:filter|only|job)/, "");

const lettersOf = (word: string): string => [...word].sort().join("");

/** Also in the plural, and with swapped letters. */
const isSameWord = (stem: string, known: string): boolean =>
  stem === `${known}s` || (stem.length === known.length && lettersOf(stem) === lettersOf(known));

const isTypo = (stem: string, known: string): boolean =>
  known.length >= TYPO_CHARS_MIN && nearestOf(stem, [known], 1) !== "";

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
