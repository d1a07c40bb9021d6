// Reads a time from a text in one of the formats that logs, databases and HTTP use. Without a time zone it is UTC.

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

const CHARS_MAX = 40;
const MONTHS = ["Jan", "Feb", "Mar", "Apr", "May", "Jun", "Jul", "Aug", "Sep", "Oct", "Nov", "Dec"];
const MONTH_DAYS = [31, 28, 31, 30, 31, 30, 31, 31, 30, 31, 30, 31];
const DAY_MS = 86_400_000;

const isLeap = (year: number): boolean => (year % 4 === 0 && year % 100 !== 0) || year % 400 === 0;

/** Days from 1970-01-01 to a date in the Gregorian calendar. Algorithm: Howard Hinnant's `days_from_civil`. */
function daysFromCivil(year: number, month: number, day: number): number {
  const shifted = month <= 2 ? year - 1 : year;
  const era = Math.floor(shifted / 400);
  const yearOfEra = shifted - era * 400;
  const dayOfYear = Math.floor((153 * (month + (month > 2 ? -3 : 9)) + 2) / 5) + day - 1;
  const dayOfEra =
    yearOfEra * 365 + Math.floor(yearOfEra / 4) - Math.floor(yearOfEra / 100) + dayOfYear;
  return era * 146_097 + dayOfEra - 719_468;
}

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
  if (text.length > CHARS_MAX || !/^(?:\d|[A-Z][a-z]{2},)/.test(text)) return undefined;
  const match = ISO.exec(text) ?? BASIC.exec(text) ?? MAIL.exec(text) ?? ACCESS_LOG.exec(text);
  const parts = match?.groups;
  if (parts === undefined) return undefined;
  const number = (name: string): number => Number(parts[name] ?? "0");
  const [year, day] = [number("year"), number("day")];
  const month = number("month") || MONTHS.indexOf(parts["month"] ?? "") + 1;
  const days = month === 2 && isLeap(year) ? 29 : MONTH_DAYS[month - 1];
  if (days === undefined || day < 1 || day > days) return undefined;
  const [hour, minute, second] = [number("hour"), number("minute"), number("second")];
  const zone = zoneMs(parts["zone"]);
  if (hour > 23 || minute > 59 || second > 59 || zone === undefined) return undefined;
  const millis = Number((parts["fraction"] ?? "").padEnd(3, "0").slice(0, 3));
  return (
    daysFromCivil(year, month, day) * DAY_MS +
    hour * 3_600_000 +
    minute * 60_000 +
    second * 1000 +
    millis -
    zone
  );
}
