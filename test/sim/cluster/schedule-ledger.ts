// A model of the schedules in a committed log. It follows the requests that leaders have accepted, finds due times by its own
// arithmetic, and judges every record of the schedules' topics.

import { decodeText, encodeText, viewOf } from "../../../src/base/lib/codecs/bytes.ts";
import { COMMAND, CommandCursor } from "../../../src/base/model/command-codec.ts";
import { isShortKey, lengthened, shortKeyOf } from "../../../src/base/model/fired-timers.ts";
import { KEYED_TABLE } from "../../../src/base/model/keyed-commands.ts";
import { RecordCursor } from "../../../src/base/model/record.ts";
import { decodeRow, type ScheduleChange, type Timing } from "../../../src/base/model/schedule.ts";
import { ENTRY_HEADER_BYTES, ENTRY_KIND, type EntryHeader } from "../../../src/engine/log/mod.ts";
import type { TopicsState } from "../../../src/engine/topics/mod.ts";
import { decodeHeaders } from "../../support/headers.ts";
import { claim } from "../shadow.ts";

/** The topics that have schedules. */
export const TIMED_TOPICS: readonly string[] = ["timed-a", "timed-b"];

const NEVER = Number.POSITIVE_INFINITY;
const MINUTE_MS = 60_000;
const DAY_MS = 86_400_000;

/** The first time after `timeMs` that is a whole number of periods from `phaseMs`. */
const beat = (periodMs: number, phaseMs: number) => (timeMs: number) =>
  timeMs + periodMs - ((((timeMs - phaseMs) % periodMs) + periodMs) % periodMs);

/** 02:30 in Berlin, by the rule of the EU: on the last Sunday of March it is skipped, and on that of October repeated. */
function nightInBerlin(timeMs: number): number {
  for (let dayMs = timeMs - (timeMs % DAY_MS); ; dayMs += DAY_MS) {
    const lastSunday = (month: number): number => {
      const last = new Date(Date.UTC(new Date(dayMs).getUTCFullYear(), month, 0));
      return last.getTime() - last.getUTCDay() * DAY_MS;
    };
    // A log whose leaders trust no clock starts in 1970, which had no summer time.
    if (dayMs < Date.UTC(1980, 0)) return beat(DAY_MS, 90 * MINUTE_MS)(timeMs);
    const isSummer = dayMs > lastSunday(3) && dayMs <= lastSunday(10);
    const dueMs = dayMs + (dayMs === lastSunday(3) ? 60 : isSummer ? 30 : 90) * MINUTE_MS;
    if (dueMs > timeMs) return dueMs;
  }
}

/** The cron expressions that clients use, each with its zone and its first due time after a time. */
export const CRONS: Record<string, readonly [string, (timeMs: number) => number]> = {
  "* * * * * *": ["UTC", beat(1000, 0)],
  "*/2 * * * * *": ["America/New_York", beat(2000, 0)],
  "1-59/3 * * * * *": ["Asia/Kathmandu", beat(3000, 1000)],
  // Three seconds after the start of a simulation.
  "23 43 3 * * *": ["Asia/Kolkata", beat(DAY_MS, (22 * 60 + 13) * MINUTE_MS + 23_000)],
  "30 2 * * *": ["Europe/Berlin", nightInBerlin],
};

function dueAfter(timing: Timing, phaseMs: number, timeMs: number): number {
  if (timing.kind === "at") return NEVER;
  if (timing.kind === "every") return beat(timing.everyMs, phaseMs)(timeMs);
  return CRONS[timing.cron]?.[1](timeMs) ?? Number.NaN;
}

/** A transaction that a leader has put into an entry. It takes effect if that entry is committed. */
export interface Accepted {
  readonly changes: readonly ScheduleChange[];
  /** The values of the records that it produces besides. */
  readonly values: readonly string[];
  /** The leader's log time. */
  readonly nowMs: number;
  isCommitted: boolean;
}

/** A schedule in the model. */
export interface Known {
  readonly topic: string;
  readonly name: string;
  readonly timing: Timing;
  readonly untilMs: number;
  readonly isPaused: boolean;
  readonly missed: "last" | "all";
  readonly partition: number;
  readonly value: string;
  /** Infinite for a timer that has fired or a schedule that has ended, which must be remembered until `keptMs`. */
  readonly dueMs: number;
  readonly keptMs: number;
  /** A time from which periods are counted, also after the end. */
  readonly phaseMs: number;
  readonly lastMs: number;
  /** Firings in a row after which the next one was due already. */
  readonly late: number;
}

interface Written {
  readonly topic: string;
  readonly partition: number;
  /** The schedule that its header names. */
  readonly name: string | undefined;
  readonly value: string;
  readonly eventTimeMs: number;
  readonly previousMs: number;
}

/** The thresholds that the promises of schedules depend on. */
export interface Promised {
  readonly lateFiringsMax: number;
  readonly firedTimerKeptMs: number;
}

/** The schedules after one entry of a log. */
export class ScheduleLedger {
  /** What the log has reached. */
  counts = {
    timers: 0,
    periods: 0,
    crons: 0,
    late: 0,
    skips: 0,
    runs: 0,
    cancelled: 0,
    gone: 0,
    resumed: 0,
    ended: 0,
  };
  /** By `topic/name`. */
  known = new Map<string, Known>();
  /** The timestamp of the last entry. */
  timeMs = 0;
  /** The last earlier timestamp. The firings of one tick may fill several entries, of which the first may be that old. */
  #earlierMs = 0;
  /** Firings do so from a feature level on, and then always. */
  #namesPrevious = false;
  #topics = new Map<number, string>();
  readonly #promised: Promised;

  constructor(promised: Promised) {
    this.#promised = promised;
  }

  /** A model that can go on with other entries, as a restored log does. */
  copy(): ScheduleLedger {
    const copy = new ScheduleLedger(this.#promised);
    copy.known = new Map(this.known);
    copy.#topics = new Map(this.#topics);
    [copy.timeMs, copy.#earlierMs] = [this.timeMs, this.#earlierMs];
    return copy;
  }

  /** The names of the schedules that are due at a time. */
  dueAt(timeMs: number): string[] {
    return [...this.known].flatMap(([key, { dueMs, isPaused }]) =>
      dueMs <= timeMs && !isPaused ? key : [],
    );
  }

  /** Judges the next entry. A schedule's firings come before its changes there, since none fires while it is being changed. */
  take(header: EntryHeader, bytes: Uint8Array, accepted: readonly Accepted[]): void {
    if (header.timestampMs > this.timeMs)
      [this.#earlierMs, this.timeMs] = [this.timeMs, header.timestampMs];
    // An entry can write to a topic, and then delete it.
    const deletedIds: number[] = [];
    const records =
      header.kind === ENTRY_KIND.commands ? this.#read(header, bytes, deletedIds) : [];
    const extract = (what: string, isIt: (record: Written) => boolean): void => {
      const at = records.findLastIndex(isIt);
      claim(at >= 0, `Entry ${header.index} lacks the record of ${what}`);
      records.splice(at, 1);
    };
    for (const { changes, values, nowMs } of accepted) {
      for (const value of values) extract(value, (one) => one.value === value);
      for (const { op, topic, name } of changes)
        if (op === "run")
          extract(
            `a run of ${topic}/${name}`,
            (one) => one.topic === topic && one.name === name && one.eventTimeMs === nowMs,
          );
    }
    // The records of a schedule may be in several partitions.
    for (const record of records.toSorted((left, right) => left.eventTimeMs - right.eventTimeMs))
      this.#fired(record, header.index);
    for (const one of accepted) {
      one.isCommitted = true;
      for (const change of one.changes) this.#change(change, one.nowMs);
    }
    for (const topicId of deletedIds) this.#deleted(topicId);
  }

  /** Checks that a state has the schedules of the model, and no others. */
  check(state: TopicsState, where: string): void {
    const { size } = state.schedules;
    claim(size === this.known.size, `${where} has ${size} schedules, not ${this.known.size}`);
    for (const [key, { topic, name, dueMs, lastMs }] of this.known) {
      const stored = (as: Uint8Array) => state.schedules.get(state.byName(topic)?.id ?? 0, as);
      const short = stored(shortKeyOf(encodeText(name)));
      const bytes = short ? lengthened(short) : stored(encodeText(name));
      const row = bytes && decodeRow(bytes);
      const foundMs = row?.record === undefined ? NEVER : row.dueMs;
      claim(
        foundMs === dueMs && row?.lastMs === lastMs,
        `${where} has ${key} due at ${foundMs} after ${row?.lastMs}, not at ${dueMs} after ${lastMs}`,
      );
    }
  }

  /** Returns an entry's records in the schedules' topics. Follows those topics, and the timers that are forgotten. */
  #read(header: EntryHeader, bytes: Uint8Array, deletedIds: number[]): Written[] {
    const start = ENTRY_HEADER_BYTES + header.dataBytes;
    const end = start + header.commandBytes;
    const commands = new CommandCursor().reset(bytes, viewOf(bytes), start, end);
    const records: Written[] = [];
    const changed = new Set<string>();
    for (let data = ENTRY_HEADER_BYTES; commands.next(); ) {
      if (commands.kind === COMMAND.chunk) {
        const { partition, topicId, chunkDataBytes } = commands;
        const topic = this.#topics.get(topicId);
        const cursor = new RecordCursor().reset(bytes, data, data + chunkDataBytes);
        data += chunkDataBytes;
        while (topic !== undefined && cursor.next()) {
          const headers = new Map(decodeHeaders(bytes, cursor.headersStart, cursor.headersEnd));
          const value = decodeText(bytes.subarray(cursor.valueStart, cursor.valueEnd));
          const { eventTimeMs } = cursor;
          records.push({
            topic,
            partition,
            name: headers.get("ayder-schedule"),
            previousMs: Number(headers.get("ayder-schedule-previous") ?? -1),
            value,
            eventTimeMs,
          });
        }
        continue;
      }
      const command = commands.control();
      if (command?.kind === "topicCreated" && TIMED_TOPICS.includes(command.name))
        this.#topics.set(command.topicId, command.name);
      else if (command?.kind === "topicDeleted") deletedIds.push(command.topicId);
      else if (command && "table" in command && command.table === KEYED_TABLE.schedule) {
        const isIt = ({ name }: Known) =>
          shortKeyOf(encodeText(name)).toHex() === command.key.toHex();
        const name = isShortKey(command.key)
          ? this.known.values().find(isIt)?.name
          : decodeText(command.key);
        const key = `${this.#topics.get(command.topicId)}/${name}`;
        const isOld = (this.known.get(key)?.keptMs ?? NEVER) <= this.timeMs;
        if (command.kind === "keyedRemoved" && isOld && !changed.has(key)) this.known.delete(key);
        changed.add(key);
      }
    }
    return records;
  }

  #deleted(topicId: number): void {
    for (const [key, { topic }] of this.known)
      if (topic === this.#topics.get(topicId) && this.known.delete(key)) this.counts.gone += 1;
    this.#topics.delete(topicId);
  }

  #fired(
    { topic, name, partition, value, eventTimeMs: lastMs, previousMs }: Written,
    index: number,
  ): void {
    const key = `${topic}/${name}`;
    const known = this.known.get(key);
    const must = (isSo: boolean, complaint: string): void =>
      claim(isSo, `Entry ${index} at ${this.timeMs} fires ${key} for ${lastMs} ${complaint}`);
    claim(known !== undefined, `Entry ${index} fires ${key}, which is cancelled or was never set`);
    const { timing, missed, late } = known;
    must(lastMs <= this.timeMs, "too early");
    must(lastMs >= known.dueMs, `again: it is due at ${known.dueMs}`);
    must(value === known.value, "with another record");
    must(known.partition < 0 || partition === known.partition, "in another partition");
    must(!known.isPaused, "during a pause");
    must(lastMs <= known.untilMs, "after its end");
    must(
      previousMs === known.lastMs || (previousMs < 0 && !this.#namesPrevious),
      `after ${previousMs}, not ${known.lastMs}`,
    );
    this.#namesPrevious ||= previousMs >= 0;
    const nextMs = dueAfter(timing, known.dueMs, lastMs);
    const dueMs = nextMs > known.untilMs ? NEVER : nextMs;
    if (dueMs !== nextMs) this.counts.ended += 1;
    const isLatest = dueMs > this.#earlierMs;
    if (lastMs > known.dueMs) {
      must(dueAfter(timing, known.dueMs, lastMs - 1) === lastMs, "which is no due time");
      must(missed === "last" || late >= this.#promised.lateFiringsMax, `and not ${known.dueMs}`);
      this.counts.skips += 1;
    }
    must(isLatest || (missed === "all" && lastMs === known.dueMs), "which is not the latest");
    const isLate = dueMs <= this.timeMs;
    const keptMs = dueMs === NEVER ? this.#earlierMs + this.#promised.firedTimerKeptMs : NEVER;
    this.known.set(key, { ...known, dueMs, lastMs, keptMs, late: isLate ? late + 1 : 0 });
    this.counts[({ at: "timers", every: "periods", cron: "crons" } as const)[timing.kind]] += 1;
    if (isLate) this.counts.late += 1;
  }

  #change(change: ScheduleChange, nowMs: number): void {
    const { topic, name } = change;
    const key = `${topic}/${name}`;
    const old = this.known.get(key);
    if (change.op === "pause" || change.op === "resume") {
      claim(old !== undefined, `${key} is paused or resumed, and does not exist`);
      if (old.isPaused && change.op === "resume") this.counts.resumed += 1;
      this.known.set(key, { ...old, isPaused: change.op === "pause" });
      return;
    }
    if (change.op !== "set") {
      claim(change.op === "cancel" || old !== undefined, `${key} is run, and does not exist`);
      if (change.op === "run") this.counts.runs += 1;
      else if (this.known.delete(key)) this.counts.cancelled += 1;
      return;
    }
    const { timing, missed, partition, record, untilMs = NEVER } = change.schedule;
    const value = decodeText(record?.value ?? new Uint8Array());
    const lastMs = old?.lastMs ?? -1;
    const isPaused = old?.isPaused === true && (old.timing.kind !== "at" || timing.kind === "at");
    const set = (dueMs: number, late: number): void => {
      const progress =
        dueMs > untilMs
          ? { dueMs: NEVER, keptMs: nowMs + this.#promised.firedTimerKeptMs, isPaused: false }
          : { dueMs, keptMs: NEVER, isPaused };
      const definition = { topic, name, timing, untilMs, missed, partition, value };
      this.known.set(key, { ...definition, ...progress, phaseMs: dueMs, lastMs, late });
    };
    const isSame = old !== undefined && Bun.deepEquals(old.timing, timing);
    if (timing.kind === "at" && timing.atMs <= lastMs) {
      const keptMs = nowMs + this.#promised.firedTimerKeptMs / 2;
      if (old?.dueMs === NEVER) this.known.set(key, { ...old, keptMs });
    } else if (isSame && old.dueMs !== NEVER) set(old.dueMs, old.late);
    else if (timing.kind === "at") set(timing.atMs, 0);
    else if (!isSame || old.untilMs !== untilMs) {
      const goesOn = isSame && dueAfter(timing, old.phaseMs, Math.max(old.untilMs, lastMs)) > nowMs;
      set(dueAfter(timing, goesOn ? old.phaseMs : nowMs, Math.max(nowMs, lastMs)), 0);
    }
  }
}
