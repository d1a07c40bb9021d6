// Checks which changes the comparison with a release marks.

import { expect, test } from "bun:test";
import { type Change, changeOf } from "../../../../bench/previous/verdict.ts";

const rounds = (count: number, ratio: number): number[] => new Array(count).fill(ratio);

test.each<[string, Change, number[]]>([
  ["a ninefold cost on a noisy machine", "WORSE", [9, 4, 15, 7, 11]],
  ["a steady loss of 6 %", "WORSE", rounds(10, 1.06)],
  ["a loss with one disturbed round", "WORSE", [...rounds(9, 1.3), 0.2]],
  ["a steady loss of 4 %", "within noise", rounds(10, 1.04)],
  ["a loss that two rounds contradict", "within noise", [...rounds(8, 1.2), 0.9, 0.8]],
  ["one very slow round", "within noise", [...rounds(9, 1.01), 20]],
  ["a steady gain", "better", rounds(10, 0.8)],
  ["a loss in a run of four rounds", "too few rounds", rounds(4, 2)],
])("the verdict on %s is '%s'", (_, change, ratios) => {
  expect(changeOf(ratios)).toBe(change);
});

test.each([0, Number.NaN, Infinity])("a ratio of %p is an error", (ratio) => {
  expect(() => changeOf([...rounds(9, 1), ratio])).toThrow("measured nothing");
});
