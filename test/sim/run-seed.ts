// Runs one seed of the simulation of a single node.

import { namesOf } from "./features.ts";
import type { NodeFeature } from "./plan.ts";
import type { BugName } from "./planted.ts";
import type { SeedOptions } from "./search.ts";
import { World } from "./world.ts";

/** Result of the simulation of one seed. */
export interface SeedResult {
  readonly seed: number;
  /** The error that ended the simulation; undefined if it passed. */
  readonly failure: unknown;
  /** Hash of all events of the simulation. Two runs of the same seed must have the same hash. */
  readonly hash: number;
  readonly steps: number;
  readonly writes: number;
  readonly starts: number;
  readonly lines: readonly string[];
  /** The features that the seed used. */
  readonly features?: readonly string[];
}

/** Runs one seed of the simulation. Never throws. */
export function runSeed(seed: number, options: SeedOptions<BugName, NodeFeature> = {}): SeedResult {
  const world = new World(seed, options);
  let failure: unknown;
  try {
    world.run();
  } catch (error) {
    failure = error;
    world.trace.event("failed", String(error));
  }
  return {
    seed,
    failure,
    hash: world.trace.hash,
    steps: world.trace.step,
    writes: world.shadow.writes.length,
    starts: world.trace.startNumber,
    lines: world.trace.lines,
    features: namesOf(world.plan.features).filter((name) => name !== "sorting" || world.sorts > 0),
  };
}
