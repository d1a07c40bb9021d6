// Remembers which of many things need a visit, because they have changed or their time has come. Periodic work takes those
// and leaves out the others, so a thing that rests costs nothing.

import { DeadlineHeap } from "./deadline-heap.ts";

const HEAP_MIN = 16;
/** More woken ids count as all. Otherwise an agenda that nobody takes from any more would keep every id that ever existed. */
const WOKEN_MAX = 1 << 17;

/** The ids that wait for a visit. At first, all do. */
export class Agenda {
  /** Undefined stands for all ids, so an agenda that nobody takes from need not grow. */
  #woken: Set<number> | undefined;
  readonly #places = new Map<number, number>();
  readonly #due = new DeadlineHeap(HEAP_MIN, (id, place) => this.#places.set(id, place));

  /** The next `take` returns this id. */
  wake(id: number): void {
    if ((this.#woken?.add(id).size ?? 0) > WOKEN_MAX) this.wakeAll();
  }

  /** The next `take` returns all ids. */
  wakeAll(): void {
    this.#woken = undefined;
  }

  /** The first `take` at or after `dueMs` returns this id. Replaces its former time; infinity means never. */
  wakeAt(id: number, dueMs: number): void {
    const place = this.#places.get(id);
    if (place !== undefined) this.#due.remove(place);
    this.#places.delete(id);
    if (dueMs < Infinity) this.#due.add(dueMs, id);
  }

  /**
   * Takes the ids that were woken or are due, in ascending order. They then rest until they are woken again.
   * @param all Lists all ids, also of deleted things that the caller still remembers. It may repeat some.
   */
  take(nowMs: number, all: () => Iterable<number>): Float64Array {
    const ids = [...(this.#woken ?? all())];
    this.#woken = new Set();
    while (this.#due.soonestMs <= nowMs) {
      const id = this.#due.addressAt(0);
      this.wakeAt(id, Infinity);
      ids.push(id);
    }
    const sorted = new Float64Array(ids).sort();
    let count = 0;
    for (const id of sorted) if (count === 0 || id !== sorted[count - 1]) sorted[count++] = id;
    return sorted.subarray(0, count);
  }
}
