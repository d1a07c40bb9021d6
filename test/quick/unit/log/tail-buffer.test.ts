// The buffers (slabs) in which log writes are assembled. They also serve reads of recent entries, and are reused only
// when no write or read needs them.

import { expect, test } from "bun:test";
import { TailBuffer } from "../../../../src/engine/log/read/tail-buffer.ts";
import { simDisk } from "../../../support/sim/node.ts";

const SLAB = 8192;
const tail = (bytesMax: number): TailBuffer => new TailBuffer(simDisk(), SLAB, () => bytesMax);

test("a slab is used until the next write does not fit", () => {
  const buffer = tail(4 * SLAB);
  const first = buffer.slabFor(100);
  first.used = SLAB - 50;

  expect(buffer.slabFor(50)).toBe(first);
  expect(buffer.slabFor(51)).not.toBe(first);
  expect(buffer.bytes).toBe(2 * SLAB);
});

test("a slab in use is never reused, even if this exceeds the memory limit", () => {
  const buffer = tail(SLAB);
  const pinned = Array.from({ length: 5 }, () => {
    const slab = buffer.slabFor(SLAB);
    slab.used = SLAB;
    slab.pins = 1;
    return slab;
  });

  expect(new Set(pinned).size).toBe(5);
  expect(buffer.bytes).toBe(5 * SLAB);
  for (const slab of pinned) slab.pins = 0;
  expect(pinned).toContain(buffer.slabFor(SLAB));
  expect(buffer.bytes).toBe(2 * SLAB);
});

test("the oldest slab is reused first, and its content can no longer be found", () => {
  const buffer = tail(2 * SLAB);
  const slabs = [1, 2].map((position) => {
    const slab = buffer.slabFor(SLAB);
    slab.used = SLAB;
    buffer.place(slab, 0, SLAB, 1, position * SLAB);
    return slab;
  });
  const third = buffer.slabFor(10);

  expect(third).toBe(slabs[0] as typeof third);
  expect(third.used).toBe(0);
  expect(buffer.find(1, SLAB)).toBe(false);
  expect(buffer.find(1, 2 * SLAB)).toBe(true);
});

test("a slab for a large write is freed, and not reused for small ones", () => {
  const buffer = tail(2 * SLAB);
  const large = buffer.slabFor(10 * SLAB);
  large.used = large.bytes.length;

  expect(large.bytes.length).toBe(10 * SLAB);
  expect(buffer.slabFor(10).bytes.length).toBe(SLAB);
  expect(buffer.bytes).toBe(SLAB);
});

test("a large write reuses a large slab, once that is free", () => {
  const buffer = tail(2 * SLAB);
  const large = buffer.slabFor(10 * SLAB);
  Object.assign(large, { used: 10 * SLAB, pins: 1 });
  const second = buffer.slabFor(9 * SLAB);
  Object.assign(second, { used: 9 * SLAB, pins: 1 });
  expect(second).not.toBe(large);

  large.pins = 0;
  expect(buffer.slabFor(9 * SLAB)).toBe(large);
  expect(large.used).toBe(0);
});

test("a byte is found by its position in a segment, together with the end of its contiguous data", () => {
  const buffer = tail(4 * SLAB);
  const slab = buffer.slabFor(SLAB);
  buffer.place(slab, 0, 100, 7, 4096);
  buffer.place(slab, 100, 300, 7, 4196);
  buffer.place(slab, 300, 400, 8, 4096);

  expect(buffer.find(7, 4100)).toBe(true);
  expect([buffer.foundSlab, buffer.foundAt, buffer.foundEnd]).toEqual([slab, 4, 300]);
  expect(buffer.find(8, 4096)).toBe(true);
  expect([buffer.foundAt, buffer.foundEnd]).toEqual([300, 400]);
  for (const [sequence, position] of [
    [7, 4095],
    [7, 4396],
    [8, 4196],
    [9, 4096],
  ] as const)
    expect(buffer.find(sequence, position)).toBe(false);
  expect(() => buffer.place(slab, 5, 5, 7, 0)).toThrow("within its slab");
  expect(() => buffer.place(slab, 0, SLAB + 1, 7, 0)).toThrow("within its slab");
});

test("a slab that a read has just found is reused only after the reader has had its result", () => {
  const buffer = tail(3 * SLAB);
  let position = 0;
  const write = () => {
    const slab = buffer.slabFor(SLAB);
    slab.used = SLAB;
    buffer.place(slab, 0, SLAB, 1, position);
    position += SLAB;
    return slab;
  };
  const [oldest] = [write(), write(), write()];

  expect(buffer.find(1, 0)).toBe(true);

  expect(write() === oldest).toBe(false);
  buffer.turnBegins();
  expect(write() === oldest).toBe(false);
  buffer.turnBegins();
  expect(write() === oldest).toBe(true);
  expect(buffer.bytes).toBe(3 * SLAB);
});
