// Runs Raft clusters with random faults. The guarantees of Raft must hold, and a healthy cluster must make progress.

import { expect, test } from "bun:test";
import { type Tally, World } from "../../../raft/world.ts";
import { runs, seeds } from "../../../support/seeded.ts";

const SEEDS = seeds(runs(300));
const ACTS = 1500;

test("a term has one leader, logs agree, committed entries survive, and reads are not stale", () => {
  const sums: Record<keyof Tally, number> = {
    elections: 0,
    commits: 0,
    crashes: 0,
    changes: 0,
    snapshots: 0,
    reads: 0,
  };
  for (const seed of SEEDS) {
    const world = new World(seed);
    try {
      world.run(ACTS);
      world.settle();
    } catch (cause) {
      throw new Error(`Seed ${seed} breaks a promise`, { cause });
    }
    for (const key of Object.keys(sums) as (keyof Tally)[]) sums[key] += world.tally[key];
  }

  // The random runs must have exercised every kind of event, or the test proves little.
  for (const sum of Object.values(sums)) expect(sum).toBeGreaterThan(SEEDS.length / 10);
}, 600_000);
