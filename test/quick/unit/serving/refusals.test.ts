// When refused writes become a problem, and when that ends.

import { expect, test } from "bun:test";
import { Refusals } from "../../../../src/server/serving/refusals.ts";

function watched() {
  const world = { nowMs: 0, end: 0, lines: [] };
  const broker = {
    topic: (name) => (name.startsWith("t") ? { id: 1, partitions: 2, mode: "sealed" } : undefined),
    records: { writtenOffset: () => world.end },
  };
  const logger = { warn: (_event, fields) => world.lines.push(fields) };
  const refusals = new Refusals(
    () => broker,
    logger,
    () => world.nowMs,
  );
  const refuse = (atSeconds, mayPass, topic = "t", count = 1) => {
    world.nowMs = atSeconds * 1000;
    refusals.refused({ topic, mayPass, reason: `at ${atSeconds}`, count });
    return refusals.review();
  };
  return { world, refusals, refuse };
}

test("refusals that no retry ends are a problem beside stored writes, until they stop", () => {
  const { world, refusals, refuse } = watched();

  expect([refuse(0, false), refuse(1, false), refuse(2, false)].flat()).toBeEmpty();
  world.end = 5;
  expect(refuse(10, false)).toMatchObject([{ topic: "t", writes: 4, reason: "at 10" }]);
  for (let second = 11; second <= 100; second++) refuse(second, false);

  expect(world.lines.map(({ reason }) => reason)).toEqual(["at 10", "at 70"]);
  world.nowMs += 600_001;
  expect(refusals.review()).toBeEmpty();
});

test("redirects and failures are a problem only while the topic gets no record", () => {
  const { world, refusals, refuse } = watched();

  for (let second = 0; second < 60; second++) {
    world.end += 1;
    expect(refuse(second, true, "t", 1000)).toBeEmpty();
  }
  refuse(60, true);
  refuse(61, true);
  expect(refuse(71, true)).toHaveLength(1);
  world.end += 1;
  expect(refusals.review()).toBeEmpty();
});

test("one left-out event is a problem, whose reason no later refusal hides", () => {
  const { refusals, refuse } = watched();

  refusals.skipped("t", 1, "too large");

  expect(refuse(1, false)).toMatchObject([{ events: 1, eventReason: "too large", reason: "at 1" }]);
});

test("made-up names neither grow the table nor keep a real topic out of it", () => {
  const { refusals, refuse } = watched();

  for (let i = 0; i < 2000; i++)
    refusals.refused({ topic: `x${i}`, mayPass: false, reason: "", count: 20 });

  expect(refuse(0, false, "t", 20)).toHaveLength(101);
});
