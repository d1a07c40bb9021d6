// A sorted collection of numbers with access by rank, for percentiles. The numbers are kept in many short lists, so that
// an insertion moves only a few of them.

import type { Numeric } from "../../base/lib/text/decimal.ts";
import { compareNumbers } from "./compare.ts";

/** Maximum length of one sublist in a sorted collection of numbers; a longer sublist is split. */
const LIST_ITEMS_MAX = 1024;

/** A sorted collection of numbers, which may contain duplicates. */
export class SortedNumbers {
  readonly #lists: Numeric[][] = [];
  size = 0;

  /** Inserts a number into the sorted collection. */
  add(number: Numeric): void {
    this.size += 1;
    const at = positionOf(
      this.#lists,
      (list) => compareNumbers(list.at(-1) as Numeric, number) < 0,
    );
    const list = this.#lists[at] ?? this.#lists.at(-1);
    if (list === undefined) {
      this.#lists.push([number]);
      return;
    }
    list.splice(
      positionOf(list, (other) => compareNumbers(other, number) < 0),
      0,
      number,
    );
    if (list.length <= LIST_ITEMS_MAX) return;
    this.#lists.splice(this.#lists.indexOf(list) + 1, 0, list.splice(LIST_ITEMS_MAX / 2));
  }

  /** Merges two sorted collections: moves the numbers of the smaller into the larger, and returns the larger. */
  static merged(one: SortedNumbers, other: SortedNumbers): SortedNumbers {
    const [fewer, more] = one.size < other.size ? [one, other] : [other, one];
    for (const list of fewer.#lists) for (const number of list) more.add(number);
    return more;
  }

  /** The number at a position in sort order, counted from 0; undefined past the end. */
  at(position: number): Numeric | undefined {
    let left = position;
    for (const list of this.#lists) {
      if (left < list.length) return list[left];
      left -= list.length;
    }
    return undefined;
  }
}

/** Binary search: the index of the first item for which `isBefore` is false. */
function positionOf<Item>(items: readonly Item[], isBefore: (item: Item) => boolean): number {
  let low = 0;
  for (let high = items.length; low < high; ) {
    const middle = (low + high) >> 1;
    if (isBefore(items[middle] as Item)) low = middle + 1;
    else high = middle;
  }
  return low;
}
