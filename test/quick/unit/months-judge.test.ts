// The judge of the months finds steady growth, and passes noise.

import { expect, spyOn, test } from "bun:test";
import { growthIn, withLeaks } from "../../support/months/figures.ts";

/** Megabytes of nine evenings of a real run. */
const DISK = [3.61, 4.67, 5.44, 6.54, 5.52, 5.83, 5.92, 3.36, 5.2];
const MEMORY = [123, 132, 120, 136, 126, 126, 125, 130, 122];

const sixty = (figuresOf) => Array.from({ length: 60 }, (_, day) => figuresOf(day));
const LEVEL = sixty((day) => ({
  disk_bytes: DISK[day % 9] * 1e6,
  memory_bytes: MEMORY[day % 9] * 1e6,
  groups: Math.min(day, 30),
}));
const STEADY = sixty((day) => ({
  disk_bytes: (6 + day) * 1e6,
  memory_bytes: (126 + 2 * day) * 1e6,
  keys: 500 + day,
}));

test.each([
  ["figures that level off", LEVEL, []],
  ["the same with leaks", withLeaks(LEVEL), ["disk_bytes", "memory_bytes"]],
  ["growth on a large base", STEADY, ["disk_bytes", "memory_bytes", "keys"]],
])("%s", (_, days, growing) => {
  using _quiet = spyOn(console, "table").mockImplementation(() => undefined);
  expect(growthIn(days).map(({ name }) => name)).toEqual(growing);
});
