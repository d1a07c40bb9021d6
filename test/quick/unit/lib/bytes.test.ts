// Encoding of integers as bytes. Values that JavaScript cannot represent exactly are refused or reported.

import { expect, test } from "bun:test";
import {
  align8,
  ByteWriter,
  compareBytes,
  copyBytes,
  decodeLatin1,
  getU64,
  isZero,
  putU64,
  sameBytes,
  viewOf,
} from "../../../../src/base/lib/codecs/bytes.ts";

test.each([0, 1, 2 ** 32 - 1, 2 ** 32, 2 ** 53 - 1])(
  "%d is written and read as 64 bits",
  (value) => {
    const view = viewOf(new Uint8Array(8));
    putU64(view, 0, value);

    expect(getU64(view, 0)).toBe(value);
    expect(view.getBigUint64(0, true)).toBe(BigInt(value));
  },
);

test.each([-1, 0.5, 2 ** 53, Number.NaN])("%d is refused", (value) => {
  expect(() => putU64(viewOf(new Uint8Array(8)), 0, value)).toThrow("unsigned 64-bit");
});

test("a 64-bit value that is not a safe integer is read as -1, not rounded", () => {
  const view = viewOf(new Uint8Array(8).fill(255));
  expect(getU64(view, 0)).toBe(-1);
  view.setBigUint64(0, 2n ** 53n, true);
  expect(getU64(view, 0)).toBe(-1);
});

test("isZero() finds a set bit at any position", () => {
  const bytes = new Uint8Array(200_000);
  expect(isZero(bytes)).toBe(true);
  for (const at of [0, 65_535, 65_536, 199_999]) {
    bytes[at] = 1;
    expect(isZero(bytes)).toBe(false);
    bytes[at] = 0;
  }
  expect(isZero(new Uint8Array(0))).toBe(true);
});

test("sameBytes() compares length and content", () => {
  const bytes = Uint8Array.of(9, 1, 2, 3, 9);

  expect(sameBytes(bytes, 1, 4, Uint8Array.of(1, 2, 3))).toBe(true);
  expect(sameBytes(bytes, 1, 4, Uint8Array.of(1, 2))).toBe(false);
  expect(sameBytes(bytes, 1, 4, Uint8Array.of(1, 2, 4))).toBe(false);
});

test("a writer keeps its content when it grows", () => {
  const writer = new ByteWriter(1);
  for (let i = 0; i < 1000; i++) writer.u8(i & 255).u32(i);
  writer.patchU32(1, 77);
  const view = viewOf(writer.written());

  expect(writer.length).toBe(5000);
  expect(view.getUint32(1, true)).toBe(77);
  expect(view.getUint32(4996, true)).toBe(999);
  expect(writer.clear().written()).toHaveLength(0);
  expect([align8(0), align8(1), align8(8), align8(9)]).toEqual([0, 8, 8, 16]);
});

test("parts of arrays are ordered like `Buffer.compare` orders them", () => {
  const bytes = Uint8Array.of(1, 200, 1, 200, 3);
  const parts = [0, 1, 2, 3].flatMap((start) => [0, 1, 2].map((n) => [start, start + n] as const));
  for (const left of parts)
    for (const right of parts)
      expect(Math.sign(compareBytes(bytes, ...left, bytes, ...right))).toBe(
        Buffer.compare(bytes.subarray(...left), bytes.subarray(...right)),
      );
});

test("copying and decoding count from the start of a view, not of its buffer", () => {
  const [from, to] = [Uint8Array.of(9, 65, 200, 66).subarray(1), new Uint8Array(5)];
  copyBytes(from, 1, 3, to.subarray(1), 1);
  expect([...to]).toEqual([0, 0, 200, 66, 0]);
  expect(decodeLatin1(from)).toBe("A\u00c8B");
});
