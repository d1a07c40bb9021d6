// What compaction by key reads and writes: that follows what is new, and not the size of the node or a topic's settings.

import { expect, spyOn, test } from "bun:test";
import { succeed } from "../../../../src/base/lib/result.ts";
import { SPILL_FILE } from "../../../../src/engine/log/compaction/key-spill.ts";
import { FileError } from "../../../../src/engine/log/disk.ts";
import { DiskBytes } from "../../../../src/engine/log/disk-bytes.ts";
import { planArchive, sourceOf } from "../../../../src/engine/log/reclaim/archive-jobs.ts";
import { stretchesOf } from "../../../../src/engine/log/reclaim/stretches.ts";
import { Prng } from "../../../support/prng.ts";
import { SimNode, simDisk } from "../../../support/sim/node.ts";
import { runFor } from "../../../support/sim/tiered-node.ts";

const SEGMENT_BYTES = 4 << 20;
/** As in production, time pays for a segment in 512 s, and a promise may owe eight of them. */
const LIMITS = {
  segmentBytes: SEGMENT_BYTES,
  slabBytes: 1 << 20,
  tailBytes: 1 << 21,
  keyDebtBytesPerSecond: SEGMENT_BYTES / 512,
  keyDebtBytesMax: 8 * SEGMENT_BYTES,
};
const LARGE = "x".repeat(500_000);

function compacted(node: SimNode, name: string, settings: Record<string, string> = {}) {
  const topic = node.topic(name);
  const all = new Map(Object.entries({ "cleanup.policy": "compact", ...settings }));
  node.good(node.broker.topicChanges.configure([{ name, changesOf: () => succeed(all) }]));
  return topic;
}

/** The bytes that a node's background work reads and writes during `run`. */
function costOf({ disk }: SimNode, run: () => void) {
  using reads = spyOn(disk.files, "read");
  using writes = spyOn(disk.files, "write");
  run();
  return {
    read: reads.mock.results.reduce((sum, { value }) => sum + (value as number), 0),
    written: writes.mock.calls.reduce((sum, [, , bytes]) => sum + bytes.length, 0),
  };
}

function compactAll(node: SimNode) {
  const { probe } = node.replica.log.keys;
  const { passes } = probe;
  node.broker.compact();
  node.until(() => probe.passes > passes);
  runFor(node, 5000);
}

test("one small record costs nothing until it is a day old", () => {
  const node = SimNode.ready(simDisk(), { limits: LIMITS });
  const table = compacted(node, "table", { "segment.ms": "1000" });
  for (let i = 0; i < 20; i++) node.produce(table, "v", { key: `k${i}` });
  compactAll(node);
  const { probe } = node.replica.log.keys;
  const { passes } = probe;

  node.produce(table, "new", { key: "k0" });
  const cost = costOf(node, () => {
    runFor(node, 5000);
    node.clock.pass(23 * 3_600_000);
    runFor(node, 5000);
  });
  expect(cost.written).toBeLessThan(10_000);
  expect(probe.passes).toBe(passes);

  node.clock.pass(3_600_000);
  runFor(node, 5000);
  expect(probe.passes).toBe(passes + 1);
});

test.each([
  ["segment.ms", 1],
  ["max.compaction.lag.ms", 9],
])("a tiny %s seals at most %d segments in ten minutes", (name, sealsMax) => {
  const node = SimNode.ready(simDisk(), { limits: LIMITS });
  const table = compacted(node, "table", { [name]: "100" });
  for (let second = 0; second < 600; second += 2) {
    node.produce(table, `${second}`, { key: "k" });
    runFor(node, 2000);
  }
  const { probe, keys } = node.replica.log;
  expect(probe.rolls).toBeLessThanOrEqual(sealsMax);
  expect(keys.probe.records).toBeGreaterThan(0);
});

test("a burst of writes does not use up the passes that a tiny max.compaction.lag.ms may owe", () => {
  const node = SimNode.ready(simDisk(), { limits: LIMITS });
  const table = compacted(node, "table", { "max.compaction.lag.ms": "100" });
  for (let i = 0; i <= 100; i++) {
    node.produce(table, `${i}`, { key: "k" });
    runFor(node, 100);
  }
  runFor(node, 12_000);
  expect(node.texts(table)).toEqual(["100"]);
});

test("a timed pass reads neither other compacted topics nor the records between its own", () => {
  const node = SimNode.ready(simDisk(), { limits: LIMITS });
  const [other, plain] = [compacted(node, "other"), node.topic("plain")];
  const table = compacted(node, "table");
  for (let i = 0; i < 20; i++) {
    node.produce(other, LARGE, { key: `k${i}` });
    node.produce(plain, LARGE);
    node.produce(table, "v", { key: `k${i}` });
  }
  compactAll(node);
  const strict = new Map([["max.compaction.lag.ms", "100"]]);
  node.good(
    node.broker.topicChanges.configure([{ name: "table", changesOf: () => succeed(strict) }]),
  );
  const { probe } = node.replica.log.keys;
  const { passes } = probe;

  node.produce(table, "v", { key: "one more" });
  const { read } = costOf(node, () => node.until(() => probe.passes > passes));

  expect(read).toBeLessThan((40 * LARGE.length) / 4);
});

test.each([1, 2, 3, 4, 5, 6])(
  "the index leads to the chunks that a whole scan finds, seed %d",
  (seed) => {
    const prng = new Prng(seed);
    const pointSpacingBytes = [1, 700, 5000][seed % 3] as number;
    const limits = {
      segmentBytes: 1 << 16,
      slabBytes: 1 << 15,
      segmentsKept: 0,
      pointSpacingBytes,
    };
    const node = SimNode.ready(simDisk(), { limits });
    const [topic, gone] = [node.topic("t", 6), node.topic("gone")];
    for (let i = 0; i < 300; i++) {
      for (let left = prng.below(3); left > 0; left--)
        node.send(topic, "x".repeat(prng.below(300)), { partition: prng.below(1 + prng.below(6)) });
      node.produce(i < 150 ? gone : topic, "y".repeat(800));
    }
    node.good(node.broker.deletions.deleteTopic(node.broker.topic("gone")!));
    node.broker.compact();
    runFor(node, 3000);
    const sealed = node.replica.log.segments.all().filter(({ isDerived }) => isDerived);
    expect(new Set(sealed.map(({ kind }) => kind))).toEqual(new Set(["archive", "log"]));

    for (const file of sealed)
      for (let i = 0; i < 20; i++) {
        const floors = [...file.index.ranges()]
          .filter(() => prng.chance(0.5))
          .flatMap(({ key, nextOffset }) => [key, prng.below(nextOffset)]);
        const source = sourceOf(file, node.replica.self.clusterId);
        const job = { source, floors: Float64Array.from(floors) } as const;
        const stretches = stretchesOf(file, floors, Infinity);
        expect(planArchive(node.disk.files, { ...job, stretches })).toEqual(
          planArchive(node.disk.files, job),
        );
      }
  },
);

/** A node whose key map has four pages for 768 keys, with a table in which each key was written twice, in random order. */
function writtenTwice(keys: number) {
  const limits = { segmentBytes: 1 << 17, slabBytes: 1 << 17, tailBytes: 1 << 18 };
  const node = SimNode.ready(simDisk(), { limits: { ...limits, keyMapBytes: 24 * 1024 } });
  const table = node.topic("table");
  const random = new Prng(keys);
  const records = ["old", "new"].flatMap((age) =>
    Array.from({ length: keys }, (_, key) => ({ key, rank: random.below(1e9) }))
      .sort((one, other) => one.rank - other.rank)
      .map(({ key }) => ({ key: `${key}`, value: `${age} ${key}` })),
  );
  for (const { key, value } of records) node.produce(table, value, { key });
  node.rest();
  const changesOf = () => succeed(new Map([["cleanup.policy", "compact"]]));
  node.good(node.broker.topicChanges.configure([{ name: "table", changesOf }]));
  return { node, table, newest: records.slice(keys).map(({ value }) => value) };
}

test("ten times the keys cost about ten times the bytes, also beyond the key map", () => {
  const [few = 0, many = 0] = [1500, 15_000].map((keys) => {
    const { node, table, newest } = writtenTwice(keys);
    const { read, written } = costOf(node, () => compactAll(node));
    expect(node.texts(table)).toEqual(newest);
    expect(node.replica.log.keys.mapBytes).toBeLessThan(25_000);
    expect(node.disk.files.list()).not.toContain(SPILL_FILE);
    return read + written;
  });
  expect(many).toBeLessThan(15 * few);
});

test.each([
  [
    "has no room",
    (_: Uint8Array) => {
      throw new FileError("no_space", "The disk is full");
    },
  ],
  ["changes a bit", (bytes: Uint8Array) => bytes.with(100, (bytes[100] ?? 0) ^ 1)],
])("a pass whose temporary file %s removes nothing, and the next one does its work", (_, fault) => {
  const { node, table, newest } = writtenTwice(1500);
  const { files } = node.disk;
  const write = files.write.bind(files);
  {
    using writes = spyOn(files, "write").mockImplementation((name, at, bytes) =>
      write(name, at, name === SPILL_FILE ? fault(bytes) : bytes),
    );
    node.broker.compact();
    node.until(() => writes.mock.calls.some(([name]) => name === SPILL_FILE));
    runFor(node, 1000);
    expect(node.replica.log.keys.probe.records).toBe(0);
    expect(files.list()).not.toContain(SPILL_FILE);
  }
  compactAll(node);
  expect(node.texts(table)).toEqual(newest);
});

test("a pass whose temporary file has room for only some windows still removes every replaced record", () => {
  const { node, table, newest } = writtenTwice(1500);
  const { keys } = node.replica.log;
  const tick = keys.tick.bind(keys);
  using creations = spyOn(node.disk.files, "create");
  // The space ends after the second window.
  using _ = spyOn(keys, "tick").mockImplementation((nowMs) =>
    tick(nowMs, new DiskBytes(3.5 * 24 * 1024)),
  );
  compactAll(node);
  expect(creations).toHaveBeenCalledWith(SPILL_FILE);
  expect(node.texts(table)).toEqual(newest);
});
