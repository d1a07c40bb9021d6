// Tests in-memory ("rocket") topics on one node: writes do not wait for the disk, memory is limited, and no offset is assigned twice,
// even after a crash.

import { describe, expect, test } from "bun:test";
import { encodeText } from "../../../../src/base/lib/codecs/bytes.ts";
import { encodeHeaders } from "../../../../src/base/model/record.ts";
import { readRecord } from "../../../../src/engine/broker/queues/record-range.ts";
import type { RocketLimits } from "../../../../src/engine/broker/rocket/ring.ts";
import { Prng } from "../../../support/prng.ts";
import { commitOne } from "../../../support/sim/commit.ts";
import { SimNode, simDisk } from "../../../support/sim/node.ts";
import { produceRequest } from "../../../support/sim/requests.ts";

const BLOCK = 65_536;
const LIMITS: RocketLimits = { bytesMax: 4 << 20, partitionBytesMax: 2 << 20 };

const rocketNode = (rocket = LIMITS): SimNode => SimNode.ready(simDisk(), { rocket });

/** Creates an in-memory ("rocket") topic. @returns its id. */
const rocketTopic = (node: SimNode, name: string, partitions = 1, rules = {}): number =>
  node.good(
    node.broker.createTopic({ name, partitions, mode: "rocket", ttlMs: 0, maxBytes: 0, ...rules }),
  ).topicId;

/** Builds a produce batch of `count` records with one byte each. */
const batch = (count: number) => {
  const ranges = new Int32Array(2 * count);
  for (let i = 0; i < count; i++) ranges.set([0, 1], 2 * i);
  return { ranges, count };
};

test("a record is answered immediately if offsets are reserved, and nothing is written to the log", () => {
  const node = rocketNode();
  const topic = rocketTopic(node, "t");
  expect(node.produce(topic, "first")).toBe(0);
  node.rest();
  const { lastIndex } = node.replica.raft;

  const waiter = node.send(topic, "second");

  expect(node.outcomes.get(waiter)).toEqual({
    firstOffset: 1,
    count: 1,
    partition: 0,
    raftIndex: 0,
    synced: -1,
    duplicate: -1,
  });
  node.rest();
  expect(node.replica.raft.lastIndex).toBe(lastIndex);
  expect(node.texts(topic)).toEqual(["first", "second"]);
});

test("the next block of offsets is reserved when half of the current one is used, and no write waits for it", () => {
  const node = rocketNode();
  const topic = rocketTopic(node, "t");
  node.produce(topic, "x", batch(BLOCK / 2 - 1));
  node.rest();
  const { lastIndex } = node.replica.raft;
  expect(node.replica.state.byId(topic)?.nextOffset[0]).toBe(BLOCK);

  node.produce(topic, "x", batch(1));
  node.rest();

  expect(node.replica.raft.lastIndex).toBe(lastIndex + 1);
  expect(node.replica.state.byId(topic)?.nextOffset[0]).toBe(2 * BLOCK);
});

test("a batch larger than a block waits until enough offsets are reserved, and later requests are stored after it", () => {
  const node = rocketNode();
  const topic = rocketTopic(node, "t");
  const large = node.send(topic, "x", batch(100_000));
  const small = node.send(topic, "y");

  expect(node.outcome(large)).toMatchObject({ firstOffset: 0, count: 100_000 });
  expect(node.outcome(small)).toMatchObject({ firstOffset: 100_000 });
});

test("offsets never decrease after crashes and restarts, whichever files the start reads", () => {
  for (let seed = 1; seed <= 4; seed++) {
    const prng = new Prng(seed);
    const limits = { segmentBytes: 1 << 16, slabBytes: 1 << 14, mergeBytesMin: 1 };
    let node = SimNode.ready(simDisk(seed), { rocket: LIMITS, limits });
    const topic = rocketTopic(node, "t", 2);
    const sealed = node.topic("s");
    const ends = [0, 0];
    for (let startNumber = 0; startNumber < 8; startNumber++) {
      for (let i = 0; i < 6; i++) {
        const partition = prng.below(2);
        const count = 1 + prng.below(40_000);
        const first = node.produce(topic, "x", { ...batch(count), partition });
        expect(first).toBeGreaterThanOrEqual(ends[partition] ?? 0);
        ends[partition] = first + count;
        for (let j = prng.below(6); j > 0; j--) node.produce(sealed, new Uint8Array(8000));
        if (prng.below(3) === 0) node.rest();
      }
      const options = { rocket: LIMITS, limits };
      node = prng.below(2) === 0 ? node.crashed(options) : node.restarted(options);
      for (const [partition, end] of ends.entries()) {
        const { startOffset, nextOffset, bytes } = node.broker.records.range(topic, partition);
        expect({ isEmpty: startOffset === nextOffset, bytes }).toEqual({ isEmpty: true, bytes: 0 });
        expect(nextOffset).toBeGreaterThanOrEqual(end);
        expect(nextOffset % BLOCK).toBe(0);
      }
    }
  }
});

test("a consumer group is durable, and cannot commit beyond the last record, even if more offsets are reserved", () => {
  let node = rocketNode();
  const topic = rocketTopic(node, "t");
  node.produce(topic, "x");
  const commit = (offset: number) =>
    commitOne(node.broker, { topic: "t", group: "g", partition: 0, offset });

  expect(node.good(commit(BLOCK - 1))).toEqual({ committedOffset: 0, isIgnored: false });

  node = node.crashed({ rocket: LIMITS });
  expect(node.broker.committedOffset(topic, 0, "g")).toBe(0);
  // After the crash, new records get offsets above the group's committed offset, so the group misses none.
  expect(node.produce(topic, "y")).toBe(BLOCK);
});

describe("the memory", () => {
  test("of a partition is limited: its oldest records are removed", () => {
    const node = rocketNode();
    const topic = rocketTopic(node, "t");
    const value = new Uint8Array(10_000);
    for (let i = 0; i < 500; i++) node.produce(topic, value);

    const { startOffset, nextOffset, bytes } = node.broker.records.range(topic, 0);
    expect(nextOffset).toBe(500);
    expect(bytes).toBeLessThanOrEqual(LIMITS.partitionBytesMax);
    expect(bytes).toBeGreaterThan(LIMITS.partitionBytesMax - 11_000);
    expect(nextOffset - startOffset).toBe(209);
    expect(node.broker.rocket.counts.evicted).toBe(startOffset);
  });

  test("of all partitions is limited: the oldest records are removed, but those of a partition with few writes stay", () => {
    const node = rocketNode();
    const topic = rocketTopic(node, "t", 5);
    for (let i = 0; i < 1500; i++)
      node.produce(topic, new Uint8Array(10_000), { partition: i % 4 });
    node.produce(topic, "quiet", { partition: 4 });
    for (let i = 0; i < 20; i++) node.produce(topic, new Uint8Array(10_000), { partition: i % 4 });

    expect(node.broker.rocket.counts.bytes).toBeLessThanOrEqual(LIMITS.bytesMax);
    expect(node.texts(topic, 4)).toEqual(["quiet"]);
  });

  test("is freed when a topic is deleted", () => {
    const node = rocketNode();
    const topic = rocketTopic(node, "t");
    for (let i = 0; i < 100; i++) node.produce(topic, new Uint8Array(10_000));
    expect(
      node.good(node.broker.deletions.deleteTopic(node.broker.topic("t")!)).deletedRecords,
    ).toBe(100);

    const again = rocketTopic(node, "t");
    expect(again).not.toBe(topic);
    expect(node.produce(again, "x")).toBe(0);
    expect(node.texts(again)).toEqual(["x"]);
    expect(node.broker.rocket.counts.bytes).toBeLessThan(2 << 20);
  });

  test("accepts no request that is larger than half of a partition's limit", () => {
    const node = rocketNode();
    const topic = rocketTopic(node, "t");

    expect(node.refusedProduce(topic, new Uint8Array((1 << 20) + 1))).toBe("payload_too_large");
  });
});

describe("retention", () => {
  const pass = (node: SimNode): void => {
    node.broker.retentionPass.start();
    node.rest();
  };

  test("deletes records by size and by age", () => {
    const node = rocketNode();
    const bySize = rocketTopic(node, "size", 1, { maxBytes: 5000 });
    const byAge = rocketTopic(node, "age", 1, { ttlMs: 1000 });
    for (let i = 0; i < 100; i++) node.produce(bySize, new Uint8Array(100));
    node.produce(byAge, "old");
    node.clock.pass(1500);
    node.produce(byAge, "new");

    pass(node);

    expect(node.broker.records.range(bySize, 0).bytes).toBeLessThanOrEqual(5000);
    expect(node.broker.records.range(bySize, 0).startOffset).toBeGreaterThan(0);
    expect(node.texts(byAge)).toEqual(["new"]);
  });

  test("delete-before deletes records up to the end, but no later ones", () => {
    const node = rocketNode();
    const topic = rocketTopic(node, "t");
    for (const value of ["a", "b", "c"]) node.produce(topic, value);
    const before = (beforeOffset: number) =>
      node.broker.deletions.deleteBefore({ topic: "t", partition: 0, beforeOffset });

    expect(node.good(before(1))).toMatchObject({ deletedCount: 1 });
    expect(node.texts(topic)).toEqual(["b", "c"]);
    expect(node.good(before(1000))).toMatchObject({ deletedCount: 2 });
    node.produce(topic, "d");
    expect(node.broker.records.range(topic, 0)).toMatchObject({ startOffset: 3, nextOffset: 4 });
  });
});

test("a waiting reader is notified of a new record, and of the deletion of the topic", () => {
  const node = rocketNode();
  const topic = rocketTopic(node, "t");
  node.produce(topic, "a");
  let woken = 0;
  node.broker.onRecords(topic, 0, 1, () => {
    woken += 1;
  });
  node.rest();
  expect(woken).toBe(0);

  node.produce(topic, "b");
  node.until(() => woken === 1);

  node.broker.onRecords(topic, 0, 2, () => {
    woken += 1;
  });
  node.good(node.broker.deletions.deleteTopic(node.broker.topic("t")!));
  node.until(() => woken === 2);
});

test("a request that waits for offsets keeps its bytes when the caller reuses its buffers", () => {
  const node = rocketNode();
  const topic = rocketTopic(node, "t");
  const headers = encodeHeaders([["name", "value"]]);
  const request = produceRequest(topic, Buffer.from("first"), { key: "key", headers });

  expect(node.broker.produce(1000, request)).toBeUndefined();
  // The queue from an HTTP thread takes the next frames in the same memory.
  for (const bytes of [request.body, request.key, request.headers]) bytes?.fill(0);
  node.outcome(1000);

  expect(
    node.wait(readRecord((asked) => node.broker.records.read(asked), topic, 0, 0)),
  ).toMatchObject({
    value: encodeText("first"),
    key: encodeText("key"),
    headers: { bytes: encodeHeaders([["name", "value"]]) },
  });
});
