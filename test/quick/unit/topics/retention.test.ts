// Which retention rule applies to a partition. Also name validation and key partitioning, which must never change.

import { expect, test } from "bun:test";
import { encodeText } from "../../../../src/base/lib/codecs/bytes.ts";
import { choosePartition, isName } from "../../../../src/engine/topics/names.ts";
import { effectiveRule } from "../../../../src/engine/topics/retention.ts";

const rule = (ttlMs: number, maxBytes: number) => ({ ttlMs, maxBytes });

test.each([
  ["there is no rule", [undefined, undefined, undefined], rule(0, 0)],
  ["all topics have a rule", [undefined, undefined, rule(1, 2)], rule(1, 2)],
  ["the topic also has a rule", [undefined, rule(3, 4), rule(1, 2)], rule(3, 4)],
  ["the partition also has a rule", [rule(5, 6), rule(3, 4), rule(1, 2)], rule(5, 6)],
  ["limits are set at different levels", [rule(0, 6), rule(3, 0), rule(1, 2)], rule(3, 6)],
  [
    "a limit is removed, that of the next level applies",
    [rule(0, 0), rule(0, 4), rule(1, 2)],
    rule(1, 4),
  ],
])("when %s", (_, levels, expected) => {
  expect(effectiveRule(levels)).toEqual(expected);
});

test.each(["a", "orders.v1", "A-Z_0.9", "x".repeat(249)])("%p is a valid name", (name) => {
  expect(isName(name)).toBe(true);
});

test.each(["", "a b", "ä", "a/b", "a\n", "x".repeat(250), "a\0"])(
  "%p is not a valid name",
  (name) => {
    expect(isName(name)).toBe(false);
  },
);

test("the partition of a key never changes", () => {
  expect(
    ["", "abc", "order-1", "order-2"].map((key) => choosePartition(encodeText(key), 8, "xxhash32")),
  ).toEqual(["", "abc", "order-1", "order-2"].map((key) => Bun.hash.xxHash32(key, 0) % 8));
  expect(choosePartition(encodeText("abc"), 8, "xxhash32")).toBe(0x32_d1_53_ff % 8);
});
