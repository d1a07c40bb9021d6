// Turns the schedules in a validated JSON body into the changes that the broker decides.

import type { InferOutput } from "valibot";
import { fail, type Result, succeed } from "../../../base/lib/result.ts";
import { type Refusal, refuse } from "../../../base/model/errors.ts";
import { invalidParameter } from "../../../base/model/invalid-parameter.ts";
import { EVENT_TIME_MS_MAX } from "../../../base/model/record.ts";
import {
  ONLY_TIMERS,
  type Schedule,
  type ScheduleChange,
  type ScheduleOutcome,
  type Timing,
  TRANSACTION_CRONS_MAX,
  UNTIL_MS_MIN,
} from "../../../base/model/schedule.ts";
import type { Grant } from "../../serving/mod.ts";
import type { ScheduleBody, TransactionBody } from "../schemas/keys.ts";
import { failedPart, recordOf } from "./record-parts.ts";

type Body = InferOutput<typeof ScheduleBody>;

/** The schedule that a body defines. Its record may have no value, and is then empty. */
export function scheduleOf(body: Body, grant: Grant): Result<Schedule, Refusal> {
  const timing = timingOf(body);
  if (!timing.ok) return timing;
  const isForbidden = timing.value.kind !== "at" && grant.rights.isShortLived === true;
  const refusal = endRefusal(body) ?? (isForbidden ? ONLY_TIMERS : undefined);
  if (refusal !== undefined) return fail(refusal);
  const hasValue = body.value !== undefined || body.value_b64 !== undefined;
  const record = recordOf(hasValue ? body : { ...body, value: "" }, 0);
  if (!record.ok) return record;
  const { missed = "last", partition = -1, until_ms: untilMs } = body;
  return succeed({ timing: timing.value, untilMs, missed, partition, record: record.value });
}

/** An end in the past is valid, since a program sets its schedule at every start. One in seconds would end it by mistake. */
function endRefusal({ until_ms: untilMs, at_ms: atMs }: Body): Refusal | undefined {
  if (untilMs === undefined) return undefined;
  if (atMs !== undefined) return invalidParameter("until_ms", untilMs, "needs cron or every_ms");
  if (untilMs >= UNTIL_MS_MIN && untilMs <= EVENT_TIME_MS_MAX) return undefined;
  return invalidParameter(
    "until_ms",
    untilMs,
    `must be milliseconds since 1970, from ${UNTIL_MS_MIN} to ${EVENT_TIME_MS_MAX}`,
  );
}

function timingOf(body: Body): Result<Timing, Refusal> {
  const { cron, time_zone: timeZone, every_ms: everyMs, at_ms: atMs } = body;
  const given = [cron, everyMs, atMs].filter((one) => one !== undefined).length;
  const rule = "A schedule needs exactly one of cron, every_ms and at_ms";
  if (given > 1) return fail(refuse("invalid_parameter", rule));
  // Not in the parser, which must go on reading stored schedules.
  if (cron !== undefined && hasStrayQuestionMark(cron))
    return fail(
      invalidParameter(
        "cron",
        cron,
        "must have ? only as the day of the month or of the week (six fields begin with seconds; AWS puts a year last: leave it out, and give weekdays by name)",
      ),
    );
  if (cron !== undefined)
    return succeed({ kind: "cron", cron: cron.trim(), timeZone: timeZone ?? "UTC" });
  if (timeZone !== undefined) return fail(invalidParameter("time_zone", timeZone, "needs cron"));
  if (everyMs !== undefined) return succeed({ kind: "every", everyMs });
  if (atMs === undefined) return fail(refuse("missing_fields", rule));
  return atMs <= EVENT_TIME_MS_MAX
    ? succeed({ kind: "at", atMs })
    : fail(invalidParameter("at_ms", atMs, `must be at most ${EVENT_TIME_MS_MAX} milliseconds`));
}

/** AWS has a `?` in one of its two fields of days. Its year moves that into the hour or the month, where the parser reads `*`. */
function hasStrayQuestionMark(cron: string): boolean {
  const [, month = "", , ...times] = cron.trim().split(/\s+/).reverse();
  return [month, ...(times.length > 2 ? times : [])].some((field) => field.includes("?"));
}

/** The changes of schedules in a transaction. Cancellations come first, so that they make room. */
export function scheduleChangesOf(
  { schedule = [], unschedule = [] }: InferOutput<typeof TransactionBody>,
  grant: Grant,
): Result<readonly ScheduleChange[], Refusal> {
  if (schedule.length + unschedule.length === 0) return succeed([]);
  const changes: ScheduleChange[] = unschedule.map(({ topic, name }, part) => ({
    op: "cancel",
    topic,
    name,
    part,
  }));
  let crons = 0;
  for (const [part, body] of schedule.entries()) {
    const made = scheduleOf(body, grant);
    if (!made.ok) return failedPart(made.error, "schedule", part);
    if (body.cron !== undefined && ++crons > TRANSACTION_CRONS_MAX) {
      const message = `A transaction can set at most ${TRANSACTION_CRONS_MAX} cron schedules`;
      return failedPart(refuse("payload_too_large", message), "schedule", part);
    }
    const { topic, name, if_absent: ifAbsent } = body;
    const { guest } = grant;
    changes.push({ op: "set", topic, name, schedule: made.value, ifAbsent, part, guest });
  }
  const seen = new Set<string>();
  for (const { op, topic, name, part } of changes) {
    const id = `${topic} ${name}`;
    if (seen.has(id)) {
      const repeated = invalidParameter("name", name, "must not be repeated in one transaction");
      return failedPart(repeated, op === "set" ? "schedule" : "unschedule", part);
    }
    seen.add(id);
  }
  return succeed(changes);
}

/** A warning about a timer or a schedule that will not fire. @param outcomes Those of `changes`, once they are decided. */
export function timerWarnings(
  changes: readonly ScheduleChange[],
  outcomes: readonly ScheduleOutcome[] = [],
): readonly string[] {
  for (const [i, change] of changes.entries()) {
    if (change.op !== "set") continue;
    const row = outcomes[i]?.row;
    if (row?.isPaused === true) return [`Schedule ${change.name} stays paused until it is resumed`];
    if (row?.untilMs !== undefined && row.record === undefined)
      return [`Schedule ${change.name} has ended: nothing more is due by until_ms ${row.untilMs}`];
    if (change.schedule.timing.kind !== "at") continue;
    const [{ atMs }, lastMs] = [change.schedule.timing, row?.lastMs ?? -1];
    if (atMs < lastMs)
      return [
        `Timer ${change.name} was not set to ${atMs}: it has fired for the later time ${lastMs}`,
      ];
  }
  return [];
}

/** A warning that a schedule which is being set will fire early. @param aheadMs See `Broker.clockAheadMs`. */
export const clockWarnings = (
  changes: readonly ScheduleChange[],
  aheadMs: number,
): readonly string[] =>
  aheadMs > 0 && changes.some(({ op }) => op === "set")
    ? [
        `The log's clock is ${Math.round(aheadMs / 1000)} s ahead of the leader's, so due times come early`,
      ]
    : [];
