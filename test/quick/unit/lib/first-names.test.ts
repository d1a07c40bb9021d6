// A page of names is the beginning of the sorted list.

import { expect, test } from "bun:test";
import { firstNames } from "../../../../src/base/lib/collections/first-names.ts";

test.each([0, 1, 7, 1000, 7919, 20_000])("the first of %d names", (length) => {
  const names = Array.from({ length }, (_, i) => `t${length - i}`);
  for (const count of [1, 5, 1001])
    expect(firstNames(names, count)).toEqual(names.toSorted().slice(0, count));
});
