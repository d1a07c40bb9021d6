// Periodic work on a shared timer, with a simulated clock.

import { afterEach, beforeEach, expect, jest, spyOn, test } from "bun:test";
import { sharedTimer } from "../../../../src/base/lib/runtime/periodic.ts";

beforeEach(() => void jest.useFakeTimers());
afterEach(() => {
  jest.clearAllTimers();
  jest.useRealTimers();
});

test("work shares one timer unless its period is shorter, never runs less often, and can be ended", () => {
  const every = sharedTimer(50);
  const runs = { 20: 0, 50: 0, 100: 0, 140: 0 };
  const ends = ([20, 50, 100, 140] as const).map((ms) => every(ms, () => void runs[ms]++));
  expect(jest.getTimerCount()).toBe(2);
  jest.advanceTimersByTime(1000);
  for (const end of ends) end();
  jest.advanceTimersByTime(1000);
  expect(runs).toEqual({ 20: 50, 50: 20, 100: 10, 140: 10 });
});

test("work learns of a delay at a tick at which it did not run", () => {
  let nowMs = 0;
  using _ = spyOn(performance, "now").mockImplementation(() => nowMs);
  const delays: number[] = [];
  sharedTimer(50)(100, (lateMs) => delays.push(lateMs));
  for (const elapsedMs of [350, 50, 50, 51]) {
    nowMs += elapsedMs;
    jest.advanceTimersByTime(50);
  }
  expect(delays).toEqual([300, 1]);
});

test("a longer stride wakes less often, and loses no tick", () => {
  let [stride, wakes, ticks] = [3, 0, 0];
  sharedTimer(10, () => {
    wakes++;
    return stride;
  })(10, () => void ticks++);
  jest.advanceTimersByTime(310);
  expect([wakes, ticks]).toEqual([11, 31]);
  stride = 1;
  jest.advanceTimersByTime(100);
  expect([wakes, ticks, jest.getTimerCount()]).toEqual([19, 41, 1]);
});
