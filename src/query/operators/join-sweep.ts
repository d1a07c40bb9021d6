// Turns the records that a join holds into rows, and lets go of those that are done.
//
// A sweep *closes* left records whose partners have all been read: it returns their rows, in order while few are held. Then it closes the right
// records that no left one can match any more. It learns what may still be read from the floors of the sides (`join.ts`).
//
// With one key, a window of 10 ms, and both floors at 125 ms:
//
//   left 100    closed: its window ends at 110, below the right floor. It gives the row (100, 105)
//   left 120    stays: a right record at 125 to 130 may follow
//   right 105   closed: it can match left records up to 115, and the oldest open one is at 120
//   right 118   stays, for left 120
//
// Every pair is returned when its left record is closed. Closing a right record gives a row only in an outer join, if it has
// had no partner.
//
// `PageEnd` can stop a sweep at any row. The left record among whose rows a page ends is its *cut*, and the next page begins with
// it. A record is *old* if an earlier round of a live join has read it. `join-page.ts` has examples of both.

import type { Refusal } from "../../base/model/errors.ts";
import { equals, type Fields, keyText, type Mark, type Value } from "./compare.ts";
import { KeyIndex } from "./join-bucket.ts";
import type { PageEnd } from "./join-page.ts";
import type { JoinSpec } from "./join-plan.ts";
import type { Member, Side } from "./join-side.ts";
import { limitExceeded } from "./limits.ts";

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
  /** Called after each sweep of a windowed join that goes on reading. */
  swept?(): void;
}

/** What a sweep needs of its join. */
interface Join {
  readonly spec: JoinSpec;
  readonly left: Side;
  readonly right: Side;
  readonly output: JoinOutput;
  readonly end: PageEnd;
  /** The most pairs that may be compared without giving a row. */
  readonly pairsMax: number;
  /** Beyond so many held records, a side's rows are returned when they are known, and not in order. */
  readonly orderedMax: number;
  /** No record that the join has yet to take from a side has an older time. */
  floorMs(side: Side): number;
  /** The same for the records of the next round; infinite if there is none. */
  futureFloorMs(side: Side): number;
}

/** What a sweep has done with a left record. After `stop`, it keeps that record and all later ones. */
type Visit = "closed" | "keep" | "stop";

/** The sweeps of one join, or of one page of it. */
export class Sweep {
  rows = 0;
  /** Number of joined rows that were not returned because of `max_rows`. */
  rowsLeftOut = 0;
  outerLeft = 0;
  outerRight = 0;
  /** For a warning, the nearest that equal keys have come outside the window, negative if the right one is earlier; 0 once any are inside. */
  missMs = Infinity;
  readonly #join: Join;
  /** The held right records by key. */
  #index: KeyIndex<Member> | undefined;
  /** The pairs that were compared and gave no row. */
  #misses = 0;

  constructor(join: Join) {
    this.#join = join;
  }

  /** Sweeps once. Refuses a join that compares too many pairs in vain. */
  run(): Refusal | undefined {
    const { end, pairsMax } = this.#join;
    // Otherwise the left records could fill every page, and the right ones would pile up.
    if (end.isPaged) this.#closeRight();
    this.#closeLeft();
    if (this.#misses > pairsMax) return limitExceeded("pairs", pairsMax);
    this.#closeRight();
    return undefined;
  }

  /** Whether a side's records are closed only in their order. */
  #keepsOrder({ held }: Side): boolean {
    return !this.#join.end.isPaged && held.length <= this.#join.orderedMax;
  }

  /** Closes the left records whose window ends below the right floor. */
  #closeLeft(): void {
    const { left, right, end, spec } = this.#join;
    const { size_ms: sizeMs, dedupe } = spec;
    const floorMs = this.#join.floorMs(right);
    const futureMs = this.#join.futureFloorMs(right);
    const keepsOrder = this.#keepsOrder(left);
    if (this.#index?.isOf(right.held) === false) this.#index = undefined;
    /** The keys of the records that stay open. With `one_to_one`, the earlier of two records with one key chooses first. */
    const openKeys = new Set<Mark | undefined>();
    const visit = (member: Member): Visit => {
      if (end.room.left === 0 || end.isFull(this.rows)) return "stop";
      if (end.defers(member)) return "keep";
      const lastMs = member.timeMs + sizeMs;
      if (lastMs >= floorMs || (openKeys.size > 0 && openKeys.has(member.mark))) {
        if (dedupe === "one_to_one") openKeys.add(member.mark);
        return keepsOrder ? "stop" : "keep";
      }
      const { rows } = this;
      if (!this.#returnRows(member)) return "stop";
      // An old record without a new partner takes no room on the page.
      if (!member.isOld || this.rows > rows) end.room.left -= 1;
      left.close(member, lastMs >= futureMs);
      return "closed";
    };
    end.checkCut(left.held);
    let last: Visit = "keep";
    left.held = left.held.filter((member) => {
      if (last !== "stop") last = visit(member);
      return last !== "closed";
    });
  }

  /** Returns the rows of a left record whose partners have all been read; false if it has to stop before their end. */
  #returnRows(left: Member): boolean {
    const { left: leftSide, right: rightSide, end, spec, pairsMax } = this.#join;
    const { size_ms: sizeMs, left_first: isLeftFirst } = spec;
    this.#index ??= new KeyIndex(rightSide.held);
    const bucket = this.#index.of(left.mark);
    const fromMs = left.timeMs - (isLeftFirst ? 0 : sizeMs);
    const toMs = left.timeMs + sizeMs;
    if (this.missMs !== 0)
      for (const right of bucket?.around(fromMs, toMs) ?? []) this.#noteMiss(left, right);
    const partners = bucket?.within(fromMs, toMs) ?? [];
    // While there is a cut, only its record gets here. A page is cut only at a pair, so that record has a partner.
    if (end.cut !== null) leftSide.match(left);
    for (const right of partners) {
      if (leftSide.isUsedUp(left)) break;
      if (end.hasPassed(right)) continue;
      if (this.#misses > pairsMax) return false;
      if (!this.#doMatch(left, right)) {
        this.#misses += 1;
        continue;
      }
      if (end.isFull(this.rows)) {
        end.cutAt(left, partners.slice(0, partners.indexOf(right)));
        return false;
      }
      leftSide.match(left);
      rightSide.match(right);
      this.#return(left, right);
    }
    end.cut = null;
    if (left.isMatched || !leftSide.plan.isOuter) return true;
    this.outerLeft += 1;
    this.#return(left, undefined);
    return true;
  }

  /** Closes the right records whose window holds no left record that is open or unread. */
  #closeRight(): void {
    const { left, right, end, spec } = this.#join;
    const { isOuter } = right.plan;
    const isLast = left.hasEnded && left.held.length === 0;
    // With `wanted`, only a part of the side is held. And in order, the rows of lone right records come after all others.
    if (right.wanted !== undefined || (isOuter && !isLast && this.#keepsOrder(right))) return;
    // The times that open and unread left records can have.
    let fromMs = this.#join.floorMs(left);
    if (fromMs === -Infinity) return;
    let toMs = fromMs === Infinity ? -Infinity : Infinity;
    for (const { timeMs } of left.held) {
      fromMs = Math.min(fromMs, timeMs);
      toMs = Math.max(toMs, timeMs);
    }
    const { size_ms: sizeMs, left_first: isLeftFirst } = spec;
    const futureMs = this.#join.futureFloorMs(left);
    right.held = right.held.filter((member) => {
      const lastMs = member.timeMs + (isLeftFirst ? 0 : sizeMs);
      if (lastMs >= fromMs && member.timeMs - sizeMs <= toMs) return true;
      if (isOuter && !member.isMatched) {
        if (end.room.right === 0 || end.isFull(this.rows)) return true;
        end.room.right -= 1;
        this.outerRight += 1;
        this.#return(undefined, member);
      }
      right.close(member, lastMs >= futureMs);
      return false;
    });
  }

  /** Remembers how near a record with the same key, but outside the window, has come. */
  #noteMiss(left: Member, right: Member | undefined): void {
    if (right === undefined || !haveEqualKeys(left, right)) return;
    const distanceMs = right.timeMs - left.timeMs;
    if (Math.abs(distanceMs) < Math.abs(this.missMs)) this.missMs = distanceMs;
  }

  /** Whether two records within the window make a pair. */
  #doMatch(left: Member, right: Member): boolean {
    const { dedupe, keeps_ties: keepsTies } = this.#join.spec;
    if (!haveEqualKeys(left, right)) return false;
    this.missMs = 0;
    if (left.isOld && right.isOld) return false;
    // With `dedupe: "once"`, a join keeps only one of the pairs (a, b) and (b, a). Any consistent order of the records can decide which.
    const order = left.offset - right.offset || left.partition - right.partition;
    if (dedupe === "once" && (order > 0 || (order === 0 && !keepsTies))) return false;
    return !this.#join.right.isUsedUp(right);
  }

  /** Passes a row to the output. Beyond `max_rows` it only counts it, and a pair then counts as compared in vain. */
  #return(left: Member | undefined, right: Member | undefined): void {
    const { max_rows: rowsMax = Infinity, missing_as: missingAs } = this.#join.spec;
    if (this.rows >= rowsMax) {
      this.rowsLeftOut += 1;
      this.#misses += Number(left !== undefined && right !== undefined);
      return;
    }
    this.rows += 1;
    const none = missingAs === "empty" ? {} : null;
    const { keys } = (left ?? right) as Member;
    this.#join.output.row({
      key: keys.length === 1 ? keyText(keys[0] as Value) : keys.map(keyText).join("|"),
      left_ts_ms: left?.timeMs ?? null,
      right_ts_ms: right?.timeMs ?? null,
      left: left === undefined ? none : left.shown,
      right: right === undefined ? none : right.shown,
    });
  }
}

const haveEqualKeys = (left: Member, right: Member): boolean =>
  left.keys.every((key, i) => equals(key, right.keys[i] as Value));
