// Tests the key-value store's limits for the number and size of keys. A transaction is checked by its result, not by its intermediate steps.

import { expect, test } from "bun:test";
import { SimNode, simDisk } from "../../../support/sim/node.ts";

const OVERHEAD_BYTES = 48;
const isDone = (node: SimNode, ...steps: Parameters<SimNode["transactKeys"]>): boolean =>
  !("refused" in node.transactKeys(...steps));

test("at the maximum number of keys, a transaction can replace one key with another", () => {
  const node = SimNode.ready(simDisk(), { brokerLimits: { keysMax: 2 } });
  expect(isDone(node, ["a", "1"], ["b", "1"])).toBe(true);

  expect(isDone(node, ["c", "1"])).toBe(false);
  expect(isDone(node, ["a"], ["c", "1"])).toBe(true);
  expect(isDone(node, ["d", "1"], ["c"])).toBe(true);
  // Deleting a missing key frees no space, and deleting one key frees space for only one new key.
  expect(isDone(node, ["a"], ["e", "1"])).toBe(false);
  expect(isDone(node, ["b"], ["e", "1"], ["f", "1"])).toBe(false);
  expect(node.replica.kv.liveCount).toBe(2);
});

test("a transaction can use the bytes that it frees itself", () => {
  const bytesMax = 2 * (1 + 100 + OVERHEAD_BYTES);
  const node = SimNode.ready(simDisk(), { brokerLimits: { bytesMax } });
  const large = "x".repeat(100);
  expect(isDone(node, ["a", large], ["b", large])).toBe(true);

  expect(isDone(node, ["c", ""])).toBe(false);
  expect(isDone(node, ["a"], ["c", large])).toBe(true);
  expect(isDone(node, ["b", large.slice(1)], ["c", `${large}x`])).toBe(true);
  expect(isDone(node, ["b", large], ["c", `${large}x`])).toBe(false);
});

test("a value that is too large for a log entry is refused, alone and in a transaction, and the node keeps working", () => {
  const node = SimNode.ready(simDisk(), { limits: { segmentBytes: 1 << 26 } });
  const outcome = node.transactKeys(["small", "1"], ["large", "x".repeat(17 << 20)]);

  expect(outcome).toMatchObject({
    refused: { code: "payload_too_large", fields: { failed: { kv: 1 } } },
  });
  expect(isDone(node, ["small", "1"])).toBe(true);
});

test("a namespace beyond the limit is refused with an error that does not ask for a retry", () => {
  const node = SimNode.ready(simDisk(), { brokerLimits: { namespacesMax: 0 } });

  expect(node.transactKeys(["a", "1"])).toMatchObject({ refused: { code: "limit_exceeded" } });
});

test("a transaction that names a key several times counts it once, by its last step", () => {
  const large = "x".repeat(100);
  const brokerLimits = { keysMax: 2, bytesMax: 2 * (1 + 100 + OVERHEAD_BYTES) };
  const node = SimNode.ready(simDisk(), { brokerLimits });
  expect(isDone(node, ["a", large], ["b", large])).toBe(true);

  expect(isDone(node, ["a"], ["a"], ["c", large], ["d", large])).toBe(false);
  expect(isDone(node, ["a", ""], ["a", ""], ["b", large.repeat(3)])).toBe(false);
  expect(isDone(node, ["a"], ["a", large], ["c", ""])).toBe(false);
  expect(isDone(node, ["a"], ["c", "1"], ["c", large])).toBe(true);
  expect(node.replica.kv.liveCount).toBe(2);
});
