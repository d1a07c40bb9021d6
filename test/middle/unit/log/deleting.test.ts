// Deleting ends `disk_full` on one simulated node: also deleting keys, and also without a free byte.

import { expect, test } from "bun:test";
import { SimNode, simDisk } from "../../../support/sim/node.ts";

const SEGMENT = 1 << 17;
const limits = {
  segmentBytes: SEGMENT,
  reserveBytes: 3 * SEGMENT,
  slabBytes: 1 << 14,
  tailBytes: 1 << 15,
  mergeBytesMin: 1,
};
const VALUE = "v".repeat(8000);

function pass(node: SimNode, elapsedMs = 3000): SimNode {
  const endMs = node.clock.monotonic + elapsedMs;
  node.until(() => node.clock.monotonic >= endMs);
  node.rest();
  return node;
}

/** A node with so many keys, of which the base has most, and so many free bytes. */
function withKeys(count: number, freeBytes: number, ttlMs = 0): SimNode {
  const node = SimNode.ready(simDisk(), { limits });
  for (let i = 0; i < count; i++)
    node.outcome(node.sendKeys([{ namespace: "n", key: `${i}`, value: VALUE, ttlMs }]));
  // A short disk first gives up the copy of the base and the newest segments.
  for (const bytes of [3 * SEGMENT, 3 * SEGMENT, freeBytes])
    pass(node).disk.files.freeBytesLimit = bytes;
  expect(pass(node).replica.log.isFull).toBe(true);
  return node;
}

function deleteKeys(node: SimNode, count: number): void {
  for (let i = 0; i < count; i++) node.transactKeys([`${i}`]);
}

const filesOf = ({ disk }: SimNode): string[] => disk.files.list().sort();

test.each([
  ["all", 100, 3 * SEGMENT],
  ["half of the", 50, 7 * SEGMENT],
  ["all", 100, 0],
])("deleting %s keys (%d) ends disk_full with %d free bytes", (_, count, freeBytes) => {
  const node = withKeys(100, freeBytes);
  deleteKeys(node, count);
  expect(pass(node, 10_000).replica.log.isFull).toBe(false);
  expect(node.crashed({ limits }).replica.kv.liveCount).toBe(100 - count);
});

test("keys that expire end disk_full", () => {
  const node = withKeys(100, 3 * SEGMENT, 20_000);
  expect(pass(node, 30_000).replica.log.isFull).toBe(false);
});

test("deletions from before a restart count", () => {
  const node = withKeys(100, 3 * SEGMENT);
  node.transactKeys(...Array.from({ length: 100 }, (_, i) => [`${i}`] as const));
  expect(pass(node.crashed({ limits }), 10_000).replica.log.isFull).toBe(false);
});

test.each([
  ["frees too little", 7 * SEGMENT],
  ["does not fit", 2 * SEGMENT],
])("a merge that %s is not repeated", (_, freeBytes) => {
  const node = withKeys(100, freeBytes);
  deleteKeys(node, 2);
  const files = filesOf(pass(node, 10_000));
  let created = 0;
  const create = node.disk.files.create.bind(node.disk.files);
  node.disk.files.create = (name) => {
    created += 1;
    create(name);
  };
  expect(filesOf(pass(node, 30_000))).toEqual(files);
  expect([created, node.replica.log.isFull]).toEqual([0, true]);
  deleteKeys(node, 100);
  expect(pass(node, 10_000).replica.log.isFull).toBe(false);
});

test("deleting a topic ends disk_full without a free byte, each time", () => {
  const node = SimNode.ready(simDisk(), { limits });
  const kept = node.topic("kept");
  for (const offset of [0, 1]) {
    node.disk.files.freeBytesLimit = 100 * SEGMENT;
    const id = pass(node).topic("big");
    for (let i = 0; i < 150; i++) node.produce(id, VALUE);
    pass(node).disk.files.freeBytesLimit = 0;
    expect(pass(node).refusedProduce(kept, "one")).toBe("disk_full");
    node.good(node.broker.deletions.deleteTopic({ name: "big", id }));
    expect(pass(node, 10_000).produce(kept, "one")).toBe(offset);
  }
});

test("deleting keys ends disk_full when no next segment fits, and a larger write follows", () => {
  const node = SimNode.ready(simDisk(), { limits });
  const topic = node.topic("t");
  for (let i = 0; i < 100; i++) node.transactKeys([`${i}`, VALUE]);
  pass(node).disk.files.freeBytesLimit = 14 * SEGMENT;
  while (node.refusedProduce(topic, VALUE) === "none" || node.refusedProduce(topic, "x") === "none")
    pass(node, 100);
  pass(node).disk.files.freeBytesLimit = 0;
  pass(node).transactKeys(...Array.from({ length: 100 }, (_, i) => [`${i}`] as const));
  expect(pass(node, 10_000).replica.log.isFull).toBe(false);
  expect(node.refusedProduce(topic, "x".repeat(14_000))).toBe("none");
});
