// Runs the simulator of a cluster with a faulty bucket: a few seeds, and seeds with a planted bug, which must be found.

import { expect, test } from "bun:test";
import type { WatchBug } from "./watch/planted.ts";
import { runWatchSeed } from "./watch/world.ts";

const QUICK_SEEDS = 10;
const SEARCHED_SEEDS = 300;

/** The complaint that each bug must cause. */
const COMPLAINTS: Readonly<Record<WatchBug, RegExp>> = {
  lag_reset_by_gap: /but the lag of \d+ ms promises/,
  chain_unchecked: /but the lag of \d+ ms promises|does not recover/,
  packs_unchecked: /No problem packs_/,
  followers_untold: /has a gap/,
  refusals_unreported: /No problem names/,
};

test("a restore has what the lag promises, or a problem shows in time", () => {
  let restores = 0;
  for (let seed = 1; seed <= QUICK_SEEDS; seed++) {
    const { failure, writes } = runWatchSeed(seed);
    expect({ seed, failure }).toEqual({ seed, failure: undefined });
    restores += writes;
  }
  expect(restores).toBeGreaterThan(QUICK_SEEDS);
}, 120_000);

test.each(Object.entries(COMPLAINTS))(
  "the simulator finds the planted bug %s",
  (bug, complaint) => {
    let [seed, failure]: [number, unknown] = [0, undefined];
    while (failure === undefined && seed < SEARCHED_SEEDS)
      ({ failure } = runWatchSeed(++seed, { bug: bug as WatchBug }));
    expect(String(failure)).toMatch(complaint);
  },
  300_000,
);
