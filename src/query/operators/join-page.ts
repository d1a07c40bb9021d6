// Where a page of a join ends, and what the next page must know.
//
// A page ends when its reply is full, or when it has returned the rows of as many records as its limits allow. A full reply
// can end among the rows of one left record. That is a *cut*. With room for two rows, and the partners R1, R2 and R3 of L:
//
//   page 1   (L, R1) (L, R2)   saves the cut: L, and R2 as the last partner that was passed in its partition
//   page 2   (L, R3) …         closes no other left record before L, and skips L's partners up to R2
//
// All pages over the records that existed at the first one are a *round*. A windowed inner join is *live*: it can go on with
// further rounds over newer records. They leave out the pairs of two *old* records, which an earlier round has returned.
//
// Retention may delete the old records that a live join keeps, as in a quiet time. That is a loss only once a new record
// arrives whose time is near enough to match one of them.

import type { SideName } from "./join-plan.ts";
import type { Expired, Member, SavedSide } from "./join-side.ts";
import type { Place } from "./record-set.ts";

/** The left record among whose rows a page has ended. */
interface Cut extends Place {
  /** For each right partition, the last partner that the pages so far have dealt with. */
  readonly lasts: Readonly<Record<number, Place>>;
}

/** A join between two pages. */
export interface SavedJoin extends Readonly<Record<SideName, SavedSide>> {
  readonly clockMs: number;
  readonly cut: Cut | null;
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

/** Tells a sweep when to stop, and where to go on. A join without a cursor has unlimited room, and is never full. */
export class PageEnd {
  readonly isPaged: boolean;
  /** For each side, how many more records may have rows on this page. */
  readonly room: Record<SideName, number>;
  cut: Cut | null;
  readonly #output: { readonly isFull: boolean };
  readonly #rowsMax: number;

  constructor(
    page: JoinPage | undefined,
    output: { readonly isFull: boolean },
    rowsMax = Infinity,
  ) {
    this.isPaged = page !== undefined;
    this.room = { left: Infinity, right: Infinity, ...page?.limits };
    this.cut = page?.saved?.cut ?? null;
    this.#output = output;
    this.#rowsMax = rowsMax;
  }

  /** Whether a reply that has so many rows takes no more. */
  isFull(rows: number): boolean {
    return this.isPaged && (this.#output.isFull || rows >= this.#rowsMax);
  }

  /** Whether the page is over, for any reason. */
  isReached(rows: number): boolean {
    return this.isFull(rows) || this.room.left === 0 || this.room.right === 0;
  }

  /** Forgets the cut if its record is not among the held ones: compaction can remove it between two pages. */
  checkCut(held: readonly Member[]): void {
    if (this.cut !== null && !held.some((member) => this.#isCut(member))) this.cut = null;
  }

  /** Whether a left record must wait, because the rest of the cut record's rows come first. */
  defers(left: Member): boolean {
    return this.cut !== null && !this.#isCut(left);
  }

  /** Whether an earlier page has dealt with this partner of the cut record. */
  hasPassed(right: Member): boolean {
    return this.cut !== null && !isAfter(right, this.cut.lasts[right.partition]);
  }

  /** Ends the page among the rows of a left record. @param passed Its partners before the one that has no room. */
  cutAt(left: Member, passed: readonly Member[]): void {
    const newer = passed
      .filter((right) => !this.hasPassed(right))
      .map((right) => [right.partition, placeOf(right)] as const);
    this.cut = { ...placeOf(left), lasts: { ...this.cut?.lasts, ...Object.fromEntries(newer) } };
  }

  #isCut({ partition, offset, item }: Member): boolean {
    return (
      this.cut?.offset === offset && this.cut.partition === partition && this.cut.item === item
    );
  }
}

const placeOf = ({ partition, offset, item }: Place): Place => ({ partition, offset, item });

const isAfter = ({ offset, item }: Place, other: Place | undefined): boolean =>
  other === undefined || (offset - other.offset || item - other.item) > 0;
