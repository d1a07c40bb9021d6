// Compares the ring buffer of pending requests with a list: each request completes once, in order, when its log entry is applied.

import { expect, test } from "bun:test";
import fc from "fast-check";
import {
  EntryCallbacks,
  ProduceWaiters,
  WaitingReaders,
} from "../../../../src/engine/replica/entries/waiters.ts";
import { runs } from "../../../support/seeded.ts";

test("the ring returns the same values as a list, also while it grows", () => {
  const act = fc.oneof(
    {
      weight: 6,
      arbitrary: fc.record({ add: fc.integer({ min: 1, max: 700 }), step: fc.nat({ max: 2 }) }),
    },
    { weight: 2, arbitrary: fc.record({ wake: fc.nat({ max: 5 }) }) },
  );
  fc.assert(
    fc.property(fc.array(act, { maxLength: 40 }), (acts) => {
      const waiters = new ProduceWaiters(1);
      const twin: number[][] = [];
      const woken: number[][] = [];
      const wanted: number[][] = [];
      const sink = {
        submittedMs: 0,
        produced: (...numbers: number[]) => void woken.push(numbers),
        refused: () => {
          throw new Error("Nobody is refused here");
        },
      };
      let index = 1;
      let waiter = 0;
      for (const one of acts) {
        if ("add" in one) {
          for (let i = 0; i < one.add; i++) {
            waiter += 1;
            const offset = waiter * 2 ** 33;
            waiters.add(index, waiter, offset, 1 + (i % 9), i % 256, (i % 3) - 1);
            twin.push([waiter, offset, 1 + (i % 9), i % 256, index, 1, (i % 3) - 1]);
          }
          index += one.step;
        } else {
          const applied = index - one.wake;
          waiters.wake(applied, 1, sink);
          while ((twin[0]?.[4] ?? Number.POSITIVE_INFINITY) <= applied)
            wanted.push(twin.shift() as number[]);
        }
        expect(waiters.size).toBe(twin.length);
      }
      expect(woken).toEqual(wanted);
    }),
    { numRuns: runs(60) },
  );
});

test("callbacks run in the order of their entries, also new ones, and callbacks of lost entries get an error", () => {
  const callbacks = new EntryCallbacks();
  const ran: string[] = [];
  const lost: string[] = [];
  const add = (index: number, name: string, run: () => void = () => undefined): void =>
    callbacks.add(
      index,
      () => {
        ran.push(name);
        run();
      },
      ({ code }) => lost.push(`${name} ${code}`),
    );
  add(5, "5a");
  add(3, "3", () => add(4, "4 later"));
  add(5, "5b");
  add(9, "9");
  callbacks.wake(2);
  expect(ran).toEqual([]);
  callbacks.wake(5);
  expect(ran).toEqual(["3", "5a", "5b"]);
  callbacks.wake(6);

  expect(ran).toEqual(["3", "5a", "5b", "4 later"]);
  expect(callbacks.size).toBe(1);

  callbacks.lost(() => undefined, 9, { code: "not_leader" });

  expect(lost).toEqual(["9 timeout"]);
  expect(callbacks.size).toBe(0);
});

test("readers are woken by their offset, can be woken in parts, and can cancel", () => {
  const readers = new WaitingReaders();
  const woken: string[] = [];
  const waiter = (name: string, key: number, offset: number): (() => void) =>
    readers.add(key, offset, () => woken.push(name));
  waiter("a0", 1, 0);
  waiter("a5", 1, 5);
  const takeBack = waiter("a1", 1, 1);
  waiter("b0", 2, 0);
  const late = waiter("a2", 1, 2);
  takeBack();
  takeBack();
  expect(readers.size).toBe(4);
  readers.grant(1, 3);
  readers.grant(7, 100);
  expect(woken).toEqual([]);
  late();
  expect(readers.wakeSome(1)).toBe(true);
  expect(readers.wakeSome(10)).toBe(false);
  expect(woken).toEqual(["a0"]);
  readers.grant(1, 6);
  readers.grant(2, 1);
  readers.wakeSome(10);

  expect(woken).toEqual(["a0", "a5", "b0"]);
  expect(readers.size).toBe(0);
});
