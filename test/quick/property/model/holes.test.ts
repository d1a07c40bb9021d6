// Holes among records: the cursor, clipping, blocks of large batches, Kafka's batches and limits of records.

import { expect, test } from "bun:test";
import fc from "fast-check";
import { DamagedRecords } from "../../../../src/base/lib/fatal.ts";
import { clipSlice, recordsIn } from "../../../../src/base/model/holes.ts";
import { RECORD_HOLE, RecordCursor } from "../../../../src/base/model/record.ts";
import { divideChunk } from "../../../../src/engine/log/read/chunk-blocks.ts";
import { BatchWriter } from "../../../../src/server/kafka/batches/batch-writer.ts";
import { limitRanges } from "../../../../src/server/serving/range-limits.ts";
import { ReadScheduler } from "../../../../src/server/serving/read-scheduler.ts";
import { holeyParts, holeySlice, offsetsIn } from "../../../support/holes.ts";
import { decodeBatches } from "../../../support/kafka-batch.ts";
import { runs } from "../../../support/seeded.ts";

const BASE = 2 ** 33;

/** An offset at or near the beginning of a part, so that bounds fall on records, on edges of holes and into holes. */
const places = fc.tuple(fc.nat(60), fc.integer({ min: -1, max: 1 }));
const offsetAt = (parts: readonly number[], [part, shift]: readonly [number, number]): number =>
  parts.slice(0, part).reduce((sum, hole) => sum + (hole || 1), BASE + shift);

test("the cursor gives each record its offset, from any offset on", () => {
  fc.assert(
    fc.property(holeyParts, places, (parts, place) => {
      const slice = holeySlice(parts, BASE);
      const from = offsetAt(parts, place);
      const wanted = slice.offsets.filter((offset) => offset >= from);
      expect([offsetsIn(slice, from), recordsIn(slice, from)]).toEqual([wanted, wanted.length]);
    }),
  );
});

test("a clipped slice spans exactly the offsets within the bounds", () => {
  fc.assert(
    fc.property(holeyParts, places, places, (parts, low, high) => {
      const slice = holeySlice(parts, BASE);
      const [from, to] = [offsetAt(parts, low), offsetAt(parts, high)];
      const clipped = clipSlice(slice, from, to);
      const first = Math.max(from, BASE);
      const count = Math.max(0, Math.min(to, BASE + slice.count) - first);
      expect([clipped.baseOffset, clipped.count]).toEqual([first, count]);
      expect(offsetsIn(clipped)).toEqual(slice.offsets.filter((at) => at >= from && at < to));
    }),
    { numRuns: runs(1000) },
  );
});

test.each([
  ["has no length", [RECORD_HOLE]],
  ["is empty", [RECORD_HOLE, 0]],
  ["ends within its length", [RECORD_HOLE, 128]],
  ["has other flags", [RECORD_HOLE | 2, 1]],
])("a hole that %s is invalid", (_, bytes) => {
  const open = () => new RecordCursor().reset(Uint8Array.from(bytes), 0, bytes.length);
  expect(() => open().next()).toThrow(DamagedRecords);
  expect(() => open().skipTo(5)).toThrow(DamagedRecords);
});

test("the blocks of a batch cover all its offsets", () => {
  fc.assert(
    fc.property(holeyParts, fc.integer({ min: 1, max: 100 }), (parts, blockBytes) => {
      const slice = holeySlice(parts, BASE);
      const chunk = { ...slice, entryStart: 0, entryBytes: 0, raftIndex: 1, term: 1 };
      const { offsets, starts } = divideChunk(chunk, blockBytes);
      const found = [...offsets.subarray(0, -1)].flatMap((baseOffset, i) => {
        const [start = 0, end = 0] = starts.subarray(i);
        const count = (offsets[i + 1] ?? 0) - baseOffset;
        return offsetsIn({ ...slice, start, end, baseOffset, count });
      });
      expect([found, offsets.at(-1)]).toEqual([[...slice.offsets], BASE + slice.count]);
    }),
  );
});

test("Kafka's batches keep the offsets across holes that no offset delta can hold", () => {
  const slice = holeySlice([5, 0, 7, 0, 2 ** 31, 0, 2 ** 30 - 2, 0, 0]);
  const writer = new BatchWriter(false, 0);
  for (const cursor = new RecordCursor().open(slice); cursor.next(); ) writer.add(cursor, Infinity);
  expect(decodeBatches(writer.finish()).map(({ offset }) => offset)).toEqual([...slice.offsets]);
});

test("a limit of records counts no holes", async () => {
  const topics = fc.array(holeyParts, { minLength: 1, maxLength: 3 });
  const limits = fc.record({ recordsMax: fc.integer({ min: 3, max: 80 }), isNewest: fc.boolean() });
  await fc.assert(
    fc.asyncProperty(topics, limits, fc.nat(300), async (topic, limit, skipped) => {
      const slices = topic.map((parts) => holeySlice([...parts, 0]));
      const partition = (at: number) => ({
        startOffset: 0,
        nextOffset: slices[at]?.count ?? 0,
        bytes: 0,
      });
      const held = {
        partition,
        broker: { topicSettings: () => ({ mayHaveHoles: true }) },
        recordCount: (_: number, from: number, to: number) => to - from,
        read: ({ partition: at }: { partition: number }) => ({
          slices: slices.slice(at, at + 1),
          ...partition(at),
        }),
      };
      const ranges = slices.map(({ count, offsets }, at) => ({
        partition: at,
        from: Math.min(skipped, count),
        to: count,
        offsets,
      }));
      const source = { topic: held as never, reading: new ReadScheduler(() => false) };
      const countOf = (all: typeof ranges | Readonly<typeof ranges>) =>
        all.flatMap(({ from, to, offsets }) => offsets.filter((at) => at >= from && at < to))
          .length;

      const limited = await limitRanges(source, ranges, limit);

      if (countOf(ranges) + ranges.length <= limit.recordsMax)
        expect(limited).toMatchObject(ranges);
      else expect(limit.recordsMax - countOf(limited)).toBeWithin(0, ranges.length);
      const kept = limit.isNewest ? "to" : "from";
      expect(limited.map((range) => range[kept])).toEqual(ranges.map((range) => range[kept]));
    }),
  );
});
