// What readers of a quiet topic cost beside a busy one, with the thresholds of production: bytes read from the disk, and
// bytes held in memory.

import { describe, expect, test } from "bun:test";
import { SimNode, simDisk } from "../../../support/sim/node.ts";

const KIB = 1024;
const OPTIONS = { limits: { segmentBytes: 16 << 20, slabBytes: 2 << 20, tailBytes: 2 << 20 } };
const RECORDS = 24;

/** Writes quiet records to two partitions, with about a megabyte of another topic after each, and starts the node again. */
function written(busyBytes: number, isSameEntry: boolean) {
  const first = SimNode.ready(simDisk(1, { reads: "step" }), OPTIONS);
  const [quiet, busy] = [first.topic("quiet", 2), first.topic("busy")];
  const times: number[] = [];
  for (let i = 0; i < RECORDS; i++) {
    first.clock.pass(1000);
    times.push(first.broker.now());
    const waiter = first.send(quiet, `job ${i}`, { partition: i % 2 });
    if (!isSameEntry) first.outcome(waiter);
    for (let bytes = 0; bytes < 900 * KIB; bytes += busyBytes)
      first.produce(busy, new Uint8Array(busyBytes));
  }
  first.rest();
  const node = first.restarted(OPTIONS);
  const { files, buffers } = node.replica.log.reader;
  const cost = { readBytes: () => files.diskBytes, heldBytes: 0 };
  node.onStep = () => {
    cost.heldBytes = Math.max(cost.heldBytes, buffers.heldBytes);
  };
  return { node, quiet, times, cost };
}

describe.each([
  ["large batches", 900 * KIB, false],
  ["large batches in the same entries", 900 * KIB, true],
  ["small batches", 10 * KIB, false],
])("beside %s", (_, busyBytes, isSameEntry) => {
  test("a read costs some kilobytes for each record", () => {
    const { node, quiet, cost } = written(busyBytes, isSameEntry);

    const texts = node.texts(quiet, 1);

    expect(texts).toEqual(Array.from({ length: RECORDS / 2 }, (_, i) => `job ${2 * i + 1}`));
    expect(cost.readBytes()).toBeLessThan(texts.length * 20 * KIB);
    expect(cost.heldBytes).toBeLessThan(texts.length * 40 * KIB);
  });

  test("a search by time reads only around the record that it finds", () => {
    const { node, quiet, times, cost } = written(busyBytes, isSameEntry);

    const search = node.broker.findTime(quiet, [0, 1], (times[9] ?? 0) - 10);
    while (!search.isDone) node.wait(search.step());

    expect(search.offsets).toEqual([5, 4]);
    expect(cost.readBytes()).toBeLessThan(
      4 * (256 * KIB + (isSameEntry ? busyBytes + KIB : 0)) + 1,
    );
  });
});

test("a read that has found a record ends at its budget, and the next one continues", () => {
  const limits = { ...OPTIONS.limits, readBudgetBytes: 40 * KIB };
  const { node: before, quiet } = written(900 * KIB, false);
  const node = before.restarted({ limits });
  const request = { topicId: quiet, partition: 0, offset: 0, maxRecords: 100, maxBytes: 1 << 20 };

  expect(node.wait(node.broker.records.read(request)).slices).toHaveLength(3);
  expect(node.texts(quiet, 0)).toHaveLength(RECORDS / 2);
});

test("only a few of many reads hold buffers at once", () => {
  const { node, cost } = written(900 * KIB, false);
  const topicId = node.broker.topic("busy")?.id ?? 0;

  const reads = Array.from({ length: RECORDS }, (_, offset) =>
    node.broker.records.read({ topicId, partition: 0, offset, maxRecords: 1, maxBytes: 1 }),
  );

  for (const { slices } of node.wait(Promise.all(reads))) expect(slices).toHaveLength(1);
  expect(cost.heldBytes).toBeLessThan(12 << 20);
});

test("a watch does not read the log between two changes of its namespace", () => {
  const node = SimNode.ready(simDisk(), OPTIONS);
  const busy = node.topic("busy");
  const from = node.replica.appliedIndex + 1;
  for (let i = 0; i < 3; i++) {
    node.transactKeys([`key ${i}`, "v"]);
    for (let batch = 0; batch < 8; batch++) node.produce(busy, new Uint8Array(900 * KIB));
  }

  const pages: number[] = [];
  for (let index = from; index <= node.replica.appliedIndex; ) {
    const { changes, nextIndex } = node.wait(node.broker.keyChanges.read("n", index));
    pages.push(changes.length);
    index = nextIndex;
  }

  expect(pages).toEqual([1, 1, 1, 0]);
});
