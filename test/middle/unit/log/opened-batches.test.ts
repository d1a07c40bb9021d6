// The cache of opened batches: its limits, and how often it opens a batch.

import { expect, test } from "bun:test";
import { RecordCursor } from "../../../../src/base/model/record.ts";
import { OpenedBatches } from "../../../../src/engine/log/read/opened-batches.ts";
import { LOG_TUNING, type LogTuning } from "../../../../src/engine/log/tuning.ts";
import { Prng } from "../../../support/prng.ts";
import { wholeBatch } from "../../../support/whole-batch.ts";

const COUNT = 200;
const textOf = (place: number, offset: number): string => `${place} ${offset}`.padEnd(92, ".");
/** With the flags, the time and the length of each record. */
const PLAIN_BYTES = 100 * COUNT;

/** A cache over partitions of one batch each. `read` checks the records that it gets. */
function cacheOf(places: number, tuning: Partial<LogTuning>) {
  const discarded: Uint8Array[] = [];
  const cache = new OpenedBatches({ ...LOG_TUNING, openedBlockBytes: 500, ...tuning }, (bytes) =>
    discarded.push(bytes),
  );
  const batches = Array.from({ length: places }, (_, place) => {
    const bytes = wholeBatch(
      Array.from({ length: COUNT }, (__, i) => Buffer.from(textOf(place, i))),
    );
    return { bytes, start: 0, end: bytes.length, baseOffset: 0, count: COUNT, timestampMs: 1 };
  });
  const read = (place: number, offset: number, maxRecords = 1, generation = cache.generation) => {
    const wanted = { offset, maxRecords, maxBytes: 1 << 20 };
    const slices =
      cache.find(place, wanted) ??
      cache.open(place, batches.slice(place, place + 1), wanted, generation);
    let next = offset;
    for (const slice of slices)
      for (const cursor = new RecordCursor().open(slice).skipTo(offset); cursor.next(); ) {
        const value = Buffer.from(slice.bytes.subarray(cursor.valueStart, cursor.valueEnd));
        if (`${value}` !== textOf(place, next++)) throw new Error(`Wrong record: ${value}`);
      }
    expect(next).toBeGreaterThan(offset);
    for (const bytes of discarded.splice(0)) bytes.fill(0);
  };
  return { cache, read };
}

test.each([
  [0, 10],
  [300, 10],
  [5000, 10],
  [50_000, 1000],
  [1 << 20, 3],
  [1 << 20, 0],
])("drawn reads keep at most %d bytes and %d batches", (openedBytesMax, openedBatchesMax) => {
  const { cache, read } = cacheOf(12, { openedBytesMax, openedBatchesMax });
  const random = new Prng(1);
  for (let i = 0; i < 300; i++) {
    read(random.below(12), random.below(COUNT), 1 + random.below(50));
    expect(cache.bytes).toBeWithin(0, Math.min(openedBytesMax, openedBatchesMax * PLAIN_BYTES) + 1);
  }
});

test.each([
  [1, 1],
  [2, 3],
  [4, 6],
])(
  "jobs of many partitions, with room for one in %d, open each batch at most %d times",
  (share, opensMax) => {
    const places = 40;
    const { cache, read } = cacheOf(places, { openedBytesMax: (places * PLAIN_BYTES) / share });

    for (let offset = 0; offset < COUNT; offset++)
      for (let place = 0; place < places; place++) read(place, offset);

    expect(cache.count).toBeWithin(places, opensMax * places + 1);
  },
);

test("two readers at different offsets of the same batches do not push each other out", () => {
  const places = 20;
  const { cache, read } = cacheOf(places, { openedBytesMax: (places * PLAIN_BYTES) / 2 });

  for (let offset = 0; offset < COUNT / 2; offset++)
    for (const ahead of [0, COUNT / 2])
      for (let place = 0; place < places; place++) read(place, ahead + offset);

  expect(cache.count).toBeLessThanOrEqual(6 * places);
});

test("batches that were read to their end keep only an eighth of the memory", () => {
  const { cache, read } = cacheOf(20, { openedBytesMax: 16 * PLAIN_BYTES });

  for (let place = 0; place < 20; place++) read(place, 0, COUNT);

  expect(cache.bytes).toBe(2 * PLAIN_BYTES);
});

test("records are forgotten after an idle period, and those read before a clear are not kept", () => {
  const { cache, read } = cacheOf(1, {});
  const { generation } = cache;
  read(0, 0);
  cache.shrink();
  expect(cache.bytes).toBe(PLAIN_BYTES);
  cache.shrink();
  expect(cache.bytes).toBe(0);

  read(0, 1, 1, generation);
  expect([cache.bytes, cache.count]).toEqual([0, 2]);
});

test("a small batch is kept only while a read has left a part of it", () => {
  const { cache, read } = cacheOf(2, { openedBlockBytes: PLAIN_BYTES / 2 });

  read(0, 0, COUNT);
  expect(cache.bytes).toBe(0);
  for (let offset = 0; offset < COUNT; offset++) read(1, offset);

  expect([cache.bytes, cache.count]).toEqual([0, 2]);
});
