// Numbers, sizes and times as the console shows them.

import { LOCAL } from "./clocks.ts";

const WHOLE = new Intl.NumberFormat("en-US", { maximumFractionDigits: 0 });
const SHORT = new Intl.NumberFormat("en-US", { notation: "compact", maximumSignificantDigits: 3 });
const TWO_DIGITS = new Intl.NumberFormat("en-US", { maximumSignificantDigits: 2 });
const THREE_DIGITS = new Intl.NumberFormat("en-US", { maximumSignificantDigits: 3 });

/** A whole number with separators: 12,345. */
export const whole = (value: number | bigint): string => WHOLE.format(value);

/** A number in few characters: 12.3K. */
export const short = (value: number): string => SHORT.format(Math.round(value * 100) / 100);

/** A number with its noun: 1 job, 2 jobs. */
export const counted = (count: number, one: string, many = `${one}s`): string =>
  `${whole(count)} ${count === 1 ? one : many}`;

/** The records of so many offsets. Compaction and aborted transactions leave offsets without one, which the node does not count. */
export const recordsIn = (offsets: number): string =>
  offsets === 0 ? "no records" : `up to ${counted(offsets, "record")}`;

function inUnits(value: number, units: readonly (readonly [string, number])[]): string {
  const [name, size] = units.findLast(([, from]) => value >= from) ?? units[0] ?? ["", 1];
  const shown = value / size;
  return `${shown >= 100 ? whole(shown) : THREE_DIGITS.format(shown)} ${name}`;
}

const SIZES = ["B", "KiB", "MiB", "GiB", "TiB"].map((name, i) => [name, 1024 ** i] as const);
const DURATIONS = Object.entries({ ms: 1, s: 1000, min: 60_000, h: 3_600_000, d: 86_400_000 });

/** A size: 1.5 MiB. */
export const size = (bytes: number): string => inUnits(bytes, SIZES);

/** A duration: 90 s is 1.5 min. */
export const duration = (ms: number): string => inUnits(ms, DURATIONS);

const WORDS = Object.entries({
  millisecond: 1,
  second: 1000,
  minute: 60_000,
  hour: 3_600_000,
  day: 86_400_000,
});

/** A duration without rounding or abbreviation: 6 minutes. */
export function inWords(ms: number): string {
  const [name, unit] = WORDS.findLast(([, one]) => ms % one === 0) ?? ["millisecond", 1];
  return counted(ms / unit, name);
}

/** A moment in the browser's time zone: 2026-01-31 14:05:09. */
export const moment = (timeMs: number): string => new Date(timeMs).toLocaleString("sv-SE");

/** A moment with the name of the browser's time zone: 2026-01-31 14:05:09 CET. */
export const zonedMoment = (timeMs: number): string => LOCAL.named(timeMs - (timeMs % 1000));

/** How long ago a moment was, or how far ahead it is: 119 minutes are "in 2 h", and 90 are "in 1.5 h". */
export function relative(timeMs: number): string {
  const seconds = Math.round((timeMs - Date.now()) / 1000);
  if (seconds === 0) return "now";
  const text = duration(1000 * Math.abs(seconds)).replace(/\d+\.\d+/, (number) =>
    TWO_DIGITS.format(Number(number)),
  );
  return seconds < 0 ? `${text} ago` : `in ${text}`;
}
