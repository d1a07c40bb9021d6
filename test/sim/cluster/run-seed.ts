// Runs one seed of the cluster simulation.

import type { SeedResult } from "../run-seed.ts";
import { usedIn } from "./features.ts";
import { ClusterWorld, type ClusterWorldOptions } from "./world.ts";

/** Runs one seed of the simulation. Never throws. */
export function runClusterSeed(seed: number, options: ClusterWorldOptions = {}): SeedResult {
  const world = new ClusterWorld(seed, options);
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
    writes: world.clients.acknowledged,
    starts: world.nodes.reduce((sum, { startNumber }) => sum + startNumber, 0),
    lines: world.trace.lines,
    features: usedIn(world),
  };
}
