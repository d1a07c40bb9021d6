// The first seeds of a simulator, which must reach its cases.

import { expect } from "bun:test";
import { SimDisk } from "../support/sim/disk.ts";
import { type Chances, Meetings } from "./features.ts";
import { replace } from "./listeners/replace.ts";
import type { SeedResult } from "./run-seed.ts";

/** Runs `count` seeds. All must pass, every pair of features must meet, and files must get compressed. Returns the sum of `writes`. */
export function passQuickSeeds(
  count: number,
  chances: Chances<string>,
  runSeed: (seed: number) => SeedResult,
): number {
  const { run } = SimDisk.prototype;
  const meetings = new Meetings(chances);
  let [compressed, writes] = [0, 0];
  using stack = new DisposableStack();
  stack.defer(
    replace(SimDisk.prototype, {
      run(job, token) {
        if (job.kind === "finish_blocks") compressed += 1;
        run.call(this, job, token);
      },
    }),
  );
  for (let seed = 1; seed <= count; seed++) {
    const result = runSeed(seed);
    if (result.failure !== undefined)
      throw new Error(`Seed ${seed} fails`, { cause: result.failure });
    meetings.add(result.features ?? []);
    writes += result.writes;
  }
  expect(meetings.missing()).toEqual([]);
  expect(compressed).toBeGreaterThan(count / 4);
  return writes;
}
