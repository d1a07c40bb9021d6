// Aborted ranges are joined and freed, and their records stay hidden in every copy of the files that still has them.

import { expect, test } from "bun:test";
import { forgettableEndOf, NO_MARKS } from "../../../../src/base/model/compaction-marks.ts";
import { RecordCursor } from "../../../../src/base/model/record.ts";
import {
  ABORTED_LATE,
  rangeSet,
  type TransactionRange,
} from "../../../../src/base/model/transaction-commands.ts";
import { Ranges } from "../../../../src/engine/topics/ranges.ts";
import { Prng } from "../../../support/prng.ts";
import { SimNode, simDisk } from "../../../support/sim/node.ts";
import { runFor, startTiering } from "../../../support/sim/tiered-node.ts";
import { SimTransactor } from "../../../support/sim/transactor.ts";

const rangesOf = (node: SimNode): number => node.replica.state.transactions.rangeCount;

test.each([1, 2, 3])("ranges behave like a sorted list, seed %d", (seed) => {
  const prng = new Prng(seed);
  const ranges = new Ranges(new Map());
  let list: TransactionRange[] = [];
  for (let number = 1; number < 1500; number++) {
    const size = prng.chance(0.05) ? 4 : 1;
    const first = size * prng.below(80 / size);
    const range = { first, next: first + size, number };
    if (prng.chance(number % 500 < 250 ? 0.2 : 0.9)) {
      expect(ranges.remove(first)).toEqual(list.find((one) => one.first === first));
      list = list.filter((one) => one.first !== first);
    } else {
      ranges.set(range);
      if (!list.some((one) => one.first < first && one.next > first))
        list = [
          ...list.filter((one) => one.first < first),
          range,
          ...list.filter((one) => one.first >= range.next),
        ];
    }
    expect([...ranges.after(first)]).toEqual(list.filter(({ next }) => next > first));
    expect(ranges.abortedBelow(80)).toBe(list.reduce((sum, one) => sum + one.next - one.first, 0));
  }
});

test.each([1, 5000])("only aborted neighbours are joined, %d in a step", (rangesSweptMax) => {
  const node = SimNode.ready(simDisk(), { tuning: { broker: { rangesSweptMax } } });
  const topic = node.topic("t");
  const [left, right, late] = ["left", "right", "late"].map(
    (id) => new SimTransactor(() => node, id),
  );
  for (let i = 0; i < 12; i++) {
    if (i === 6) late!.write(topic, 0, ["committed"]);
    (i % 2 === 0 ? left : right)!.write(topic, 0, ["aborted"]);
  }
  left!.end(false);
  right!.end(false);
  runFor(node, 5000);
  late!.end(true);
  runFor(node, 5000);

  expect(rangesOf(node)).toBe(2);
  expect(node.broker.records.count(topic, 0, 3)).toBe(1);
  expect(node.restarted().texts(topic)).toEqual(["committed"]);
});

/** Aborts so many transactions, each after a plain record. Returns the plain values. */
function abortApart(node: SimNode, topic: number, count: number): string[] {
  const producer = new SimTransactor(() => node, "p");
  return Array.from({ length: count }, (_, i) => {
    const value = `${i}`.padEnd(2000, ".");
    node.produce(topic, value, { key: `k${i}` });
    producer.write(topic, 0, [[`k${i}`, "aborted"]]);
    producer.end(false);
    return value;
  });
}

test("a topic that has all ranges leaves the others a bounded reserve", () => {
  const broker = { transactionRangesMax: 48, topicRangesReserved: 2 };
  const node = SimNode.ready(simDisk(), { tuning: { broker } });
  const totals = ["a", "b", "c"].map((name) => {
    expect(() => abortApart(node, node.topic(name), 99)).toThrow();
    return rangesOf(node);
  });

  expect(totals).toEqual([48, 50, 51]);
});

const EAGER = { tuning: { replica: { rangesPerCycleMin: 5 } } };

function compactedTopic(node: SimNode): number {
  const settings = new Map([
    ["cleanup.policy", "compact"],
    ["segment.ms", "5000"],
  ]);
  node.good(node.broker.createTopic({ name: "t", partitions: 1, settings }));
  return node.broker.topic("t")!.id;
}

test("compaction frees all ranges but that at the end, also in the saved state", () => {
  let node = SimNode.ready(simDisk(), EAGER);
  const topic = compactedTopic(node);
  const values = abortApart(node, topic, 5);

  node.until(() => rangesOf(node) === 1);
  expect(node.texts(topic)).toEqual(values);
  expect(node.broker.records.count(topic, 0, 9)).toBe(0);

  node.produce(topic, "last", { key: "last" });
  node.until(() => rangesOf(node) === 0);
  node.broker.compact();
  runFor(node, 5000);
  node = node.restarted({ tuning: { replica: { rangesReleasedMax: 0 } } });
  expect(rangesOf(node)).toBe(0);
  expect(node.texts(topic)).toEqual([...values, "last"]);
});

test("a read that began before compaction shows no record whose range is gone", () => {
  const node = SimNode.ready(simDisk(), EAGER);
  const topicId = compactedTopic(node);
  abortApart(node, topicId, 5);
  const { reader } = node.replica.log;
  const request = { topicId, partition: 0, offset: 0, maxRecords: 99, maxBytes: 1 << 16 };
  const found = node.wait(Promise.resolve(reader.read({ ...request, endOffset: 10 })));
  const old = found.map((slice) => ({ ...slice, bytes: slice.bytes.slice() }));
  const slow = Promise.withResolvers<typeof old>();
  const { readSet } = reader;
  reader.readSet = () => slow.promise.then((slices) => ({ found: [slices], passedBytes: 0 }));
  const reading = node.broker.records.read(request);
  reader.readSet = readSet;

  node.until(() => rangesOf(node) === 1);
  slow.resolve(old);

  const offsets = [];
  for (const slice of node.wait(Promise.resolve(reading)).slices)
    for (const cursor = new RecordCursor().open(slice); cursor.next(); )
      offsets.push(cursor.offset);
  expect(offsets).toEqual([0, 2, 4, 6, 8]);
});

test("files that an older version has cleaned keep their ranges", () => {
  const marks = { ...NO_MARKS, thoroughFrom: 20, releasedTo: 30 };

  expect([19, 20, 40].map((cleanTo) => forgettableEndOf(marks, cleanTo))).toEqual([0, 20, 30]);
});

test("a range that a repair has aborted stays until its records are deleted, and holds up no other", () => {
  const tuning = { broker: { retentionPassMs: 0, packedRangesKept: 0, rangesSweptMax: 1 } };
  const limits = { segmentBytes: 1 << 15, slabBytes: 1 << 13, tailBytes: 1 << 14 };
  const node = SimNode.ready(simDisk(), { limits, tuning });
  const topicId = node.topic("t");
  const producer = new SimTransactor(() => node, "p");
  for (const text of ["aborted", "late", "plain", "late", "plain", "aborted", "plain"])
    if (text === "aborted") {
      producer.write(topicId, 0, [text]);
      producer.end(false);
    } else node.produce(topicId, text);
  for (const first of [1, 3])
    node.replica.writes.add(
      rangeSet({ topicId, partition: 0 }, { first, next: first + 1, number: ABORTED_LATE }),
    );
  const filler = node.topic("filler");
  for (let i = 0; i < 100; i++) node.produce(filler, "x".repeat(1000));
  const ranges = () => {
    runFor(node, 60_000);
    return [...node.replica.state.byId(topicId).ranges.get(0).aborted(0, 7)];
  };

  startTiering(node, {});
  expect(ranges()).toEqual([
    [0, 2],
    [3, 4],
  ]);
  expect(node.broker.records.localStart(topicId, 0)).toBe(7);
  node.good(node.broker.deletions.deleteBefore({ topic: "t", partition: 0, beforeOffset: 2 }));
  expect(ranges()).toEqual([[3, 4]]);
});

test("the ranges that a repair has aborted are looked at once, not in every pass", () => {
  const tuning = { broker: { retentionPassMs: 0, packedRangesKept: 0 } };
  const node = SimNode.ready(simDisk(), { tuning });
  const topicId = node.topic("t");
  for (let first = 0; first < 100; first += 2) {
    for (const text of ["late", "plain"]) node.produce(topicId, text);
    const range = { first, next: first + 1, number: ABORTED_LATE };
    node.replica.writes.add(rangeSet({ topicId, partition: 0 }, range));
  }
  runFor(node, 1000);
  const topic = node.replica.state.byId(topicId);
  topic.packedEnd = topic.packedEnd.with(0, 100);
  const ranges = topic.ranges.get(0);
  const [after, seen] = [ranges.after.bind(ranges), new Set()];
  ranges.after = (offset) => after(offset).map((range) => seen.add(range.first) && range);

  runFor(node, 1000);

  expect([ranges.size, seen.size]).toEqual([50, 1]);
});

test("a size limit in the bucket keeps the records that fit once the aborted ones are deleted", () => {
  const limits = { segmentBytes: 1 << 15, slabBytes: 1 << 13, tailBytes: 1 << 14 };
  const node = SimNode.ready(simDisk(), { limits, tuning: { broker: { retentionPassMs: 0 } } });
  const topicId = node.topic("t");
  const producer = new SimTransactor(() => node, "p");
  producer.write(topicId, 0, ["aborted".repeat(500)]);
  producer.end(false);
  for (const text of ["one", "two", "three"]) node.produce(topicId, text);
  const filler = node.topic("filler");
  for (let i = 0; i < 100; i++) node.produce(filler, "x".repeat(1000));
  startTiering(node, {});
  runFor(node, 60_000);
  expect(node.broker.records.localStart(topicId, 0)).toBe(4);

  node.good(node.broker.controls.setRetention({ topic: "t", maxBytes: 1000 }));
  runFor(node, 60_000);

  const { startOffset, bytes } = node.broker.records.range(topicId, 0);
  expect(startOffset).toBe(1);
  expect(bytes).toBeLessThan(100);
});
