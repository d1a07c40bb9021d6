// The filter of compaction, on random chunks with holes, tombstones and records without keys.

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
import { CompactionFilter } from "../../../../src/engine/log/compaction/filter.ts";
import type { PartitionSpec } from "../../../../src/engine/log/compaction/filter-spec.ts";
import { KeyMap } from "../../../../src/engine/log/compaction/key-map.ts";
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
    const spec = {
      purgeTo,
      cleanTo,
      mappedTo,
      isStrict,
      aborted: new Float64Array(0),
      spilled: [],
    };
    return { chunk, records: into.subarray(0, end), items, spec };
  });

/** A filter whose map has the items below `mappedTo`, and later records of the same keys in another partition. */
function filterOf(items: readonly Item[], spec: PartitionSpec): CompactionFilter {
  const memory = new SharedArrayBuffer(KeyMap.bytesFor(16, Infinity));
  const map = new KeyMap(memory);
  map.clear(items.length);
  for (const { key, offset, isNull } of items) {
    if (key === undefined) continue;
    map.find(PARTITION + 1, Buffer.from(key));
    map.note(2 ** 41, true);
    map.find(PARTITION, Buffer.from(key));
    if (offset < spec.mappedTo) map.note(offset, isNull && offset < spec.cleanTo);
  }
  return new CompactionFilter(
    { map: memory, partitions: new Map([[PARTITION, spec]]) },
    simDisk().files,
  );
}

const isPurged = (item: Item, { purgeTo }: PartitionSpec): boolean =>
  item.key !== undefined && item.isNull && item.offset < purgeTo;

const isReplaced = ({ key, offset }: Item, items: readonly Item[], spec: PartitionSpec): boolean =>
  key !== undefined &&
  items.some((one) => one.key === key && one.offset > offset && one.offset < spec.mappedTo);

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

test("apply() removes exactly the replaced records and the purged tombstones, and keeps the others at their offsets", () => {
  fc.assert(
    fc.property(cases, ({ chunk, records, items, spec }) => {
      const kept = items.filter((one) => !isPurged(one, spec) && !isReplaced(one, items, spec));
      const [from, to] = [chunk.baseOffset - chunk.lead, chunk.baseOffset + chunk.count];
      const filter = filterOf(items, spec);
      const into = new Uint8Array(filterOf(items, spec).apply(chunk, records));

      expect(filter.apply(chunk, records, into)).toBe(into.length);

      expect<Uint8Array>(into).toEqual(encoded(kept, from, to));
      const cursor = new RecordCursor().reset(into, 0, into.length, from);
      expect(kept.map(() => cursor.next() && cursor.offset)).toEqual(kept.map((one) => one.offset));
      expect([filter.removed, filter.hasRecords]).toEqual([
        items.length - kept.length,
        kept.length > 0,
      ]);

      const again = new Uint8Array(into.length);
      filter.apply({ key: PARTITION, baseOffset: from, count: to - from, lead: 0 }, into, again);
      expect([again, filter.removed]).toEqual([into, items.length - kept.length]);
    }),
    { numRuns: runs(500) },
  );
});

test("apply() forces a rewrite only for a purged tombstone, a record of a deleted key, or a strict order", () => {
  fc.assert(
    fc.property(cases, ({ chunk, records, items, spec }) => {
      const isDeleted = ({ key }: Item): boolean =>
        items.some((one) => one.key === key && one.isNull && one.offset < spec.cleanTo);
      const mustGo = (one: Item): boolean =>
        isPurged(one, spec) || (isReplaced(one, items, spec) && (spec.isStrict || isDeleted(one)));
      const filter = filterOf(items, spec);
      filter.apply(chunk, records);
      expect(filter.isForced).toBe(items.some(mustGo));
    }),
    { numRuns: runs(500) },
  );
});

test("apply() stops at a chunk whose records do not span its offsets, so that no loss becomes a hole", () => {
  fc.assert(
    fc.property(cases, ({ chunk, records, items, spec }) => {
      const filter = filterOf(items, spec);
      const longer = { ...chunk, count: chunk.count + 1 };
      expect(() => filter.apply(longer, records)).toThrow(DamagedRecords);
      expect(() => filter.apply(chunk, records.subarray(0, -1))).toThrow(DamagedRecords);
    }),
  );
});
