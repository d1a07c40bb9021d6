// Runs one seed of the cluster simulation, or finds a seed that detects a planted bug.

import { Prng } from "../../../src/lib/prng.ts";
import { planOf } from "./circumstances.ts";
import { type ClusterBug, canShow, optionsFor } from "./planted.ts";
import { ClusterWorld, type ClusterWorldOptions } from "./world.ts";

/** Result of the simulation of one seed. */
export interface ClusterSeedResult {
  readonly seed: number;
  /** The error that ended the simulation; undefined if it passed. */
  readonly failure: unknown;
  /** Hash of all events of the simulation. Two runs of the same seed must have the same hash. */
  readonly hash: number;
  readonly steps: number;
  readonly writes: number;
  readonly starts: number;
  readonly lines: readonly string[];
}

/** Runs one seed of the simulation. Never throws. */
export function runClusterSeed(seed: number, options: ClusterWorldOptions = {}): ClusterSeedResult {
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
  };
}

/** Tries up to `worlds` seeds and returns the first that detects a planted bug. Seeds in which the bug cannot occur do not count. */
export function findClusterBug(
  bug: ClusterBug,
  from: number,
  worlds: number,
): ClusterSeedResult | undefined {
  const options = optionsFor(bug);
  let left = worlds;
  for (let seed = from; left > 0; seed++) {
    if (!canShow(bug, planOf(new Prng(seed), options))) continue;
    left -= 1;
    const result = runClusterSeed(seed, options);
    if (result.failure !== undefined) return result;
  }
  return undefined;
}
