// The log tells below which offset a reader has lost a record to retention. Offsets without a record are no loss.

import { expect, spyOn, test } from "bun:test";
import { FEATURE } from "../../../../src/base/model/features.ts";
import { rangeRemoved } from "../../../../src/base/model/transaction-commands.ts";
import { FileError } from "../../../../src/engine/log/disk.ts";
import { SimNode, simDisk } from "../../../support/sim/node.ts";
import { runFor, startTiering } from "../../../support/sim/tiered-node.ts";
import { SimTransactor } from "../../../support/sim/transactor.ts";

function pass(node, ms) {
  node.clock.pass(ms);
  node.rest();
}

/** Lets retention delete all that is older than a second, and then ends the rule. */
function expire(node, ttlMs = 1000) {
  const rule = { topic: "t", partition: undefined, maxBytes: undefined };
  node.good(node.broker.controls.setRetention({ ...rule, ttlMs }));
  pass(node, 2000);
  node.broker.retentionPass.start();
  for (let i = 0; i < 5; i++) node.rest();
  node.good(node.broker.controls.setRetention({ ...rule, ttlMs: 0 }));
}

const write = (node, topic, ...keys) => keys.map((key) => node.produce(topic, "v", { key }));
const deleteBefore = (node, beforeOffset) =>
  node.good(node.broker.deletions.deleteBefore({ topic: "t", partition: 0, beforeOffset }));
const stateOf = (node, topic) => ({
  start: node.broker.records.range(topic, 0).startOffset,
  ...node.broker.records.deletionMarks(topic, 0),
});

test("an operator's deletion neither is a loss nor hides one, also after a restart", () => {
  const node = SimNode.ready(simDisk());
  const topic = node.topic("t");
  write(node, topic, "a", "b", "c");
  deleteBefore(node, 2);
  expect(stateOf(node, topic)).toEqual({ start: 2, knownFrom: 0, expiredTo: 0 });

  expire(node);
  write(node, topic, "d", "e");
  deleteBefore(node, 4);

  expect(stateOf(node.restarted(), topic)).toEqual({ start: 4, knownFrom: 0, expiredTo: 3 });
});

test("aborted offsets are no loss, although their ranges go with them", () => {
  const node = SimNode.ready(simDisk());
  const topic = node.topic("t");
  const producer = new SimTransactor(() => node, "p");
  const abort = (...values) => {
    producer.write(topic, 0, values);
    producer.end(false);
  };
  abort("0");
  write(node, topic, "1");
  abort("2", "3");
  abort("4");
  expire(node);
  expect(stateOf(node, topic)).toMatchObject({ start: 5, expiredTo: 2 });

  abort("5", "6");
  expire(node);
  pass(node, 2000);

  expect(node.replica.state.transactions.rangeCount).toBe(0);
  expect(stateOf(node, topic)).toMatchObject({ start: 7, expiredTo: 2 });
});

test.each([
  { later: "a packed record", isPacked: true },
  { later: "a record on the disk", isPacked: false },
])(
  "aborted offsets in packs are no loss without room for their ranges, before $later",
  ({ isPacked }) => {
    const node = SimNode.ready(simDisk(), {
      limits: { segmentBytes: 1 << 15, slabBytes: 1 << 13, tailBytes: 1 << 14 },
      tuning: { broker: { retentionPassMs: 0, packedRangesKept: 0 } },
    });
    const [topic, filler] = [node.topic("t"), node.topic("filler")];
    const producer = new SimTransactor(() => node, "p");
    write(node, topic, "a", "b");
    producer.write(topic, 0, ["2", "3", "4", "5"]);
    producer.end(false);
    pass(node, 200_000);
    if (isPacked) write(node, topic, "kept");
    for (let i = 0; i < 100; i++) node.produce(filler, "x".repeat(1000));
    const { store } = startTiering(node, {});
    runFor(node, 60_000);
    if (!isPacked) write(node, topic, "kept");
    runFor(node, 5000);
    expect(node.broker.records.localStart(topic, 0)).toBe(isPacked ? 7 : 6);
    expect(node.replica.state.transactions.rangeCount).toBe(isPacked ? 0 : 1);
    // Whole packs expire without the bucket.
    if (!isPacked) store.objects.clear();

    node.good(
      node.broker.controls.setRetention({ topic: "t", partition: undefined, ttlMs: 150_000 }),
    );
    runFor(node, 10_000);

    expect(stateOf(node, topic)).toMatchObject({ start: 6, expiredTo: 2 });
  },
);

const SMALL_FILES = {
  limits: { segmentBytes: 1 << 15, slabBytes: 1 << 13, tailBytes: 1 << 14 },
  tuning: { broker: { retentionPassMs: 0 } },
};

function abortIn(node, topic, ...values) {
  const producer = new SimTransactor(() => node, "p");
  producer.write(topic, 0, values);
  producer.end(false);
}

/** Lets a node that writes packs move all records so far to the bucket. */
function packAll(node) {
  const filler = node.broker.topic("filler")?.id ?? node.topic("filler");
  for (let i = 0; i < 100; i++) node.produce(filler, "x".repeat(1000));
  runFor(node, 60_000);
}

/** A node below the feature level. Its packs have two records and then four aborted offsets, whose range it has forgotten. */
function withOldPacks() {
  const node = SimNode.ready(simDisk(), {
    ...SMALL_FILES,
    featureLevelMax: FEATURE.deletionMarks - 1,
  });
  const topic = node.topic("t");
  write(node, topic, "a", "b");
  abortIn(node, topic, "2", "3", "4", "5");
  const { store } = startTiering(node, {});
  packAll(node);
  node.replica.writes.add(rangeRemoved({ topicId: topic, partition: 0 }, 2));
  runFor(node, 1000);
  expect(node.broker.records.localStart(topic, 0)).toBe(6);
  expect(node.replica.state.transactions.rangeCount).toBe(0);
  return { node, topic, store };
}

/** Restarts a node at the newest feature level, with the objects of its bucket. */
function upgraded(old) {
  const node = old.node.restarted(SMALL_FILES);
  const { store } = startTiering(node, {});
  for (const [key, bytes] of old.store.objects) store.objects.set(key, bytes);
  return { node, topic: old.topic, store };
}

function retainFor(node, ttlMs) {
  node.good(node.broker.controls.setRetention({ topic: "t", partition: undefined, ttlMs }));
  runFor(node, 10_000);
}

test.each([
  { later: "nothing", start: 6, act: () => undefined },
  { later: "an abort on the disk", start: 7, act: (node, topic) => abortIn(node, topic, "6") },
  {
    later: "an abort in a new pack",
    start: 7,
    act(node, topic) {
      abortIn(node, topic, "6");
      packAll(node);
      expect(node.broker.records.localStart(topic, 0)).toBe(7);
    },
  },
])("forgotten aborted offsets at the end of old packs are no loss, before $later", (one) => {
  const { node, topic } = upgraded(withOldPacks());
  one.act(node, topic);

  retainFor(node, 1000);

  expect(stateOf(node, topic)).toMatchObject({ start: one.start, expiredTo: 2 });
});

test("old packs whose end is unread wait for the bucket", () => {
  const { node, topic, store } = upgraded(withOldPacks());
  store.downUntilMs = node.clock.monotonic + 30_000;

  retainFor(node, 1000);
  expect(stateOf(node, topic)).toEqual({ start: 0 });
  runFor(node, 120_000);

  expect(stateOf(node, topic)).toMatchObject({ start: 6, expiredTo: 2 });
});

test.each([
  { isPutBack: true, expiredTo: 2 },
  { isPutBack: false, expiredTo: 6 },
])("an old pack counts as records only while it is missing: %j", ({ isPutBack, expiredTo }) => {
  const { node, topic, store } = upgraded(withOldPacks());
  const packs = [...store.objects].filter(([key]) => key.includes("pack"));
  expect(packs).not.toEqual([]);
  for (const [key] of packs) store.objects.delete(key);
  retainFor(node, 3_600_000);
  for (const [key, bytes] of isPutBack ? packs : []) store.objects.set(key, bytes);

  retainFor(node, 1000);
  runFor(node, 120_000);

  expect(stateOf(node, topic)).toMatchObject({ start: 6, expiredTo });
});

test("a file that cannot be opened counts as records, and expires", () => {
  const node = SimNode.ready(simDisk());
  const settings = new Map([["cleanup.policy", "compact,delete"]]);
  node.good(node.broker.createTopic({ name: "t", partitions: 1, settings }));
  const topic = node.broker.topic("t")!.id;
  write(node, topic, "a", "b");
  node.broker.records.read = () => Promise.reject(new FileError("not_found", "Cannot open 1.log"));

  expire(node);

  expect(stateOf(node, topic)).toMatchObject({ start: 2, expiredTo: 2 });
});

test("a file that fails to open for a while is read again, and its holes are no loss", () => {
  const node = SimNode.ready(simDisk());
  const settings = new Map([["cleanup.policy", "compact,delete"]]);
  node.good(node.broker.createTopic({ name: "t", partitions: 1, settings }));
  const topic = node.broker.topic("t")!.id;
  write(node, topic, "a", "b");
  const read = spyOn(node.broker.records, "read").mockImplementation(() =>
    Promise.reject(new FileError("io", "Cannot open 1.log: EMFILE")),
  );
  node.good(node.broker.controls.setRetention({ topic: "t", ttlMs: 1000 }));
  const runPass = () => {
    pass(node, 2000);
    node.broker.retentionPass.start();
    for (let i = 0; i < 5; i++) node.rest();
    return stateOf(node, topic);
  };

  expect(runPass()).toMatchObject({ start: 0 });
  read.mockRestore();
  expect(runPass()).toMatchObject({ start: 2 });
});

test("the end of old packs is read before they are due, and stays known after a restart", () => {
  const early = upgraded(withOldPacks());
  retainFor(early.node, 3_600_000);
  const { node, topic, store } = upgraded(early);
  store.downUntilMs = Infinity;

  retainFor(node, 1000);

  expect(stateOf(node, topic)).toMatchObject({ start: 6, expiredTo: 2 });
});

test.each([false, true])(
  "old packs expire without the bucket together with a later record (packed: %p)",
  (isPacked) => {
    const { node, topic, store } = upgraded(withOldPacks());
    write(node, topic, "6");
    if (isPacked) packAll(node);
    store.downUntilMs = Infinity;

    retainFor(node, 1000);

    expect(stateOf(node, topic)).toMatchObject({ start: 7, expiredTo: 7 });
  },
);

test("packs expire without the bucket below the feature level", () => {
  const { node, topic, store } = withOldPacks();
  store.downUntilMs = Infinity;

  retainFor(node, 1000);

  expect(stateOf(node, topic)).toEqual({ start: 6 });
});

test.each([1, 7, 20])("compacted offsets behind %d records are no loss", (records) => {
  const node = SimNode.ready(simDisk(), { limits: { segmentsKept: 0 } });
  const settings = new Map([["cleanup.policy", "compact,delete"]]);
  node.good(node.broker.createTopic({ name: "t", partitions: 1, settings }));
  const topic = node.broker.topic("t")!.id;
  // Retention deletes the records of one entry together, and so also the holes at its end.
  const keys = Array.from({ length: records + 30 }, (_, i) => (i < records ? `${i}` : "replaced"));
  for (const waiter of keys.map((key) => node.send(topic, "v", { key }))) node.outcome(waiter);
  pass(node, 100_000);
  write(node, topic, "replaced");
  node.broker.compact();
  for (let i = 0; i < 10; i++) pass(node, 1000);
  expect(node.values(topic)).toHaveLength(records + 1);

  expire(node, 50_000);

  expect(stateOf(node, topic)).toMatchObject({ start: records + 30, expiredTo: records });
});

test("deletions below the feature level stay unexplained", () => {
  let node = SimNode.ready(simDisk(), { featureLevelMax: FEATURE.deletionMarks - 1 });
  const topic = node.topic("t");
  write(node, topic, "a", "b");
  expire(node);
  expect(stateOf(node, topic)).toEqual({ start: 2 });

  node = node.restarted();
  write(node, topic, "c");
  deleteBefore(node, 3);

  expect(stateOf(node, topic)).toEqual({ start: 3, knownFrom: 2, expiredTo: 0 });
});
