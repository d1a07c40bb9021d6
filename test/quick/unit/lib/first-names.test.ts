// A page of names is the beginning of the sorted list.

import { expect, test } from "bun:test";
import { FirstNames } from "../../../../src/base/lib/collections/first-names.ts";

test.each([0, 1, 7, 1000, 1001, 5000])("the first of %d names", (length) => {
  const names = Array.from({ length }, (_, i) => `t${length - i}`);
  for (const count of [1, 5, 1000]) {
    const first = new FirstNames(count);
    for (const name of [...names, ...names]) first.add(name);
    expect(first.page()).toEqual({
      names: names.toSorted().slice(0, count),
      hasMore: length > count,
    });
  }
});
