// The hash function for tables whose keys clients can choose.

import { expect, test } from "bun:test";
import { secretHash } from "../../../../src/base/lib/collections/secret-hash.ts";

const KEY = [0x03_02_01_00, 0x07_06_05_04] as const;

test("is HalfSipHash-1-3: the first vectors of Linux's lib/tests/siphash_kunit.c", () => {
  const vectors = [0x58_14_c8_96, 0xe7_e8_64_ca, 0xbc_4b_0e_30, 0x01_53_99_39, 0x7e_05_9e_a6];
  const hashes = vectors.map((_, length) =>
    secretHash(
      Uint8Array.from({ length }, (_byte, i) => i),
      undefined,
      ...KEY,
    ),
  );

  expect(hashes).toEqual(vectors);
});

test("keys with the same hash under one secret have different hashes under another", () => {
  const encoder = new TextEncoder();
  const places = new Map<number, Uint8Array[]>();
  for (let i = 0; i < 100_000; i++) {
    const key = encoder.encode(`key-${i}`);
    const place = secretHash(key, 7, ...KEY) & 1023;
    places.set(place, [...(places.get(place) ?? []), key]);
  }
  const together = places.get(0) ?? [];
  expect(together.length).toBeGreaterThan(50);

  const elsewhere = new Set(together.map((key) => secretHash(key, 7, 1, 2) & 1023));
  expect(elsewhere.size).toBeGreaterThan(together.length * 0.8);
});
