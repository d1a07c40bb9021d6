// A checkpoint that meets a damaged segment must not complete. It has already uploaded parts, which nothing else would delete.

import { expect, test } from "bun:test";
import { Prng } from "../../../support/prng.ts";
import { startBucket } from "../../../support/sim/bucket-node.ts";
import { SimNode, simDisk } from "../../../support/sim/node.ts";

function nodeWithRecords() {
  const node = SimNode.ready(simDisk());
  const topic = node.topic("t");
  const prng = new Prng(1);
  const value = () => Uint8Array.from({ length: 100_000 }, () => prng.below(256));
  for (let i = 0; i < 25; i++) node.produce(topic, value());
  node.rest();
  return node;
}

test("the parts of a damaged checkpoint are deleted, without a listing for each", () => {
  const node = nodeWithRecords();
  node.disk.files.write("000000000002.log", 50_000, new Uint8Array(64));
  const { counts, objects } = startBucket(node, {}, { checkpointPartBytes: 8192 });
  const parts = () => [...objects.keys()].filter((key) => key.includes("/checkpoint/")).length;

  node.until(() => counts.delete > 0);
  const listings = counts.list;
  node.until(() => parts() === 0);

  expect(counts.delete).toBeGreaterThan(100);
  expect(counts.list - listings).toBeLessThan(counts.delete / 4);
});

test("a file that is damaged during its upload completes no checkpoint", () => {
  const node = nodeWithRecords();
  const { counts, objects } = startBucket(node, {}, { checkpointPartBytes: 8192 });
  const keys = () => [...objects.keys()].filter((key) => key.includes("/checkpoint/"));
  const isDone = () => keys().some((key) => key.endsWith("/done"));
  node.until(() => keys().length > 20);

  node.disk.files.write("000000000001.log", 900_000, new Uint8Array(64));
  node.until(() => counts.delete > 0 || isDone());

  expect(isDone()).toBe(false);
});

test("a checkpoint is repeated soon if only the bytes that it has sent were damaged", () => {
  const node = nodeWithRecords();
  const read = node.disk.read.bind(node.disk);
  const { backups } = node.broker;
  node.disk.read = async (file, position, into, length) => {
    const count = await read(file, position, into, length);
    if (position === 0 && backups.running === 1 && backups.failed === 0) into[count - 1] ^= 1;
    return count;
  };
  const { objects } = startBucket(node, { keepMs: 7 * 86_400_000 });
  const startedMs = node.clock.monotonic;

  node.until(() => objects.keys().some((key) => key.endsWith("/done")));

  expect(backups.failed).toBe(1);
  expect(node.clock.monotonic - startedMs).toBeLessThan(60_000);
});
