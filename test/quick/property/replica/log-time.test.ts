// Tests the timestamps of log entries under inaccurate clocks: they never go back, and run at most a tenth faster or slower.

import { expect, test } from "bun:test";
import fc from "fast-check";
import { LogTime } from "../../../../src/engine/replica/time/log-clock.ts";

const YEAR_MS = 365 * 24 * 3600 * 1000;
const jump = fc.oneof(fc.constant(0), fc.integer({ min: -YEAR_MS, max: YEAR_MS }));

test("never goes back, and deviates by at most a tenth from the elapsed time, whatever the wall clock does", () => {
  const acts = fc.array(fc.record({ elapsedMs: fc.nat({ max: 100_000 }), jumpMs: jump }), {
    maxLength: 60,
  });
  fc.assert(
    fc.property(acts, fc.nat({ max: 2 * YEAR_MS }), (list, lastEntryMs) => {
      let monotonic = 5;
      let wall = YEAR_MS;
      const clock = { wallMs: () => wall, monotonicMs: () => monotonic };
      const time = new LogTime(clock, lastEntryMs);
      time.stepForward();
      const first = time.now();
      expect(first).toBe(Math.max(lastEntryMs, YEAR_MS));
      let last = first;
      let elapsed = 0;
      for (const { elapsedMs, jumpMs } of list) {
        monotonic += elapsedMs;
        wall += elapsedMs + jumpMs;
        elapsed += elapsedMs;
        const now = time.now();
        expect(Number.isSafeInteger(now)).toBe(true);
        expect(now).toBeGreaterThanOrEqual(last);
        expect(now - first).toBeLessThanOrEqual(elapsed * 1.1 + 1);
        expect(now - first).toBeGreaterThanOrEqual(elapsed * 0.9 - 1);
        last = now;
      }
    }),
  );
});

test("approaches a wall clock with a constant error by a tenth of the elapsed time", () => {
  let monotonic = 0;
  let wall = 1_000_000;
  const time = new LogTime({ wallMs: () => wall, monotonicMs: () => monotonic }, 0);
  time.stepForward();
  wall += 500;
  for (let i = 0; i < 100; i++) {
    monotonic += 100;
    wall += 100;
    time.now();
  }

  expect(time.now()).toBe(wall);
});

test("a monotonic clock that goes back counts as stopped", () => {
  let monotonic = 1000;
  const time = new LogTime({ wallMs: () => 50, monotonicMs: () => monotonic }, 0);
  time.stepForward();
  monotonic = 0;

  expect(time.now()).toBe(50);
});

test.each([
  ["behind", -86_400_000, 86_400_000],
  ["ahead", 86_400_000, 2 * 86_400_000],
])(
  "approaches a trusted clock within a limited time if it is a day %s",
  (_, offsetMs, withinMs) => {
    let monotonic = 0;
    let wall = 10 * 86_400_000;
    const clock = { wallMs: () => wall, monotonicMs: () => monotonic };
    const time = new LogTime(clock, wall + offsetMs, 10_000);
    time.isClockTrusted = true;
    expect(time.offsetMs).toBe(offsetMs);
    let last = time.now();
    for (let passed = 0; passed < withinMs; passed += 60_000) {
      monotonic += 60_000;
      wall += 60_000;
      const now = time.now();
      expect(now - last).toBeWithin(29_999, 120_002);
      last = now;
    }

    expect(Math.abs(time.offsetMs)).toBeLessThan(11_000);
  },
);

test("time during which the machine was suspended counts", () => {
  let monotonic = 0;
  let suspended = 5000;
  let wall = 1_000_000;
  const clock = { wallMs: () => wall, monotonicMs: () => monotonic, suspendedMs: () => suspended };
  const time = new LogTime(clock, wall);
  monotonic += 1000;
  suspended += 8 * 3_600_000;
  wall += 1000 + 8 * 3_600_000;

  expect(time.now()).toBe(wall);
  expect(time.now()).toBe(wall);
});
