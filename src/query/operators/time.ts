// Reads the timestamp of a record for queries, in milliseconds, and formats times as ISO 8601. This file never reads the clock.

import { type Result, succeed } from "../../base/lib/result.ts";
import { isoDay } from "../../base/lib/text/calendar.ts";
import { Decimal, type Numeric } from "../../base/lib/text/decimal.ts";
import { likelyUnit, type TimeUnit, UNIT_NAMES } from "../../base/lib/text/time-number.ts";
import { timeInDigits, timeInText } from "../../base/lib/text/time-text.ts";
import type { Refusal } from "../../base/model/errors.ts";
import { excerptOf, numberOf, type Value } from "./compare.ts";
import { compilePath, type Read } from "./path.ts";
import type { StreamRecord } from "./record.ts";

/** The largest time in milliseconds: the range of dates in ECMAScript. */
export const TIME_MS_MAX = 8_640_000_000_000_000;

/** Converts a record's field to a Unix time in whole milliseconds; undefined when the field has no valid time. */
export function timeOf(value: Value | undefined, unit: TimeUnit = "ms"): number | undefined {
  if (value === undefined) return undefined;
  const number = numberOf(value);
  if (number === undefined) return typeof value === "string" ? timeInText(value) : undefined;
  const ms = inMs(number, unit);
  return Math.abs(ms) <= TIME_MS_MAX ? ms : undefined;
}

function inMs(number: Numeric, unit: TimeUnit): number {
  if (typeof number === "bigint") {
    const perMs = unit === "ns" ? 1_000_000n : unit === "us" ? 1000n : 1n;
    const rest = ((number % perMs) + perMs) % perMs;
    return Number((number - rest) / perMs) * (unit === "s" ? 1000 : 1);
  }
  const value = number instanceof Decimal ? number.double : number;
  switch (unit) {
    case "s":
      // Round to microseconds before truncating to milliseconds: in floating point, 1.001 * 1000 is less than 1001.
      return Math.floor(Math.round(value * 1e6) / 1000);
    case "ms":
      return Math.floor(value);
    case "us":
      return Math.floor(value / 1000);
    case "ns":
      return Math.floor(value / 1e6);
  }
}

/** The field that holds the event time of records, as a query's request specifies it. */
export interface TimeSpec {
  readonly field: string | undefined;
  readonly unit: TimeUnit | undefined;
  /** Names of the request parameters that set the time field and its unit, for messages to the client. */
  readonly fieldParameter: string;
  readonly unitParameter: string;
}

/** Reads the event times of the records of one query. If the request names no time field, the append time is used. */
export class Times {
  readonly #spec: TimeSpec;
  readonly #read: Read | undefined;
  /** How many timestamps seem not to be in milliseconds, and their likely unit. */
  #odd = 0;
  #likely: TimeUnit = "s";
  /** How many texts, and how many numbers, spell a date like 20240501. */
  #dateTexts = 0;
  #dateNumbers = 0;
  /** How many values are no time, and the first of them. */
  #unread = 0;
  #example: Value = null;

  private constructor(spec: TimeSpec, read: Read | undefined) {
    this.#spec = spec;
    this.#read = read;
  }

  /** Creates the reader of event times by compiling the path of the time field. */
  static compile(spec: TimeSpec): Result<Times, Refusal> {
    const { field, fieldParameter } = spec;
    if (field === undefined) return succeed(new Times(spec, undefined));
    const read = compilePath(field, fieldParameter);
    return read.ok ? succeed(new Times(spec, read.value)) : read;
  }

  /** The event time of a record in milliseconds; undefined when its time field has no valid time. */
  of(record: StreamRecord): number | undefined {
    if (this.#read === undefined) return record.timeMs;
    const value = this.#read(record);
    const { unit } = this.#spec;
    const ms = timeOf(value, unit);
    const number = unit !== undefined || value === undefined ? undefined : numberOf(value);
    if (number === undefined) {
      if (ms === undefined && (value ?? "") !== "" && this.#unread++ === 0)
        this.#example = value ?? null;
      return ms;
    }
    const whole = ms ?? inMs(number, "ms");
    const dateMs = timeInDigits(whole);
    if (dateMs !== undefined && typeof value === "string") {
      this.#dateTexts += 1;
      return dateMs;
    }
    const likely = likelyUnit(whole) ?? "ms";
    if (dateMs !== undefined) this.#dateNumbers += 1;
    else if (likely !== "ms") {
      this.#odd += 1;
      this.#likely = likely;
    }
    return ms;
  }

  get warnings(): string[] {
    const unread = `${this.#unread} values of ${this.#spec.field} cannot be read as times, such as ${excerptOf(this.#example)}: ${TIME_ADVICE}`;
    return [this.#unread > 0 ? unread : undefined, this.#unitWarning].filter(
      (one) => one !== undefined,
    );
  }

  /** Set when timestamps are probably in another unit than the request assumes. */
  get #unitWarning(): string | undefined {
    const { field, unitParameter } = this.#spec;
    if (this.#odd > 0)
      return `${this.#odd} times in ${field} were read as milliseconds, but look like ${UNIT_NAMES[this.#likely]}. If they are, set ${unitParameter} to ${this.#likely}, otherwise to ms`;
    if (this.#dateTexts > 0)
      return `${this.#dateTexts} times in ${field} were read as dates like 20240501. If they are milliseconds, set ${unitParameter} to ms`;
    if (this.#dateNumbers > 0)
      return `${this.#dateNumbers} times in ${field} were read as milliseconds, but look like dates such as 20240501. If they are, store them as texts, otherwise set ${unitParameter} to ms`;
    return undefined;
  }
}

/** What to do about times that queries cannot read. */
export const TIME_ADVICE =
  "queries read ISO 8601 and the times of logs, and SQL reads more spellings";

/** The newest time of each partition. Only a partition keeps its records in order, so lateness is judged within it. */
export class NewestTimes {
  readonly #byPartition: number[] = [];

  /** Takes the time of a record, and returns the newest of its partition. */
  advance(partition: number, timeMs: number): number {
    const newestMs = Math.max(this.#byPartition[partition] ?? timeMs, timeMs);
    this.#byPartition[partition] = newestMs;
    return newestMs;
  }
}

const pad = (value: number, digits: number): string => String(value).padStart(digits, "0");

/**
 * A time as ISO 8601 without a time zone. @param unitsPerSecond The unit of `value`: a thousand, a million or a billion per
 * second.
 */
export function isoMoment(value: bigint, unitsPerSecond: bigint, digits: number): string {
  const perDay = 86_400n * unitsPerSecond;
  const ofDay = ((value % perDay) + perDay) % perDay;
  const days = Number((value - ofDay) / perDay);
  const second = Number(ofDay / unitsPerSecond);
  const fraction = (ofDay % unitsPerSecond).toString().padStart(digits, "0");
  const clock = [Math.floor(second / 3600), Math.floor(second / 60) % 60, second % 60];
  return `${isoDay(days)}T${clock.map((part) => pad(part, 2)).join(":")}.${fraction}`;
}
