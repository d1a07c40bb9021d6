// Reads the headers that guard a change: its idempotency key, and its conditions.

import { limits } from "../../base/config/mod.ts";
import { fail, type Result, succeed } from "../../base/lib/result.ts";
import type { Refusal } from "../../base/model/errors.ts";
import { invalidParameter } from "../../base/model/invalid-parameter.ts";
import type { Topic } from "../../engine/topics/mod.ts";

/** The header that works like `idempotency_key`, as the OpenAPI document describes it. */
export const IDEMPOTENCY_HEADER = {
  name: "Idempotency-Key",
  description:
    "Like `idempotency_key`, which overrides it. Other content under a known key always gets 422. Rocket topics ignore it.",
  schema: { type: "string" },
} as const;

/** Like `idempotencyHeaderOf`, for a write to a topic. Services pass their callers' headers on, so a topic that cannot deduplicate ignores it. */
export const heededKeyOf = (
  headers: Headers,
  topic: Pick<Topic, "mode"> | undefined,
): Result<Uint8Array | undefined, Refusal> =>
  topic?.mode === "rocket" ? succeed(undefined) : idempotencyHeaderOf(headers);

/** The bytes of a request's `Idempotency-Key`, without the quotes that a structured field has; undefined if it has none. */
export function idempotencyHeaderOf(headers: Headers): Result<Uint8Array | undefined, Refusal> {
  const value = headers.get("idempotency-key")?.replace(/^"(.*)"$/, "$1") ?? "";
  const bytesMax = limits.IDEMPOTENCY_KEY_BYTES_MAX;
  if (value.length > bytesMax)
    return fail(invalidParameter("Idempotency-Key", value, `must have at most ${bytesMax} bytes`));
  return succeed(value === "" ? undefined : Buffer.from(value, "latin1"));
}

const CONDITIONS = ["if-match", "if-none-match"];

/** Refuses a change with a condition of HTTP: nothing has an entity tag, and a false condition must stop the change (RFC 9110, 13.1). */
export function conditionRefusal(headers: Headers): Refusal | undefined {
  for (const name of CONDITIONS) {
    const value = headers.get(name);
    if (value)
      return invalidParameter(
        name,
        value,
        "is not supported: use cas for a key, and expected_offset with partition for a record",
      );
  }
  return undefined;
}
