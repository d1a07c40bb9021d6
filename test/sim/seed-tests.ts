// Defines one test for each seed of a simulator. Its name is the command that repeats it.

import { expect, test } from "bun:test";
import { SIMULATORS } from "./simulators.ts";

export function seedTests(simulator: string, first: number, count = 1): void {
  for (let seed = first; seed < first + count; seed++)
    test(`bun run sim --${simulator} --seed ${seed}`, () => {
      const { failure, steps, writes } = SIMULATORS[simulator]!.run(seed, {});
      if (failure !== undefined) throw failure;
      expect(steps + writes).toBeGreaterThan(0);
    }, 300_000);
}
