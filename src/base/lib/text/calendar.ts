// Converts between dates of the Gregorian calendar and days since 1970-01-01. The calendar repeats in cycles of 400 years.

/** The milliseconds of a day. */
export const DAY_MS = 86_400_000;
/** The names of the months, as logs and mail write them. */
export const MONTHS: readonly string[] = "Jan Feb Mar Apr May Jun Jul Aug Sep Oct Nov Dec".split(
  " ",
);

const CYCLE_YEARS = 400;
const CYCLE_DAYS = 146_097;
const MONTH_DAYS = [31, 28, 31, 30, 31, 30, 31, 31, 30, 31, 30, 31];

const isLeap = (year: number): boolean => (year % 4 === 0 && year % 100 !== 0) || year % 400 === 0;

/**
 * The days from 1970-01-01 to a date; undefined if the date does not exist. January is 1. Algorithm: Howard Hinnant's
 * `days_from_civil`. Queries call this for each record, and `Date.UTC` is slower.
 */
export function daysOf(year: number, month: number, day: number): number | undefined {
  const monthDays = month === 2 && isLeap(year) ? 29 : MONTH_DAYS[month - 1];
  if (monthDays === undefined || day < 1 || day > monthDays) return undefined;
  const shifted = month <= 2 ? year - 1 : year;
  const cycles = Math.floor(shifted / CYCLE_YEARS);
  const yearOfCycle = shifted - cycles * CYCLE_YEARS;
  const dayOfYear = Math.floor((153 * (month + (month > 2 ? -3 : 9)) + 2) / 5) + day - 1;
  const dayOfCycle =
    yearOfCycle * 365 + Math.floor(yearOfCycle / 4) - Math.floor(yearOfCycle / 100) + dayOfYear;
  return cycles * CYCLE_DAYS + dayOfCycle - 719_468;
}

const pad = (value: number, digits: number): string => String(value).padStart(digits, "0");

/** The ISO 8601 date that is `days` days after 1970-01-01. */
export function isoDay(days: number): string {
  // `Date` ends in the year 275760, before the dates of Avro do, so it gets only the day within the cycle.
  const cycles = Math.floor(days / CYCLE_DAYS);
  const date = new Date((days - cycles * CYCLE_DAYS) * DAY_MS);
  const year = date.getUTCFullYear() + cycles * CYCLE_YEARS;
  const shown = year < 0 ? `-${pad(-year, 6)}` : year > 9999 ? `+${pad(year, 6)}` : pad(year, 4);
  return `${shown}-${pad(date.getUTCMonth() + 1, 2)}-${pad(date.getUTCDate(), 2)}`;
}
