// Finds the parameters of a URL that a route's schemas do not have. A change refuses them: one that was ignored could be
// its condition, its expiry or its filter. A read refuses those that were meant for it, and ignores others, such as a cache buster.

import { nearOf } from "../../../base/lib/text/nearest.ts";
import type { Refusal } from "../../../base/model/errors.ts";
import { cutText, invalidParameter } from "../../../base/model/invalid-parameter.ts";
import type { RouteDoc } from "../route.ts";
import type { ParameterSchema } from "./check.ts";
import { unknownRule } from "./unknown-members.ts";

/** Only so many unknown parameters of a read are compared with the known ones. */
const UNKNOWN_MAX = 20;

/** Cache busters have names like `t` and `cb`, which are near any short name. */
const NEAR_CHARS_MIN = 3;

/** The parameters of all routes. Each route adds its own when it makes its check, before any request arrives. */
const ofAllRoutes = new Set<string>();

/** Returns why a URL is refused; undefined if the route knows all its parameters. */
export type UrlCheck = (url: string) => Refusal | undefined;

/** Makes the check of a route. A URL that passes costs one match of a pattern. */
export function urlCheckOf(
  { query, body, hasUrlFields }: Pick<RouteDoc, "query" | "body" | "hasUrlFields">,
  isRead = false,
): UrlCheck {
  const fields = typeof body === "object" ? namesOf(body as Partial<ParameterSchema>) : [];
  const known = [...new Set([...namesOf(query), ...(hasUrlFields === true ? fields : [])])];
  for (const name of namesOf(query)) ofAllRoutes.add(name);
  const isMeant = (name: string, value: string): boolean =>
    value !== "" &&
    (ofAllRoutes.has(name) ||
      fields.includes(name) ||
      (name.length >= NEAR_CHARS_MIN && nearOf(name, known) !== undefined));
  // `strict=1` asks for this very check. `guarded` heeds `consistency` for the reads that do not.
  const accepted = [...known, "strict", ...(isRead ? ["consistency"] : [])];
  const doubtful = new RegExp(`[?&](?!(?:${accepted.join("|")})(?:[=&]|$))`);
  return (url) => {
    if (!doubtful.test(url)) return undefined;
    for (const [name, value] of unknownIn(url, accepted).slice(
      0,
      isRead ? UNKNOWN_MAX : undefined,
    )) {
      // Libraries mark their own parameters with an underscore.
      if (name.startsWith("_") || (isRead && !isMeant(name, value))) continue;
      const rule = fields.includes(name) ? "belongs in the body" : unknownRule(name, known);
      return invalidParameter(name, name === "access_token" ? "(not shown)" : value, rule);
    }
    return undefined;
  };
}

/** For a route without a check: the warnings about the unknown parameters of a URL that resemble known ones. */
export function urlWarnings(url: string, schema: ParameterSchema | undefined): string[] {
  const known = namesOf(schema);
  const unknown = new Set(unknownIn(url, known).map(([name]) => name));
  return [...unknown].slice(0, UNKNOWN_MAX).flatMap((name) => {
    const near = nearOf(name, known);
    if (near === undefined) return [];
    return `Parameter ${name} was ignored: it is not known; the nearest is ${near}`;
  });
}

const namesOf = (schema: Partial<ParameterSchema> | undefined): string[] =>
  Object.keys(schema?.entries ?? {});

/** The names and values of the other parameters, undecoded. Names are cut: finding a similar one takes time per character. */
function unknownIn(url: string, known: readonly string[]): (readonly [string, string])[] {
  const start = url.indexOf("?");
  if (start < 0) return [];
  return url
    .slice(start + 1)
    .split("&")
    .flatMap((pair) => {
      const [name = "", value = ""] = pair.split(/=(.*)/s);
      return pair === "" || known.includes(name) ? [] : [[cutText(name), value] as const];
    });
}
