// The messages of assertions.

import { expect, test } from "bun:test";
import { assert } from "../../../../src/base/lib/assert.ts";

test("values fill the marks in order, and are not read as marks themselves", () => {
  expect(() => assert(false, "%s of %s at %s", 0, "%s$&", 3)).toThrow("0 of %s$& at 3");
  expect(() => assert(false, "Group 100%sure")).toThrow("Group 100%sure");
});
