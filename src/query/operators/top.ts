// Top-k selection: keeps the items that sort first, in a heap whose root is the kept item that sorts last.

/** Number of items taken from the heap before the generator yields to other work. That many take tens of microseconds. */
const STEPS_PER_YIELD = 256;

/** A top-k heap: keeps the `max` items that sort first. */
export class Top<Item> {
  readonly #max: number;
  readonly #compare: (a: Item, b: Item) => number;
  #heap: Item[] = [];

  /** @param compare The sort order of the top-k heap. It must be total: no two different items are equal. */
  constructor(max: number, compare: (a: Item, b: Item) => number) {
    this.#max = max;
    this.#compare = compare;
  }

  /** The kept items, in no order. */
  get items(): readonly Item[] {
    return this.#heap;
  }

  /** The same items under another sort order, which must agree on them. */
  copy(compare: (a: Item, b: Item) => number): Top<Item> {
    const copy = new Top(this.#max, compare);
    copy.#heap = [...this.#heap];
    return copy;
  }

  /** Offers an item to the top-k heap. @returns the item that was rejected or evicted; undefined if there is none. */
  add(item: Item): Item | undefined {
    const last = this.#heap[0];
    if (this.#heap.length < this.#max) {
      this.#heap.push(item);
      this.#rise(this.#heap.length - 1);
      return undefined;
    }
    if (last === undefined || this.#compare(item, last) >= 0) return item;
    this.#heap[0] = item;
    this.#sink();
    return last;
  }

  /** Empties the top-k heap, and yields its items in sort order. Sometimes yields undefined, so that the caller can let other work run. */
  *drain(): Generator<Item | undefined> {
    const items: Item[] = [];
    for (;;) {
      const [last] = this.#heap;
      const end = this.#heap.pop();
      if (last === undefined || end === undefined) break;
      items.push(last);
      if (this.#heap.length > 0) {
        this.#heap[0] = end;
        this.#sink();
      }
      if (items.length % STEPS_PER_YIELD === 0) yield undefined;
    }
    for (let item = items.pop(); item !== undefined; item = items.pop()) yield item;
  }

  /** Sifts the item at a position up the heap while it sorts after its parent. */
  #rise(position: number): void {
    const heap = this.#heap;
    const item = heap[position] as Item;
    let at = position;
    while (at > 0) {
      const above = (at - 1) >> 1;
      const other = heap[above] as Item;
      if (this.#compare(item, other) <= 0) break;
      heap[at] = other;
      at = above;
    }
    heap[at] = item;
  }

  /** Sifts the heap's root down while one of its children sorts after it. */
  #sink(): void {
    const heap = this.#heap;
    const item = heap[0] as Item;
    let at = 0;
    for (;;) {
      let below = 2 * at + 1;
      if (below >= heap.length) break;
      if (
        below + 1 < heap.length &&
        this.#compare(heap[below + 1] as Item, heap[below] as Item) > 0
      )
        below += 1;
      const other = heap[below] as Item;
      if (this.#compare(item, other) >= 0) break;
      heap[at] = other;
      at = below;
    }
    heap[at] = item;
  }
}
