// Runs an equi-join of two inputs: decides which side is read next, when the held records are swept, and when a request is done.
//
// It alternates between two steps:
//
// 1. It reads records into the two sides, which hold them (`join-side.ts`).
// 2. It sweeps them: that returns the rows that are certain, and lets go of the records that are done (`join-sweep.ts`).
//
// What is certain follows from the *floor* of each side: the oldest time that an unread record can have without being late. A windowed join
// reads both sides in step, so its floors rise and it holds only its window. With left records at 100 and 130 ms, and right ones
// at 105 and 150 ms, all by append time:
//
//   read        left floor   right floor
//   left 100    130          105
//   right 105   130          150           with a window of 10 ms, a sweep could now return the pair (100, 105)
//   left 130    ∞            150
//   right 150   ∞            ∞
//
// Without a window, a side's floor is -∞ until the side has ended, so the join must hold the right side.
//
// A join with a cursor is the same run, suspended when its page is full. `join-page.ts` explains pages and rounds.

import { type Refusal, refuse } from "../../base/model/errors.ts";
import { type JoinPage, PageEnd, type SavedJoin } from "./join-page.ts";
import type { JoinPlan, SideName } from "./join-plan.ts";
import { type JoinInput, NO_TIME, Side } from "./join-side.ts";
import { type JoinOutput, Sweep } from "./join-sweep.ts";
import type { StreamLimits } from "./limits.ts";
import { warningsOfShares } from "./omissions.ts";

/** The thresholds of a join, in records. Tests make them small. */
export const JOIN_SIZES = {
  /**
   * A side with so many records ahead of the other's time waits for the other, whatever their append times. A windowed join
   * without a cursor also reads so many before its first sweep, so a small one is swept only once.
   */
  lead: 20_000,
  /** The fewest records between two sweeps, unless the page has less room. */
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
  readonly #plan: JoinPlan;
  readonly #output: JoinOutput;
  readonly #page: JoinPage | undefined;
  readonly #sizes: typeof JOIN_SIZES;
  readonly #end: PageEnd;
  readonly #sweep: Sweep;
  /** The newest append time that either input has shown. */
  #clockMs: number;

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
    this.#output = output;
    this.#page = page;
    this.#sizes = sizes;
    this.#clockMs = page?.saved?.clockMs ?? NO_TIME;
    this.#end = new PageEnd(page, output, plan.spec.max_rows);
    this.#sweep = new Sweep({
      spec: plan.spec,
      left: this.left,
      right: this.right,
      output,
      end: this.#end,
      pairsMax: limits.pairsMax,
      orderedMax: sizes.ordered,
      floorMs: (side) => this.#floorMs(side),
      futureFloorMs: (side) => this.#futureFloorMs(side),
    });
  }

  /** Number of rows that were returned. */
  get rows(): number {
    return this.#sweep.rows;
  }

  /** Number of joined rows that were not returned because of `max_rows`. */
  get rowsLeftOut(): number {
    return this.#sweep.rowsLeftOut;
  }

  /** Number of rows of a left record without a partner. */
  get outerLeft(): number {
    return this.#sweep.outerLeft;
  }

  /** Number of rows of a right record without a partner. */
  get outerRight(): number {
    return this.#sweep.outerRight;
  }

  /** Whether the join has returned all rows of its inputs. */
  get isComplete(): boolean {
    const { left, right } = this;
    if (!left.hasEnded || left.held.length > 0) return false;
    // Only the partners of left records were held, so an outer join still owes the right records without one.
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
    const { missMs } = this.#sweep;
    const ms = Math.abs(missMs);
    if (ms > 0 && ms < Infinity)
      all.push(
        `Keys match only outside the window of ${this.#plan.spec.size_ms} ms: the nearest right record is ${ms} ms ${missMs > 0 ? "after" : "before"} its left one`,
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
    // A page first reads again what the page before has held.
    while (left.isReloading) left.read();
    if (isWindowed) while (right.isReloading) right.read();
    else this.#readFirst();
    for (let reads = this.#readsBeforeFirstSweep; ; reads = this.#readsBeforeNextSweep) {
      for (let side = this.#next(); side !== undefined && reads-- > 0; side = this.#next())
        side.read();
      const refusal =
        left.refusal ?? right.refusal ?? lossOf(left) ?? lossOf(right) ?? this.#sweep.run();
      if (refusal !== undefined) return refusal;
      if (this.#next() === undefined || this.#end.isReached(this.rows)) return undefined;
      if (isWindowed) this.#output.swept?.();
      if (this.#hasPageReadEnough) return undefined;
    }
  }

  /** A whole windowed join reads ahead, so that a small one is swept only once. The others first sweep what they may hold already. */
  get #readsBeforeFirstSweep(): number {
    return this.#page === undefined && this.#plan.isWindowed ? this.#sizes.lead : 0;
  }

  /** A sweep visits all records of the window, so it waits for a quarter as many new ones. */
  get #readsBeforeNextSweep(): number {
    const held = this.#plan.isWindowed ? this.left.held.length + this.right.held.length : 0;
    return Math.max(Math.min(this.#sizes.sweep, this.#end.room.left), held >> 2);
  }

  /** A page that finds no pairs must end too. */
  get #hasPageReadEnough(): boolean {
    const scanned = this.left.scanned + this.right.scanned;
    return this.#page !== undefined && this.#plan.isWindowed && scanned >= this.#sizes.pageReads;
  }

  /** Where the next page begins to read each side, and what it must know. */
  save(): { readonly from: Record<SideName, readonly number[]>; readonly saved: SavedJoin } {
    const { isComplete } = this;
    const saveSide = (side: Side) =>
      side.save(isComplete ? side.nextReachedMs(this.#sharedClockMs) : undefined);
    const left = saveSide(this.left);
    const right = saveSide(this.right);
    return {
      from: { left: left.from, right: right.from },
      saved: { left: left.saved, right: right.saved, clockMs: this.#clockMs, cut: this.#end.cut },
    };
  }

  /** An append time before which neither topic can get a record any more; `NO_TIME` if they have separate clocks. */
  get #sharedClockMs(): number {
    return this.#page?.sharesClock ? this.#clockMs : NO_TIME;
  }

  /** Without a window: takes a batch of left records. If no others follow in this request, it needs only their partners. */
  #readFirst(): void {
    const { left, right } = this;
    const batch = Math.min(this.#sizes.batch, this.#end.room.left);
    while (left.held.length < batch && !left.hasEnded) left.read();
    if (left.held.length === 0) return;
    if (this.#page !== undefined || (left.hasEnded && !right.plan.isOuter))
      right.wanted = new Set(left.held.map(({ mark }) => mark));
    while (!right.hasEnded) right.read();
  }

  /** Advances the clock, and chooses the side to read from; undefined if the request has read all that it needs. */
  #next(): Side | undefined {
    const { left, right } = this;
    if (right.wanted !== undefined) return undefined;
    const leftMs = left.nextMs;
    const rightMs = right.nextMs;
    if (leftMs !== Infinity && leftMs > this.#clockMs) this.#clockMs = leftMs;
    if (rightMs !== Infinity && rightMs > this.#clockMs) this.#clockMs = rightMs;
    if (rightMs === Infinity) return leftMs === Infinity ? undefined : left;
    if (leftMs === Infinity || this.#mustWait(left)) return right;
    return this.#mustWait(right) || leftMs <= rightMs ? left : right;
  }

  /** Whether a side is too far ahead. Once the other has reached the oldest of its leading records, the count begins anew. */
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
    // This side has ended for this round, so the other side's records could all be closed now. But a closed record stays in the
    // cursor if the next round can match it, which the floor of that round decides. While that floor still rises, it pays to wait.
    return this.#mayFutureFloorRise(side) ? this.#futureFloorMs(side) : Infinity;
  }

  /** Whether reading the other side further can raise the floor of an ended side's next round. Only the cursor's size depends on it. */
  #mayFutureFloorRise(side: Side): boolean {
    const { other } = side;
    // By append times of one clock, that floor is this clock, unless an open transaction holds it back. If this side has ended at 100,
    // and the other has a record at 500, then no later record of this side is older than 500.
    if (side.plan.isOrdered)
      return other.plan.isOrdered && this.#futureFloorMs(side) === this.#clockMs;
    // By the times in records, it follows the slower side. If this side has ended at 500, and the other is at 100, it rises
    // until the other is at 500.
    return other.progress.newestMs < side.settledMs(NO_TIME);
  }

  /** Like `#floorMs`, for the records of the next round. */
  #futureFloorMs(side: Side): number {
    return this.isLive ? side.futureFloorMs(this.#sharedClockMs) : Infinity;
  }
}

/** The refusal for a side whose expired records a new one could have matched. The node adds where the loss ends. */
const lossOf = ({ missed, plan }: Side): Refusal | undefined =>
  missed &&
  refuse("offset_out_of_range", undefined, {
    side: plan.name,
    partition: missed.partition,
    lost_from: missed.offset,
  });
