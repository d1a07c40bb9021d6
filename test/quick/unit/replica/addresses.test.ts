// The node list overrides the addresses that the membership stores.

import { expect, test } from "bun:test";
import { overridingAddress } from "../../../../src/engine/replica/membership/addresses.ts";

test("a member's address counts as overridden only if the node list has another one", () => {
  const listed = [{ nodeId: "n4", host: "::1", port: 7000 }];

  expect(overridingAddress({ nodeId: "n4", address: "[::1]:7001" }, listed)).toBe("[::1]:7000");
  expect(overridingAddress({ nodeId: "n4", address: "[::1]:7000" }, listed)).toBeUndefined();
  expect(overridingAddress({ nodeId: "n5", address: "[::1]:7001" }, listed)).toBeUndefined();
});
