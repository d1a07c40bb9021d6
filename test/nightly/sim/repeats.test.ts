// A seed repeats exactly, although the handlers use promises, clocks and timers.

import { expect, test } from "bun:test";
import { SIMULATORS } from "../../sim/simulators.ts";

test.each([
  ["node", 12],
  ["cluster", 3],
  ["listeners", 6],
  ["usage", 3],
  ["fairness", 2],
])("--%s has the same trace when a seed runs twice, and another for each seed", (name, count) => {
  const hashes = new Set<number>();
  for (let seed = 1; seed <= count; seed++) {
    const [first, again] = [1, 2].map(() => SIMULATORS[name]!.run(seed, { keepTrace: true }));
    expect(again!.lines).toEqual([...first!.lines]);
    expect(again!.hash).toBe(first!.hash);
    hashes.add(first!.hash);
  }
  expect(hashes.size).toBe(count);
});
