// Finds the due times of schedules. Only a leader's results enter the log, so nodes may have different rules of time zones.

import { CronPattern } from "croner";
import { LRUCache } from "lru-cache";
import { fail, type Result, succeed } from "../lib/result.ts";
import { cronSearch } from "./cron-search.ts";
import type { Refusal } from "./errors.ts";
import { invalidParameter } from "./invalid-parameter.ts";
import type { ScheduleRow, Timing } from "./schedule.ts";

/** The first due time after a time; infinite if there is none. */
export type After = (timeMs: number) => number;

const NEVER = Number.POSITIVE_INFINITY;
const DAY_MS = 86_400_000;
/** A parsed expression takes about 5 KiB. */
const PARSED_MAX = 500;
const SYNTAX = { mode: "5-or-6-parts", sloppyRanges: true } as const;
const FIELDS_RULE =
  "must be a cron expression with five fields (minute, hour, day, month, weekday), or six with seconds first";

const parsed = new LRUCache<string, Result<After, Refusal>>({ max: PARSED_MAX });

/** The due times of a timing. @param dueMs One of them: periods are counted from it. */
export function dueTimesOf(timing: Timing, dueMs: number): Result<After, Refusal> {
  if (timing.kind === "at")
    return succeed((timeMs) => (timeMs < timing.atMs ? timing.atMs : NEVER));
  if (timing.kind === "every") {
    const phase = { timing, dueMs };
    return succeed((timeMs) => beatAfter(phase, timeMs));
  }
  const key = `${timing.timeZone}\n${timing.cron}`;
  const after = parsed.get(key) ?? parse(timing.cron, timing.timeZone);
  parsed.set(key, after);
  return after;
}

/** The first time after `timeMs` that is a whole number of periods from `dueMs`. Without a period, `timeMs` itself. */
export const beatAfter = (
  { timing, dueMs }: Pick<ScheduleRow, "timing" | "dueMs">,
  timeMs: number,
): number =>
  timing.kind === "every"
    ? dueMs + (Math.floor((timeMs - dueMs) / timing.everyMs) + 1) * timing.everyMs
    : timeMs;

/** The due times of a stored schedule, up to its end. */
export function dueTimesOfRow({
  timing,
  dueMs,
  untilMs = NEVER,
}: ScheduleRow): Result<After, Refusal> {
  const after = dueTimesOf(timing, dueMs);
  if (!after.ok) return after;
  return succeed((timeMs) => {
    const nextMs = after.value(timeMs);
    return nextMs <= untilMs ? nextMs : NEVER;
  });
}

/** The last due time up to `nowMs`. `dueMs` must be a due time, and not later. */
export function lastDue(after: After, dueMs: number, nowMs: number): number {
  // Bisection: `last` is due, and nothing is due from `none` on.
  let last = dueMs;
  for (let none = nowMs + 1; after(last) < none; ) {
    const middle = Math.floor((last + none - 1) / 2);
    const found = after(middle);
    if (found < none) last = found;
    else none = middle + 1;
  }
  return last;
}

function parse(cron: string, timeZone: string): Result<After, Refusal> {
  if (/^\s*(CRON_)?TZ=/.test(cron))
    return fail(invalidParameter("cron", cron, "must not name a zone (use time_zone)"));
  if (/^\s*@every\b/.test(cron))
    return fail(invalidParameter("cron", cron, "must not be a period (use every_ms)"));
  // The parser's own messages also name seven fields, which it then refuses.
  if (!/^\s*@/.test(cron) && ![5, 6].includes(cron.trim().split(/\s+/).length))
    return fail(invalidParameter("cron", cron, FIELDS_RULE));
  let pattern: CronPattern;
  try {
    pattern = new CronPattern(cron, undefined, SYNTAX);
  } catch (error) {
    if (/^\s*@/.test(cron))
      return fail(
        invalidParameter("cron", cron, "must be a cron expression, or a name like @daily"),
      );
    const cause = (error as Error).message.replace(/^CronPattern: /, "");
    return fail(invalidParameter("cron", cron, `must be a cron expression (${cause})`));
  }
  const onWall = cronSearch(pattern);
  if (timeZone === "UTC") return succeed(onWall);
  try {
    zoned(0, timeZone);
  } catch {
    return fail(invalidParameter("time_zone", timeZone, "must be a zone like Europe/Berlin"));
  }
  return succeed(inZone(onWall, timeZone, !pattern.hour.includes(0)));
}

const zoned = (timeMs: number, timeZone: string): Temporal.ZonedDateTime =>
  Temporal.Instant.fromEpochMilliseconds(timeMs).toZonedDateTimeISO(timeZone);

/**
 * Moves the times of a wall clock into a time zone, one stretch between changes of its offset at a time. A time that a change
 * skips is due at the change, and one that it repeats only the first time.
 * @param isHourly Whether every hour matches. Such a schedule keeps its rhythm instead: it names no time of day.
 */
const inZone =
  (onWall: After, timeZone: string, isHourly: boolean): After =>
  (timeMs) => {
    for (let fromMs = timeMs + 1; ; ) {
      const from = zoned(fromMs, timeZone);
      const offsetMs = from.offsetNanoseconds / 1e6;
      let wallMs = fromMs + offsetMs;
      const changeMs = isHourly ? undefined : lastChangeMs(fromMs, timeZone);
      if (changeMs !== undefined) {
        const leftMs = changeMs + zoned(changeMs - 1, timeZone).offsetNanoseconds / 1e6;
        if (changeMs === fromMs || leftMs > wallMs) wallMs = leftMs;
      }
      const dueMs = Math.max(fromMs, onWall(wallMs - 1) - offsetMs);
      const endMs = from.getTimeZoneTransition("next")?.epochMilliseconds ?? NEVER;
      if (dueMs < endMs || dueMs === NEVER) return dueMs;
      // Nothing is due in between, so the search may jump over the changes before a distant date.
      fromMs = Math.max(endMs, dueMs - 2 * DAY_MS);
    }
  };

/** The last change of a zone's offset up to a time. */
const lastChangeMs = (timeMs: number, timeZone: string): number | undefined =>
  zoned(timeMs + 1, timeZone).getTimeZoneTransition("previous")?.epochMilliseconds;
