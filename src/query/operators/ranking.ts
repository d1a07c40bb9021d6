// Keeps the first items of an `order_by`, although only the last item settles whether a key's strings are ordered as numbers.
//
// They are if all are plain numbers, and the key is a later one or has numbers too. So the first such string of a key splits
// the top list into one for each reading, and the first other string drops those that read numbers:
//
//   "9", "10"        two lists: "10" before "9" as text, and after it as numbers
//   "9", "10", "a"   only the list of texts is left

import { FieldKind } from "./field-kind.ts";
import type { Order, Rank } from "./order.ts";
import { Top } from "./top.ts";

/** Each key with two readings doubles the work. Further ones are ordered as text, and get its warning. */
const OPEN_KEYS_MAX = 3;

/** An item with its sort key. */
export interface Ranked {
  readonly rank: Rank;
  /** The number of lists that keep it. Only the ranking changes it. */
  holders: number;
}

/** A top list, with a bit for each key whose strings it reads as numbers. */
interface Reading<Item> {
  readonly numeric: number;
  readonly top: Top<Item>;
}

/** The first items in an order. */
export class Ranking<Item extends Ranked> {
  readonly #compareBy: (numeric: number) => (a: Item, b: Item) => number;
  readonly #dropped: ((item: Item) => void) | undefined;
  readonly #kinds: FieldKind[] = [];
  #readings: readonly Reading<Item>[];

  /**
   * @param tie Orders the items of one rank. No two may be equal.
   * @param dropped Is told of each item that is no longer kept.
   */
  constructor(
    order: Pick<Order, "compare">,
    max: number,
    tie: (a: Item, b: Item) => number,
    dropped?: (item: Item) => void,
  ) {
    this.#compareBy = (numeric) => (a, b) => order.compare(a.rank, b.rank, numeric) || tie(a, b);
    this.#dropped = dropped;
    this.#readings = [{ numeric: 0, top: new Top(max, this.#compareBy(0)) }];
  }

  add(item: Item): void {
    for (let key = 0; key < item.rank.length; key++) {
      this.#kinds[key] ??= new FieldKind();
      const kind = this.#kinds[key] as FieldKind;
      const wasOpen = kind.hasOnlyNumerals;
      kind.take(item.rank[key]);
      if (kind.hasOnlyNumerals === wasOpen) continue;
      if (wasOpen) this.#close(1 << key);
      else this.#open(1 << key);
    }
    item.holders = this.#readings.length;
    for (const { top } of this.#readings) this.#release(top.add(item));
  }

  /** Whether the strings of a key are ordered as numbers, by the items so far. */
  isNumeric(key: number): boolean {
    const isOpen = this.#readings.some(({ numeric }) => numeric & (1 << key));
    return isOpen && (key > 0 || this.#kinds[key]?.isNumber === true);
  }

  /** Yields the kept items in their order, and sometimes undefined, so that the caller can let other work run. */
  drain(): Generator<Item | undefined> {
    const wanted = this.#kinds.reduce((bits, _, key) => bits | (+this.isNumeric(key) << key), 0);
    return (this.#readings.find(({ numeric }) => numeric === wanted) as Reading<Item>).top.drain();
  }

  /** The key has had no string but empty ones yet, so both readings agree on the kept items. */
  #open(bit: number): void {
    if (this.#readings.length >= 2 ** OPEN_KEYS_MAX) return;
    this.#readings = this.#readings.flatMap((reading) => {
      const numeric = reading.numeric | bit;
      for (const item of reading.top.items) item.holders += 1;
      return [reading, { numeric, top: reading.top.copy(this.#compareBy(numeric)) }];
    });
  }

  #close(bit: number): void {
    for (const { numeric, top } of this.#readings)
      if (numeric & bit) for (const item of top.items) this.#release(item);
    this.#readings = this.#readings.filter(({ numeric }) => !(numeric & bit));
  }

  #release(item: Item | undefined): void {
    if (item !== undefined && --item.holders === 0) this.#dropped?.(item);
  }
}
