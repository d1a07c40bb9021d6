// Tests the replica of one node: one disk write at a time, a log marker that the last write is synced, background work
// that finishes, and a stop after disk errors.

import { expect, test } from "bun:test";
import { DamagedRecords, FatalError } from "../../../../src/base/lib/fatal.ts";
import { fileName } from "../../../../src/engine/log/format/files.ts";
import { SimCrash } from "../../../support/sim/disk.ts";
import { SimNode, simDisk } from "../../../support/sim/node.ts";

const SMALL = { limits: { segmentBytes: 1 << 16, slabBytes: 1 << 14, tailBytes: 1 << 14 } };

/** The reason of the fatal error that a function throws. */
function reasonOf(act: () => void): string {
  try {
    act();
    return "none";
  } catch (error) {
    if (!(error instanceof FatalError)) throw error;
    return error.reason;
  }
}

/** Calls a function and returns the error that it throws. */
function errorOf(act: () => void): unknown {
  try {
    act();
    return undefined;
  } catch (error) {
    return error;
  }
}

test("after the last write, the node writes one idle frame and then leaves the disk alone", () => {
  const node = SimNode.ready(simDisk());
  node.produce(node.topic("t"), "x");
  node.rest();
  const { writes } = node.replica.log.probe;
  expect(node.replica.log.needsIdleFrame(node.replica.raft.commitIndex)).toBe(false);
  for (let i = 0; i < 100; i++) {
    node.clock.pass(50);
    node.replica.tick();
    node.disk.completeAll();
  }

  expect(node.replica.log.probe.writes).toBe(writes);
});

test("requests that arrive during a write share the next one", () => {
  const node = SimNode.ready(simDisk());
  const topic = node.topic("t");
  node.rest();
  const { writes } = node.replica.log.probe;
  node.disk.isStalled = true;
  node.send(topic, "first");
  node.until(() => !node.replica.log.isIdle);
  const later = Array.from({ length: 50 }, (_, i) => node.send(topic, `${i}`));
  node.disk.isStalled = false;
  for (const waiter of later) node.outcome(waiter);

  expect(node.replica.log.probe.writes - writes).toBeLessThanOrEqual(3);
});

test("a failed sync stops the node, and no write of it is acknowledged", () => {
  const node = SimNode.ready(simDisk());
  const topic = node.topic("t");
  node.rest();
  node.disk.failNextSync();
  const waiter = node.send(topic, "x");

  expect(reasonOf(() => node.outcome(waiter))).toBe("sync_failed");
  expect(node.outcomes.has(waiter)).toBe(false);
});

test.each(["corruptSyncedSector", "breakSyncedSector"] as const)(
  "a single node with a lost sector serves all other records, reports where to continue, and keeps working (%s)",
  (loss) => {
    const limits = { ...SMALL, limits: { ...SMALL.limits, scrubPassMs: 5000 } };
    let node = SimNode.ready(simDisk(), limits);
    const topic = node.topic("t");
    for (let i = 0; i < 20; i++) node.produce(topic, new Uint8Array(8000).fill(i));
    node.rest();
    node = node.restarted(limits);
    node.rest();
    node.disk[loss](fileName(1, "log"), 30_000);

    for (const startNumber of [1, 2]) {
      const refused = errorOf(() => node.values(topic));
      expect(refused).toBeInstanceOf(DamagedRecords);
      const { nextOffset = -1, isRepairing } = refused as DamagedRecords;
      expect({ startNumber, isRepairing }).toEqual({ startNumber, isRepairing: false });
      expect(nextOffset).toBeWithin(3, 15);
      // The records before and after the damaged ones are still readable.
      expect(node.values(topic, 0, 0, 3).map(([first]) => first)).toEqual([0, 1, 2]);
      const rest = node.values(topic, 0, nextOffset, 20).map(([first]) => first);
      expect(rest).toEqual(Array.from({ length: 20 - nextOffset }, (_, i) => nextOffset + i));
      expect(node.replica.peerRepair.repairs.size).toBe(1);
      // Let enough time pass for the background scrub to find the same damage repeatedly.
      for (let i = 0; i < 100; i++) {
        node.clock.pass(1000);
        node.rest();
      }
      node.produce(node.topic("other"), "goes on");
      node = node.restarted(limits);
      node.rest();
    }
  },
);

test("damage that background work finds also stops the node", () => {
  const node = SimNode.ready(simDisk(), SMALL);
  const topic = node.topic("t");
  for (let i = 0; i < 3; i++) node.produce(topic, new Uint8Array(8000));
  node.disk.corruptSyncedSector(fileName(1, "log"), 8000);
  const fill = (): void => {
    for (let i = 0; i < 20; i++) node.produce(topic, new Uint8Array(8000));
    node.rest();
  };

  expect(reasonOf(fill)).toBe("log_corrupt");
});

test("segments are rolled, derived and merged during writes, and a restart uses the result", () => {
  const limits = { ...SMALL.limits, mergeBytesMin: 100 };
  let node = SimNode.ready(simDisk(), { limits });
  const topic = node.topic("t");
  for (let i = 0; i < 80; i++)
    node.produce(topic, `${i}`.padEnd(6000, "."), { idempotencyKey: `${i}` });
  node.rest();
  const { rolls } = node.replica.log.probe;
  const { merges } = node.replica.log.counts;
  expect(rolls).toBeGreaterThan(5);
  expect(merges).toBeGreaterThan(0);
  expect(node.replica.log.counts.underived).toBe(0);
  node = node.crashed({ limits });

  expect(node.replica.replayedEntries).toBeLessThan(20);
  expect(node.texts(topic).map((text) => Number.parseInt(text, 10))).toEqual([...Array(80).keys()]);
  expect(node.replica.state.keys.size).toBe(80);
});

test("the segment that is created at startup is small; entries that do not fit go to the next one", () => {
  const limits = { ...SMALL.limits, startSegmentBytes: 5000 };
  let node = SimNode.ready(simDisk(), { limits });
  expect(node.disk.files.size(fileName(1, "log"))).toBe(5000);
  const topic = node.topic("t");
  node.produce(topic, "x".repeat(30_000));
  node.produce(topic, "y");
  node = node.crashed({ limits });
  node.produce(topic, "z".repeat(30_000));

  expect(node.texts(topic)).toEqual(["x".repeat(30_000), "y", "z".repeat(30_000)]);
  expect(node.replica.log.counts.segments).toBe(2);
});

test("the segment size can be increased at a restart, even with a power failure at any point", () => {
  const large = { limits: { ...SMALL.limits, segmentBytes: 1 << 18 } };
  for (let primitives = 0; primitives < 120; primitives++) {
    let node = SimNode.ready(simDisk(primitives), SMALL);
    const topic = node.topic("t");
    node.produce(topic, "small");
    node.rest();
    node = node.crashed(large);
    let isAnswered = false;
    try {
      node.disk.crashAfterPrimitives(primitives);
      // The record is too large for the segment that the node preallocated before its restart.
      node.produce(topic, "y".repeat(100_000));
      isAnswered = true;
      node.rest();
    } catch (error) {
      if (!(error instanceof SimCrash)) throw error;
    }
    node = node.crashed(large);

    const texts = node.texts(topic);
    expect(texts[0]).toBe("small");
    if (isAnswered) expect(texts.length).toBe(2);
  }
});

test("a waiting read is answered when its record arrives, and when its topic is deleted", () => {
  const node = SimNode.ready(simDisk());
  const topic = node.topic("t", 2);
  node.topic("other");
  const woken: string[] = [];
  node.broker.onRecords(topic, 0, 0, () => woken.push("first"));
  node.broker.onRecords(topic, 0, 1, () => woken.push("second"));
  node.broker.onRecords(topic, 1, 5, () => woken.push("gone"));
  node.broker.onRecords(topic, 1, 0, () => woken.push("never"))();
  expect(woken).toEqual([]);
  node.produce(topic, "x");
  node.rest();
  expect(woken).toEqual(["first"]);
  node.broker.onRecords(topic, 0, 0, () => woken.push("there already"));
  expect(woken).toEqual(["first"]);
  node.rest();
  expect(woken).toEqual(["first", "there already"]);
  node.good(node.broker.deletions.deleteTopic(node.broker.topic("t")!));
  node.rest();

  expect(woken.slice(2).sort()).toEqual(["gone", "second"]);
  expect(node.replica.readers.size).toBe(0);
});

test("a node is not ready before it leads and has applied an entry of its own", () => {
  const node = new SimNode(simDisk());
  expect(node.broker.status()).toMatchObject({ ready: false, lastSyncedBatchId: 0 });
  node.replica.tick();
  expect(node.broker.status().ready).toBe(false);
  node.disk.isStalled = true;
  node.disk.completeAll();
  expect(node.broker.status().ready).toBe(false);
  node.disk.isStalled = false;
  node.until(() => node.replica.isReady);

  expect(node.replica.appliedIndex).toBeGreaterThan(0);
});
