// A listing of keys reads a limited number of keys per event loop pass (turn), even if it skips most of them.

import { expect, test } from "bun:test";
import { decodeText } from "../../../../src/base/lib/codecs/bytes.ts";
import { SimNode, type SimNodeOptions, simDisk } from "../../../support/sim/node.ts";

/** Most keys that a key-value listing may read in one event loop pass: `listedPerStepMax`, plus the key at which it resumes. */
const TURN_KEYS_MAX = 51;
const OPTIONS: SimNodeOptions = { tuning: { broker: { listedPerStepMax: 50 } } };

/** Lists keys as the HTTP server does. @returns the keys, and the highest number of keys read in one event loop pass. */
function list(
  node: SimNode,
  limit: number,
): { readonly keys: string[]; readonly walkedMax: number } {
  const { kv } = node.replica;
  const keys: string[] = [];
  let walkedMax = 0;
  let first: Uint8Array | undefined = new Uint8Array(0);
  let isAfter = false;
  while (first !== undefined) {
    const count = keys.length;
    const walked = kv.walkedKeys;
    const step = node.broker.keyReads.list({ namespace: "n", first, isAfter }, ({ key }) => {
      if (keys.length === limit) return false;
      keys.push(decodeText(key));
      return true;
    });
    walkedMax = Math.max(walkedMax, kv.walkedKeys - walked);
    if (step instanceof Promise) {
      node.good(step);
      keys.length = count;
    } else {
      first = step;
      isAfter = true;
    }
  }
  return { keys, walkedMax };
}

test("a listing skips many expired keys in several steps", () => {
  const node = SimNode.ready(simDisk(), OPTIONS);
  for (let i = 0; i < 1000; i += 100) {
    const keys = Array.from({ length: 100 }, (_, j) => `a${i + j}`);
    node.outcome(
      node.sendKeys(keys.map((key) => ({ namespace: "n", key, value: "v", ttlMs: 1000 }))),
    );
  }
  node.transactKeys(["b", "v"], ["c", "v"]);
  node.clock.pass(2000);

  const short = list(node, 1);
  expect(short.keys).toEqual(["b"]);
  expect(short.walkedMax).toBeLessThanOrEqual(TURN_KEYS_MAX);
  // The remaining expired keys are still stored, so a full listing must skip them, too.
  const whole = list(node, 5);
  expect(whole.keys).toEqual(["b", "c"]);
  expect(whole.walkedMax).toBeLessThanOrEqual(TURN_KEYS_MAX);
});
