// The room of a node's files and of its background work, on one simulated node with a small disk.

import { expect, spyOn, test } from "bun:test";
import { BlockTable, blockCount } from "../../../../src/engine/log/format/compressed.ts";
import { Prng } from "../../../support/prng.ts";
import { SimCrash } from "../../../support/sim/disk.ts";
import { SimNode, simDisk } from "../../../support/sim/node.ts";

const SEGMENT = 1 << 17;
const ON = {
  segmentBytes: SEGMENT,
  // The smallest reserve of production, in proportion.
  reserveBytes: 1.125 * SEGMENT,
  slabBytes: 1 << 14,
  tailBytes: 1 << 15,
  pointSpacingBytes: 16_384,
  compresses: true,
  compressAgeMs: 0,
  compressBlockBytes: 8192,
  reclaimPieceBytes: 20_000,
};
const OFF = { ...ON, compresses: false };

/** A value of 2,000 bytes that shrinks about fivefold. */
function event(i: number): string {
  const prng = new Prng(i);
  return Uint8Array.from({ length: 300 }, () => prng.below(256))
    .toBase64()
    .repeat(5);
}

function pass(node: SimNode, elapsedMs = 3000, look = (): void => undefined): SimNode {
  const endMs = node.clock.monotonic + elapsedMs;
  node.until(() => {
    look();
    return node.clock.monotonic >= endMs;
  });
  node.rest();
  return node;
}

const namesOf = ({ disk }: SimNode, pattern: RegExp): string[] =>
  disk.files.list().filter((name) => pattern.test(name));

function filled(limits: typeof ON, records: number, partitions = 1) {
  const node = SimNode.ready(simDisk(), { limits });
  const topicId = node.topic("orders", partitions);
  for (let i = 0; i < records; i++) node.produce(topicId, event(i), { partition: i % partitions });
  return { node: pass(node), topicId };
}

function purge({ replica }: SimNode): void {
  replica.log.purge.begin({
    index: replica.appliedIndex,
    hasKeys: true,
    sparedIndex: () => Infinity,
  });
}

test("a sealed segment has no unused end, and the node counts what its files occupy", () => {
  const { node, topicId } = filled(OFF, 0);
  for (let i = 0; i < 4; i++) node.produce(topicId, "x".repeat(70_000));
  const sizes = namesOf(pass(node), /\.log$/)
    .sort()
    .map((name) => node.disk.files.size(name));
  expect(sizes).toEqual([77_824, 77_824, 77_824, SEGMENT, SEGMENT]);
  expect(node.replica.log.segmentBytes).toBe(3 * 77_824 + SEGMENT);
  expect(node.crashed({ limits: OFF }).replica.log.segmentBytes).toBe(3 * 77_824 + SEGMENT);
});

test.each([
  ["compressed", 4, ON],
  ["compressed", 1, ON],
  ["plain", 1, OFF],
])("a full disk of %s files takes records again when %d in 5 are deleted", (_, deleted, limits) => {
  const { node, topicId } = filled(limits, 0);
  const clicks = node.topic("clicks");
  const { log } = node.replica;
  node.disk.files.freeBytesLimit = 8 * SEGMENT;
  const kept: string[] = [];
  for (let i = 0; !log.isFull || !pass(node).replica.log.isFull; i++) {
    if (i % 5 >= deleted) kept.push(event(i));
    node.produce(i % 5 < deleted ? clicks : topicId, event(i));
  }
  expect(node.refusedProduce(topicId, "one")).toBe("disk_full");
  node.good(node.broker.deletions.deleteTopic({ name: "clicks", id: clicks }));
  pass(node, 10_000);
  expect(node.texts(topicId)).toEqual(kept);
  expect(node.produce(topicId, "one")).toBe(kept.length);
});

test.each([
  ["compressed", "on", ON, ON, /\.archive\.zst$/],
  ["compressed", "off", ON, OFF, /\.archive\.zst$/],
  ["plain", "off", OFF, OFF, /\.archive$/],
])(
  "a purge keeps %s files so with compression %s, and never fills the disk",
  (_, __, before, limits, form) => {
    const { node: first, topicId } = filled(before, 300);
    const node = pass(first.restarted({ limits }));
    const { log } = node.replica;
    const sealed = log.segments.size - 1;
    node.disk.files.freeBytesLimit = log.counts.reserveBytes + 1.5 * SEGMENT;
    purge(pass(node));
    pass(node, 10_000, () => expect(log.isFull).toBe(false));
    expect(log.purge.isDone).toBe(true);
    expect(
      namesOf(node, /\.archive/)
        .sort()
        .slice(0, sealed),
    ).toEqual(Array(sealed).fill(expect.stringMatching(form)));
    expect(node.texts(topicId)).toEqual(Array.from({ length: 300 }, (_, i) => event(i)));
  },
);

test("a purge waits for room to seal the active segment", () => {
  const { node } = filled(OFF, 50);
  const { log } = node.replica;
  node.disk.files.freeBytesLimit = log.counts.reserveBytes + 20_000;
  purge(pass(node));
  pass(node, 5000, () => expect(log.isFull).toBe(false));
  expect(log.purge.isDone).toBe(false);
  node.disk.files.freeBytesLimit += 2 * SEGMENT;
  expect(pass(node).replica.log.purge.isDone).toBe(true);
});

/** A node with a deleted topic among live records. `hasSecret` tells whether a file still has its record. */
function withDeletedTopic() {
  const { node, topicId } = filled(OFF, 100);
  node.produce(node.topic("chat", 1), "the-secret");
  for (let i = 100; i < 200; i++) node.produce(topicId, event(i));
  node.good(node.broker.deletions.deleteTopic(node.broker.topic("chat")!));
  return { node: pass(node), topicId };
}

function hasSecret({ disk: { files } }: SimNode): boolean {
  return files.list().some((name) => {
    const bytes = Buffer.alloc(files.size(name) ?? 0);
    files.read(name, 0, bytes);
    return bytes.includes("the-secret");
  });
}

test("an erasure says that it waits for disk space, and ends when there is some", () => {
  const { node, topicId } = withDeletedTopic();
  const { log } = node.replica;
  node.disk.files.freeBytesLimit = 20_000;
  pass(node).replica.erase();
  pass(node, 5000);
  expect(log.erasure.status).toMatchObject({ state: "running", obstacles: [{ kind: "disk" }] });
  node.disk.files.freeBytesLimit += 8 * SEGMENT;
  node.until(() => !log.erasure.isRunning);
  expect(hasSecret(node)).toBe(false);
  expect(node.texts(topicId)).toHaveLength(200);
});

test("an erasure is not done while a backup keeps a replaced file", () => {
  const { node } = withDeletedTopic();
  const { log } = node.replica;
  const pinned = new Set(node.disk.files.list());
  log.jobs.pin(pinned);
  node.replica.erase();
  pass(node, 10_000);
  expect(log.erasure.status).toMatchObject({ state: "running", obstacles: [{ kind: "backup" }] });
  expect(hasSecret(node)).toBe(true);
  log.jobs.release(pinned);
  node.until(() => !log.erasure.isRunning);
  expect(hasSecret(node)).toBe(false);
});

test("an erasure spares what the bucket lacks, and a smaller purge of the backup does not end it", () => {
  const { node } = withDeletedTopic();
  const { log } = node.replica;
  let index = 1;
  log.holds.add(() => [{ holder: "bucket", index }]);
  node.replica.erase();
  pass(node, 5000);
  expect(log.erasure.status).toMatchObject({ state: "running", obstacles: [{ kind: "bucket" }] });
  expect(log.firstIndex).toBe(1);
  log.purge.begin({ index: 2, hasKeys: false, sparedIndex: () => Infinity });
  index = node.replica.appliedIndex + 1;
  node.until(() => !log.erasure.isRunning);
  expect(hasSecret(node)).toBe(false);
});

test("an erasure of a log without data ends", () => {
  const node = SimNode.ready(simDisk(), { limits: OFF });
  node.replica.erase();
  expect(pass(node).replica.log.erasure.status.state).toBe("done");
});

test("a rewrite decompresses each block of its source once to measure and once to copy, however many partitions it has", () => {
  const { node } = filled(ON, 100, 16);
  const plainBytes = node.replica.log.segments.all()[0]?.position ?? 0;
  using decodes = spyOn(BlockTable.prototype, "decode");
  purge(node);
  pass(node);
  const blocks = decodes.mock.calls.filter(([name]) => name === "000000000001.log");
  expect(blocks).toHaveLength(
    2 * (blockCount({ plainBytes, blockBytes: ON.compressBlockBytes }) - 1),
  );
  expect(node.replica.log.rewriter.memoryBytes).toBe(0);
});

test("a crash at any step of a rewrite into a compressed archive loses nothing, and leaves nothing", () => {
  const values = Array.from({ length: 20 }, (_, i) => event(i));
  let steps = 0;
  for (let isDone = false; !isDone; ) {
    const { node, topicId } = filled({ ...ON, compressAgeMs: 1e9 }, values.length);
    purge(node);
    node.disk.crashAfterPrimitives(++steps);
    try {
      node.until(() => node.replica.log.purge.isDone);
      isDone = true;
      expect(namesOf(node, /\.archive\.zst$/)).toHaveLength(1);
    } catch (error) {
      if (!(error instanceof SimCrash)) throw error;
    }
    const next = node.crashed({ limits: OFF });
    expect(next.texts(topicId)).toEqual(values);
    expect(namesOf(next, /\.archive/)).toHaveLength(next.replica.log.counts.archives);
  }
  expect(steps).toBeGreaterThan(30);
});

test("a purge leaves a member its entries on a short disk", () => {
  const { node } = filled(ON, 200);
  const { log } = node.replica;
  log.holds.add(() => [{ holder: "follower", nodeId: "away", index: 2 }]);
  node.disk.files.freeBytesLimit = 1.9 * ON.reserveBytes;
  purge(pass(node));
  pass(node);
  expect([log.space.isShort, log.segments.compacted.index]).toEqual([true, 0]);
});

test("a full disk frees the few deleted records that did not shrink, among many that did", () => {
  const { node, topicId } = filled(ON, 0);
  const noise = node.topic("noise");
  for (let i = 0; i < 6; i++) {
    node.produce(topicId, "x".repeat(120_000));
    node.produce(noise, event(i).slice(0, 400));
  }
  node.good(pass(node).broker.deletions.deleteTopic({ name: "noise", id: noise }));
  node.disk.files.freeBytesLimit = pass(node).replica.log.counts.reserveBytes - 10_000;
  expect(pass(node).replica.log.counts.archives).toBe(5);
});
