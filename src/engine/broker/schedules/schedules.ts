// Decides changes of schedules on the leader, as parts of transactions, and shows schedules on every node.

import { decodeLatin1, decodeText, encodeText } from "../../../base/lib/codecs/bytes.ts";
import { fail, type Result, succeed } from "../../../base/lib/result.ts";
import { COMMAND_HEADER_BYTES, putCommand } from "../../../base/model/command-codec.ts";
import { beatAfter, dueTimesOf, dueTimesOfRow } from "../../../base/model/due-times.ts";
import { type Refusal, refuse } from "../../../base/model/errors.ts";
import {
  isFired,
  isShortKey,
  lengthened,
  shortened,
  shortKeyOf,
} from "../../../base/model/fired-timers.ts";
import { invalidParameter } from "../../../base/model/invalid-parameter.ts";
import { KEYED_FIXED_BYTES, KEYED_TABLE } from "../../../base/model/keyed-commands.ts";
import { editedRecord, type PackedHeaders } from "../../../base/model/packed-headers.ts";
import type { PlainRecord } from "../../../base/model/produce.ts";
import { RECORD_HAS_NULL_HEADERS } from "../../../base/model/record.ts";
import {
  decodeRow,
  encodeRow,
  firedRow,
  noSuchSchedule,
  ONLY_TIMERS,
  PREVIOUS_HEADER,
  SCHEDULE_HEADER,
  type Schedule,
  type ScheduleAdmin,
  type ScheduleChange,
  type ScheduleOutcome,
  type ScheduleRow,
  type ScheduleView,
  type Timing,
} from "../../../base/model/schedule.ts";
import type { SharedLimit, Shares } from "../../../base/model/shares.ts";
import type { TransactionRecord } from "../../../base/model/transaction.ts";
import type { Pending, Replica } from "../../replica/mod.ts";
import { scheduleBytes, type Topic } from "../../topics/mod.ts";
import { contentBytes, settingsRefusal } from "../record-rules.ts";
import type { BrokerTuning } from "../tuning.ts";

const FOREIGN_TIMER = refuse(
  "forbidden",
  "A short-lived token cannot pause or resume a timer that another kind of token has set or paused",
);
const SHRINKS_ON = ". Fired timers have made some room: repeat the request to shrink more";
const NEXT_SHOWN = 3;
const NO_HEADERS = new Uint8Array(0);

/** A change of one schedule's stored value; `after` is undefined for a removal. */
export interface RowWrite {
  readonly topic: Topic;
  readonly name: Uint8Array;
  readonly before: Uint8Array | undefined;
  readonly after: Uint8Array | undefined;
  /** Set if `before` is stored in the short form of a fired timer, under this key. */
  readonly shortKey?: Uint8Array | undefined;
}

/** What a part of a transaction does. */
export interface Decided {
  readonly outcome?: ScheduleOutcome;
  readonly write?: RowWrite | undefined;
  /** The record that it writes now. */
  readonly record?: TransactionRecord;
}

/** The headers of a schedule's record. */
export const headersOf = ({ headers = NO_HEADERS, traits }: PlainRecord): PackedHeaders => ({
  bytes: headers,
  flags: traits?.hasNullHeaders === true ? RECORD_HAS_NULL_HEADERS : 0,
});

/**
 * The record of a firing.
 * @param previousMs -1: none. Topics judge a record without it, so that a schedule that fits once fits every time.
 */
export function firingOf(
  name: string,
  record: PlainRecord,
  eventTimeMs: number,
  previousMs = -1,
): PlainRecord {
  const [{ key, value, traits }, headers] = [record, headersOf(record)];
  const added: [string, string][] = [[SCHEDULE_HEADER, name]];
  if (previousMs >= 0) added.push([PREVIOUS_HEADER, `${previousMs}`]);
  return editedRecord(
    { key, value, headers, isNull: traits?.isNull === true, eventTimeMs },
    {
      rename: (header) =>
        header === SCHEDULE_HEADER || header === PREVIOUS_HEADER ? undefined : header,
      added,
    },
  );
}

/** The changes of stored values that make a write. A short timer stays short unless it is set anew. */
function stepsOf(write: RowWrite): readonly RowWrite[] {
  const { topic, name, before, after, shortKey } = write;
  if (shortKey === undefined) return [write];
  const short = { topic, name: shortKey, before: before && shortened(before) };
  if (after === undefined || isFired(after))
    return [{ ...short, after: after && shortened(after) }];
  return [
    { topic, name, before: undefined, after },
    { ...short, after: undefined },
  ];
}

const sumOf = (write: RowWrite, bytesOf: (step: RowWrite) => number): number =>
  stepsOf(write).reduce((sum, step) => sum + bytesOf(step), 0);

/** Bytes that a write takes in a log entry. */
export const entryBytesOf = (write: RowWrite): number =>
  sumOf(
    write,
    ({ name, after }) =>
      COMMAND_HEADER_BYTES + KEYED_FIXED_BYTES + name.length + (after?.length ?? 0),
  );

const growthOf = (write: RowWrite): number =>
  sumOf(
    write,
    ({ name, before, after }) =>
      (after === undefined ? 0 : scheduleBytes(name.length, after.length)) -
      (before === undefined ? 0 : scheduleBytes(name.length, before.length)),
  );

const timingText = (timing: Timing): string => JSON.stringify(Object.entries(timing).sort());

const pendingKey = (topicId: number, name: Uint8Array): string =>
  `${topicId} ${decodeLatin1(name)}`;

function inEitherForm(
  name: Uint8Array,
  stored: (key: Uint8Array) => Uint8Array | undefined,
): Pick<RowWrite, "before" | "shortKey"> {
  const before = stored(name);
  if (before !== undefined) return { before };
  const shortKey = shortKeyOf(name);
  const short = stored(shortKey);
  return short === undefined ? { before } : { before: lengthened(short), shortKey };
}

/** The schedules of one broker. */
export class Schedules {
  readonly #replica: Replica;
  readonly #shares: Shares;
  readonly #tuning: BrokerTuning;
  readonly #limit: SharedLimit;
  readonly #pending: Pending<Pick<RowWrite, "after">>;

  constructor(replica: Replica, shares: Shares, bytesMax: number, tuning: BrokerTuning) {
    const { state } = replica;
    this.#replica = replica;
    this.#shares = shares;
    this.#tuning = tuning;
    this.#pending = replica.leadership.pending();
    this.#limit = shares.limit({
      name: "schedule_bytes",
      max: bytesMax,
      setting: "RF_SCHEDULE_BYTES",
      total: () => state.schedules.bytes + this.#pending.weight,
      reclaimable: () => state.schedules.shrinkableBytes,
      parts: () =>
        Array.from(state.schedules.usage(), ([topicId, bytes]) => [
          shares.ownerOfName(state.byId(topicId)?.name ?? ""),
          bytes,
        ]),
    });
  }

  /** Whether an unapplied entry changes a schedule. */
  isChanging(topicId: number, name: Uint8Array): boolean {
    return this.#pending.get(pendingKey(topicId, name)) !== undefined;
  }

  /** The schedule that a change names, as the unapplied entries leave it. */
  #current(topic: Topic, text: string): Omit<RowWrite, "after"> {
    const name = encodeText(text);
    const stored = (key: Uint8Array): Uint8Array | undefined => {
      const pending = this.#pending.get(pendingKey(topic.id, key));
      // A copy, since the outcome is shown after later commands have been applied.
      return pending ? pending.after : this.#replica.state.schedules.get(topic.id, key)?.slice();
    };
    return { topic, name, ...inEitherForm(name, stored) };
  }

  /** Decides a part of a transaction. Changes nothing. */
  decide(topic: Topic, change: ScheduleChange, nowMs: number): Result<Decided, Refusal> {
    const place = this.#current(topic, change.name);
    const old = place.before && decodeRow(place.before);
    if (change.op === "run") {
      if (old?.record === undefined) return fail(noSuchSchedule(topic.name, change.name));
      const refusal = this.refusal(topic, firingOf(change.name, old.record, nowMs));
      if (refusal !== undefined) return fail(refusal);
      const firing = this.firing(change.name, old.record, nowMs, old.lastMs);
      return succeed({ record: { topic: topic.name, partition: old.partition, ...firing } });
    }
    if (change.op === "pause" || change.op === "resume")
      return this.#administer(place, old, change, nowMs);
    if (change.op !== "set") {
      const outcome = { isChanged: old !== undefined, row: old };
      return succeed({ outcome, write: old && { ...place, after: undefined } });
    }
    const made = this.#replacing(old, change.schedule, nowMs);
    if (!made.ok) return made;
    const isStored = (bytes: Uint8Array): boolean =>
      place.before !== undefined && Buffer.compare(place.before, bytes) === 0;
    const isSame = old !== undefined && isStored(encodeRow({ ...made.value, guest: old.guest }));
    const row = this.#owned(made.value, old, change.guest, isSame);
    const write = { ...place, after: encodeRow(row) };
    // A timer before the last firing leaves a live schedule as it is, without being that schedule.
    const isOther = !isSame || (old?.record !== undefined && hasPassed(change.schedule, old));
    if (change.ifAbsent === true && old !== undefined && isOther)
      return fail(
        refuse("cas_mismatch", `Topic ${topic.name} already has a schedule named ${change.name}`),
      );
    if (isStored(write.after)) return succeed({ outcome: { isChanged: false, row: old } });
    if (isSame)
      return succeed({ outcome: { isChanged: row.isPaused !== old.isPaused, row }, write });
    const { record } = row;
    const refusal =
      record &&
      (this.refusal(topic, firingOf(change.name, record, nowMs)) ??
        // A firing puts the record and the schedule into one entry.
        this.#replica.gate.sizeRefusal(2 * entryBytesOf(write)));
    if (refusal !== undefined) return fail(refusal);
    const isChanged = record !== undefined || old?.record !== undefined;
    return succeed({ outcome: { isChanged, row }, write });
  }

  /**
   * Notes which short-lived token a timer that is set belongs to. Its pause ends when another token sets the timer, and it
   * gains no timer by repeating its definition, or by changing it during another's pause.
   */
  #owned(
    row: ScheduleRow,
    old: ScheduleRow | undefined,
    guest: number | undefined,
    isSame: boolean,
  ): ScheduleRow {
    if (row === old || row.record === undefined) return row;
    if (old?.guest === guest) return { ...row, guest };
    if (guest !== undefined && isSame) return { ...row, guest: old?.guest };
    if (old?.guest !== undefined) return { ...row, guest, isPaused: undefined };
    return row.isPaused === true ? row : { ...row, guest };
  }

  /** A pause leaves the due time as it is, so the schedule goes on as after an outage. */
  #administer(
    place: Omit<RowWrite, "after">,
    old: ScheduleRow | undefined,
    { op, guest: asker, skipsMissed }: ScheduleChange & ScheduleAdmin,
    nowMs: number,
  ): Result<Decided, Refusal> {
    const [isPaused, name] = [op === "pause", decodeText(place.name)];
    if (old === undefined) return fail(noSuchSchedule(place.topic.name, name));
    const isGuest = asker !== undefined;
    if (isGuest && old.timing.kind !== "at") return fail(ONLY_TIMERS);
    if (isGuest && old.record !== undefined && old.guest !== asker) return fail(FOREIGN_TIMER);
    const isChanged = isPaused !== (old.isPaused === true);
    // Another token's pause is not a guest's to end.
    const guest = isGuest || !isPaused ? old.guest : undefined;
    if (!isChanged && guest === old.guest) return succeed({ outcome: { isChanged, row: old } });
    if (old.record === undefined)
      return fail(refuse("schedule_not_found", `Cannot pause ${name}: it has fired or ended`));
    const changed = { ...old, isPaused, guest };
    const made = skipsMissed === true ? this.#skipping(changed, nowMs) : succeed(changed);
    if (!made.ok) return made;
    const row = made.value;
    return succeed({
      outcome: { isChanged, row },
      write: { ...place, after: encodeRow(row) },
    });
  }

  /** A schedule without its due times up to now. */
  #skipping(row: ScheduleRow, nowMs: number): Result<ScheduleRow, Refusal> {
    if (row.dueMs > nowMs) return succeed(row);
    // It could only be remembered as fired, which is not true.
    if (row.timing.kind === "at")
      return fail(invalidParameter("skip_missed", true, "cannot skip a timer: delete it instead"));
    const after = dueTimesOfRow(row);
    if (!after.ok) return after;
    const dueMs = after.value(nowMs);
    return succeed(Number.isFinite(dueMs) ? { ...row, dueMs, late: 0 } : this.ended(row, nowMs));
  }

  /** The record of a firing as it is written. */
  firing(name: string, record: PlainRecord, dueMs: number, previousMs: number): PlainRecord {
    return firingOf(name, record, dueMs, previousMs);
  }

  /** The row for a schedule that takes the place of `old`. The due times of a name only rise, so none fires twice. */
  #replacing(
    old: ScheduleRow | undefined,
    schedule: Schedule,
    nowMs: number,
  ): Result<ScheduleRow, Refusal> {
    const { timing, untilMs } = schedule;
    const lastMs = old?.lastMs ?? -1;
    if (old !== undefined && hasPassed(schedule, old)) {
      // A program that sets the timer at every start keeps it from being forgotten.
      const isKept =
        old.record !== undefined || old.dueMs - nowMs >= this.#tuning.firedTimerKeptMs / 2;
      return succeed(isKept ? old : this.ended(old, nowMs));
    }
    const bounded = (row: ScheduleRow): ScheduleRow =>
      row.dueMs > (untilMs ?? row.dueMs) ? this.ended(row, nowMs) : row;
    let phaseMs = nowMs;
    if (old !== undefined && timingText(old.timing) === timingText(timing)) {
      if (old.record !== undefined) return succeed(bounded({ ...old, ...schedule, untilMs }));
      if (untilMs !== undefined && old.untilMs === untilMs) return succeed(old);
      // It begins anew only if its end has cost it a due time.
      if (beatAfter(old, Math.max(old.untilMs ?? -1, lastMs)) > nowMs) phaseMs = old.dueMs;
    }
    const after = dueTimesOf(timing, phaseMs);
    if (!after.ok) return after;
    const dueMs = timing.kind === "at" ? timing.atMs : after.value(Math.max(nowMs, lastMs));
    if (timing.kind === "cron" && !Number.isFinite(dueMs))
      return fail(invalidParameter("cron", timing.cron, "must match a date that exists"));
    // A program that sets its schedule at every start must not end an operator's pause. But a short-lived token can leave
    // a paused timer under any name, which must not stop a recurring schedule.
    const isPaused = old?.isPaused === true && (old.timing.kind !== "at" || timing.kind === "at");
    return succeed(bounded({ ...schedule, dueMs, lastMs, late: 0, isPaused }));
  }

  /**
   * What is remembered of a schedule or a timer that has no more due times. A schedule with a period is forgotten a whole number
   * of periods after `row.dueMs`, so that a later end finds its phase.
   */
  ended(row: ScheduleRow, nowMs: number): ScheduleRow {
    const { timing, untilMs, lastMs } = row;
    const fired = this.fired(lastMs, nowMs);
    if (untilMs === undefined) return fired;
    return { ...fired, timing, untilMs, dueMs: beatAfter(row, fired.dueMs) };
  }

  /** What is remembered of a timer that has fired. */
  fired(atMs: number, nowMs: number): ScheduleRow {
    return firedRow(atMs, nowMs + this.#tuning.firedTimerKeptMs);
  }

  /** Why a firing cannot be written now. The topic's bounds of timestamps do not apply: they judge the clocks of clients. */
  refusal(topic: Topic, firing: PlainRecord): Refusal | undefined {
    const { gate, isLeading } = this.#replica;
    const unfit = settingsRefusal(topic, firing.key, contentBytes(firing));
    return unfit ?? (isLeading ? gate.diskRefusal : undefined);
  }

  /** The refusal of the writes of one transaction if they exceed the memory for schedules, even after fired timers have shrunk. */
  overBudget(writes: readonly RowWrite[]): Refusal | undefined {
    if (writes.length === 0) return undefined;
    const shrinking = this.#shrink(writes);
    const fits = this.#limit.fitter();
    let [bytes, shrunk] = [0, 0];
    for (const write of writes) {
      const scope = this.#shares.ownerOfName(write.topic.name);
      bytes += growthOf(write);
      if (growthOf(write) <= 0 || bytes <= 0) continue;
      while (!fits(scope, bytes) && shrinking.next().done !== true) shrunk += 1;
      if (fits(scope, bytes)) continue;
      const { fields, sentence } = this.#limit.refused(scope);
      const message = `Cannot store ${bytes} more bytes of schedules: the limit is ${fields.max} (RF_SCHEDULE_BYTES)`;
      const advice = shrunk === this.#tuning.timersShrunkMax ? SHRINKS_ON : "";
      return refuse("limit_exceeded", message + sentence + advice, fields);
    }
    return undefined;
  }

  /** Gives one fired timer its short form at each step. Spares those that `planned` will change. */
  *#shrink(planned: readonly RowWrite[]): Generator<void> {
    const { state, writes } = this.#replica;
    const spared = new Set(planned.map(({ topic, name }) => pendingKey(topic.id, name)));
    for (const { topicId, name, row } of state.schedules.takeFired(this.#tuning.timersShrunkMax)) {
      const topic = state.byId(topicId);
      const isBusy = this.isChanging(topicId, name) || spared.has(pendingKey(topicId, name));
      if (topic?.isBeingDeleted !== false || isBusy) continue;
      const short = { topic, name: shortKeyOf(name), before: undefined, after: shortened(row) };
      const long = { topic, name, before: row, after: undefined };
      writes.together(entryBytesOf(short) + entryBytesOf(long), () => {
        this.add(short);
        this.add(long);
      });
      yield;
    }
  }

  /** Adds a write to the log entry being built, which must have space for it. */
  add(write: RowWrite): void {
    for (const step of stepsOf(write)) this.#addStep(step);
  }

  #addStep(write: RowWrite): void {
    const { batcher, writes } = this.#replica;
    const { topic, name: key, after: value } = write;
    const place = { table: KEYED_TABLE.schedule, topicId: topic.id, partition: 0, key };
    if (value !== undefined) topic.claimedIndex = writes.openIndex;
    batcher.addCommand((writer) =>
      putCommand(
        writer,
        value ? { kind: "keyedSet", ...place, value } : { kind: "keyedRemoved", ...place },
      ),
    );
    this.#pending.set(
      pendingKey(topic.id, key),
      { after: value },
      writes.openIndex,
      growthOf(write),
    );
  }

  /** Number of a topic's schedules that `list` shows, or of those that are no fired timers. */
  count(topicId: number, only?: "unfired"): number {
    const { schedules } = this.#replica.state;
    return only ? schedules.unfiredCountOf(topicId) : schedules.namedCountOf(topicId);
  }

  /** An applied schedule. Its record is valid until the next command is applied, like those of `list`. */
  get(topicId: number, name: string): ScheduleView | undefined {
    const { schedules } = this.#replica.state;
    const { before: row } = inEitherForm(encodeText(name), (key) => schedules.get(topicId, key));
    return row && this.view(topicId, name, decodeRow(row));
  }

  /** The applied schedules of a topic in the byte order of their names, from a name on and while they have a prefix. */
  *list(topicId: number, from: string, prefix = ""): Iterable<ScheduleView> {
    for (const { name, row } of this.#replica.state.schedules.from(topicId, encodeText(from))) {
      if (isShortKey(name)) return;
      const text = decodeText(name);
      if (!text.startsWith(prefix)) return;
      yield this.view(topicId, text, decodeRow(row));
    }
  }

  /** A schedule with its next due times. */
  view(topicId: number, name: string, row: ScheduleRow): ScheduleView {
    const { record, dueMs } = row;
    const { state, time } = this.#replica;
    const topic = state.byId(topicId);
    if (record === undefined || topic === undefined)
      return { ...row, name, nextMs: [], refusal: undefined };
    const after = dueTimesOfRow(row);
    const nextMs: number[] = [];
    for (let at = dueMs; Number.isFinite(at) && nextMs.push(at) < NEXT_SHOWN && after.ok; )
      at = after.value(at);
    const isDue = row.isPaused !== true && dueMs <= time.now();
    const refusal = isDue ? this.refusal(topic, firingOf(name, record, dueMs)) : undefined;
    return { ...row, name, nextMs, refusal: after.ok ? refusal : after.error };
  }
}

/** Whether a schedule is a timer that is not later than the last firing of its name. */
const hasPassed = ({ timing }: Schedule, { lastMs }: ScheduleRow): boolean =>
  timing.kind === "at" && timing.atMs <= lastMs;
