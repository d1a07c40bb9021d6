// How queries share the memory that the node leaves.

import { expect, test } from "bun:test";
import { MemoryBudget } from "../../../../src/query/runner/memory-budget.ts";

const MIB = 1 << 20;
const budget = new MemoryBudget(2048 * MIB, 500 * MIB);
const running = (...mibs: number[]): number[] => mibs.map((mib) => mib * MIB);

test("queries get what the node leaves, less a reserve that grows with their number", () => {
  expect([budget.bytesFor(1), budget.bytesFor(4)]).toEqual(running(1420, 1228));
  expect(new MemoryBudget(256 * MIB, 40 * MIB).bytesFor(1)).toBe(200 * MIB);
});

test("a query waits while others fill the memory, but never when it is alone", () => {
  expect(budget.admits(running(500, 500))).toBe(true);
  expect(budget.admits(running(640, 640))).toBe(false);
  expect(new MemoryBudget(MIB, 2 * MIB).admits([])).toBe(true);
});

test("the victim is the newest query with more than an equal share", () => {
  expect(budget.victimOf(running(400, 400, 400, 28))).toBe(-1);
  expect(budget.victimOf(running(500, 400, 400, 30))).toBe(2);
  expect(budget.victimOf(running(1300, 30, 30))).toBe(0);
  expect(budget.victimOf([])).toBe(-1);
});

test("measurements get more frequent as the memory fills", () => {
  const states = [running(30), running(300, 300, 300), running(430, 430, 430)];

  expect(states.map((state) => budget.checkIntervalMs(state))).toEqual([100, 51, 4]);
});
