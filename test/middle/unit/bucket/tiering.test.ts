// Rounds, retention and repair of a simulated node whose old records move to packs.

import { describe, expect, test } from "bun:test";
import { succeed } from "../../../../src/base/lib/result.ts";
import { fileName } from "../../../../src/engine/log/format/files.ts";
import { readManifest } from "../../../../src/engine/log/format/manifest.ts";
import { inspectLog, Salvage } from "../../../../src/engine/log/mod.ts";
import { repairOf } from "../../../support/log/repair.ts";
import { Prng } from "../../../support/prng.ts";
import { SimNode, simDisk } from "../../../support/sim/node.ts";
import { runFor, startTiering } from "../../../support/sim/tiered-node.ts";

const SEGMENT_BYTES = 1 << 15;
const OPTIONS = { limits: { segmentBytes: SEGMENT_BYTES, slabBytes: 1 << 13, tailBytes: 1 << 15 } };
const BATCH_MS = 1_000_000;
const TUNING = { packBlockBytes: 3000 };

const newNode = (): SimNode => SimNode.ready(simDisk(), OPTIONS);

/** Writes batches of one to three records to the partitions in turn, far apart in time. Returns the values by partition. */
function fill(node: SimNode, topic: number, batches: number, partitions = 1): string[][] {
  const prng = new Prng(batches);
  const values = Array.from({ length: partitions }, (): string[] => []);
  for (let i = 0; i < batches; i++) {
    const partition = i % partitions;
    const batch = Array.from({ length: 1 + prng.below(3) }, () =>
      Array.from({ length: 10 + prng.below(60) }, () => prng.u32().toString(36)).join(""),
    );
    node.clock.pass(BATCH_MS);
    node.outcome(batch.map((value) => node.send(topic, value, { partition })).at(-1) ?? 0);
    values[partition]?.push(...batch);
  }
  runFor(node, 2000);
  return values;
}

const packedEnd = (node: SimNode, topic: number, partition = 0): number =>
  node.replica.state.byId(topic)?.packedEnd[partition] ?? 0;

const localBytes = (node: SimNode): number =>
  node.replica.log.segments.all().reduce((sum, { position }) => sum + position, 0);

const retain = (node: SimNode, topic: string, limits: { ttlMs?: number; maxBytes?: number }) =>
  node.good(
    node.broker.controls.setRetention({
      topic,
      partition: undefined,
      ttlMs: 0,
      maxBytes: 0,
      ...limits,
    }),
  );

const setPolicy = (node: SimNode, name: string, policy: string) => {
  const changesOf = () => succeed(new Map([["cleanup.policy", policy]]));
  return node.good(node.broker.topicChanges.configure([{ name, changesOf }]))[0];
};

describe("rounds", () => {
  test.each([1 << 24, 20_000])(
    "bring the disk to its budget with %d bytes of memory, and lose nothing",
    (memoryBytes) => {
      const node = newNode();
      const budget = 6 * SEGMENT_BYTES;
      const { status } = startTiering(node, { localBytes: budget, memoryBytes }, TUNING);
      const topic = node.topic("t", 3);
      const values = fill(node, topic, 1200, 3);

      expect(localBytes(node)).toBeLessThanOrEqual(budget);
      expect(localBytes(node)).toBeGreaterThan(budget / 2);
      expect(status.backlogBytes).toBe(0);
      expect(values.map((_, partition) => node.texts(topic, partition))).toEqual(values);
      expect(node.replica.state.packs.seriesOf(topic).length).toBe(1);
      const restarted = node.restarted(OPTIONS);
      expect(restarted.broker.stateHash().hash).toBe(node.broker.stateHash().hash);
      expect(packedEnd(restarted, topic, 2)).toBe(packedEnd(node, topic, 2));
    },
  );

  test("read the files of 100 interleaved partitions once", () => {
    const node = newNode();
    const topic = node.topic("t", 100);
    fill(node, topic, 500, 100);
    const { files } = node.replica.log.reader;
    const [before, bytes] = [files.diskBytes, localBytes(node)];
    startTiering(node, {});
    runFor(node, 2000);

    expect(packedEnd(node, topic, 99)).toBeGreaterThan(0);
    expect(files.diskBytes - before).toBeLessThanOrEqual(bytes);
  });

  test("keep the records local and report a backlog while the bucket is down or fenced", () => {
    const node = newNode();
    const { store, status } = startTiering(node, {});
    const topic = node.topic("t");
    store.downUntilMs = Infinity;
    const [values] = fill(node, topic, 300);
    status.fence = "diverged";
    store.downUntilMs = 0;
    runFor(node, 3000);
    expect(packedEnd(node, topic)).toBe(0);
    expect(status.backlogBytes).toBeGreaterThan(3 * SEGMENT_BYTES);

    status.fence = undefined;
    runFor(node, 3000);
    expect(packedEnd(node, topic)).toBeGreaterThan(0);
    expect(status.backlogBytes).toBe(0);
    expect(node.texts(topic)).toEqual(values ?? []);
  });

  test("free a short disk below the budget", () => {
    const node = SimNode.ready(simDisk(1, { freeBytesLimit: 20 * SEGMENT_BYTES }), {
      limits: { ...OPTIONS.limits, reserveBytes: 5 * SEGMENT_BYTES },
    });
    startTiering(node, { localBytes: 1 << 30 });
    const topic = node.topic("t");
    const values = Array.from({ length: 12 }, () => fill(node, topic, 100)).flat(2);

    expect(node.texts(topic)).toEqual(values);
    expect(packedEnd(node, topic)).toBeGreaterThan(0);
  });

  test("leave a compacted topic local, and a topic with packs cannot become compacted", () => {
    const node = newNode();
    const [plain, compacted] = [node.topic("plain"), node.topic("compacted")];
    fill(node, compacted, 100);
    expect(setPolicy(node, "compacted", "compact")?.ok).toBe(true);
    startTiering(node, {});
    fill(node, plain, 300);

    expect(packedEnd(node, compacted)).toBe(0);
    expect(setPolicy(node, "plain", "compact,delete")).toMatchObject({
      error: { code: "invalid_parameter" },
    });
  });

  test("begin inside a batch whose first records are deleted", () => {
    const node = newNode();
    const topic = node.topic("t");
    node.outcome(["a", "b", "c"].map((value) => node.send(topic, value)).at(-1) ?? 0);
    const [values = []] = fill(node, topic, 300);
    node.good(node.broker.deletions.deleteBefore({ topic: "t", partition: 0, beforeOffset: 2 }));
    startTiering(node, {});
    runFor(node, 2000);

    expect(packedEnd(node, topic)).toBeGreaterThan(3);
    expect(node.texts(topic)).toEqual(["c", ...values]);
  });
});

describe("deleting packed records", () => {
  test.each([1, 2, 3])("gives the offsets and sizes of a node without packs (seed %d)", (seed) => {
    const [local, tiered] = [newNode(), newNode()];
    startTiering(tiered, {}, TUNING);
    const run = (node: SimNode): unknown[] => {
      const prng = new Prng(seed);
      const topic = node.topic("t", 2);
      const beganMs = node.clock.wall;
      fill(node, topic, 600, 2);
      return Array.from({ length: 36 }, (_, step) => {
        const { startOffset, bytes } = node.broker.records.range(topic, 0);
        const beforeOffset = startOffset + prng.below(30);
        const maxBytes = Math.max(1, bytes - prng.below(15_000));
        const maxAgeMs = node.broker.now() - beganMs - (17 * step + 0.5) * BATCH_MS;
        const deleted =
          step % 3 === 0 &&
          node.good(node.broker.deletions.deleteBefore({ topic: "t", partition: 0, beforeOffset }));
        if (step % 3 === 1) node.good(node.broker.deletions.collect({ maxAgeMs: 0, maxBytes }));
        if (step % 3 === 2) node.good(node.broker.deletions.collect({ maxAgeMs, maxBytes: 0 }));
        return [deleted, node.broker.records.range(topic, 0), node.broker.records.range(topic, 1)];
      });
    };

    expect(run(tiered)).toEqual(run(local));
    expect(packedEnd(tiered, 1)).toBeGreaterThan(300);
  });

  test("by a rule drops the packs without readable records, and at last their series", () => {
    const node = newNode();
    startTiering(node, {}, TUNING);
    const topic = node.topic("t", 2);
    const [values = []] = fill(node, topic, 800, 2);
    const { packs } = node.replica.state;
    retain(node, "t", { maxBytes: 100_000 });
    runFor(node, 8000);

    const { startOffset, bytes } = node.broker.records.range(topic, 0);
    expect(bytes).toBeWithin(98_000, 100_001);
    expect(packs.firstKept(topic)).toBeWithin(1, packs.nextNumber(topic));
    expect(packs.seriesOf(topic)[0]?.first).toBe(packs.firstKept(topic));
    expect(node.texts(topic)).toEqual(values.slice(startOffset));

    retain(node, "t", { ttlMs: 1 });
    runFor(node, 8000);
    expect(packs.storedOf(topic)).toEqual([]);
    retain(node, "t", {});
    const [later] = fill(node, topic, 300);
    expect(packs.seriesOf(topic)[0]?.first).toBe(packs.firstKept(topic));
    expect(node.texts(topic)).toEqual(later ?? []);
  });

  test("fails by name while the bucket is down, and stops no other retention", () => {
    const node = newNode();
    const { store } = startTiering(node, {});
    const [cold, expired, hot] = [node.topic("cold"), node.topic("expired"), node.topic("hot")];
    fill(node, cold, 300);
    const [values = []] = fill(node, expired, 300);
    store.downUntilMs = Infinity;
    node.produce(hot, "a");
    retain(node, "cold", { maxBytes: 100_000 });
    retain(node, "expired", { ttlMs: 1 });
    retain(node, "hot", { ttlMs: 1 });
    runFor(node, 3000);

    const starts = [cold, expired, hot].map((id) => node.broker.records.range(id, 0).startOffset);
    expect(starts).toEqual([0, values.length, 1]);
    const request = { topic: "cold", partition: 0, beforeOffset: 5 };
    expect(node.refusal(node.broker.deletions.deleteBefore(request))).toBe("bucket_unavailable");
    const limits = { maxAgeMs: 0, maxBytes: 100_000 };
    expect(node.refusal(node.broker.deletions.collect(limits))).toBe("bucket_unavailable");

    store.downUntilMs = 0;
    runFor(node, 62_000);
    expect(node.broker.records.range(cold, 0).bytes).toBeLessThanOrEqual(100_000);
  });

  test("keeps the records if the rule is loosened during the search", () => {
    const node = newNode();
    const { store } = startTiering(node, {});
    const topic = node.topic("t");
    fill(node, topic, 300);
    store.faults = { ...store.faults, latencyMsMax: 1500 };
    const { get } = store.counts;
    retain(node, "t", { maxBytes: 120_000 });
    node.until(() => store.counts.get > get);
    retain(node, "t", {});
    runFor(node, 30_000);

    expect(node.broker.records.range(topic, 0).startOffset).toBe(0);
  });
});

test("the files of a log tell which records are only in the bucket", () => {
  const node = newNode();
  startTiering(node, {});
  const topicId = node.topic("t");
  const [values = []] = fill(node, topicId, 300);
  node.good(node.broker.deletions.deleteBefore({ topic: "t", partition: 0, beforeOffset: 7 }));
  node.rest();
  const endOffset = packedEnd(node, topicId);
  const packed = [{ topicId, topic: "t", partition: 0, offset: 7, endOffset }];

  expect(inspectLog(node.disk.files)).toMatchObject({ packed, problems: [] });
  const salvage = new Salvage(node.disk.files);
  const count = [...salvage.records()].reduce((sum, records) => sum + records.count, 0);
  expect(count).toBe(values.length - endOffset);
  expect(salvage.packed).toEqual(packed);
  expect(salvage.missing).toEqual([]);
});

test("a repair takes packed records neither for lost nor for deleted", () => {
  const node = newNode();
  startTiering(node, {});
  const topic = node.topic("t");
  fill(node, topic, 600);
  node.rest();
  const { files } = node.disk;
  const name = fileName(readManifest(files).base?.sequence ?? 0, "base");
  files.write(name, 120, new Uint8Array([0xaa]));
  const plan = repairOf(files);
  plan.apply();
  const repaired = node.restarted(OPTIONS);

  expect(plan).toMatchObject({ lost: [], cutIndex: null });
  expect(plan.problems).toEqual([`${name} is missing or damaged`]);
  expect(repaired.broker.records.range(topic, 0)).toEqual(node.broker.records.range(topic, 0));
  expect(packedEnd(repaired, topic)).toBe(packedEnd(node, topic));

  repaired.rest();
  const { sequence = 0 } = readManifest(files).base ?? {};
  for (const kind of ["base", "copy"] as const) files.remove(fileName(sequence, kind));
  expect(() => repairOf(files)).toThrow("neither a copy nor the log has its state");
});

test("a deletion of packed records spares a topic that is created again while the bucket is read", () => {
  const node = newNode();
  startTiering(node, {}, TUNING);
  const old = node.topic("t");
  fill(node, old, 300);
  expect(packedEnd(node, old)).toBeGreaterThan(2);
  const { packs } = node.broker.controls;
  const bytesBelow = packs.bytesBelow.bind(packs);
  const read = Promise.withResolvers<void>();
  packs.bytesBelow = (...place) => read.promise.then(() => bytesBelow(...place));
  const deleted = node.broker.deletions.deleteBefore({ topic: "t", partition: 0, beforeOffset: 2 });
  node.good(node.broker.deletions.deleteTopic(node.broker.topic("t")!));
  const topic = node.topic("t");
  for (const text of ["a", "b", "c"]) node.produce(topic, text);

  read.resolve();
  node.good(deleted);

  expect(node.texts(topic)).toEqual(["a", "b", "c"]);
});
