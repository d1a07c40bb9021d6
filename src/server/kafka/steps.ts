// Works through the long lists of a request in steps, between which the node serves others. The node's state can change between
// two steps, as during any wait.

import { relieveMemory } from "../../base/lib/runtime/collector.ts";
import { STEP_MS } from "./tuning.ts";

/** Reading the clock takes about as long as a light item does. */
const ITEMS_PER_CHECK = 16;

/** The clock of one request's steps. */
export class Pace {
  #endMs = performance.now() + STEP_MS;
  #items = 0;

  /** Counts items, and tells whether the step has had its time. Then `rest` is due. */
  isOver(items = 1): boolean {
    this.#items += items;
    if (this.#items < ITEMS_PER_CHECK) return false;
    this.#items = 0;
    return performance.now() >= this.#endMs;
  }

  /** Resolves in the next pass of the event loop, in which the next step begins. */
  async rest(): Promise<void> {
    await new Promise((resolve) => setImmediate(resolve));
    relieveMemory();
    this.#endMs = performance.now() + STEP_MS;
  }

  /** As `Array.map`, in steps. */
  async map<T, R>(items: readonly T[], make: (item: T, index: number) => R): Promise<R[]> {
    const made: R[] = [];
    for (const item of items) {
      if (this.isOver()) await this.rest();
      made.push(make(item, made.length));
    }
    return made;
  }

  /** Maps the partitions of each topic, in steps. */
  async mapPartitions<T, R>(
    topics: readonly { readonly name: string; readonly partitions: readonly T[] }[],
    make: (name: string, partition: T) => R,
  ): Promise<{ readonly name: string; readonly partitions: R[] }[]> {
    const made = [];
    for (const { name, partitions } of topics) {
      if (this.isOver()) await this.rest();
      made.push({ name, partitions: await this.map(partitions, (one) => make(name, one)) });
    }
    return made;
  }
}
