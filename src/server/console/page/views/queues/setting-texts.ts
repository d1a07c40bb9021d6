// Turns the settings of a queue into the texts of a form, and edited texts into a request.

import type { Call } from "../../../../../client/mod.ts";
import type { QueueInfo } from "../../../../http/schemas/reply-types.ts";
import { withJson } from "../../node.ts";
import type { Values } from "../../parts/action.tsx";
import type { Labels } from "../../refusals.ts";
import { type GroupName, groupPath } from "../groups/reset.tsx";

/** What an empty field stands for. The node would keep the value of a setting that is left out. */
export const DEFAULTS = { lease: "30", attempts: "5", backoff: "1, 10, 60", per: "1" } as const;

/** What a refusal calls the fields. */
export const LABELS: Labels = {
  topic: "The topic",
  group: "The name",
  lease_ms: "The lease",
  max_attempts: "The number of attempts",
  backoff_ms: "The backoff",
  dead_letter: "The dead-letter topic",
  max_leased: "The number of jobs at a time",
  coalesce_header: "The header",
  timeout_ms: "The time limit",
  "rate.max": "The rate",
  "rate.per_ms": "The period",
};

const secondsOf = (ms: number | null | undefined): string => (ms ? String(ms / 1000) : "");

/** The texts of the fields that show a queue. */
export const textsOf = (queue: QueueInfo): Values => ({
  lease: secondsOf(queue.lease_ms),
  attempts: String(queue.max_attempts),
  backoff: queue.backoff_ms.map((ms) => ms / 1000).join(", "),
  copies: String(queue.dead_letter !== null),
  letters: queue.dead_letter ?? "",
  leased: String(queue.max_leased ?? ""),
  order: queue.order,
  coalesce: String(queue.coalesce ?? false),
  header: queue.coalesce_header ?? "",
  timeout: secondsOf(queue.timeout_ms),
  max: String(queue.rate?.max ?? ""),
  per: secondsOf(queue.rate?.per_ms),
  retain: String(queue.retain),
});

function millisecondsOf(seconds: string): number {
  if (!(Number.isFinite(Number(seconds)) && Number(seconds) >= 0))
    throw new Error(`${seconds} is not a number of seconds`);
  return Math.round(1000 * Number(seconds));
}

function pausesOf(list: string): number[] {
  const pauses = list.match(/[^\s,]+/g);
  if (pauses === null) throw new Error(`The backoff needs seconds, like ${DEFAULTS.backoff}`);
  return pauses.map(millisecondsOf);
}

/** The dead-letter topic that a form chooses. */
export const lettersOf = (topic: string, { copies, letters }: Values): string | null =>
  copies === "false" ? null : letters || `${topic}.dead`;

/** The call that sets what the user has edited, and nothing else. @param values Those of all fields on the screen. */
export function setCall(name: GroupName, values: Values, edits: Values): Call {
  const isEdited = (...fields: string[]): boolean =>
    fields.some((field) => field in edits && field in values);
  const text = (field: keyof typeof DEFAULTS): string => values[field]?.trim() || DEFAULTS[field];
  const { leased, order, coalesce, header, timeout, max, retain, from } = values;
  const body = {
    mode: "queue",
    ...(isEdited("lease") && { lease_ms: millisecondsOf(text("lease")) }),
    ...(isEdited("attempts") && { max_attempts: Number(text("attempts")) }),
    ...(isEdited("backoff") && { backoff_ms: pausesOf(text("backoff")) }),
    ...(isEdited("copies", "letters") && { dead_letter: lettersOf(name.topic, values) }),
    ...(isEdited("leased") && { max_leased: leased ? Number(leased) : null }),
    ...(isEdited("order") && { order }),
    ...(isEdited("coalesce") && { coalesce: coalesce === "true" }),
    ...(isEdited("header") && { coalesce_header: header?.trim() || null }),
    ...(isEdited("timeout") && { timeout_ms: timeout?.trim() ? millisecondsOf(timeout) : null }),
    ...(isEdited("max", "per") && {
      rate: max ? { max: Number(max), per_ms: millisecondsOf(text("per")) } : null,
    }),
    ...(isEdited("retain") && { retain: retain === "true" }),
    ...(isEdited("from") && { from }),
  };
  return withJson(groupPath(name), body, "PUT");
}
