// Tests the reader of packs against a bucket in memory: what it fetches, what it keeps, and what it says about lost packs.

import { expect, test } from "bun:test";
import { crc32 } from "../../../../src/base/lib/codecs/checksum.ts";
import { ColdFailure, coldWait } from "../../../../src/base/model/cold-reads.ts";
import { Shares } from "../../../../src/base/model/shares.ts";
import {
  type BucketDependencies,
  BucketStatus,
} from "../../../../src/engine/bucket/dependencies.ts";
import { markerKey, packKey } from "../../../../src/engine/bucket/layout.ts";
import { PackFinder } from "../../../../src/engine/bucket/packs/finder.ts";
import {
  encodePack,
  HEAD_BYTES_MAX,
  type NewBlock,
} from "../../../../src/engine/bucket/packs/format.ts";
import { PackReader } from "../../../../src/engine/bucket/packs/reader.ts";
import type { Bucket } from "../../../../src/engine/bucket/port.ts";
import { BUCKET_TUNING } from "../../../../src/engine/bucket/tuning.ts";
import { encodeKept } from "../../../../src/engine/log/format/archive.ts";
import { partitionKey } from "../../../../src/engine/log/mod.ts";
import { ReadScheduler } from "../../../../src/server/serving/read-scheduler.ts";
import { Prng } from "../../../support/prng.ts";
import { runs, seeds } from "../../../support/seeded.ts";
import { SIM_ZSTD, SimBucket } from "../../../support/sim/bucket.ts";

const [CLUSTER, WRITER, TOPIC] = ["c".repeat(32), "0123456789abcdef", 7];
/** Each block has two batches of one record. A record's time is ten times its offset. */
const [PACKS, BLOCKS, RECORD_BYTES] = [20, 16, 2000];
const PER_PACK = 2 * BLOCKS;
const END = PACKS * PER_PACK;

const keyOf = (number: number): string => packKey(CLUSTER, TOPIC, number, WRITER);

function recordAt(offset: number): Uint8Array {
  const prng = new Prng(offset + 1);
  return Uint8Array.from({ length: RECORD_BYTES }, () => prng.below(256));
}

function blockAt(first: number): NewBlock {
  const slices = [first, first + 1].map((baseOffset) => ({
    ...{ bytes: recordAt(baseOffset), start: 0, end: RECORD_BYTES, baseOffset, count: 1 },
    ...{ timestampMs: 10 * baseOffset, raftIndex: 1, term: 1 },
  }));
  const plain = encodeKept(partitionKey(TOPIC, 0), slices);
  const bytes = Bun.zstdCompressSync(plain);
  const ends = { nextOffset: first + 2, bytesEnd: (first + 2) * RECORD_BYTES };
  return {
    ...ends,
    lastMs: 10 * first + 10,
    plainBytes: plain.length,
    checksum: crc32(bytes),
    bytes,
  };
}

const STORED = Array.from({ length: PACKS }, (_, number) => {
  const firstOffset = number * PER_PACK;
  const blocks = Array.from({ length: BLOCKS }, (_block, i) => blockAt(firstOffset + 2 * i));
  const run = { firstOffset, bytesBelow: firstOffset * RECORD_BYTES, lastMs: 0, blocks };
  return Buffer.concat(encodePack({ topicId: TOPIC, number, writer: WRITER }, [run]));
});

function setUp(memoryBytes = 3_000_000, get?: Bucket["get"]) {
  const clock = { nowMs: 0 };
  const store = new SimBucket(new Prng(1), () => 0);
  store.objects.set(markerKey(CLUSTER), new Uint8Array(1));
  for (const [number, bytes] of STORED.entries())
    store.objects.set(keyOf(number), new Uint8Array(bytes));
  const series = [{ first: 0, last: PACKS - 1, writer: WRITER, clusterId: CLUSTER }];
  const topic = { name: "b.t", partitions: 1, packedEnd: [END] };
  const status = new BucketStatus();
  const parts = {
    bucket: { ...store.direct, get: get ?? store.direct.get },
    zstd: SIM_ZSTD,
    settings: { memoryBytes },
    tuning: { ...BUCKET_TUNING, coldWaitsMax: 40 },
    status,
    shares: new Shares(["a.*", "b.*"]),
    broker: { records: {} },
    replica: {
      clock: { monotonicMs: () => clock.nowMs },
      state: { byId: () => topic, packs: { seriesOf: () => series } },
    },
  } as unknown as BucketDependencies;
  const reader = new PackReader(parts, new PackFinder(parts));
  const read = async (offset: number) =>
    reader.read({ topicId: TOPIC, partition: 0, offset, maxRecords: 1, maxBytes: 1 });
  const refusalAt = (offset: number) =>
    read(offset).then(
      () => undefined,
      (error: unknown) => (error instanceof ColdFailure ? error.refusal : Promise.reject(error)),
    );
  return { store, topic, clock, status, reader, read, refusalAt };
}

test.each([3_000_000, 300_000, 1000])(
  "a replay with %d bytes of memory gets every record, and fetches each once",
  async (memoryBytes) => {
    const { store, status, read } = setUp(memoryBytes);
    let cacheBytesMax = 0;
    for (let offset = 0; offset < END; offset++) {
      const [slice] = await read(offset);
      expect(slice?.baseOffset).toBe(offset);
      expect(slice?.bytes.slice(slice.start, slice.end)).toEqual(new Uint8Array(recordAt(offset)));
      cacheBytesMax = Math.max(cacheBytesMax, status.cacheBytes);
      await new Promise(setImmediate);
    }
    // The smallest cache holds only its newest entry.
    expect(cacheBytesMax).toBeLessThanOrEqual(Math.max(memoryBytes / 3, 3 * RECORD_BYTES));
    if (memoryBytes === 1000) return;
    const storedBytes = STORED.reduce((sum, { length }) => sum + length, 0);
    expect(store.counts.gotBytes).toBeLessThanOrEqual(
      1.01 * storedBytes + STORED.length * HEAD_BYTES_MAX,
    );
    expect(status.cacheHits).toBeGreaterThan(0.95 * END);
  },
);

test("a single read fetches one block, and a search by time finds every record", async () => {
  const { store, reader, read } = setUp();
  await read(333);
  expect(store.counts.gotBytes).toBeLessThan(
    3 * RECORD_BYTES + Math.ceil(Math.log2(STORED.length)) * HEAD_BYTES_MAX,
  );
  for (let offset = 0; offset < END; offset += 7) {
    expect(await reader.offsetSince(TOPIC, 0, 0, 10 * offset)).toBe(offset);
    expect(await reader.offsetSince(TOPIC, 0, 101, 10 * offset - 5)).toBe(Math.max(offset, 101));
  }
  expect(await reader.offsetSince(TOPIC, 0, 0, 10 * END)).toBeUndefined();
});

test("whichever packs are missing, only their records fail, with the first key and the next readable offset", async () => {
  for (const seed of seeds(runs(30))) {
    const prng = new Prng(seed);
    const { store, refusalAt } = setUp();
    const isGone = STORED.map(() => prng.chance(seed / 30));
    for (const [number, gone] of isGone.entries()) if (gone) store.objects.delete(keyOf(number));
    for (const [number, gone] of isGone.entries()) {
      const next = isGone.indexOf(false, number);
      const fields = {
        key: keyOf(isGone.lastIndexOf(false, number) + 1),
        partition: 0,
        next_offset: next < 0 ? END : next * PER_PACK,
      };
      const refusal = await refusalAt(number * PER_PACK + prng.below(PER_PACK));
      expect([seed, refusal?.code, refusal?.fields]).toEqual(
        gone ? [seed, "records_missing", fields] : [seed, undefined, undefined],
      );
    }
  }
});

test("a damaged block costs only its own records, and a damaged directory only its pack", async () => {
  const { store, refusalAt } = setUp();
  store.objects.get(keyOf(0))?.fill(0, 10_000, 10_010);
  store.objects.get(keyOf(10))?.fill(0, 0, 10);
  const failures = [];
  for (let offset = 0; offset < END; offset++) {
    const refusal = await refusalAt(offset);
    if (refusal === undefined) continue;
    const { key, next_offset: next } = refusal.fields ?? {};
    failures.push([offset, refusal.code, key, next]);
    offset = Number(next) - 1;
  }
  expect(failures).toEqual([
    [4, "records_damaged", keyOf(0), 6],
    [10 * PER_PACK, "records_damaged", keyOf(10), 11 * PER_PACK],
  ]);
});

test("another cluster's bucket is unavailable: nobody is told to skip records", async () => {
  const { store, refusalAt } = setUp();
  store.objects.clear();
  expect(await refusalAt(0)).toMatchObject({ code: "bucket_unavailable" });
});

test("reads of a bucket that hangs end at their deadline, and those beyond the limit at once", async () => {
  const { clock, reader, refusalAt } = setUp(undefined, () => new Promise(() => undefined));
  const waiting = Array.from({ length: 40 }, (_, offset) => refusalAt(offset));
  expect(await refusalAt(0)).toMatchObject({ code: "overloaded" });
  clock.nowMs = BUCKET_TUNING.coldWaitMs;
  reader.tick();
  for (const refusal of await Promise.all(waiting))
    expect(refusal?.code).toBe("bucket_unavailable");
});

test("a scope whose reads wait for the bucket leaves a reserve to another", async () => {
  const { topic, reader, refusalAt } = setUp(undefined, () => new Promise(() => undefined));
  for (let offset = 0; offset < 40; offset++) void refusalAt(offset);
  const refused = refusalAt(0);
  topic.name = "a.t";
  const admitted = refusalAt(0);

  reader.close();

  expect((await refused)?.fields).toEqual({ limit: "cold_reads", max: 40, scope: "b.*" });
  expect((await admitted)?.code).toBe("bucket_unavailable");
});

test("waits for the bucket take no turn from reads of the disk", async () => {
  const turns = new ReadScheduler(() => false);
  for (let i = 0; i < 100; i++)
    void turns.run(() => coldWait(new Promise(() => undefined)).then(() => i));
  expect(await turns.run(() => Promise.resolve("from the disk"))).toBe("from the disk");
});

test("a search by time finds its record after a pack that arrives damaged at first, and intact later", async () => {
  for (const damagedGets of [1, 2, 3]) {
    let left = damagedGets;
    const { store, reader } = setUp(undefined, async (key, ...rest) => {
      const got = await store.direct.get(key, ...rest);
      if (key !== keyOf(PACKS / 2) || left-- <= 0) return got;
      return got.map((byte) => byte ^ 1);
    });
    const offset = (PACKS / 2 + 1) * PER_PACK;

    expect(await reader.offsetSince(TOPIC, 0, 0, 10 * offset)).toBe(offset);
  }
});
