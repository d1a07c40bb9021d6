// Tests the simulated disk of the power failure tests: flushed data survives any power cut, and no other data appears.

import { expect, test } from "bun:test";
import fc from "fast-check";
import { CUTS, SECTOR_BYTES, VolatileDisk } from "../../../support/disk/volatile-disk.ts";
import { Prng } from "../../../support/prng.ts";
import { seeds } from "../../../support/seeded.ts";

const SECTORS = 16;

test("after a power cut, each sector has its flushed content or a later one", () => {
  const write = fc.record({ at: fc.nat(SECTORS - 1), sectors: fc.integer({ min: 1, max: 4 }) });
  const step = fc.oneof(write, fc.constant("flush" as const));
  fc.assert(
    fc.property(
      fc.array(step, { maxLength: 30 }),
      fc.constantFrom(...CUTS),
      fc.nat(),
      (steps, kind, seed) => {
        const disk = new VolatileDisk(SECTORS * SECTOR_BYTES);
        const allowed = Array.from({ length: SECTORS }, () => [0]);
        for (const [i, made] of steps.entries()) {
          if (made === "flush") {
            disk.flush();
            for (const values of allowed) values.splice(0, values.length - 1);
            continue;
          }
          const sectors = Math.min(made.sectors, SECTORS - made.at);
          disk.write(made.at * SECTOR_BYTES, new Uint8Array(sectors * SECTOR_BYTES).fill(i + 1));
          for (const values of allowed.slice(made.at, made.at + sectors)) values.push(i + 1);
        }
        disk.cut(kind, new Prng(seed));
        for (const [sector, values] of allowed.entries()) {
          const bytes = disk.read(sector * SECTOR_BYTES, SECTOR_BYTES);
          expect(values).toContain(bytes[0] ?? -1);
          expect(bytes.every((byte) => byte === bytes[0])).toBe(true);
          if (kind === "everything") expect(bytes[0]).toBe(values.at(-1) ?? -1);
          if (kind === "nothing") expect(bytes[0]).toBe(values[0] ?? -1);
        }
      },
    ),
  );
});

test("a power cut keeps or loses both sectors of the ext4 superblock together", () => {
  const seen = new Set<number>();
  for (const seed of seeds(50)) {
    const disk = new VolatileDisk(4096);
    disk.write(1024, new Uint8Array(1024).fill(1));

    disk.cut("some sectors", new Prng(seed));

    seen.add(disk.read(1024, 1024).reduce((sum, byte) => sum + byte));
  }
  expect(seen).toEqual(new Set([0, 1024]));
});
