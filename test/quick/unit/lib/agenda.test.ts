// An agenda returns what was woken or is due, once.

import { expect, test } from "bun:test";
import { Agenda } from "../../../../src/base/lib/collections/agenda.ts";

test("an agenda begins with all ids, and then has only those that are woken or due", () => {
  const agenda = new Agenda();
  const take = (nowMs: number): number[] => [...agenda.take(nowMs, () => [10, 9, 2, 9])];
  expect(take(0)).toEqual([2, 9, 10]);
  expect(take(0)).toEqual([]);
  for (let id = 1; id <= 100; id++) agenda.wakeAt(id, 1000 - id);
  agenda.wakeAt(100, 2000);
  agenda.wakeAt(99, Infinity);
  agenda.wake(98);
  agenda.wake(5);
  expect(take(903)).toEqual([5, 97, 98]);
  expect(take(903)).toEqual([]);
  expect(take(1999)).toHaveLength(96);
  agenda.wakeAll();
  expect(take(2000)).toEqual([2, 9, 10, 100]);
  expect(take(Number.MAX_SAFE_INTEGER)).toEqual([]);
});

test("an agenda that nobody takes from forgets the ids of things that have come and gone", () => {
  const agenda = new Agenda();
  agenda.take(0, () => []);
  for (let id = 0; id < 200_000; id++) agenda.wake(id);
  expect([...agenda.take(0, () => [199_999])]).toEqual([199_999]);
});
