// Tests when a consumer counts as stopped or too slow.

import { expect, test } from "bun:test";
import { Pace } from "../../../../src/server/monitor/pace.ts";

/** The verdict of each second, with 1,000 writes a second and the position that `positionAt` gives. */
function verdicts(seconds: number, positionAt: (second: number) => number, hasMembers = false) {
  const pace = new Pace(false);
  return Array.from({ length: seconds }, (_, second) =>
    pace.judge({
      nowMs: 1000 * second,
      position: positionAt(second),
      lag: 1000 * second - positionAt(second),
      writesPerSecond: 1000,
      hasMembers: () => hasMembers,
    }),
  );
}

const every = (seconds: number) => (second: number) => 1000 * (second - (second % seconds));
const until = (last: number) => (second: number) => 1000 * Math.min(second, last);

test("a consumer that stops is reported after 8 s, and for an hour", () => {
  const said = verdicts(4000, until(100));
  expect([said.indexOf("stopped"), said.lastIndexOf("stopped")]).toEqual([109, 3700]);
  expect(new Set(said.slice(3701))).toEqual(new Set([undefined]));
});

test("members that commit nothing get five minutes, and are reported for as long as they stay", () => {
  const said = verdicts(4000, until(100), true);
  expect([said.findIndex(Boolean), said.at(-1)]).toEqual([401, "stuck"]);
});

test.each([
  [5, false],
  [60, true],
  [240, true],
])("a busy consumer that commits every %i s is never reported", (seconds, hasMembers) => {
  expect(verdicts(3000, every(seconds), hasMembers).filter(Boolean)).toEqual([]);
});

test("a job that runs every minute is not reported after its first pause", () => {
  expect(verdicts(3000, every(60)).slice(60).filter(Boolean)).toEqual([]);
});

test("a slow consumer is reported until it gains ground", () => {
  const said = verdicts(200, (second) => (second < 100 ? 500 * second : 1200 * second - 70_000));
  expect(said.indexOf("growing")).toBeWithin(20, 50);
  expect(new Set(said.slice(50, 100))).toEqual(new Set(["growing"]));
  expect(said.slice(130).filter(Boolean)).toEqual([]);
});

test("a group that was abandoned before the first look is not reported", () => {
  const pace = new Pace(true);
  const look = { position: 1, lag: 5000, writesPerSecond: 10, hasMembers: () => false };
  expect([0, 60_000].map((nowMs) => pace.judge({ ...look, nowMs }))).toEqual([
    undefined,
    undefined,
  ]);
});
