// Group commit: a disk write waits while more requests are arriving, but no longer.

import { expect, test } from "bun:test";
import { Gathering } from "../../../../src/engine/replica/entries/writes.ts";
import { TestClock } from "../../../support/sim/node.ts";

/** Counts event loop iterations until the disk write starts. `arriving` is the number of new requests in each. */
function passes(gathering: Gathering, clock: TestClock, from: number, arriving: number[]): number {
  let added = from;
  for (let pass = 0; ; pass++) {
    added += arriving[pass] ?? 0;
    if (!gathering.isOn(added, clock)) {
      gathering.end();
      gathering.submitted(added);
      return pass;
    }
  }
}

test("the first request on an idle node does not wait", () => {
  expect(passes(new Gathering(), new TestClock(), 1, [])).toBe(0);
});

test("a write waits for as many requests as were just answered, and for no more", () => {
  const [gathering, clock] = [new Gathering(), new TestClock()];
  passes(gathering, clock, 64, []);
  gathering.synced(64);

  expect(passes(gathering, clock, 64, [20, 20, 24, 99])).toBe(2);
});

test("eight passes without new requests end the wait", () => {
  const [gathering, clock] = [new Gathering(), new TestClock()];
  passes(gathering, clock, 64, []);
  gathering.synced(64);

  expect(passes(gathering, clock, 64, [10, 0, 0, 0])).toBe(8);
});

test("the wait ends after a millisecond, even if requests keep arriving", () => {
  const [gathering, clock] = [new Gathering(), new TestClock()];
  passes(gathering, clock, 1000, []);
  gathering.synced(1000);
  let added = 1000;
  let count = 0;
  while (gathering.isOn(++added, clock)) {
    clock.pass(0.3);
    count += 1;
  }

  expect(count).toBe(4);
});
