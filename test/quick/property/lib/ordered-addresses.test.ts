// Compares the sorted list of addresses with a set, after random insertions, replacements and removals.

import { expect, test } from "bun:test";
import fc from "fast-check";
import { OrderedAddresses } from "../../../../src/base/lib/collections/ordered-addresses.ts";

const KEYS = 200;

/** Keys are given as distances, so that runs of near keys in ascending order are common. */
const step = fc.record({
  distance: fc.oneof(fc.nat({ max: 4 }), fc.nat({ max: KEYS })),
  isRemoval: fc.boolean(),
});

test("a search finds every key and its place, wherever the last search ended", () => {
  const steps = fc.array(step, { maxLength: 600, size: "max" });
  fc.assert(
    fc.property(fc.constantFrom(2, 3, 8, 64), steps, (blockAddressesMax, steps) => {
      const list = new OrderedAddresses(blockAddressesMax, { bytes: 0 });
      const addresses = new Map<number, number>();
      // An address is used once, so a comparison with a stale one throws.
      const keys = new Map<number, number>();
      const keyAt = (address: number): number => {
        const key = keys.get(address);
        if (key === undefined) throw new Error(`The address ${address} is not in use`);
        return key;
      };
      let key = 0;
      for (const [fresh, { distance, isRemoval }] of steps.entries()) {
        key = (key + distance) % KEYS;
        const known = list.find((address) => keyAt(address) - key);
        expect(known).toBe(addresses.get(key) ?? -1);
        keys.delete(known);
        if (known >= 0 && isRemoval) {
          list.remove(known);
          addresses.delete(key);
          continue;
        }
        if (known < 0) list.insert(fresh);
        else list.replace(known, fresh);
        keys.set(fresh, key);
        addresses.set(key, fresh);
      }
      expect([...list.all()].map(keyAt)).toEqual([...addresses.keys()].sort((a, b) => a - b));
    }),
  );
});

test("a search compares a key that follows all others once", () => {
  const list = new OrderedAddresses(8, { bytes: 0 });
  let comparisons = 0;
  for (let key = 0; key < KEYS; key++) {
    list.find((address) => {
      comparisons += 1;
      return address - key;
    });
    list.insert(key);
  }
  expect(comparisons).toBe(KEYS - 1);
});

const COUNT = 5000;
const ORDERS: Record<string, (i: number) => number> = {
  ascending: (i) => i,
  descending: (i) => COUNT - 1 - i,
  "descending behind a full block": (i) => (i < 256 ? i : COUNT + 255 - i),
  "from both ends": (i) => (i % 2 === 0 ? i / 2 : COUNT - (i + 1) / 2),
  scattered: (i) => (i * 2617) % COUNT,
};

test.each(Object.entries(ORDERS))(
  "an address takes at most 32 bytes when they are inserted %s, and removed in any order",
  (_name, inserted) => {
    for (const removed of Object.values(ORDERS)) {
      const memory = { bytes: 0 };
      const list = new OrderedAddresses(256, memory);
      let worst = 0;
      const change = (address: number, isInsert: boolean): void => {
        list.find((other) => other - address);
        if (isInsert) list.insert(address);
        else list.remove(address);
        // Of an odd number of blocks, one has no partner.
        worst = Math.max(worst, memory.bytes - 32 * list.size - (list.size > 128 ? 2048 : 0));
      };
      for (let i = 0; i < COUNT; i++) change(inserted(i), true);
      for (let i = 0; i < COUNT; i++) if (removed(i) % 100 !== 0) change(removed(i), false);
      expect([...list.all()]).toEqual(Array.from({ length: COUNT / 100 }, (_, i) => 100 * i));
      expect(worst).toBe(0);
    }
  },
);
