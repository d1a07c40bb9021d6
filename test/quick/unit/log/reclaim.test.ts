// Tests reclaiming of disk space: when the node merges its state files for it, and which files the node does not rewrite.

import { describe, expect, spyOn, test } from "bun:test";
import { fileName } from "../../../../src/engine/log/format/files.ts";
import { bytesBetween } from "../../../../src/engine/log/read/stored-bytes.ts";
import { SimNode, simDisk } from "../../../support/sim/node.ts";

const KIB = 1024;
const LIMITS = {
  segmentBytes: 64 * KIB,
  reserveBytes: 64 * KIB,
  slabBytes: 16 * KIB,
  tailBytes: 16 * KIB,
  segmentsKept: 0,
};

/** Advances the node's clock in steps of 100 ms, and lets its background work run. */
function pass(node: SimNode, times: number): void {
  for (let i = 0; i < times; i += 1) {
    node.clock.pass(100);
    node.replica.tick();
    node.until(() => node.disk.pending === 0 && !node.isTurnRequested);
  }
}

/** Fills `segments` segments with records of a topic, then deletes all these records except the last. */
function waste(node: SimNode, topic: number, segments: number): void {
  for (let i = 0; i < segments * 8; i += 1) node.produce(topic, new Uint8Array(8000));
  const { nextOffset } = node.broker.records.range(topic, 0);
  const request = { topic: "flow", partition: 0, beforeOffset: nextOffset - 1 };
  node.good(node.broker.deletions.deleteBefore(request));
  pass(node, 20);
}

describe("the base", () => {
  test("is merged to free a single segment if the base is small", () => {
    const node = SimNode.ready(simDisk(), { limits: { ...LIMITS, mergeBytesMin: 1 << 30 } });
    const flow = node.topic("flow");
    waste(node, flow, 3);

    expect(node.replica.log.counts.merges).toBeGreaterThan(0);
    expect(node.replica.log.counts.reclaimedFiles).toBeGreaterThan(1);
  });

  test("is not merged if this frees less than the size of the base", () => {
    const node = SimNode.ready(simDisk(), { limits: { ...LIMITS, mergeBytesMin: 1 << 30 } });
    const flow = node.topic("flow");
    // Store about 600 KiB of idempotency keys, so that the node's state snapshot is as large as ten log segments.
    const idempotencyKey = (i: number): string => `${i}`.padStart(200, "k");
    for (let i = 0; i < 2500; i += 1) node.send(flow, "x", { idempotencyKey: idempotencyKey(i) });
    node.rest();
    node.broker.compact();
    pass(node, 20);
    const { merges, reclaimedBytes } = node.replica.log.counts;
    const rounds = 20;
    for (let i = 0; i < rounds; i += 1) waste(node, flow, 2);
    const after = node.replica.log.counts;

    expect(after.reclaimedBytes - reclaimedBytes).toBeGreaterThan(600 * KIB);
    expect(after.merges).toBeGreaterThan(merges);
    expect((after.merges - merges) * 600 * KIB).toBeLessThan(
      rounds * 2 * LIMITS.segmentBytes * 1.2,
    );
  });
});

test("the newest sealed segments are kept, even if all their records are deleted", () => {
  const node = SimNode.ready(simDisk(), {
    limits: { ...LIMITS, mergeBytesMin: 1, segmentsKept: 3 },
  });
  const flow = node.topic("flow");
  waste(node, flow, 8);
  node.broker.compact();
  pass(node, 30);

  const sealed = node.replica.log.segments.all().filter(({ isDerived }) => isDerived);
  expect(sealed).toHaveLength(3);
  expect(node.replica.log.firstIndex).toBe(sealed[0]?.firstIndex ?? 0);
  expect(node.replica.log.counts.compactedIndex).toBe(node.replica.log.firstIndex - 1);
});

test("a segment with many remaining records is not rewritten", () => {
  const node = SimNode.ready(simDisk(), { limits: { ...LIMITS, mergeBytesMin: 1 } });
  const flow = node.topic("flow");
  const kept = node.topic("kept");
  for (let i = 0; i < 40; i += 1) {
    node.produce(flow, new Uint8Array(3000));
    node.produce(kept, new Uint8Array(5000).fill(i));
  }
  node.good(node.broker.deletions.deleteBefore({ topic: "flow", partition: 0, beforeOffset: 40 }));
  node.broker.compact();
  pass(node, 30);

  expect(node.replica.log.counts.archives).toBe(0);
  expect(node.replica.log.counts.reclaimedFiles).toBe(0);
  expect(node.replica.log.counts.deadBytes).toBeGreaterThan(0);
});

test("neighbouring small archives are merged", () => {
  const node = SimNode.ready(simDisk(), { limits: { ...LIMITS, mergeBytesMin: 1 } });
  const flow = node.topic("flow");
  const kept = node.topic("kept");
  for (let i = 0; i < 24; i += 1) {
    node.produce(kept, `kept ${i}`);
    waste(node, flow, 1);
  }
  node.broker.compact();
  pass(node, 30);

  const { archives } = node.replica.log.counts;
  expect(archives).toBeGreaterThan(0);
  expect(archives).toBeLessThan(8);
  expect(node.texts(kept)).toEqual(Array.from({ length: 24 }, (_, i) => `kept ${i}`));
});

test("deltas are merged although some segment always waits for its own", () => {
  const limits = { segmentBytes: 1 << 15, slabBytes: 1 << 15, mergeDeltasMax: 2, underivedMax: 99 };
  const node = SimNode.ready(simDisk(), { limits });
  const topic = node.topic("t");
  const { disk } = node;
  const run = disk.run.bind(disk);
  const held: (() => void)[] = [];
  let merges = 0;
  disk.run = (job, token) => {
    merges += Number(job.kind === "merge_base");
    if (job.kind === "derive_segment") held.push(() => run(job, token));
    else run(job, token);
  };

  for (let i = 0; i < 20; i++) {
    node.produce(topic, "x".repeat(20_000));
    if (i > 1) held.shift()?.();
  }

  expect(merges).toBeGreaterThan(0);
});

test("a rewrite whose new archive comes back damaged is reported, and repeated", () => {
  const node = SimNode.ready(simDisk(), { limits: LIMITS });
  const [flow, kept] = [node.topic("flow"), node.topic("kept")];
  node.produce(kept, "kept");
  const run = node.disk.run.bind(node.disk);
  using warn = spyOn(node.replica.logger, "warn");
  {
    using _ = spyOn(node.disk, "run").mockImplementation((job, token) => {
      if (job.kind === "derive_archive")
        node.disk.corruptSyncedSector(fileName(job.sequence, "archive"), job.validBytes - 20);
      run(job, token);
    });
    waste(node, flow, 3);
  }
  expect(node.replica.log.counts.archives).toBe(0);
  expect(node.replica.log.counts.rewriteFailures).toBeGreaterThan(0);
  expect(warn).toHaveBeenCalledWith("rewrite_failed", {
    message: expect.stringContaining(".archive"),
  });

  pass(node, 100);

  expect(node.replica.log.counts.archives).toBeGreaterThan(0);
  expect(node.texts(kept)).toEqual(["kept"]);
});

test("the scrub finds a damaged base whose copy is damaged too, and stops the node", () => {
  const limits = { ...LIMITS, scrubPassMs: 1000 };
  const node = SimNode.ready(simDisk(), { limits });
  waste(node, node.topic("flow"), 3);
  const name = node.disk.files.list().find((one) => one.endsWith(".base")) ?? "";
  for (const one of [name, name.replace(".base", ".copy")]) node.disk.corruptSyncedSector(one, 0);

  expect(() => pass(node, 100)).toThrow(name);
});

describe("work that waits for the disk", () => {
  /** A node with 40 records of `flow` in several segments, and a small record of `kept` after each. */
  function filled() {
    const limits = { ...LIMITS, mergeBytesMin: 1, reclaimBytesPerSecond: 0 };
    const node = SimNode.ready(simDisk(), { limits });
    const [flow, kept] = [node.topic("flow"), node.topic("kept")];
    for (let i = 0; i < 40; i += 1) {
      node.produce(flow, new Uint8Array(8000));
      node.produce(kept, `${i}`);
    }
    node.rest();
    const reclaim = (): void => {
      node.good(
        node.broker.deletions.deleteBefore({ topic: "flow", partition: 0, beforeOffset: 27 }),
      );
      node.broker.compact();
      pass(node, 20);
      expect(node.replica.log.counts.archives).toBeGreaterThan(0);
    };
    return { node, flow, kept, reclaim };
  }

  /** Delays the result of the first disk read of `start` until `meanwhile` has returned. */
  function around<T>(node: SimNode, start: () => T | Promise<T>, meanwhile: () => void): T {
    const gate = Promise.withResolvers<void>();
    const read = node.disk.read.bind(node.disk);
    using spy = spyOn(node.disk, "read").mockImplementation(read);
    spy.mockImplementationOnce((...args) => read(...args).finally(() => gate.promise));
    const result = start();
    node.until(() => spy.mock.calls.length > 0);
    meanwhile();
    gate.resolve();
    return node.wait(result);
  }

  const range = { partition: 0, offset: 0, maxRecords: 100, maxBytes: 1 << 20 };

  test("a read ends before records that are reclaimed meanwhile, and reports the new start offset", () => {
    const { node, flow, reclaim } = filled();
    const { slices, startOffset } = around(
      node,
      () => node.broker.records.read({ ...range, topicId: flow }),
      reclaim,
    );

    expect(slices.map(({ baseOffset }) => baseOffset)).toEqual(slices.map((_, i) => i));
    expect(startOffset).toBe(27);
  });

  test("the next read does not continue in a segment that is reclaimed meanwhile", () => {
    const { node, kept, reclaim } = filled();
    void around(
      node,
      () => node.broker.records.read({ ...range, topicId: kept, maxRecords: 1 }),
      reclaim,
    );

    expect(node.values(kept, 0, 1)).toHaveLength(39);
  });

  test("a count of bytes has no result if its records are reclaimed meanwhile", () => {
    const { node, flow, reclaim } = filled();

    expect(
      around(node, () => bytesBetween(node.replica.log, flow, 0, 1, 20), reclaim),
    ).toBeUndefined();
  });
});

test("a read can begin in the last batch of one that has ended in the next segment", () => {
  const node = SimNode.ready(simDisk(), { limits: LIMITS });
  const topicId = node.topic("t");
  for (let i = 0; i < 20; i += 1) node.produce(topicId, new Uint8Array(8000));
  node.rest();
  const offsetsFrom = (offset: number): number[] =>
    node
      .wait(
        node.broker.records.read({
          topicId,
          partition: 0,
          offset,
          maxRecords: 20,
          maxBytes: 1 << 20,
        }),
      )
      .slices.map(({ baseOffset }) => baseOffset);
  // Damage ends the read before its first record of the second segment.
  const sequence = node.replica.log.segments.all()[1]?.sequence ?? 0;
  node.disk.corruptSyncedSector(fileName(sequence, "log"), 6000);
  const last = offsetsFrom(0).at(-1) ?? 0;

  expect(offsetsFrom(last)).toEqual([last]);
});
