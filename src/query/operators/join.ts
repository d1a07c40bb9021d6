// An equi-join of two inputs within a window of time.
//
// The join reads records into its two sides, and now and then sweeps them. A sweep closes each left record whose partners
// have all been read: it returns the record's rows. Then it lets go of the right records that no left one can match any
// more. A windowed join reads both sides in step, and so holds only its window. Any other join must hold the right side.
//
// A page is the same run, suspended when enough records are closed. All pages over the records that existed at the first
// one are a round. A windowed inner join can go on with further rounds, which leave out the pairs of two old records.
// Retention may delete the old records that such a join keeps, as in a quiet time. That is a loss only once a new record
// arrives whose time is near enough to match one of them.

import { type Refusal, refuse } from "../../base/model/errors.ts";
import { equals, type Fields, keyText, type Mark, type Value } from "./compare.ts";
import { KeyIndex } from "./join-bucket.ts";
import type { JoinPlan, SideName } from "./join-plan.ts";
import {
  type Expired,
  type JoinInput,
  type Member,
  NO_TIME,
  type SavedSide,
  Side,
} from "./join-side.ts";
import { limitExceeded, type StreamLimits } from "./limits.ts";
import { warningsOfShares } from "./omissions.ts";
import type { Place } from "./record-set.ts";

/** One row of the result of a join. */
export interface JoinRow {
  readonly [field: string]: Value;
  readonly key: string;
  readonly left_ts_ms: number | null;
  readonly right_ts_ms: number | null;
  readonly left: Fields | null;
  readonly right: Fields | null;
}

/** Receives the rows of a join. */
export interface JoinOutput {
  /** Whether a page should end. */
  readonly isFull: boolean;
  row(row: JoinRow): void;
  /** Called when a windowed join has let go of records. */
  swept?(): void;
}

/** A join between two pages. */
export interface SavedJoin extends Readonly<Record<SideName, SavedSide>> {
  readonly clockMs: number;
  /** The left record among whose rows the page has ended, and for each partition its last partner that was returned. */
  readonly cut: (Place & { readonly lasts: Readonly<Record<number, Place>> }) | null;
}

/** What a join with a cursor needs besides its plan. */
export interface JoinPage {
  /** Undefined for the first page. */
  readonly saved: SavedJoin | undefined;
  /** For each side, the most records whose rows the page returns. */
  readonly limits: Readonly<Record<SideName, number>>;
  /** Whether no record can be appended to one topic with an older time than the other topic has. */
  readonly sharesClock: boolean;
  /** For each side, the kept records that have expired since the round before. Undefined: the join accepts any loss. */
  readonly expired?: Readonly<Record<SideName, readonly Expired[]>> | undefined;
}

/** The numbers of records at which a join changes its ways. Tests make them small. */
export const JOIN_SIZES = {
  /** A side that is so far ahead in time waits for the other, whenever that was appended. A smaller join is swept only once. */
  lead: 20_000,
  /** The fewest records between two sweeps. */
  sweep: 2048,
  /** Beyond so many held records, a side's rows are returned when they are known, and not in order. */
  ordered: 50_000,
  /** The left records that a join without a window takes before it reads the right side. */
  batch: 100_000,
  /** A page of a windowed join ends after reading so many, even without rows. */
  pageReads: 1_000_000,
};

/** A join, or one page of it. */
export class JoinRun {
  readonly left: Side;
  readonly right: Side;
  rows = 0;
  /** Number of joined rows that were not returned because of `max_rows`. */
  rowsLeftOut = 0;
  outerLeft = 0;
  outerRight = 0;
  readonly #plan: JoinPlan;
  readonly #limits: StreamLimits;
  readonly #output: JoinOutput;
  readonly #page: JoinPage | undefined;
  readonly #sizes: typeof JOIN_SIZES;
  /** For each side, how many more records may have rows on this page. */
  readonly #room: Record<SideName, number>;
  #index: KeyIndex<Member> | undefined;
  #cut: SavedJoin["cut"];
  /** The newest append time that either input has shown. */
  #clockMs: number;
  /** The pairs that were compared and gave no row. */
  #misses = 0;
  /** The least distance of equal keys outside the window; 0 once any are inside. */
  #missMs = Infinity;

  constructor(
    plan: JoinPlan,
    limits: StreamLimits,
    inputs: Readonly<Record<SideName, JoinInput>>,
    output: JoinOutput,
    page?: JoinPage,
    sizes = JOIN_SIZES,
  ) {
    const sideOf = (name: SideName): Side =>
      new Side(
        plan[name],
        plan.spec,
        inputs[name],
        page && { saved: page.saved?.[name], expired: page.expired?.[name] },
      );
    this.left = sideOf("left");
    this.right = sideOf("right");
    this.left.other = this.right;
    this.right.other = this.left;
    this.#plan = plan;
    this.#limits = limits;
    this.#output = output;
    this.#page = page;
    this.#sizes = sizes;
    this.#room = { left: Infinity, right: Infinity, ...page?.limits };
    this.#cut = page?.saved?.cut ?? null;
    this.#clockMs = page?.saved?.clockMs ?? NO_TIME;
  }

  /** Whether the join has returned all rows of its inputs. */
  get isComplete(): boolean {
    const { left, right } = this;
    if (!left.hasEnded || left.held.length > 0) return false;
    return right.wanted ? !right.plan.isOuter : right.hasEnded && right.held.length === 0;
  }

  /** Whether the last page can be followed by a round over newer records. */
  get isLive(): boolean {
    return this.#page !== undefined && this.#plan.isWindowed && this.#plan.spec.type === "inner";
  }

  /** Warnings for the client about the fields and times of the joined records. */
  get warnings(): readonly string[] {
    const all = [this.left, this.right].flatMap((side) => {
      const { name, missing, warnings, times } = side.plan;
      const records = `${name} records`;
      const shares = warningsOfShares(side, side.matched, records);
      return [...missing.warnings(records), ...warnings, ...times.warnings, ...shares];
    });
    const ms = Math.abs(this.#missMs);
    if (ms > 0 && ms < Infinity)
      all.push(
        `Keys match only outside the window of ${this.#plan.spec.size_ms} ms: the nearest right record is ${ms} ms ${this.#missMs > 0 ? "after" : "before"} its left one`,
      );
    return all;
  }

  /** The lesser of both sides' newest times, minus the allowed lateness; undefined if a side is empty. */
  get watermarkMs(): number | undefined {
    const slowerMs = Math.min(this.left.progress.newestMs, this.right.progress.newestMs);
    if (slowerMs === NO_TIME) return undefined;
    return slowerMs - (this.#plan.spec.allowed_lateness_ms ?? 0);
  }

  /** Reads the inputs, and passes the rows to the output. */
  run(): Refusal | undefined {
    const { left, right } = this;
    const { isWindowed } = this.#plan;
    const { lead, sweep, pageReads } = this.#sizes;
    while (left.isReloading) left.read();
    if (isWindowed) while (right.isReloading) right.read();
    else this.#readFirst();
    const isPage = this.#page !== undefined;
    for (let reads = isPage || !isWindowed ? 0 : lead; ; ) {
      for (let side = this.#next(); side !== undefined && reads-- > 0; side = this.#next())
        side.read();
      const refusal =
        left.refusal ?? right.refusal ?? lossOf(left) ?? lossOf(right) ?? this.#sweep();
      if (refusal !== undefined) return refusal;
      if (this.#next() === undefined || this.#isPageOver) return undefined;
      if (isWindowed) this.#output.swept?.();
      if (isPage && isWindowed && left.scanned + right.scanned >= pageReads) return undefined;
      // A sweep visits all records of the window, so it waits for a quarter as many new ones.
      const held = isWindowed ? left.held.length + right.held.length : 0;
      reads = Math.max(Math.min(sweep, this.#room.left), held >> 2);
    }
  }

  /** Where the next page begins to read each side, and what it must know. */
  save(): { readonly from: Record<SideName, readonly number[]>; readonly saved: SavedJoin } {
    const { isComplete } = this;
    const saveSide = (side: Side) =>
      side.save(isComplete ? side.nextReachedMs(this.#sharedClockMs) : undefined);
    const [left, right] = [saveSide(this.left), saveSide(this.right)];
    return {
      from: { left: left.from, right: right.from },
      saved: { left: left.saved, right: right.saved, clockMs: this.#clockMs, cut: this.#cut },
    };
  }

  get #sharedClockMs(): number {
    return this.#page?.sharesClock ? this.#clockMs : NO_TIME;
  }

  get #isReplyFull(): boolean {
    if (this.#page === undefined) return false;
    return this.#output.isFull || this.rows >= (this.#plan.spec.max_rows ?? Infinity);
  }

  get #isPageOver(): boolean {
    return this.#isReplyFull || this.#room.left === 0 || this.#room.right === 0;
  }

  /** Without a window: takes a batch of left records. If no others follow in this request, it needs only their partners. */
  #readFirst(): void {
    const { left, right } = this;
    const batch = Math.min(this.#sizes.batch, this.#room.left);
    while (left.held.length < batch && !left.hasEnded) left.read();
    if (left.held.length === 0) return;
    if (this.#page !== undefined || (left.hasEnded && !right.plan.isOuter))
      right.wanted = new Set(left.held.map(({ mark }) => mark));
    while (!right.hasEnded) right.read();
  }

  /** The side to read from; undefined if the request has read all that it needs. */
  #next(): Side | undefined {
    const { left, right } = this;
    if (right.wanted !== undefined) return undefined;
    const [leftMs, rightMs] = [left.nextMs, right.nextMs];
    if (leftMs !== Infinity && leftMs > this.#clockMs) this.#clockMs = leftMs;
    if (rightMs !== Infinity && rightMs > this.#clockMs) this.#clockMs = rightMs;
    if (rightMs === Infinity) return leftMs === Infinity ? undefined : left;
    if (leftMs === Infinity || this.#mustWait(left)) return right;
    return this.#mustWait(right) || leftMs <= rightMs ? left : right;
  }

  #mustWait({ progress, other }: Side): boolean {
    if (progress.lead < this.#sizes.lead) return false;
    if (other.progress.newestMs < progress.leadMs) return true;
    progress.lead = 0;
    return false;
  }

  /** No record that the join has yet to take from a side has an older time. */
  #floorMs(side: Side): number {
    if (!this.#plan.isWindowed) return side.hasEnded ? Infinity : -Infinity;
    if (!this.isLive || !side.hasEnded || side.other.hasEnded) return side.floorMs;
    // While the next round's floor still rises, records wait for it. So the cursor keeps only those that are above it at last.
    const futureMs = this.#futureFloorMs(side);
    const rises = side.plan.isOrdered
      ? side.other.plan.isOrdered && futureMs === this.#clockMs
      : side.other.progress.newestMs < side.settledMs(NO_TIME);
    return rises ? futureMs : Infinity;
  }

  /** Like `#floorMs`, for the records of the next round. */
  #futureFloorMs(side: Side): number {
    return this.isLive ? side.futureFloorMs(this.#sharedClockMs) : Infinity;
  }

  #sweep(): Refusal | undefined {
    // Otherwise the left records could fill every page, and the right ones would pile up.
    if (this.#page !== undefined) this.#closeRight();
    this.#closeLeft();
    const { pairsMax } = this.#limits;
    if (this.#misses > pairsMax) return limitExceeded("pairs", pairsMax);
    this.#closeRight();
    return undefined;
  }

  /** Whether a side's records are closed only in their order. */
  #keepsOrder({ held }: Side): boolean {
    return this.#page === undefined && held.length <= this.#sizes.ordered;
  }

  #closeLeft(): void {
    const { left, right } = this;
    const { size_ms: sizeMs, dedupe } = this.#plan.spec;
    const [floorMs, futureMs] = [this.#floorMs(right), this.#futureFloorMs(right)];
    const keepsOrder = this.#keepsOrder(left);
    if (this.#index?.isOf(right.held) === false) this.#index = undefined;
    // With `one_to_one` the earlier of two records with one key chooses first.
    const waiting = new Set<Mark | undefined>();
    // Compaction can remove the record.
    if (this.#cut !== null && !left.held.some((member) => this.#isCut(member))) this.#cut = null;
    let isStopped = false;
    left.held = left.held.filter((member) => {
      isStopped ||= this.#room.left === 0 || this.#isReplyFull;
      if (isStopped || (this.#cut !== null && !this.#isCut(member))) return true;
      const lastMs = member.timeMs + sizeMs;
      if (lastMs >= floorMs || (waiting.size > 0 && waiting.has(member.mark))) {
        isStopped = keepsOrder;
        if (dedupe === "one_to_one") waiting.add(member.mark);
        return true;
      }
      const { rows } = this;
      isStopped = !this.#returnRows(member);
      if (isStopped) return true;
      if (!member.isOld || this.rows > rows) this.#room.left -= 1;
      left.close(member, lastMs >= futureMs);
      return false;
    });
  }

  #isCut({ partition, offset, item }: Member): boolean {
    return (
      this.#cut?.offset === offset && this.#cut.partition === partition && this.#cut.item === item
    );
  }

  /** Returns the rows of a left record whose partners have all been read; false if it has to stop before their end. */
  #returnRows(left: Member): boolean {
    const { size_ms: sizeMs, left_first: isLeftFirst } = this.#plan.spec;
    this.#index ??= new KeyIndex(this.right.held);
    const bucket = this.#index.of(left.mark);
    const [fromMs, toMs] = [left.timeMs - (isLeftFirst ? 0 : sizeMs), left.timeMs + sizeMs];
    if (this.#missMs !== 0)
      for (const right of bucket?.around(fromMs, toMs) ?? []) this.#noteMiss(left, right);
    const partners = bucket?.within(fromMs, toMs) ?? [];
    const lasts = this.#cut?.lasts;
    if (lasts !== undefined) this.left.match(left);
    for (const right of partners) {
      if (this.left.isUsedUp(left)) break;
      if (lasts !== undefined && !isAfter(right, lasts[right.partition])) continue;
      if (this.#misses > this.#limits.pairsMax) return false;
      if (!this.#doMatch(left, right)) {
        this.#misses += 1;
        continue;
      }
      if (this.#isReplyFull) {
        const passed = partners
          .slice(0, partners.indexOf(right))
          .filter((one) => isAfter(one, lasts?.[one.partition]));
        const newer = Object.fromEntries(passed.map((one) => [one.partition, placeOf(one)]));
        this.#cut = { ...placeOf(left), lasts: { ...lasts, ...newer } };
        return false;
      }
      this.left.match(left);
      this.right.match(right);
      this.#return(left, right);
    }
    this.#cut = null;
    if (left.isMatched || !this.left.plan.isOuter) return true;
    this.outerLeft += 1;
    this.#return(left, undefined);
    return true;
  }

  #closeRight(): void {
    const { left, right } = this;
    const { isOuter } = right.plan;
    const isLast = left.hasEnded && left.held.length === 0;
    if (right.wanted !== undefined || (isOuter && !isLast && this.#keepsOrder(right))) return;
    // The times that open and unread left records can have.
    let fromMs = this.#floorMs(left);
    if (fromMs === -Infinity) return;
    let toMs = fromMs === Infinity ? -Infinity : Infinity;
    for (const { timeMs } of left.held) {
      fromMs = Math.min(fromMs, timeMs);
      toMs = Math.max(toMs, timeMs);
    }
    const { size_ms: sizeMs, left_first: isLeftFirst } = this.#plan.spec;
    const futureMs = this.#futureFloorMs(left);
    right.held = right.held.filter((member) => {
      const lastMs = member.timeMs + (isLeftFirst ? 0 : sizeMs);
      if (lastMs >= fromMs && member.timeMs - sizeMs <= toMs) return true;
      if (isOuter && !member.isMatched) {
        if (this.#room.right === 0 || this.#isReplyFull) return true;
        this.#room.right -= 1;
        this.outerRight += 1;
        this.#return(undefined, member);
      }
      right.close(member, lastMs >= futureMs);
      return false;
    });
  }

  #noteMiss(left: Member, right: Member | undefined): void {
    if (right === undefined || !haveEqualKeys(left, right)) return;
    const distanceMs = right.timeMs - left.timeMs;
    if (Math.abs(distanceMs) < Math.abs(this.#missMs)) this.#missMs = distanceMs;
  }

  /** Whether two records within the window make a pair. */
  #doMatch(left: Member, right: Member): boolean {
    const { dedupe, keeps_ties: keepsTies } = this.#plan.spec;
    if (!haveEqualKeys(left, right)) return false;
    this.#missMs = 0;
    if (left.isOld && right.isOld) return false;
    // With `dedupe: "once"`, a join keeps only one of the pairs (a, b) and (b, a). Any consistent order of the records can decide which.
    const order = left.offset - right.offset || left.partition - right.partition;
    if (dedupe === "once" && (order > 0 || (order === 0 && !keepsTies))) return false;
    return !this.right.isUsedUp(right);
  }

  #return(left: Member | undefined, right: Member | undefined): void {
    const { max_rows: rowsMax = Infinity, missing_as: missingAs } = this.#plan.spec;
    if (this.rows >= rowsMax) {
      this.rowsLeftOut += 1;
      this.#misses += Number(left !== undefined && right !== undefined);
      return;
    }
    this.rows += 1;
    const none = missingAs === "empty" ? {} : null;
    const { keys } = (left ?? right) as Member;
    this.#output.row({
      key: keys.length === 1 ? keyText(keys[0] as Value) : keys.map(keyText).join("|"),
      left_ts_ms: left?.timeMs ?? null,
      right_ts_ms: right?.timeMs ?? null,
      left: left === undefined ? none : left.shown,
      right: right === undefined ? none : right.shown,
    });
  }
}

/** Only the node knows how far the loss reaches, so it completes this refusal. */
const lossOf = ({ missed, plan }: Side): Refusal | undefined =>
  missed &&
  refuse("offset_out_of_range", undefined, {
    side: plan.name,
    partition: missed.partition,
    lost_from: missed.offset,
  });

const placeOf = ({ partition, offset, item }: Place): Place => ({ partition, offset, item });

const isAfter = ({ offset, item }: Place, other: Place | undefined): boolean =>
  other === undefined || (offset - other.offset || item - other.item) > 0;

const haveEqualKeys = (left: Member, right: Member): boolean =>
  left.keys.every((key, i) => equals(key, right.keys[i] as Value));
