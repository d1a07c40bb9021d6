// Which reads go through a mapping, and when mappings end.

import { describe, expect, test } from "bun:test";
import { randomBytes } from "node:crypto";
import { readFileSync, truncateSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { setImmediate as nextPass } from "node:timers/promises";
import { MappedReads, openDisk } from "../../../../src/adapters/io/mod.ts";
import { isAvailable } from "../../../support/available.ts";
import { testDirectory } from "../../../support/disk/test-directory.ts";
import { waitUntil } from "../../../support/process/node.ts";

const MIB = 1 << 20;
const canMap = isAvailable("mapped reads", MappedReads.open(tmpdir()) !== undefined);

describe.if(canMap).each(["uring", "worker"])("beside %s", (prefer) => {
  async function scene(bytes = 5 * MIB + 123) {
    const directory = testDirectory();
    const [path, content] = [`${directory}/a`, randomBytes(bytes)];
    writeFileSync(path, content);
    const mapped = MappedReads.open(directory);
    const { disk } = await openDisk(directory, { prefer, mapped });
    const [file, into] = [disk.open("a"), disk.allocate(2 * MIB)];
    /** Checks the bytes. Returns how many were read, and how many of them through a mapping. */
    const read = async (position, length) => {
      await nextPass();
      const before = mapped.bytes;
      const count = await disk.read(file, position, into, length);
      expect(
        content.subarray(position, position + count).equals(into.subarray(0, count)),
      ).toBeTrue();
      return [count, mapped.bytes - before];
    };
    const mappings = () =>
      readFileSync("/proc/self/maps", "utf8")
        .split("\n")
        .filter((line) => line.includes(path));
    const close = async () => {
      await disk.close();
      file.close();
    };
    return { disk, file, into, mapped, path, read, mappings, [Symbol.asyncDispose]: close };
  }

  test("cached ranges are copied, also across a window's edge and up to the last byte", async () => {
    await using it = await scene();
    for (const [position, length] of [
      [0, 1],
      [4095, 2],
      [2 * MIB - 1, 1.25 * MIB],
      [5 * MIB, 123],
    ])
      expect(await it.read(position, length)).toEqual([length, length]);
    expect(await it.read(5 * MIB, 124)).toEqual([123, 0]);
    expect(await it.read(2 * MIB - 1, 2 * MIB)).toEqual([2 * MIB, 0]);
  });

  test("a file that is cut from outside gives a short read, not zeros or a signal", async () => {
    await using it = await scene();
    expect(await it.read(0, 9000)).toEqual([9000, 9000]);
    truncateSync(it.path, 100);
    expect(await it.read(0, 200)).toEqual([100, 0]);
    expect(await it.read(8192, 200)).toEqual([0, 0]);
  });

  test("pages that are not cached are read asynchronously", async () => {
    await using it = await scene(100);
    truncateSync(it.path, 64 * MIB);
    expect(await it.disk.read(it.file, 32 * MIB, it.into, 9000)).toBe(9000);
    expect(it.mapped.bytes).toBe(0);
  });

  test("nothing of a file is mapped while a job cuts it", async () => {
    await using it = await scene();
    await it.read(0, 100);
    it.disk.run({ kind: "trim_file", name: "a", bytes: 500 }, 1);
    const during = it.disk.read(it.file, 0, it.into, 100);
    expect([it.mappings(), it.mapped.bytes, await during]).toEqual([[], 100, 100]);
    await waitUntil("the job ends", () => it.disk.poll().length > 0);
    expect(await it.read(0, 500)).toEqual([500, 500]);
  });

  test("the file that takes appends is not mapped", async () => {
    await using it = await scene(100);
    it.disk.append(it.file, it.disk.allocate(8), 0, 8, 100, 0);
    expect(await it.read(0, 100)).toEqual([100, 0]);
  });

  test("mappings are few and read-only, and end with their file", async () => {
    await using it = await scene(24 * MIB);
    for (let at = 0; at < 24 * MIB; at += MIB) expect(await it.read(at, 10)).toEqual([10, 10]);
    expect(it.mappings().map((line) => line.split(" ")[1])).toEqual(Array(8).fill("r--s"));
    it.file.close();
    expect(it.mappings()).toEqual([]);
  });

  test("one pass of the event loop copies at most 2 MiB", async () => {
    await using it = await scene();
    await Promise.all([0, 1, 2].map(() => it.disk.read(it.file, 0, it.into, MIB)));
    expect(it.mapped.bytes).toBe(2 * MIB);
    expect(await it.read(0, MIB)).toEqual([MIB, MIB]);
  });
});
