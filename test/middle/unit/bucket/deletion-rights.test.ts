// When a leader may delete: after a running original has had time to notice it, and only straight after a look.

import { expect, test } from "bun:test";
import { contestKey, packKey } from "../../../../src/engine/bucket/layout.ts";
import { startBucket } from "../../../support/sim/bucket-node.ts";
import { SimNode, simDisk } from "../../../support/sim/node.ts";
import { runFor } from "../../../support/sim/tiered-node.ts";

const KEEP_MS = 30_000;
/** The longest pauses between looks. With them a notice period is 50 s, and with those of `KEEP_MS` 20 s. */
const TUNING = { sweepMs: 20_000, checkIntervalMs: 10_000 };
const NOTICE_MS = 20_000;

/** A node whose backup has objects that its window still needs. */
function backedUp() {
  let node = SimNode.ready(simDisk());
  const store = startBucket(node, { keepMs: KEEP_MS, intervalMs: 50 }, TUNING);
  const topic = node.topic("t");
  for (let i = 0; i < 40; i++) {
    node.produce(topic, "record");
    runFor(node, 300);
  }
  const keys = (part: RegExp) => [...store.objects.keys()].filter((key) => part.test(key));
  const backup = keys(/\/(log|checkpoint)\//);
  return {
    store,
    topic,
    keys,
    id: node.replica.self.clusterId,
    deleted: () => backup.filter((key) => !store.objects.has(key)).length,
    run: (elapsedMs: number) => runFor(node, elapsedMs),
    restart(keepMs: number, skewMs = 0) {
      node.clock.wall += skewMs;
      node = node.restarted();
      startBucket(node, { keepMs }, TUNING, store);
    },
  };
}

test.each([
  ["a shorter window", 1000, 0],
  ["a clock that is ahead", KEEP_MS, 86_400_000],
])("a leader with %s deletes only after the notice of the recorded window", (_, keepMs, skewMs) => {
  const { restart, run, deleted, keys } = backedUp();
  restart(keepMs, skewMs);
  run(2000);
  restart(keepMs);

  run(NOTICE_MS - 1000);
  expect(deleted()).toBe(0);
  run(5000);
  expect(deleted()).toBeGreaterThan(0);
  expect(keys(/window-/).map((key) => Number(key.slice(-16)))).toEqual([keepMs]);
});

test("a folder without a recorded window gets the longest notice", () => {
  const { restart, run, deleted, keys, store } = backedUp();
  for (const key of keys(/window-/)) store.objects.delete(key);
  restart(1000);
  run(2000);
  restart(1000);

  run(49_000);
  expect(deleted()).toBe(0);
  run(5000);
  expect(deleted()).toBeGreaterThan(0);
});

test("terms that are each shorter than the notice add up", () => {
  const { restart, run, deleted } = backedUp();
  for (let term = 0; term < 10; term++) {
    restart(KEEP_MS);
    run(NOTICE_MS / 2);
  }
  expect(deleted()).toBeGreaterThan(0);
});

test("a contest stops a sweep that has begun", () => {
  const { run, deleted, store, id } = backedUp();
  store.onChange = (_key, bytes) => {
    if (bytes === undefined) store.objects.set(contestKey(id), new Uint8Array(1));
  };
  run(2 * KEEP_MS);
  expect(deleted()).toBe(1);
});

test("a pack that no entry records stays for the window, and then goes", () => {
  const { restart, run, keys, store, id, topic } = backedUp();
  store.objects.set(packKey(id, topic, 0, "ab".repeat(8)), new Uint8Array(1));
  restart(KEEP_MS);

  run(KEEP_MS - 1000);
  expect(keys(/\/pack\//)).toHaveLength(1);
  run(KEEP_MS / 2 + 3000);
  expect(keys(/\/pack\//)).toEqual([]);
});
