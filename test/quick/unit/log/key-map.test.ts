// The key map of compaction, compared with a `Map`.

import { expect, test } from "bun:test";
import fc from "fast-check";
import { KeyMap } from "../../../../src/engine/log/compaction/key-map.ts";

const memoryFor = (keys: number, bytesMax = Infinity): SharedArrayBuffer =>
  new SharedArrayBuffer(KeyMap.bytesFor(keys, bytesMax));

/** Few values, so that keys repeat. Partition keys differ in their low and in their high 32 bits. */
const note = fc.record({
  partition: fc.constantFrom(0, 1, 2 ** 31, 2 ** 32, 2 ** 32 + 1, 2 ** 40 - 1),
  key: fc.array(fc.constantFrom(0, 255), { maxLength: 3 }).map((bytes) => new Uint8Array(bytes)),
  offset: fc.oneof(fc.nat(5), fc.integer({ min: 0, max: 2 ** 48 })),
  isFlagged: fc.boolean(),
});
const notes = fc.array(note, { maxLength: 200, size: "max" });

test("a key map has the highest offset and any flag of each key, and refuses only new keys when it is full", () => {
  fc.assert(
    fc.property(notes, fc.integer({ min: 1, max: 90 }), fc.nat(2 ** 32 - 1), (all, room, salt) => {
      const memory = memoryFor(room);
      const map = new KeyMap(memory);
      map.clear(salt);
      const model = new Map<string, [number, boolean]>();
      for (const { partition, key, offset, isFlagged } of all) {
        const name = `${partition} ${key}`;
        const [last, wasFlagged] = model.get(name) ?? [-1, false];
        const fits = model.has(name) || model.size < room;
        map.find(partition, key);
        expect(map.note(offset, isFlagged)).toBe(fits);
        if (fits) model.set(name, [Math.max(last, offset), wasFlagged || isFlagged]);
      }
      // Each disk job makes a view of its own.
      const view = new KeyMap(memory);
      for (const { partition, key } of all) {
        view.find(partition, key);
        const wanted = model.get(`${partition} ${key}`) ?? [-1, false];
        expect([view.lastOffset, view.isFlagged]).toEqual(wanted);
      }
    }),
  );
});

test("clear() forgets every key, and gives its room back", () => {
  const map = new KeyMap(memoryFor(3000));
  for (const salt of [0, 2 ** 32 - 1]) {
    map.clear(salt);
    const outcomes = Array.from({ length: 3001 }, (_, offset) => {
      map.find(7, Buffer.from(`${offset}`));
      return map.lastOffset === -1 && map.note(offset, true);
    });
    expect(outcomes.indexOf(false)).toBe(3000);
  }
});

test("a table exceeds its limit by its header at most, and always has room for one key", () => {
  fc.assert(
    fc.property(fc.nat(1e9), fc.nat(5000), (keys, bytesMax) => {
      const memory = memoryFor(keys, bytesMax);
      expect(memory.byteLength).toBeLessThanOrEqual(8 + Math.max(48, bytesMax));
      const map = new KeyMap(memory);
      map.clear(keys);
      map.find(0, new Uint8Array(0));
      expect(map.note(0, false)).toBe(true);
    }),
  );
  expect(KeyMap.bytesFor(1e9, 16 << 20)).toBeLessThanOrEqual(16 << 20);
});
