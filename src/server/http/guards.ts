// Keeps what guards a request from being ignored: a dry run, an idempotency key in a header, a parameter that is misspelt.

import { type Config, limits } from "../../base/config/mod.ts";
import { nearOf } from "../../base/lib/nearest.ts";
import { fail, type Result, succeed } from "../../base/lib/result.ts";
import type { Refusal } from "../../base/model/errors.ts";
import { invalidParameter } from "../../base/model/invalid-parameter.ts";
import type { Topic } from "../../engine/topics/mod.ts";
import type { ParameterSchema } from "./schemas/check.ts";
import { isDryRunUrl } from "./schemas/url-fields.ts";

const NO_DRY_RUN = invalidParameter(
  "dry_run",
  "set",
  "is not offered by this route, so nothing was done",
);
const IGNORED_KEY = "Parameter idempotency_key was ignored: this route takes none in its URL";
/** Only so many unknown parameters are compared with the known ones, up to this length. */
const UNKNOWN_MAX = 20;
const NAME_CHARS_MAX = 64;

/**
 * Looks at the URL parameters that a route does not know. They are ignored, so a near miss gets a warning.
 * @param isWrite Whether the route changes something. Then a dry run that it does not offer is refused.
 */
export function urlWarnings(
  url: string,
  schema: ParameterSchema | undefined,
  isWrite: boolean,
): Result<string[], Refusal> {
  const known = schema?.entries ?? {};
  const start = url.indexOf("?");
  if (start < 0) return succeed([]);
  const unknown = url
    .slice(start + 1)
    .split("&")
    .map((pair) => pair.split("=", 1)[0] as string)
    .filter((name) => !Object.hasOwn(known, name));
  if (unknown.length === 0) return succeed([]);
  if (isWrite && known["dry_run"] === undefined && isDryRunUrl(url)) return fail(NO_DRY_RUN);
  const warnings = [...new Set(unknown)].slice(0, UNKNOWN_MAX).flatMap((name) => {
    if (isWrite && name === "idempotency_key") return IGNORED_KEY;
    const isChecked = name !== "" && name.length <= NAME_CHARS_MAX && !isDryRunUrl(`?${name}`);
    const near = isChecked ? nearOf(name, Object.keys(known)) : undefined;
    if (near === undefined) return [];
    return `Parameter ${name} was ignored: it is not known; the nearest is ${near}`;
  });
  return succeed(warnings);
}

/** The header that works like `idempotency_key`, as the OpenAPI document describes it. */
export const IDEMPOTENCY_HEADER = {
  name: "Idempotency-Key",
  description: "The same as `idempotency_key`, which overrides it. Rocket topics ignore it.",
  schema: { type: "string" },
} as const;

/** Like `idempotencyHeaderOf`, for a write of records or keys. Services pass their callers' headers on, so a topic that cannot deduplicate ignores it. */
export const heededKeyOf = (
  headers: Headers,
  { compat }: Pick<Config, "compat">,
  topic?: Pick<Topic, "mode">,
): Result<Uint8Array | undefined, Refusal> =>
  compat === "0.2" || topic?.mode === "rocket" ? succeed(undefined) : idempotencyHeaderOf(headers);

/** The bytes of a request's `Idempotency-Key`, without the quotes that a structured field has; undefined if it has none. */
export function idempotencyHeaderOf(headers: Headers): Result<Uint8Array | undefined, Refusal> {
  const value = headers.get("idempotency-key")?.replace(/^"(.*)"$/, "$1") ?? "";
  const bytesMax = limits.IDEMPOTENCY_KEY_BYTES_MAX;
  if (value.length > bytesMax)
    return fail(invalidParameter("Idempotency-Key", value, `must have at most ${bytesMax} bytes`));
  return succeed(value === "" ? undefined : Buffer.from(value, "latin1"));
}
