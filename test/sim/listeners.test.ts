// Runs the simulator of the listeners: a few seeds, and seeds with a planted bug, which must be found.

import { expect, test } from "bun:test";
import { LISTENER_BUGS, type ListenerBug } from "./listeners/planted.ts";
import { runListenerSeed } from "./listeners/run-seed.ts";

const QUICK_SEEDS = 30;
/** Most seeds in the search for a planted bug. A new route or field changes what every seed draws. */
const SEARCHED_SEEDS = 1000;
const SYMPTOMS: Record<ListenerBug, RegExp> = {
  endless_redrive: /redrive.*(timeout|no answer)|spins|circles/,
  lease_settled_twice: /must be settled under only one lease/,
  teams_share_groups: /Team|expect/,
  teams_share_ids: /Team|expect/,
};

test("every drawn request gets an answer, and leaves nothing behind", () => {
  let succeeded = 0;
  for (let seed = 1; seed <= QUICK_SEEDS; seed++) {
    const { failure, writes } = runListenerSeed(seed);
    expect({ seed, failure }).toEqual({ seed, failure: undefined });
    succeeded += writes;
  }
  expect(succeeded).toBeGreaterThan(20 * QUICK_SEEDS);
}, 120_000);

test("the requests of one team change nothing of another team that uses the same names", () => {
  for (let seed = 1; seed <= QUICK_SEEDS; seed++) {
    const { failure } = runListenerSeed(seed, { teams: true });
    expect({ seed, failure }).toEqual({ seed, failure: undefined });
  }
}, 120_000);

test("a node that was removed answers a request of Kafka with the longest timeout (seed 52)", () => {
  expect(runListenerSeed(52).failure).toBeUndefined();
});

test("a seed repeats exactly, although the handlers use promises, clocks and timers", () => {
  const traces = (): unknown[] =>
    [1, 2, 3, 4, 5, 6].map((seed) => runListenerSeed(seed, { keepTrace: true }).lines);
  expect(traces()).toEqual(traces());
}, 120_000);

test.each(LISTENER_BUGS)(
  "the simulator finds the planted bug %s",
  (bug) => {
    const teams = bug.startsWith("teams");
    let [seed, failure]: [number, unknown] = [0, undefined];
    while (failure === undefined && seed < SEARCHED_SEEDS)
      ({ failure } = runListenerSeed(++seed, { bug, teams }));
    if (process.env["SHOW_BUGS"] === "1") console.log(`${bug}: seed ${seed}: ${failure}`);
    expect(String(failure)).toMatch(SYMPTOMS[bug]);
    expect(runListenerSeed(seed, { teams }).failure).toBeUndefined();
  },
  300_000,
);
