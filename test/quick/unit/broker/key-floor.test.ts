// Tests the minimum version (`cas`) of a key-value namespace, which replaces the tombstones of keys deleted long ago. A
// key that is written again must get a higher version. Logs in which an older leader did not follow this rule must still
// be readable.

import { expect, test } from "bun:test";
import { KeyValues } from "../../../../src/engine/broker/kv/key-values.ts";
import { SimNode, type SimNodeOptions, simDisk } from "../../../support/sim/node.ts";

/** With these settings, every deletion of a key raises the version (`cas`) above which new keys of its namespace start. */
const OPTIONS: SimNodeOptions = { tuning: { broker: { tombstonesMin: 0, tombstonesShare: 1e9 } } };

const put = (key: string, ttlMs = 0) => ({ namespace: "n", key, value: "v", ttlMs });
const end = (key: string) => ({ namespace: "n", key, value: undefined, ttlMs: 0 });

/** Rewrites a key just after it expired, when the minimum version (`cas`) of its namespace already exceeds the key's old version. */
function renewExpired(node: SimNode): void {
  node.outcome(node.sendKeys([put("old", 1000)]));
  for (let i = 0; i < 5; i++) node.outcome(node.sendKeys([put("busy")]));
  node.outcome(node.sendKeys([end("busy")]));
  node.until(() => (node.replica.kv.namespace("n")?.floor ?? 0) > 2);
  node.clock.pass(2000);
  expect(node.outcome(node.sendKeys([put("old")]))).not.toHaveProperty("refused");
}

test("a key that is written again after it expired gets a `cas` above the floor, and a restart restores the same state", () => {
  const node = SimNode.ready(simDisk(), OPTIONS);

  renewExpired(node);

  const { kv } = node.replica;
  expect(kv.irregularChanges).toBe(0);
  const namespace = kv.namespace("n");
  expect(namespace && kv.view(namespace, Buffer.from("old")).cas).toBe(7);
  expect(node.restarted(OPTIONS).broker.stateHash().hash).toBe(node.broker.stateHash().hash);
});

test("a log in which an older leader ignored the floor is applied unchanged, also by a restart", () => {
  const { floorOf } = KeyValues.prototype;
  const node = SimNode.ready(simDisk(), OPTIONS);
  KeyValues.prototype.floorOf = () => 0;
  try {
    renewExpired(node);
  } finally {
    KeyValues.prototype.floorOf = floorOf;
  }
  expect(node.replica.kv.irregularChanges).toBeGreaterThan(0);
  const wanted = node.broker.stateHash().hash;

  const again = node.restarted(OPTIONS);

  expect(again.broker.stateHash().hash).toBe(wanted);
  expect(again.outcome(again.sendKeys([put("old"), end("old")]))).not.toHaveProperty("refused");
});
