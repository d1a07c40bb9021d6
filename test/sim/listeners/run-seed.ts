// Runs one seed of the listeners' simulation.

import type { SeedResult } from "../run-seed.ts";
import { type ListenerBug, plant } from "./planted.ts";
import { ListenerWorld } from "./world.ts";

/** Runs one seed of the simulation. Never throws. */
export function runListenerSeed(
  seed: number,
  options: {
    readonly bug?: ListenerBug | undefined;
    readonly keepTrace?: boolean;
    readonly teams?: boolean;
  } = {},
): SeedResult {
  const world = new ListenerWorld(seed, options.keepTrace ?? false, options.teams);
  const { trace, clients } = world;
  const removals = options.bug === undefined ? [] : plant(options.bug);
  let failure: unknown;
  try {
    world.run();
  } catch (error) {
    failure = error;
    trace.event("failed", String(error));
  }
  for (const remove of removals) remove();
  const { hash, step: steps, startNumber: starts, lines } = trace;
  return { seed, failure, hash, steps, starts, lines, writes: clients.succeeded };
}
