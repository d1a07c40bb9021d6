// Runs the simulator of clusters that share a bucket: a few seeds, and seeds with a planted bug, which must be found.

import { expect, test } from "bun:test";
import { FAMILY_BUGS, runFamilySeed } from "./family/world.ts";

const QUICK_SEEDS = 15;
const SEARCHED_SEEDS = 500;

test("no cluster deletes what the owner of a folder needs", () => {
  let deletedPacks = 0;
  for (let seed = 1; seed <= QUICK_SEEDS; seed++) {
    const { failure, writes } = runFamilySeed(seed);
    expect({ seed, failure }).toEqual({ seed, failure: undefined });
    deletedPacks += writes;
  }
  expect(deletedPacks).toBeGreaterThan(QUICK_SEEDS);
}, 120_000);

test.each([...FAMILY_BUGS])(
  "the simulator finds the planted bug %s",
  (bug) => {
    let [seed, failure]: [number, unknown] = [0, undefined];
    while (failure === undefined && seed < SEARCHED_SEEDS)
      ({ failure } = runFamilySeed(++seed, { bug }));
    expect(String(failure)).toMatch(/deletes .* which belongs to/);
  },
  300_000,
);
