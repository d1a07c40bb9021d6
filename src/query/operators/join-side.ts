// One side of a join: reads its records, judges whether they are late, and holds those that can still be in a row.
//
// A page saves the side by reference: the offsets from which it holds records, and what is known of the records after them.
// The next page reads these records again, and then goes on as if there had been no break.

import type { Refusal } from "../../base/model/errors.ts";
import { type Fields, type Mark, markOf, type Value } from "./compare.ts";
import type { JoinSpec, SidePlan } from "./join-plan.ts";
import type { StreamRecord } from "./record.ts";
import { type Place, RecordSet, type SavedSet } from "./record-set.ts";
import { addStep, newestBelow, type TimeStep } from "./time-steps.ts";

/** Before every time. Unlike infinity, it survives JSON. */
export const NO_TIME = -1e18;

/** The records of one side, with the partitions merged by append time. */
export interface JoinInput {
  readonly parts: readonly InputPart[];
  /** Whether the input has all records of its topic. */
  readonly isWhole: boolean;
  /** The next record, not yet decoded; undefined after the last. */
  next(): Pick<StreamRecord, "partition" | "offset" | "timeMs"> | undefined;
  /** Decodes and consumes the next record, and passes on each object in it. @param isKnown An earlier page has counted it. */
  read(take: (record: StreamRecord) => void, isKnown: boolean): void;
}

interface InputPart {
  readonly partition: number;
  /** The first offset that was not consumed. */
  readonly position: number;
  readonly isAtEnd: boolean;
  /** Whether an open transaction hides records, which may be older than those of other partitions. */
  readonly hasHidden?: boolean | undefined;
}

/** A record that a join holds. */
export interface Member extends Place {
  /** The record's fields that appear in the join's output. */
  readonly shown: Fields;
  readonly keys: readonly Value[];
  /** The same for equal keys. Undefined if a key is missing: the record matches nothing, as in SQL. */
  readonly mark: Mark | undefined;
  readonly timeMs: number;
  /** Whether it belongs to an earlier round, which has returned its pairs with the other old records. */
  readonly isOld: boolean;
  isMatched: boolean;
}

interface Part {
  /** The end of the records that earlier pages have read. */
  knownTo: number;
  /** The end of the records of earlier rounds. */
  oldTo: number;
  /** The first record that this round has let go of, and that a record of the next round can match. */
  keptFrom: number;
  newestMs: number;
  /** Earlier values of `newestMs`, since retention may delete only the older of the kept records. */
  steps?: TimeStep[] | undefined;
  /** As the input had it when the round began; undefined between two rounds. */
  hasHidden?: boolean | undefined;
}

/** The times that a side has seen. */
interface Progress {
  newestMs: number;
  /** The time that all partitions count as having reached since the last round. */
  reachedMs: number;
  /** By how many records the side is ahead of the other in time, and the oldest time among them. */
  lead: number;
  leadMs: number;
}

/** Where records begin that a side has kept for later partners, and that retention has deleted. */
export interface Expired {
  readonly partition: number;
  readonly offset: number;
}

/** The newest of such records. */
interface Lost extends Expired {
  /** None of them has a later time. */
  readonly timeMs: number;
}

/** What a side needs to know of its page. */
interface SidePage {
  readonly saved: SavedSide | undefined;
  /** What has expired since the round before. Undefined: the join goes on whatever it has lost. */
  readonly expired: readonly Expired[] | undefined;
}

/** A side between two pages. */
export interface SavedSide {
  readonly parts: readonly Part[];
  readonly progress: Progress;
  readonly closed: SavedSet;
  readonly late: SavedSet;
  readonly matched: SavedSet;
  readonly isWhole: boolean;
  /** The fields of the request that no record has had; null until there is a record. */
  readonly unseen: readonly string[] | null;
  readonly lost?: Lost | undefined;
}

const NO_OFFSET = Number.MAX_SAFE_INTEGER;

/** One side of a running join. */
export class Side {
  readonly plan: SidePlan;
  readonly progress: Progress;
  /** In the order in which they were read. */
  held: Member[] = [];
  /** If set, only records with one of these marks are held. */
  wanted: ReadonlySet<Mark | undefined> | undefined;
  other: Side = this;
  /** Of the records that no earlier page has read: all, and those that passed the filter. */
  scanned = 0;
  matched = 0;
  withoutKey = 0;
  withoutTime = 0;
  late = 0;
  /** Set once the other side has read a record that an expired one of this side could match. */
  missed: Expired | undefined;
  #lost: Lost | undefined;
  readonly #input: JoinInput;
  readonly #spec: JoinSpec;
  readonly #isPaged: boolean;
  readonly #isWhole: boolean;
  /** By partition number. */
  readonly #parts: Part[] = [];
  readonly #starts: readonly number[];
  readonly #closed: RecordSet;
  readonly #late: RecordSet;
  readonly #matched: RecordSet;
  #hasRecords: boolean;
  /** How many partitions, from the first on, have no known records left to read. */
  #reloaded = 0;
  #item = 0;

  constructor(plan: SidePlan, spec: JoinSpec, input: JoinInput, page: SidePage | undefined) {
    const saved = page?.saved;
    this.plan = plan;
    this.#spec = spec;
    this.#input = input;
    this.#isPaged = page !== undefined;
    this.#isWhole = saved?.isWhole ?? input.isWhole;
    this.#starts = input.parts.map(({ position }) => position);
    const first = { knownTo: 0, oldTo: 0, keptFrom: NO_OFFSET, newestMs: NO_TIME };
    for (const [i, { partition, hasHidden }] of input.parts.entries()) {
      const part: Part = saved?.parts[i] ?? first;
      this.#parts[partition] = { hasHidden, ...part, steps: part.steps?.slice() };
    }
    const start = { newestMs: NO_TIME, reachedMs: NO_TIME, lead: 0, leadMs: NO_TIME };
    this.progress = { ...(saved?.progress ?? start) };
    this.#closed = new RecordSet(saved?.closed);
    this.#late = new RecordSet(saved?.late);
    this.#matched = new RecordSet(saved?.matched);
    this.#hasRecords = Array.isArray(saved?.unseen);
    if (saved?.unseen) plan.missing.keepOnly(saved.unseen);
    this.#lost = page?.expired && saved?.lost;
    for (const expired of page?.expired ?? []) {
      const { steps = [], newestMs } = this.#part(expired.partition);
      const start = input.parts.find(({ partition }) => partition === expired.partition)?.position;
      const timeMs = newestBelow(steps, start ?? Infinity) ?? newestMs;
      if (timeMs > (this.#lost?.timeMs ?? NO_TIME)) this.#lost = { ...expired, timeMs };
    }
  }

  /** The append time of the next record; infinite after the last. */
  get nextMs(): number {
    return this.#input.next()?.timeMs ?? Infinity;
  }

  get hasEnded(): boolean {
    return this.#input.next() === undefined;
  }

  /** Whether some records that the page before has held are still to be read again. */
  get isReloading(): boolean {
    const { parts } = this.#input;
    for (; this.#reloaded < parts.length && !this.hasEnded; this.#reloaded++) {
      const { partition, position } = parts[this.#reloaded] as InputPart;
      if (position < this.#part(partition).knownTo) return true;
    }
    return false;
  }

  /** No record that is still to be read, and is not late, has an older time. Only for a windowed join. */
  get floorMs(): number {
    if (this.isReloading) return -Infinity;
    if (this.hasEnded || this.plan.isOrdered) return this.nextMs;
    let slowestMs = Infinity;
    for (const { partition, isAtEnd } of this.#input.parts)
      if (!isAtEnd) slowestMs = Math.min(slowestMs, this.#part(partition).newestMs);
    return this.#lateBefore(slowestMs);
  }

  /**
   * The time that this side has reached by itself, without passing an open transaction.
   * @param clockMs An append time that the topic's clock has reached.
   */
  settledMs(clockMs: number): number {
    let settledMs = Math.max(this.plan.isOrdered ? clockMs : NO_TIME, this.progress.newestMs);
    for (const part of this.#parts)
      if (part?.hasHidden) settledMs = Math.min(settledMs, part.newestMs);
    return settledMs;
  }

  /** The `reachedMs` of the next round. It never falls. */
  nextReachedMs(clockMs: number): number {
    const otherMs = this.plan.isOrdered ? Infinity : this.other.progress.newestMs;
    return Math.max(this.progress.reachedMs, Math.min(this.settledMs(clockMs), otherMs));
  }

  /** Like `floorMs`, for the records of the next round. */
  futureFloorMs(clockMs: number): number {
    const reachedMs = this.nextReachedMs(clockMs);
    return this.plan.isOrdered ? reachedMs : this.#lateBefore(reachedMs);
  }

  /** Set if the side has read its whole topic, and no record has had a key or the time field. */
  get refusal(): Refusal | undefined {
    const isRead = this.#input.parts.every(({ isAtEnd }) => isAtEnd);
    if (!this.#isWhole || !this.#hasRecords || !isRead) return undefined;
    return this.plan.missing.refusal(`${this.plan.name} records`);
  }

  /** Reads the next record, which must exist. */
  read(): void {
    const { partition, offset, timeMs } = this.#input.next() as StreamRecord;
    const part = this.#part(partition);
    const isKnown = offset < part.knownTo;
    this.#item = 0;
    this.#input.read(this.#take, isKnown);
    if (isKnown) return;
    this.scanned += 1;
    this.#hasRecords = true;
    if (this.plan.isOrdered) part.newestMs = timeMs;
  }

  /** Notes that a record is in a pair. */
  match(member: Member): void {
    if (member.isMatched) return;
    member.isMatched = true;
    const matters =
      this.#spec.dedupe === "one_to_one" || (this.plan.isOuter && this.plan.name === "right");
    if (this.#isPaged && matters) this.#matched.add(member);
  }

  /** Notes that a record has left `held`. @param canMatchLater Whether a record of the next round can match it. */
  close(member: Member, canMatchLater: boolean): void {
    if (!this.#isPaged) return;
    this.#closed.add(member);
    if (!canMatchLater || this.isUsedUp(member)) return;
    const part = this.#part(member.partition);
    part.keptFrom = Math.min(part.keptFrom, member.offset);
  }

  /** Whether a record has the only partner that it may have. */
  isUsedUp({ isMatched }: Member): boolean {
    return isMatched && this.#spec.dedupe === "one_to_one";
  }

  /** For each partition, the first offset whose rows may not all have been returned. */
  get openFrom(): number[] {
    if (this.wanted !== undefined) return [...this.#starts];
    const firsts: number[] = [];
    for (const { partition, offset } of this.held)
      firsts[partition] = Math.min(firsts[partition] ?? offset, offset);
    return this.#input.parts.map(({ partition, position }) => firsts[partition] ?? position);
  }

  /**
   * The offsets at which the next page must begin to read, and what it must know.
   * @param reachedMs Given at the end of a round: see `Progress`.
   */
  save(reachedMs?: number): { readonly from: readonly number[]; readonly saved: SavedSide } {
    const isEnd = reachedMs !== undefined;
    const { openFrom } = this;
    const [open, needed]: [number[], number[]] = [[], []];
    const parts = this.#input.parts.map(({ partition, position }, i): Part => {
      const part = this.#part(partition);
      const knownTo = Math.max(part.knownTo, position);
      open[partition] = openFrom[i] as number;
      needed[partition] = Math.min(openFrom[i] as number, part.keptFrom);
      const steps = part.steps?.filter(([offset]) => offset > (needed[partition] as number));
      return {
        ...part,
        knownTo,
        steps: steps?.length ? steps : undefined,
        ...(isEnd && { oldTo: knownTo, keptFrom: NO_OFFSET, hasHidden: undefined }),
      };
    });
    const neededOf = (partition: number): number => needed[partition] ?? 0;
    return {
      from: isEnd ? this.#input.parts.map(({ partition }) => neededOf(partition)) : openFrom,
      saved: {
        parts,
        progress: { ...this.progress, ...(isEnd && { reachedMs }) },
        closed: isEnd ? {} : this.#closed.save((partition) => open[partition] ?? 0),
        late: this.#late.save(neededOf),
        matched: this.#matched.save(neededOf),
        isWhole: this.#isWhole,
        unseen: this.#hasRecords ? this.plan.missing.paths : null,
        lost: this.#lost,
      },
    };
  }

  readonly #take = (record: StreamRecord): void => {
    const { wants, times, keys: reads, project, missing, isOuter } = this.plan;
    const { partition, offset } = record;
    const part = this.#part(partition);
    const item = this.#item++;
    const isNew = offset >= part.knownTo;
    if (isNew) missing.take(record);
    if (!wants(record)) return;
    if (isNew) this.matched += 1;
    const timeMs = times.of(record);
    if (timeMs === undefined) {
      if (isNew) this.withoutTime += 1;
      return;
    }
    const place = { partition, offset, item };
    if (isNew ? this.#isLate(part, place, timeMs) : this.#isGone(place)) return;
    const keys = reads.map((read) => read(record) ?? null);
    const mark = markOfAll(keys);
    if (mark === undefined && isNew) this.withoutKey += 1;
    if ((mark === undefined && !isOuter) || this.wanted?.has(mark) === false) return;
    const lost = this.other.#lost;
    if (isNew && lost !== undefined && timeMs - this.#spec.size_ms <= lost.timeMs)
      this.other.missed = lost;
    const isOld = offset < part.oldTo;
    const isMatched = !isNew && this.#matched.had(place);
    const shown = project(record);
    this.held.push({ partition, offset, item, shown, keys, mark, timeMs, isOld, isMatched });
  };

  #isGone(place: Place): boolean {
    return this.#closed.had(place) || this.#late.had(place);
  }

  /** Takes the time of a new record into account, and judges it. */
  #isLate(part: Part, place: Place, timeMs: number): boolean {
    const { progress } = this;
    if (timeMs > progress.newestMs) progress.newestMs = timeMs;
    if (timeMs > part.newestMs) this.#advance(part, place.offset, timeMs);
    if (timeMs > this.other.progress.newestMs)
      progress.leadMs = progress.lead++ === 0 ? timeMs : Math.min(progress.leadMs, timeMs);
    else if (progress.lead > 0) progress.lead -= 1;
    if (this.plan.isOrdered || timeMs >= this.#lateBefore(part.newestMs)) return false;
    this.late += 1;
    if (this.#isPaged) this.#late.add(place);
    return true;
  }

  /** Raises the newest time of a partition. Times within one window share a step. */
  #advance(part: Part, offset: number, timeMs: number): void {
    const { newestMs } = part;
    part.newestMs = timeMs;
    if (!this.#isPaged || newestMs === NO_TIME) return;
    part.steps ??= [];
    const stepMs = part.steps.at(-1)?.[1] ?? NO_TIME;
    if (timeMs - stepMs > this.#spec.size_ms) addStep(part.steps, [offset, newestMs]);
  }

  /** The time before which a record is late, in a partition that has reached `ownMs`. */
  #lateBefore(ownMs: number): number {
    const { allowed_lateness_ms: allowedMs = Infinity, size_ms: sizeMs } = this.#spec;
    const slowerMs = Math.min(ownMs, this.other.progress.newestMs);
    return Math.max(this.progress.reachedMs, slowerMs) - allowedMs - sizeMs;
  }

  #part(partition: number): Part {
    return this.#parts[partition] as Part;
  }
}

/** A null key matches nothing. Otherwise all records without a value would match each other. */
function markOfAll(keys: readonly Value[]): Mark | undefined {
  if (keys.includes(null)) return undefined;
  return keys.length === 1 ? markOf(keys[0] as Value) : keys.map(markOf).join("|");
}
