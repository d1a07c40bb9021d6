// The sieve of compaction, on random chunks with holes, tombstones and records without keys.

import { expect, test } from "bun:test";
import fc from "fast-check";
import { DamagedRecords } from "../../../../src/base/lib/fatal.ts";
import {
  holeSize,
  putHole,
  putRecord,
  RecordCursor,
  traitsOf,
} from "../../../../src/base/model/record.ts";
import { KeyMap } from "../../../../src/engine/log/compaction/key-map.ts";
import { Sieve } from "../../../../src/engine/log/compaction/sieve.ts";
import type { PartitionOrder } from "../../../../src/engine/log/compaction/sieve-order.ts";
import { runs } from "../../../support/seeded.ts";
import { simDisk } from "../../../support/sim/node.ts";

const PARTITION = 259;

interface Item {
  readonly offset: number;
  readonly key: string | undefined;
  readonly isNull: boolean;
  readonly bytes: Uint8Array;
}

const recordPart = fc.record({
  key: fc.constantFrom(undefined, "", "a", "b", "\0", "k".repeat(130)),
  isNull: fc.constantFrom(false, false, true),
  // Values may look like holes.
  value: fc.array(fc.constantFrom(0, 64, 255), { maxLength: 4 }),
  eventTimeMs: fc.constantFrom(-1, 64),
});
const holePart = fc.constantFrom(1, 2, 127, 128, 3_000_000);

/** A chunk, and an order whose offsets lie at its records or at its end. */
const cases = fc
  .record({
    parts: fc.array(fc.oneof(recordPart, recordPart, holePart), {
      minLength: 1,
      maxLength: 40,
      size: "max",
    }),
    baseOffset: fc.constantFrom(200, 2 ** 40),
    lead: fc.constantFrom(0, 0, 1, 200),
    picks: fc.tuple(fc.nat(), fc.nat(), fc.nat()),
    isStrict: fc.boolean(),
  })
  .map(({ parts, baseOffset, lead, picks, isStrict }) => {
    const into = new Uint8Array(parts.length * 160);
    const items: Item[] = [];
    let [end, offset] = [0, baseOffset];
    for (const part of parts) {
      if (typeof part === "number") {
        end = putHole(into, end, part);
        offset += part;
        continue;
      }
      const { key, isNull, eventTimeMs } = part;
      const [start, value] = [end, new Uint8Array(isNull ? [] : part.value)];
      const name = key === undefined ? undefined : Buffer.from(key);
      const traits = traitsOf(isNull, false, eventTimeMs);
      end = putRecord(into, start, name, undefined, value, 0, value.length, traits);
      items.push({ offset: offset++, key, isNull, bytes: into.slice(start, end) });
    }
    // A tombstone is purged only where the node is clean, and clean only where it is mapped.
    const [purgeTo = 0, cleanTo = 0, mappedTo = 0] = picks
      .map((pick) => items[pick % (items.length + 1)]?.offset ?? offset)
      .sort((one, other) => one - other);
    const chunk = { key: PARTITION, baseOffset, count: offset - baseOffset, lead };
    const order = {
      purgeTo,
      cleanTo,
      mappedTo,
      isStrict,
      aborted: new Float64Array(0),
      spilled: [],
    };
    return { chunk, records: into.subarray(0, end), items, order };
  });

/** A sieve whose map has the items below `mappedTo`, and later records of the same keys in another partition. */
function sieveOf(items: readonly Item[], order: PartitionOrder): Sieve {
  const memory = new SharedArrayBuffer(KeyMap.bytesFor(16, Infinity));
  const map = new KeyMap(memory);
  map.clear(items.length);
  for (const { key, offset, isNull } of items) {
    if (key === undefined) continue;
    map.find(PARTITION + 1, Buffer.from(key));
    map.note(2 ** 41, true);
    map.find(PARTITION, Buffer.from(key));
    if (offset < order.mappedTo) map.note(offset, isNull && offset < order.cleanTo);
  }
  return new Sieve({ map: memory, partitions: new Map([[PARTITION, order]]) }, simDisk().files);
}

const isPurged = (item: Item, { purgeTo }: PartitionOrder): boolean =>
  item.key !== undefined && item.isNull && item.offset < purgeTo;

const isReplaced = (
  { key, offset }: Item,
  items: readonly Item[],
  order: PartitionOrder,
): boolean =>
  key !== undefined &&
  items.some((one) => one.key === key && one.offset > offset && one.offset < order.mappedTo);

/** The one right encoding of items within `[from, to)`: each gap is a single hole. */
function encoded(items: readonly Item[], from: number, to: number): Uint8Array {
  const hole = (offsets: number): Uint8Array => {
    const bytes = new Uint8Array(offsets === 0 ? 0 : holeSize(offsets));
    if (offsets > 0) putHole(bytes, 0, offsets);
    return bytes;
  };
  const behind = (at: number): number => (items[at]?.offset ?? from - 1) + 1;
  const pieces = items.flatMap(({ offset, bytes }, at) => [hole(offset - behind(at - 1)), bytes]);
  return new Uint8Array(Buffer.concat([...pieces, hole(to - behind(items.length - 1))]));
}

test("sift() removes exactly the replaced records and the purged tombstones, and keeps the others at their offsets", () => {
  fc.assert(
    fc.property(cases, ({ chunk, records, items, order }) => {
      const kept = items.filter((one) => !isPurged(one, order) && !isReplaced(one, items, order));
      const [from, to] = [chunk.baseOffset - chunk.lead, chunk.baseOffset + chunk.count];
      const sieve = sieveOf(items, order);
      const into = new Uint8Array(sieveOf(items, order).sift(chunk, records));

      expect(sieve.sift(chunk, records, into)).toBe(into.length);

      expect<Uint8Array>(into).toEqual(encoded(kept, from, to));
      const cursor = new RecordCursor().reset(into, 0, into.length, from);
      expect(kept.map(() => cursor.next() && cursor.offset)).toEqual(kept.map((one) => one.offset));
      expect([sieve.removed, sieve.hasRecords]).toEqual([
        items.length - kept.length,
        kept.length > 0,
      ]);

      const again = new Uint8Array(into.length);
      sieve.sift({ key: PARTITION, baseOffset: from, count: to - from, lead: 0 }, into, again);
      expect([again, sieve.removed]).toEqual([into, items.length - kept.length]);
    }),
    { numRuns: runs(500) },
  );
});

test("sift() forces a rewrite only for a purged tombstone, a record of a deleted key, or a strict order", () => {
  fc.assert(
    fc.property(cases, ({ chunk, records, items, order }) => {
      const isDeleted = ({ key }: Item): boolean =>
        items.some((one) => one.key === key && one.isNull && one.offset < order.cleanTo);
      const mustGo = (one: Item): boolean =>
        isPurged(one, order) ||
        (isReplaced(one, items, order) && (order.isStrict || isDeleted(one)));
      const sieve = sieveOf(items, order);
      sieve.sift(chunk, records);
      expect(sieve.isForced).toBe(items.some(mustGo));
    }),
    { numRuns: runs(500) },
  );
});

test("sift() stops at a chunk whose records do not span its offsets, so that no loss becomes a hole", () => {
  fc.assert(
    fc.property(cases, ({ chunk, records, items, order }) => {
      const sieve = sieveOf(items, order);
      const longer = { ...chunk, count: chunk.count + 1 };
      expect(() => sieve.sift(longer, records)).toThrow(DamagedRecords);
      expect(() => sieve.sift(chunk, records.subarray(0, -1))).toThrow(DamagedRecords);
    }),
  );
});
