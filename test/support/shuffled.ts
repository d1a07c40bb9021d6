// Shuffling that is reproducible from a seed.

import type { Prng } from "./prng.ts";

/** Returns the items in a random order. */
export function shuffled<T>(prng: Prng, items: readonly T[]): T[] {
  const order = [...items];
  for (let i = order.length - 1; i > 0; i--) {
    const other = prng.below(i + 1);
    [order[i], order[other]] = [order[other] as T, order[i] as T];
  }
  return order;
}
