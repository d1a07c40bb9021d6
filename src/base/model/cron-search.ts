// Finds the next time of a parsed cron expression on a clock without a time zone. The parser's own search tests each day of
// 400 years. This one takes one step per month, and tests the days only of the 28 kinds of month that the calendar has.

import type { CronPattern } from "croner";

const DAY_MS = 86_400_000;
/** Each month begins on each weekday within 40 years, even a February of 29 days. */
const MONTHS_MAX = 40 * 12;
const LAST_YEAR = 9999;
/** In the parser's `dayOfWeek`, bits 0 to 4 stand for the first to the fifth such day of a month, and this one for the last. */
const LAST_OF_MONTH = 32;
const [SUNDAY, SATURDAY] = [0, 6];

type Fields = Pick<
  CronPattern,
  | "day"
  | "dayOfWeek"
  | "nearestWeekdays"
  | "lastDayOfMonth"
  | "lastWeekday"
  | "starDOM"
  | "starDOW"
  | "useAndLogic"
>;

/** Returns a function that gives the first matching time after a time; infinite if there is none. */
export function cronSearch(pattern: CronPattern): (timeMs: number) => number {
  // The list of years is not kept: it has 10,000 items.
  const { year: _, month: months, hour, minute, second, ...fields } = pattern;
  const daysByKind = new Map<number, readonly number[]>();
  return (timeMs) => {
    const fromMs = (Math.floor(timeMs / 1000) + 1) * 1000;
    const from = new Date(fromMs);
    const [year, first] = [from.getUTCFullYear(), from.getUTCMonth()];
    const last = Math.min(first + MONTHS_MAX, (LAST_YEAR - year) * 12 + 11);
    for (let month = first; month <= last; month++) {
      if (!months[month % 12]) continue;
      const startMs = Date.UTC(year, month);
      const length = (Date.UTC(year, month + 1) - startMs) / DAY_MS;
      const weekday = new Date(startMs).getUTCDay();
      const days = daysByKind.getOrInsertComputed(7 * length + weekday, () =>
        daysOf(fields, length, weekday),
      );
      for (const day of days) {
        const dayMs = startMs + day * DAY_MS;
        for (let at = Math.max(0, fromMs - dayMs) / 1000; at < DAY_MS / 1000; ) {
          if (!hour[Math.floor(at / 3600)]) at += 3600 - (at % 3600);
          else if (!minute[Math.floor(at / 60) % 60]) at += 60 - (at % 60);
          else if (!second[at % 60]) at += 1;
          else return dayMs + at * 1000;
        }
      }
    }
    return Number.POSITIVE_INFINITY;
  };
}

/** The matching days of a month, counted from 0. */
function daysOf(fields: Fields, length: number, firstWeekday: number): readonly number[] {
  const last = length - 1;
  const weekdayOf = (day: number): number => (firstWeekday + day) % 7;
  const workdayNear = (day: number): number => {
    if (weekdayOf(day) === SATURDAY) return day === 0 ? 2 : day - 1;
    if (weekdayOf(day) === SUNDAY) return day === last ? day - 2 : day + 1;
    return day;
  };
  const dates = fields.day.slice(0, length);
  for (let day = 0; day <= last; day++)
    if (fields.nearestWeekdays[day]) dates[workdayNear(day)] = 1;
  if (fields.lastWeekday) dates[workdayNear(last)] = 1;
  if (fields.lastDayOfMonth) dates[last] = 1;
  const needsBoth = fields.useAndLogic || fields.starDOM || fields.starDOW;
  return [...dates.keys()].filter((day) => {
    const places = (1 << Math.floor(day / 7)) | (day + 7 > last ? LAST_OF_MONTH : 0);
    const isWeekday = ((fields.dayOfWeek[weekdayOf(day)] ?? 0) & places) !== 0;
    return needsBoth ? dates[day] && isWeekday : dates[day] || isWeekday;
  });
}
