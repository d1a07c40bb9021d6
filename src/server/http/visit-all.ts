// Goes through all topics, or as many other things, without holding the thread.

import type { HttpServices } from "./services.ts";

/** Each costs a miss of the processor's cache or two, so a step takes a millisecond or two. */
const STEP_ITEMS = 5000;

/** Visits the first items at once, and the others in the turns of readers. The items may change between two steps. */
export async function visitAll<T>(
  { reading }: Pick<HttpServices, "reading">,
  items: Iterable<T>,
  visit: (item: T) => void,
): Promise<void> {
  const iterator = items[Symbol.iterator]();
  const step = (): boolean => {
    for (let left = STEP_ITEMS; left > 0; left--) {
      const next = iterator.next();
      if (next.done === true) return false;
      visit(next.value);
    }
    return true;
  };
  for (let hasMore = step(); hasMore; ) hasMore = await reading.run(step);
}
