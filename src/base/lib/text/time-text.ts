// Reads a time from a text in one of the formats that logs, databases and HTTP use. Without a time zone it is UTC.
// Formats in which day and month can be confused, such as 01/06/2025, are not times.

import { DAY_MS, daysOf, MONTHS } from "./calendar.ts";
import { DURATION_RULE, durationMs } from "./duration.ts";

/** Matches ISO 8601 times like 2024-05-01T10:00:00.123Z, and the variants with a space that databases write: 2024-05-01 10:00:00+00. */
const ISO =
  /^(?<year>\d{4})-(?<month>\d{2})-(?<day>\d{2})(?:[Tt ](?<hour>\d{2}):(?<minute>\d{2})(?::(?<second>\d{2})(?:[.,](?<fraction>\d{1,9}))?)? ?(?<zone>[Zz]|UTC|GMT|[+-]\d{2}(?::?\d{2})?)?)?$/;
/** The basic format of ISO 8601, such as 20240501T100000Z. */
const BASIC =
  /^(?<year>\d{4})(?<month>\d{2})(?<day>\d{2})T(?<hour>\d{2})(?<minute>\d{2})(?:(?<second>\d{2})(?:[.,](?<fraction>\d{1,9}))?)?(?<zone>Z|[+-]\d{2}(?::?\d{2})?)?$/;
/** The time format of RFC 2822 and HTTP, such as Wed, 01 May 2024 10:00:00 +0000. */
const MAIL =
  /^(?:[A-Z][a-z]{2}, ?)?(?<day>\d{1,2}) (?<month>[A-Z][a-z]{2}) (?<year>\d{4}) (?<hour>\d{2}):(?<minute>\d{2})(?::(?<second>\d{2}))? (?<zone>GMT|UTC?|Z|[+-]\d{4})$/;
/** The time format of web server logs, such as 01/May/2024:10:00:00 +0000. */
const ACCESS_LOG =
  /^(?<day>\d{2})\/(?<month>[A-Z][a-z]{2})\/(?<year>\d{4}):(?<hour>\d{2}):(?<minute>\d{2}):(?<second>\d{2}) (?<zone>[+-]\d{4})$/;

const CHARS_MIN = 10;
const CHARS_MAX = 40;

function zoneMs(zone: string | undefined): number | undefined {
  if (zone === undefined || !/^[+-]/.test(zone)) return 0;
  const hours = Number(zone.slice(1, 3));
  const minutes = zone.length > 3 ? Number(zone.slice(-2)) : 0;
  if (hours > 23 || minutes > 59) return undefined;
  return (zone[0] === "-" ? -1 : 1) * (hours * 60 + minutes) * 60_000;
}

/** Parses a timestamp string into Unix milliseconds; undefined when the text is not a time. Fractions of a millisecond are dropped. */
export function timeInText(text: string): number | undefined {
  // Most strings are not timestamps, so a cheap check rejects them before the regular expression runs.
  if (text.length < CHARS_MIN || text.length > CHARS_MAX) return undefined;
  if (!/^(?:\d|[A-Z][a-z]{2},)/.test(text)) return undefined;
  const match = ISO.exec(text) ?? BASIC.exec(text) ?? MAIL.exec(text) ?? ACCESS_LOG.exec(text);
  const parts = match?.groups;
  if (parts === undefined) return undefined;
  const number = (name: string): number => Number(parts[name] ?? "0");
  const [year, day] = [number("year"), number("day")];
  const month = number("month") || MONTHS.indexOf(parts["month"] ?? "") + 1;
  const days = daysOf(year, month, day);
  if (days === undefined) return undefined;
  const [hour, minute, second] = [number("hour"), number("minute"), number("second")];
  const zone = zoneMs(parts["zone"]);
  if (hour > 23 || minute > 59 || second > 59 || zone === undefined) return undefined;
  const millis = Number((parts["fraction"] ?? "").padEnd(3, "0").slice(0, 3));
  return days * DAY_MS + hour * 3_600_000 + minute * 60_000 + second * 1000 + millis - zone;
}

/** Like `timeInText`, but a time without a zone is in `timeZone`. Throws a `RangeError` if it needs that zone, and it is unknown. */
export function timeInZone(text: string, timeZone: string): number | undefined {
  const ms = timeInText(text);
  const parts = (ISO.exec(text) ?? BASIC.exec(text))?.groups;
  if (ms === undefined || parts === undefined || parts["zone"] !== undefined) return ms;
  const wall = Temporal.Instant.fromEpochMilliseconds(ms).toZonedDateTimeISO("UTC");
  return wall.toPlainDateTime().toZonedDateTime(timeZone).epochMilliseconds;
}

/** Like `timeInText`, but in nanoseconds, so that no digit of the text is lost. */
export function nanosInText(text: string): bigint | undefined {
  const ms = timeInText(text);
  if (ms === undefined) return undefined;
  const rest = /[.,]\d{3}(\d+)/.exec(text)?.[1];
  return BigInt(ms) * 1_000_000n + (rest === undefined ? 0n : BigInt(rest.padEnd(6, "0")));
}

/** The Unix milliseconds of a number that spells a date from 1900 to 2199, as 20240501 and 20240501100000 do; otherwise undefined. */
export function timeInDigits(number: number): number | undefined {
  const full = number < 1e8 ? number * 1e6 : number;
  if (!(full >= 19e12 && full < 22e12 && Number.isInteger(number))) return undefined;
  const digits = String(full);
  return timeInText(`${digits.slice(0, 8)}T${digits.slice(8)}`);
}

/** Whether a text begins with a date that countries read differently, such as 01/06/2025 or 3.4.25. */
export const isAmbiguousDate = (text: string): boolean =>
  /^\d{1,2}([./-])\d{1,2}\1(?:\d{4}|\d{2})(?:$|[ T,])/.test(text);

/** A time that is given either as such, in Unix milliseconds, or by the milliseconds from it until now. */
export type PastTime = { readonly atMs: number } | { readonly agoMs: number };

/** The end of the error message for an invalid `PastTime`. The caller adds the subject. */
export const PAST_TIME_RULE = `${DURATION_RULE}, or a time with the year first, like 2025-06-01T12:00Z`;

/** Parses a duration like `15m`, or a time; undefined if the text is neither. */
export function pastTimeIn(text: string): PastTime | undefined {
  const agoMs = durationMs(text);
  if (agoMs !== undefined) return { agoMs };
  const atMs = timeInText(text.trim());
  return atMs === undefined ? undefined : { atMs };
}

/** The Unix milliseconds of a `PastTime`, at least 0. */
export const resolveTime = (time: PastTime, nowMs: number): number =>
  Math.max(0, "atMs" in time ? time.atMs : nowMs - time.agoMs);
