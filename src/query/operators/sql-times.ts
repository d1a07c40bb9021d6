// Times as SQL's columns and functions have them: in UTC, as SQLite's `datetime` writes them, with a fraction only if there is one.
// Such texts sort by time, and equal times are equal texts.

import { timeInText } from "../../base/lib/time-text.ts";
import { type Scalar, toTime } from "./readings.ts";
import { isoMoment } from "./time.ts";

/** Most times are spelt so already, apart from `T` and `Z`. Days above 28 need the calendar. */
const USUAL =
  /^(\d{4}-(?:0[1-9]|1[0-2])-(?:0[1-9]|1\d|2[0-8]))(?:[T ]((?:[01]\d|2[0-3]):[0-5]\d:[0-5]\d)(?:\.(\d{1,9}))?(?:Z|\+00:?00)?)?$/;
const OF_TO_TIME = /^(\d{4}-\d\d-\d\d)T([\d:]+)\.(\d+)Z$/;
const MIDNIGHT = "00:00:00";
const DAY_CHARS = 10;
const DAY_MS = 86_400_000;

/** The time that a value stands for, by the rules of `to_time`. @param order `dmy` or `mdy`, for dates with the year last. */
export function sqlTime(value: Scalar, order?: unknown): string | undefined {
  const parts =
    (typeof value === "string" ? USUAL.exec(value) : null) ??
    OF_TO_TIME.exec(toTime(value, order) ?? "");
  if (parts === null) return undefined;
  const fraction = parts[3]?.replace(/0+$/, "");
  return `${parts[1]} ${parts[2] ?? MIDNIGHT}${fraction ? `.${fraction}` : ""}`;
}

/** Whether a result of `sqlTime` is the start of a day. */
export const isMidnight = (time: string): boolean => time.endsWith(` ${MIDNIGHT}`);

/** The date of a result of `sqlTime`. */
export const dayOf = (time: string): string => time.slice(0, DAY_CHARS);

/** The milliseconds of a result of `sqlTime`, without its fraction. */
const msOf = (time: string): number => timeInText(time.slice(0, 19)) ?? Number.NaN;
const timeAt = (ms: number): string =>
  isoMoment(BigInt(ms), 1000n, 3).slice(0, 19).replace("T", " ");

/** The offset of the last zone and quarter of an hour. Rows mostly come in the order of their times. */
let lastOffset = { zone: "", quarter: 0, ms: 0 };

/** What the clocks of a zone show at a time. Throws a `RangeError` for an unknown zone. */
function inZone(time: string, zone: string | undefined): string {
  if (zone === undefined) return time;
  const ms = msOf(time);
  const quarter = Math.floor(ms / 900_000);
  if (lastOffset.zone !== zone || lastOffset.quarter !== quarter) {
    const { offsetNanoseconds } =
      Temporal.Instant.fromEpochMilliseconds(ms).toZonedDateTimeISO(zone);
    lastOffset = { zone, quarter, ms: offsetNanoseconds / 1e6 };
  }
  return timeAt(ms + lastOffset.ms);
}

/** A date without a time of day is the same in every zone. */
const zoneFor = (value: Scalar, zone: string | undefined): string | undefined =>
  typeof value === "string" && /^\d{4}-\d\d-\d\d$/.test(value) ? undefined : zone;

const monthOf = (time: string): number => Number(time.slice(5, 7));
/** From 0 for Sunday. 1970 began on a Thursday. */
const weekdayOf = (time: string): number => (((Math.floor(msOf(time) / DAY_MS) + 4) % 7) + 7) % 7;
const plainDateOf = (time: string): Temporal.PlainDate => Temporal.PlainDate.from(dayOf(time));

const STARTS: Readonly<Record<string, (time: string) => string>> = {
  year: (time) => `${time.slice(0, 4)}-01-01`,
  quarter: (time) =>
    `${time.slice(0, 5)}${`${monthOf(time) - ((monthOf(time) - 1) % 3)}`.padStart(2, "0")}-01`,
  month: (time) => `${time.slice(0, 7)}-01`,
  week: (time) => dayOf(timeAt(msOf(time) - ((weekdayOf(time) + 6) % 7) * DAY_MS)),
  day: dayOf,
  hour: (time) => `${time.slice(0, 13)}:00:00`,
  minute: (time) => `${time.slice(0, 16)}:00`,
  second: (time) => time.slice(0, 19),
};

const PARTS: Readonly<Record<string, (time: string) => number>> = {
  year: (time) => Number(time.slice(0, 4)),
  quarter: (time) => Math.ceil(monthOf(time) / 3),
  month: monthOf,
  week: (time) => plainDateOf(time).weekOfYear ?? 0,
  day: (time) => Number(time.slice(8, 10)),
  hour: (time) => Number(time.slice(11, 13)),
  minute: (time) => Number(time.slice(14, 16)),
  second: (time) => Number(time.slice(17, 19)),
  dow: weekdayOf,
  isodow: (time) => weekdayOf(time) || 7,
  doy: (time) => plainDateOf(time).dayOfYear,
  epoch: (time) => msOf(time) / 1000 + Number(`0${time.slice(19)}`),
};

/** A unit as `STARTS` and `PARTS` name it. */
const unitOf = (unit: unknown): string => `${unit}`.toLowerCase().replace(/s$/, "");

function ruleOf<T>(rules: Readonly<Record<string, T>>, name: string, unit: unknown): T {
  const key = typeof unit === "string" && Object.hasOwn(rules, unit) ? unit : unitOf(unit);
  if (Object.hasOwn(rules, key)) return rules[key] as T;
  throw new RangeError(
    `The first argument of ${name} must be one of ${Object.keys(rules).join(", ")}`,
  );
}

/** Whether `date_trunc` gives dates for a unit, and not times of day. */
export const truncatesToDays = (unit: unknown): boolean =>
  !["hour", "minute", "second"].includes(unitOf(unit));

/** SQL's `date_trunc`: the start of a time's year, day or other unit, as the clocks of a zone show it. Throws a `RangeError`. */
export function dateTrunc(unit: unknown, value: Scalar, zone?: string): string | undefined {
  const [start, time] = [ruleOf(STARTS, "date_trunc", unit), sqlTime(value)];
  return time && start(inZone(time, zoneFor(value, zone)));
}

/** SQL's `date_part`. Throws a `RangeError`. */
export function datePart(unit: unknown, value: Scalar, zone?: string): number | undefined {
  const [part, time] = [ruleOf(PARTS, "date_part", unit), sqlTime(value)];
  return time === undefined
    ? undefined
    : part(part === PARTS["epoch"] ? time : inZone(time, zoneFor(value, zone)));
}
