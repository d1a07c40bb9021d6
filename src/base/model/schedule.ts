// Schedules and timers: a record that the leader writes to its topic at due times. A schedule and its progress are one
// keyed value, under the schedule's name:
//
//   due time u64 | last firing + 1 u64 | late firings u32 | definition | end u64, if it has one
//   definition: kind u8 | flags u8 | partition + 1 u16 | time or period u64 | five fields, each with its length + 1 as u32
//
// The fields are the cron expression, the time zone, and the key, headers and value of the record. Length 0: absent.

import { ByteWriter, decodeText, encodeText, getU64, viewOf } from "../lib/codecs/bytes.ts";
import { type Refusal, refuse } from "./errors.ts";
import type { PlainRecord } from "./produce.ts";
import { traitsOf } from "./record.ts";

/** The header of a firing that names its schedule. */
export const SCHEDULE_HEADER = "ayder-schedule";
/** The header of a firing with the due time of the firing before it, in milliseconds since 1970. */
export const PREVIOUS_HEADER = "ayder-schedule-previous";
/** The shortest period of a schedule. */
export const EVERY_MS_MIN = 100;
/** The earliest end of a schedule, in 2001. A smaller number is a duration, or a time in seconds. */
export const UNTIL_MS_MIN = 1e12;
/** The most cron schedules in one transaction: a rare date takes half a millisecond to find. */
export const TRANSACTION_CRONS_MAX = 100;

/** When a schedule is due. A timer is a schedule of the kind `at`. */
export type Timing =
  | { readonly kind: "at"; readonly atMs: number }
  | { readonly kind: "every"; readonly everyMs: number }
  | { readonly kind: "cron"; readonly cron: string; readonly timeZone: string };

/** A schedule as a client defines it. */
export interface Schedule {
  readonly timing: Timing;
  /** No later time is due. A timer has none. */
  readonly untilMs?: number | undefined;
  /** Which of the due times that an outage or a pause has passed over are fired. */
  readonly missed: "last" | "all";
  /** -1: chosen by the key, or evenly. */
  readonly partition: number;
  /** Undefined once a timer has fired, or a schedule has ended. */
  readonly record: PlainRecord | undefined;
}

/** A schedule with its progress. */
export interface ScheduleRow extends Schedule {
  /** The next due time. For a timer that has fired or a schedule that has ended, the time at which it is forgotten. */
  readonly dueMs: number;
  /** The due time of the last firing; -1: none. */
  readonly lastMs: number;
  /** Number of firings since the schedule was last on time. */
  readonly late: number;
  readonly isPaused?: boolean | undefined;
  /** The `Grant.guest` of the short-lived token that has set a timer, if no other has set or paused it since. */
  readonly guest?: number | undefined;
}

/** A schedule as replies show it. */
export interface ScheduleView extends ScheduleRow {
  readonly name: string;
  readonly nextMs: readonly number[];
  /** Why its due firing is not written. */
  readonly refusal: Refusal | undefined;
}

/** A part of a transaction: it sets, cancels, pauses or resumes a schedule, or writes its record now. */
export type ScheduleChange = {
  readonly topic: string;
  readonly name: string;
  /** The index by which a refusal names it. */
  readonly part: number;
  /** Set if a short-lived token asks. Only the leader's decision knows what unapplied entries have made of the schedule. */
  readonly guest?: number | undefined;
} & (
  | {
      readonly op: "set";
      readonly schedule: Schedule;
      /** Refuses to change a schedule that exists. */
      readonly ifAbsent?: boolean | undefined;
    }
  | { readonly op: "cancel" | "run" }
  | ScheduleAdmin
);

/** A pause or its end. */
export interface ScheduleAdmin {
  readonly op: "pause" | "resume";
  /** A resume drops the due times that have passed. */
  readonly skipsMissed?: boolean | undefined;
}

/** What a change has done. `row` is the schedule after it was set, or before it was cancelled. */
export interface ScheduleOutcome {
  readonly isChanged: boolean;
  readonly row: ScheduleRow | undefined;
}

/** The refusal for a schedule that does not exist. */
export const noSuchSchedule = (topic: string, name: string): Refusal =>
  refuse("schedule_not_found", `Topic ${topic} has no schedule ${name}`);

/** The refusal for a short-lived token that changes a recurring schedule. */
export const ONLY_TIMERS: Refusal = refuse(
  "forbidden",
  "A short-lived token cannot set, pause or resume a recurring schedule, which would outlast it",
);

const KINDS = ["at", "every", "cron"] as const;
const FLAG = {
  missedAll: 1,
  isNull: 2,
  hasNullHeaders: 4,
  isPaused: 8,
  hasEnd: 16,
  hasGuest: 32,
} as const;
const PROGRESS_BYTES = 20;
const FIELDS_AT = PROGRESS_BYTES + 12;

/** A writer for each row would leave several times the row's size as garbage. */
const rowWriter = new ByteWriter();

/** Encodes a schedule with its progress. */
export function encodeRow(row: ScheduleRow): Uint8Array {
  const { timing, record } = row;
  const flags =
    (row.isPaused === true ? FLAG.isPaused : 0) |
    (row.guest === undefined ? 0 : FLAG.hasGuest) |
    (row.untilMs === undefined ? 0 : FLAG.hasEnd) |
    (row.missed === "all" ? FLAG.missedAll : 0) |
    (record?.traits?.isNull === true ? FLAG.isNull : 0) |
    (record?.traits?.hasNullHeaders === true ? FLAG.hasNullHeaders : 0);
  const number = timing.kind === "at" ? timing.atMs : timing.kind === "every" ? timing.everyMs : 0;
  const writer = rowWriter.clear();
  writer.u64(row.dueMs);
  writer.u64(row.lastMs + 1).u32(row.late);
  writer.u8(KINDS.indexOf(timing.kind)).u8(flags);
  writer.u16(row.partition + 1).u64(number);
  const texts = timing.kind === "cron" ? [timing.cron, timing.timeZone].map(encodeText) : [];
  for (const field of [texts[0], texts[1], record?.key, record?.headers, record?.value]) {
    writer.u32(field === undefined ? 0 : field.length + 1);
    if (field !== undefined) writer.raw(field);
  }
  if (row.untilMs !== undefined) writer.u64(row.untilMs);
  if (row.guest !== undefined) writer.u32(row.guest);
  return writer.bytes.slice(0, writer.length);
}

/** The inverse of `encodeRow`. The record is a view of `bytes`. */
export function decodeRow(bytes: Uint8Array): ScheduleRow {
  const view = viewOf(bytes);
  let at = FIELDS_AT;
  const field = (): Uint8Array | undefined => {
    const length = view.getUint32(at, true) - 1;
    at += 4 + Math.max(length, 0);
    return length < 0 ? undefined : bytes.subarray(at - length, at);
  };
  const [cron, zone, key, headers, value] = [field(), field(), field(), field(), field()];
  const [kind, flags] = [KINDS[view.getUint8(PROGRESS_BYTES)], view.getUint8(PROGRESS_BYTES + 1)];
  const number = getU64(view, PROGRESS_BYTES + 4);
  const traits = traitsOf((flags & FLAG.isNull) !== 0, (flags & FLAG.hasNullHeaders) !== 0, -1);
  return {
    dueMs: getU64(view, 0),
    lastMs: getU64(view, 8) - 1,
    late: view.getUint32(16, true),
    timing:
      cron !== undefined && zone !== undefined
        ? { kind: "cron", cron: decodeText(cron), timeZone: decodeText(zone) }
        : kind === "at"
          ? { kind, atMs: number }
          : { kind: "every", everyMs: number },
    missed: (flags & FLAG.missedAll) === 0 ? "last" : "all",
    partition: view.getUint16(PROGRESS_BYTES + 2, true) - 1,
    record: value && { key, headers, value, traits },
    untilMs: (flags & FLAG.hasEnd) === 0 ? undefined : getU64(view, at),
    isPaused: (flags & FLAG.isPaused) !== 0 || undefined,
    guest: (flags & FLAG.hasGuest) === 0 ? undefined : view.getUint32(bytes.length - 4, true),
  };
}

/** The due time in an encoded row; infinite during a pause. */
export const dueMsOf = (bytes: Uint8Array): number =>
  ((bytes[PROGRESS_BYTES + 1] ?? 0) & FLAG.isPaused) === 0
    ? getU64(viewOf(bytes), 0)
    : Number.POSITIVE_INFINITY;

/** What is remembered of a timer that has fired, until `dueMs`. */
export function firedRow(atMs: number, dueMs: number): ScheduleRow {
  const definition = { missed: "last", partition: -1, record: undefined } as const;
  return { timing: { kind: "at", atMs }, ...definition, dueMs, lastMs: atMs, late: 0 };
}
