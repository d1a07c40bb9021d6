// Runs one seed of the listeners' simulation.

import { namesOf } from "../features.ts";
import type { SeedResult } from "../run-seed.ts";
import type { SeedOptions } from "../search.ts";
import type { ListenerFeature } from "./features.ts";
import { LISTENER_PLANTED, type ListenerBug } from "./planted.ts";
import { ListenerWorld } from "./world.ts";

/** Runs one seed of the simulation. Never throws. */
export function runListenerSeed(
  seed: number,
  options: SeedOptions<ListenerBug, ListenerFeature> = {},
): SeedResult {
  const world = new ListenerWorld(seed, options.keepTrace ?? false, options.features);
  const { trace, clients } = world;
  const removals = options.bug === undefined ? [] : LISTENER_PLANTED[options.bug].plant();
  let failure: unknown;
  try {
    world.run();
  } catch (error) {
    failure = error;
    trace.event("failed", String(error));
  }
  for (const remove of removals) remove();
  const { hash, step: steps, startNumber: starts, lines } = trace;
  return {
    seed,
    failure,
    hash,
    steps,
    starts,
    lines,
    writes: clients.succeeded,
    features: namesOf(world.features).filter((name) => name !== "sorting" || world.hasSorted),
  };
}
