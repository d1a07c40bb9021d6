// The ranges in which a namespace has changed: however many are joined, a reader that follows them passes every change.

import { expect, test } from "bun:test";
import fc from "fast-check";
import { ChangeRanges } from "../../../../src/engine/broker/kv/change-ranges.ts";

test("the ranges from any index on hold all later changes, and are never more than the limit", () => {
  fc.assert(
    fc.property(
      fc.array(fc.nat({ max: 30 }), { maxLength: 200, size: "max" }),
      fc.integer({ min: 4, max: 20 }),
      fc.integer({ min: 1, max: 500 }),
      (gaps, rangesMax, from) => {
        const ranges = new ChangeRanges(50, rangesMax);
        const changes: number[] = [];
        for (const gap of gaps) changes.push((changes.at(-1) ?? 50) + gap);
        for (const index of changes) ranges.add(1, index);

        const found: (readonly [number, number])[] = [];
        for (let range = ranges.next(1, from); range; range = ranges.next(1, range[1] + 1))
          found.push(range);

        const isFound = (index: number) => found.some(([a, b]) => a <= index && index <= b);
        expect([49, ...changes].filter((index) => index >= from && !isFound(index))).toEqual([]);
        expect(found.length).toBeLessThanOrEqual(rangesMax + 1);
      },
    ),
  );
});
