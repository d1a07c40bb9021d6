// Compares `AddressTable`, a hash table in typed arrays, with a map of sets after random insertions and deletions.

import { expect, test } from "bun:test";
import fc from "fast-check";
import { AddressTable } from "../../../../src/base/lib/collections/address-table.ts";
import { runs } from "../../../support/seeded.ts";

type Act = { readonly kind: "insert" | "remove"; readonly hash: number };

/** Runs operations on the hash table (`AddressTable`) and on its model. The stored addresses are numbered in insertion order. */
function runBoth(acts: readonly Act[]): void {
  const table = new AddressTable();
  const twin = new Map<number, Set<number>>();
  let next = 0;
  const addressesOf = (hash: number): number[] => {
    const found: number[] = [];
    for (let address = table.first(hash); address >= 0; address = table.next()) found.push(address);
    return found;
  };
  for (const { kind, hash } of acts) {
    const known = twin.get(hash) ?? new Set();
    twin.set(hash, known);
    if (kind === "insert") {
      table.insert(hash, next);
      known.add(next);
      next += 1;
    } else {
      const [first] = known;
      if (first === undefined) continue;
      table.remove(hash, first);
      known.delete(first);
    }
    expect(addressesOf(hash).sort()).toEqual([...known].sort());
  }
  let size = 0;
  for (const [hash, known] of twin) {
    expect(addressesOf(hash).sort()).toEqual([...known].sort());
    size += known.size;
  }
  expect(table.size).toBe(size);
}

// Use few distinct hashes, many with the same low bits, to cause long probe chains and searches across deleted slots.
const hash = fc.oneof(
  fc.nat({ max: 8 }),
  fc.nat({ max: 30 }).map((high) => high * 64),
  fc.nat({ max: 0xff_ff_ff_ff }),
);
const act: fc.Arbitrary<Act> = fc.record({
  kind: fc.constantFrom("insert", "insert", "insert", "remove"),
  hash,
});

test("contains the same as a map of sets", () => {
  fc.assert(
    fc.property(fc.array(act, { maxLength: 400, size: "max" }), (acts) => runBoth(acts)),
    { numRuns: runs(60) },
  );
});

test("finds every address while the table grows, and after most are deleted", () => {
  const table = new AddressTable();
  const hashOf = (i: number): number => Math.imul(i, 0x9e_37_79_b1) >>> 0;
  const isThere = (i: number): boolean => {
    for (let address = table.first(hashOf(i)); address >= 0; address = table.next())
      if (address === i) return true;
    return false;
  };
  for (let i = 0; i < 20_000; i++) {
    table.insert(hashOf(i), i);
    for (const old of [0, i >> 1, i - 1, i]) if (old >= 0) expect(isThere(old)).toBe(true);
  }
  for (let i = 0; i < 19_000; i++) table.remove(hashOf(i), i);
  // Continuous insertions and deletions must neither lose stored addresses nor fill the hash table with deleted slots.
  for (let i = 20_000; i < 120_000; i++) {
    table.insert(hashOf(i), i);
    table.remove(hashOf(i - 1000), i - 1000);
  }
  expect(table.size).toBe(1000);
  expect(isThere(119_500)).toBe(true);
  expect(isThere(118_500)).toBe(false);
});

test("deleting a missing address throws", () => {
  const table = new AddressTable();
  table.insert(5, 1);

  expect(() => table.remove(5, 2)).toThrow("Only an inserted address");
});

test("a cleared table is empty, also in the middle of a resize", () => {
  for (let count = 45; count < 60; count++) {
    const table = new AddressTable();
    for (let i = 0; i < count; i++) table.insert(i, i);
    table.clear();
    table.insert(count - 1, 7);
    const found = Array.from({ length: count }, (_, hash) => table.first(hash));
    expect([table.size, found.filter((address) => address >= 0)]).toEqual([1, [7]]);
  }
});

test("a table shrinks after a peak, and still finds what is left", () => {
  const table = new AddressTable();
  const hashOf = (address) => Math.imul(address, 0x9e_37_79_b1) >>> 0;
  const addresses = Array.from({ length: 300_000 }, (_, i) => i);
  for (const address of addresses) table.insert(hashOf(address), address);
  for (const address of addresses) if (address % 1000 > 0) table.remove(hashOf(address), address);
  expect(table.bytes).toBeLessThan(300_000);
  const found = addresses.filter((address) => table.first(hashOf(address)) === address);
  expect(found).toEqual(addresses.filter((address) => address % 1000 === 0));
});
